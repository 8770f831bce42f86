import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { dcrLimits } from '../../../src/protocol/dcr/limits.ts';
import { formatRuleError, formatRuleWarning, parseRules } from '../../../src/protocol/dcr/index.ts';
import { section } from './request.ts';

/** Errors of a file as `line:column: error: text`. */
function errorsOf(text: string | Buffer): string[] {
  const parsed = parseRules(Buffer.from(text), 'f.xml');
  return parsed.ok ? [] : parsed.errors.map((e) => formatRuleError(e).replace(/^f\.xml:?/, ''));
}

const header = '<header name="A" return="request.A"><exist/></header>';
const valid = section('sip', header);

/** One faulty file a row: why, the text, and for each error its place and a part of its text. */
const faulty: readonly [why: string, text: string, ...errors: string[]][] = [
  ['an empty file', '', '1:1: error: no element found'],
  ['white space only', ' \n ', '1:1: error: no element found'],
  ['text outside', `${valid}\nx`, '2:1: error: text outside the root'],
  [
    'another root',
    '<rules/>',
    '1:1: error: <rules> is not the root of a rule file; expected <user-cen',
  ],
  [
    'a mistyped root',
    '<user-centric-rule/>',
    '1:1: error: <user-centric-rule> is not the root of a rule file',
  ],
  ['a second root', `${valid}\n <x/>`, '2:2: error: <x> is a second root'],
  ['nothing inside', '<user-centric-rules/>', '1:1: error: <user-centric-rules> is empty'],
  ['a tag never closed', '<user-centric-rules>\n<sip-rules>', '2:1: error: <sip-rules> is never'],
  [
    'tags crossed',
    '<user-centric-rules>\n <sip-rules></user-centric-rules></sip-rules>',
    '2:13: error: </user-centric-rules> is an unexpected closing tag; expected </sip-rules>, opened in line 2',
  ],
  [
    'a closing tag too many',
    `${valid}</a>`,
    'error: </a> is an unexpected closing tag; no element is open',
  ],
  ['a tag without end', '<user-centric-rules', '1:1: error: malformed tag'],
  ['a lone <', '<user-centric-rules>\n a < b', '2:4: error: "<" is not followed by a name'],
  [
    'an attribute without quotes',
    '<user-centric-rules a=1/>',
    '1:21: error: <user-centric-rules>: expected a="value" in quotes',
  ],
  ['no space between attributes', '<a b="1"c="2"/>', '1:9: error: malformed tag'],
  ['an attribute twice', '<a b="1"\n b="2"/>', '2:2: error: <a>: attribute "b" appears twice'],
  ['< in an attribute', '<a b="x<y"/>', '1:8: error: <a>: "<" in the value of "b"; write &lt;'],
  ['a comment without end', '<!-- x', '1:1: error: unterminated comment'],
  ['-- in a comment', '<!-- x -- y -->', '1:8: error: "--" is not allowed inside a comment'],
  ['three dashes at the end of a comment', '<!-- x --->', '1:8: error: "--" is not allowed'],
  ['a comment without end inside', '<a>\n<b/><!-- x</a>', '2:5: error: unterminated comment'],
  ['CDATA without end', '<a><![CDATA[ x', '1:4: error: unterminated CDATA section'],
  ['"]]>" in text', '<a>\nx]]></a>', '2:2: error: "]]>" outside CDATA'],
  ['an instruction without end', '<?x', '1:1: error: unterminated processing instruction'],
  [
    'a late declaration',
    ' <?xml version="1.0"?>',
    '1:2: error: the XML declaration must be at the very start',
  ],
  [
    'a declaration inside',
    '<a>\n<?xml version="1.0"?></a>',
    '2:1: error: the XML declaration must be',
  ],
  [
    'an instruction without end inside',
    '<a>\n<?x</a>',
    '2:1: error: unterminated processing instruction',
  ],
  ['a second root without content', '<a/>\n<b/>', '2:1: error: <b> is a second root'],
  ['a value without closing quote', '<a>\n<b c="1/></a>', '2:4: error: <b>: expected c="value" in'],
  ['a value without opening quote', '<a>\n<b c=1"/></a>', '2:4: error: <b>: expected c="value" in'],
  ['a closing tag without end', '<a>\n</a', '2:1: error: malformed closing tag; expected </a>'],
  ['a declaration of markup inside', '<a>\n<!x></a>', '2:1: error: declarations are not allowed'],
  ['version 1.1', '<?xml version="1.1"?><a/>', '1:1: error: invalid XML declaration'],
  ['an unknown entity', '<a>\n &nbsp;</a>', '2:2: error: reference "&nbsp;" is not allowed'],
  ['a bare &', '<a b="1&2"/>', '1:8: error: reference "&" is not allowed'],
  ['a reference to NUL', '<a>&#0;</a>', '1:4: error: reference "&#0;" is not allowed'],
  ['a reference to half a pair', '<a>&#xD800;</a>', '1:4: error: reference "&#xD800;"'],
  ['a reference beyond Unicode', '<a>&#x110000;</a>', '1:4: error: reference "&#x110000;"'],
  ['NUL', '<a>\n\u0000</a>', '2:1: error: the file contains null characters'],
  ['ESC', '<a>\n\u001b</a>', '2:1: error: control character U+001B'],
  ['a control character', '<a b="\u001b"/>', '1:7: error: control character U+001B'],
  ['a prefix', section('sip', '<x:or/>'), 'error: "x:or" is not a valid element name'],
  ['a name of JavaScript', section('sip', '<constructor/>'), 'unknown element <constructor>'],
  [
    'a namespace of its own',
    '<user-centric-rules xmlns="urn:x"><sip-rules/></user-centric-rules>',
    '1:21: error: <user-centric-rules>: unknown attribute "xmlns"; expected none',
  ],
  [
    'a mistyped element',
    section('sip', '\n  <heder name="A" return="request.A"><exist/></heder>'),
    '2:3: error: unknown element <heder>; expected or, and, if, header, request-uri, session-case, cookie, body, lower, upper, replace; did you mean "header"?',
  ],
  [
    'a mistyped attribute',
    section('sip', '\n<header nam="A" return="request.A"><exist/></header>'),
    '2:1: error: <header>: attribute "name" is missing',
    '2:9: error: <header>: unknown attribute "nam"; expected name, return; did you mean "name"?',
  ],
  [
    'a mistyped variable',
    section('sip', '\n<header name="A" return="request.A.uri.usr"><exist/></header>'),
    '2:18: error: <header>: unknown variable "request.A.uri.usr"',
  ],
  [
    'elements at the wrong place',
    section('sip', '\n<else return="request.To"/><exist/>'),
    '2:1: error: <else> is not allowed in <sip-rules>',
    '2:28: error: <exist> is not allowed',
  ],
  [
    'not around a rule',
    section('sip', `\n<not>${header}</not>`),
    '2:1: error: unknown element <not>; expected or, and, if, header, request-uri, session-case, cookie, body, lower, upper, replace; did you mean "notexist", which belongs in header, cookie, request-uri?',
  ],
  [
    'not in a rule',
    section('sip', '<header name="A" return="request.A">\n<not><exist/></not></header>'),
    '2:1: error: unknown element <not>; expected exist, notexist, match; did you mean "notexist"?',
  ],
  [
    'a variable that is the name of a header alone',
    section('sip', '\n<header name="Room" return="Room"><exist/></header>'),
    '2:21: error: <header>: unknown variable "Room"; expected one of request.uri, request.method, request.HEADER, parameter.NAME, match, client.host, listener.name, constant.TEXT, with an optional suffix such as .uri.user; did you mean "request.Room"?',
  ],
  [
    'a variable that is the name of a parameter alone',
    section('http', '<request-uri parameter="room" return="room"><exist/></request-uri>'),
    'did you mean "parameter.room"?',
  ],
  [
    'a variable that is the name of a cookie alone',
    section('http', '<cookie name="basket.id" return="basket.id"><exist/></cookie>'),
    'did you mean "cookie.basket.id"?',
  ],
  [
    'a variable without its first word',
    section('sip', '<if>' + header + '<else return="from.uri.user"/></if>'),
    'did you mean "request.from.uri.user"?',
  ],
  [
    'a variable with the word of another language',
    section('http', '<header name="Room" return="header.Room"><exist/></header>'),
    'did you mean "request.Room"?',
  ],
  [
    'text in a container',
    section('sip', '\n <or>x</or>'),
    '2:2:',
    '2:6: error: <or> contains text',
  ],
  [
    'text in exist',
    section('sip', header.replace('<exist/>', '<exist>1</exist>')),
    '<exist> contains text',
  ],
  [
    'a section twice',
    '<user-centric-rules><sip-rules/>\n<sip-rules/></user-centric-rules>',
    '2:1: error: <sip-rules> appears twice',
  ],
  ['an empty or', section('sip', '<or/>'), 'error: <or> has no condition'],
  ['an empty and', section('sip', '<and></and>'), 'error: <and> has no condition'],
  ['an empty if', section('sip', '<if/>'), 'error: <if> has no condition'],
  [
    'an if of else alone',
    section('sip', '<if><else return="request.To"/></if>'),
    'error: <if> has no condition',
  ],
  [
    'two else',
    section('sip', `<if>${header}<else return="request.To"/>\n<else return="request.To"/></if>`),
    '2:1: error: <else> appears twice',
  ],
  [
    'a rule after else',
    section('sip', `<if>${header}<else return="request.To"/>\n${header}</if>`),
    '2:1: error: <header> follows <else>',
  ],
  [
    'else without return',
    section('sip', `<if>${header}\n<else/></if>`),
    '2:1: error: <else>: attribute "return" is missing',
  ],
  [
    'a header without condition',
    section('sip', '<header name="A" return="request.A"/>'),
    'error: <header> has no condition; expected exist, notexist or match',
  ],
  [
    'a header with two conditions',
    section('sip', '<header name="A" return="request.A"><exist/>\n<notexist/></header>'),
    '2:1: error: <header> has more than one condition',
  ],
  [
    'an empty attribute',
    section('sip', '<header name="" return="request.A"><exist/></header>'),
    'error: <header>: attribute "name" is empty',
  ],
  [
    'a name that no header has',
    section('sip', '<header name="a b" return="request.A"><exist/></header>'),
    'error: <header>: "a b" is not a valid header name',
  ],
  [
    'request-uri exist without parameter and return',
    section('sip', '<request-uri><exist/></request-uri>'),
    'attribute "parameter" is missing; <exist> requires it; to use every URI, write <match>.</match> instead',
    'attribute "return" is missing; <exist> requires it',
  ],
  [
    'session-case without equal',
    section('sip', `<session-case>${header}</session-case>`),
    'error: <session-case> has no <equal>',
  ],
  [
    'equal too late',
    section('sip', `<session-case>${header}\n<equal>EXTERNAL</equal></session-case>`),
    '2:1: error: <equal> is misplaced',
  ],
  [
    'an unknown session case',
    section('sip', `<session-case>\n<equal> ORIGINATE </equal>${header}</session-case>`),
    '2:9: error: <equal>: unknown session case "ORIGINATE"; expected EXTERNAL, ORIGINATING, TERMINATING, TERMINATING_UNREGISTERED; did you mean "ORIGINATING"?',
  ],
  [
    'session-case without rule',
    section('sip', '<session-case><equal>EXTERNAL</equal></session-case>'),
    'error: <session-case> has no condition',
  ],
  [
    'look-ahead',
    section('sip', '<request-uri>\n<match>(?=sip)x</match></request-uri>'),
    '2:8: error: <match>: invalid regular expression',
  ],
  [
    'look-behind',
    section('sip', '<request-uri>\n<match>(?&lt;=sip)x</match></request-uri>'),
    '2:8: error: <match>: invalid regular expression',
  ],
  [
    'a back-reference',
    section('sip', '<request-uri>\n<match>(a)\\1</match></request-uri>'),
    'look-around and back-references are not supported',
  ],
  [
    'an expression of nothing',
    section('sip', '<request-uri>\n<match/></request-uri>'),
    '2:1: error: <match>: expected a regular expression',
  ],
  [
    'an expression too long',
    section('sip', `<request-uri><match>${'a'.repeat(5_000)}</match></request-uri>`),
    'longer than 4096 characters',
  ],
  [
    'an expression too large when written out',
    section('sip', `<request-uri><match>${'(a{1000})'.repeat(30)}</match></request-uri>`),
    'too large',
  ],
  [
    'replace without its attributes',
    section('sip', `<replace>${header}</replace>`),
    '<replace>: attribute "match" is missing',
    '<replace>: attribute "with" is missing',
  ],
  [
    'replace without rule',
    section('sip', '<replace match="a" with=""/>'),
    'error: <replace> has no condition',
  ],
  [
    'replace with an expression that is none',
    section('sip', `<replace\n match="(" with="">${header}</replace>`),
    '2:2: error: <replace>: invalid regular expression',
  ],
  [
    'replace with a group that is not there',
    section('sip', `<replace match="(a)"\n with="$1$2">${header}</replace>`),
    '2:2: error: <replace>: "$2" does not refer to a group in "match"; write \\$ for a dollar',
  ],
  [
    'a replacement too long',
    section('sip', `<replace match="a" with="${'b'.repeat(101)}">${header}</replace>`),
    'error: <replace>: the replacement is longer than 100 characters',
  ],
  [
    'match outside request-uri',
    section('sip', '<header name="A" return="match"><exist/></header>'),
    'variable "match" has no value here',
  ],
  [
    'cookie variable of a header in SIP',
    section('sip', '<header name="A" return="cookie.a"><exist/></header>'),
    'variable "cookie.a" has no value in sip-rules',
  ],
];

describe('faults of a rule file', () => {
  for (const [why, text, ...expected] of faulty) {
    it(`names the place of ${why}`, () => {
      const found = errorsOf(text);
      assert.equal(found.length, expected.length, found.join('\n'));
      expected.forEach((part, index) => {
        assert.ok(found[index]!.includes(part), `${found[index]!}\nlacks ${part}`);
      });
    });
  }

  it('are all reported, in the order of the file', () => {
    const text = section(
      'sip',
      '\n<heder/>\n<header name="A"><exist/></header>\n<or/>\n<if><else return="nothing"/></if>',
    );
    assert.deepEqual(
      errorsOf(text).map((error) => error.split(':', 1)[0]),
      ['2', '3', '4', '5', '5'],
    );
  });

  it('are cut at a limit, and the last says so', () => {
    const errors = errorsOf(section('sip', '<x/>'.repeat(dcrLimits.errorsMax + 5)));
    assert.equal(errors.length, dcrLimits.errorsMax + 1);
    assert.ok(errors.at(-1)!.endsWith('5 further errors are not shown'));
  });

  it('name file, line and column as compilers do', () => {
    const parsed = parseRules(Buffer.from('\n\n <x/>'), 'rules/my.xml');
    assert.ok(!parsed.ok);
    assert.match(
      formatRuleError(parsed.errors[0]!),
      /^rules\/my\.xml:3:2: error: <x> is not the root/,
    );
    assert.equal(parsed.errors[0]!.element, 'x');
  });

  it('count lines of all three kinds of line end', () => {
    for (const end of ['\n', '\r\n', '\r']) {
      assert.ok(errorsOf(`<!-- -->${end}${end} <x/>`)[0]!.startsWith('3:2:'), JSON.stringify(end));
    }
  });
});

describe('warnings of a rule file', () => {
  const warningsOf = (protocol: 'sip' | 'http', rule: string): readonly string[] => {
    const parsed = parseRules(Buffer.from(section(protocol, `\n${rule}`)), 'f.xml');
    assert.ok(parsed.ok);
    return parsed.warnings.map(formatRuleWarning);
  };

  for (const [variable, meant] of [
    ['request.header.Room', 'request.Room'],
    ['request.headers.from.uri.user', 'request.from.uri.user'],
    ['request.parameter.room', 'parameter.room'],
    ['request.query.room', 'parameter.room'],
    ['request.cookie.sid', 'cookie.sid'],
  ] as const) {
    it(`say what ${variable} most likely means`, () => {
      const rule = `<header name="Room" return="${variable}"><exist/></header>`;
      const [warning, ...more] = warningsOf('http', rule);
      assert.deepEqual(more, []);
      assert.match(warning!, /^f\.xml:2:21: warning: <header>: /);
      assert.ok(warning!.endsWith(`; did you mean "${meant}"?`), warning);
    });
  }

  const uri = (expression: string) => `<request-uri><match>${expression}</match></request-uri>`;

  for (const [protocol, rule, text] of [
    [
      'sip',
      '<header name="Room" return="request.Rom"><exist/></header>',
      'did you mean "request.Room"',
    ],
    [
      'sip',
      '<header name="From" return="request.form.uri.user"><exist/></header>',
      '"request.From.uri.user"',
    ],
    [
      'sip',
      '<request-uri parameter="room" return="parameter.Room"><exist/></request-uri>',
      '"parameter.room"',
    ],
    ['http', '<cookie name="sid" return="cookie.SID"><exist/></cookie>', '"cookie.sid"'],
    ['sip', '<header name="Room" return="request.room"><notexist/></header>', 'never has a value'],
    ['http', '<cookie name="sid" return="request.sid"><exist/></cookie>', '"cookie.sid"'],
    ['sip', uri('^(6[0-9][0-9])$'), 'no usual request matches'],
    ['sip', uri('^(?:support|\\+49\\d{3,})@|^\\p{Digit}'), 'no usual request matches'],
    ['sip', uri('^SIP:room'), 'no usual request matches'],
    ['sip', uri('^sip:+4930([0-9]+)@'), 'write \\+'],
    ['sip', uri('sips?:+([0-9]+)@'), 'write \\+'],
    ['http', uri('/rooms/:id'), '":id" is no placeholder'],
    ['http', uri('^/rooms/{room_id}/members'), '"{room_id}" is no placeholder'],
    ['http', uri('/rooms/&lt;int:id>'), '"<int:id>" is no placeholder'],
    ['http', uri('/rooms/[roomId]'), '"[roomId]" is no placeholder'],
    ['http', '<header name=":path"><match>/rooms/:id</match></header>', '":id" is no placeholder'],
    ['http', uri('/rooms/*'), 'only repeats the slash'],
    ['http', uri('^/api/*/rooms/([0-9]+)'), 'only repeats the slash'],
    ['http', uri('^/(rooms|halls)/([0-9]+)'), 'only the first group'],
    ['sip', uri('^(sips?):([^@]+)@'), 'only the first group'],
    ['http', '<header name="Host"><match>^(www\\.)?(.+)$</match></header>', 'only the first group'],
    ['http', uri('^rooms/(.*)'), 'no usual request matches'],
    ['http', uri('^https?://example.com/'), 'no usual request matches'],
  ] as const) {
    it(`name the mistake in ${rule}`, () => {
      const [warning = '', ...more] = warningsOf(protocol, rule);
      assert.ok(warning.startsWith('f.xml:2:') && warning.includes(text), warning);
      assert.deepEqual(more, []);
    });
  }

  for (const rule of [
    ...[
      '^/rooms/([^/:a]+)/*$',
      '^/{1,2}(\\d+)',
      '^/[ab]/(\\d+)',
      '^/(?&lt;id>\\d+)',
      '^/v1/(\\w+):run',
    ].map(uri),
    ...['^/(acme|globex)(/.*)?$', '^/(?:rooms|halls)/([0-9]+)', '^/(\\w+)/(\\d+)'].map(uri),
    ...['^/(acme|globex)(\\?.*)?$', '^/(acme|globex)($|/.*)'].map(uri),
    '<header name="Host"><match>^(acme|globex)\\.example\\.com(:\\d+)?$</match></header>',
    '<request-uri return="constant.api"><match>^/api/*</match></request-uri>',
  ])
    it(`leave ${rule} alone`, () => assert.deepEqual(warningsOf('http', rule), []));

  it('leave rules alone that can work', () => {
    const expressions = [
      ...[
        '^sips?:\\+4930',
        '(6[0-9][0-9])@',
        '(?i)^SIP:(.*)',
        '^[^:]+:([^@]+)',
        '^6|room',
        '^(?:x)?tel:',
      ],
      ...[
        '^\\w{3}:(?&lt;user>\\d+)',
        '^[[a-z]&amp;&amp;[^x]]+:',
        '^\\Qsip:\\E',
        '^\\x73\\p{L}{2}\\b.',
        '^urn:service:sos$',
      ],
    ];
    const rules = [
      ...expressions.map((it) => uri(it).replace('>', ' return="request.uri.user">')),
      '<header name="Room" return="request.room"><exist/></header>',
      '<header name="X-CID" return="request.X-DID"><exist/></header>',
      '<header name="Room" return="parameter.Room"><notexist/></header>',
      '<header name="X-Id1" return="request.X-Id2"><exist/></header>',
      '<header name="P-Asserted-Identity" return="request.P-Preferred-Identity"><exist/></header>',
      '<header name="Rooms" return="request.Room"><notexist/></header>',
    ];
    for (const rule of rules) assert.deepEqual(warningsOf('sip', rule), [], rule);
    assert.deepEqual(warningsOf('http', uri('^/?rooms/([^/?]+)')), []);
  });

  it('do not suggest a header for a Kamailio pseudo-variable', () => {
    const [error] = errorsOf(section('sip', '<header name="To" return="$tU"><exist/></header>'));
    assert.match(error!, /unknown variable "\$tU"/);
    assert.doesNotMatch(error!, /did you mean/);
  });

  it('leave headers alone that have such a name', () => {
    const named = '<header name="Header.Room" return="request.header.Room"><exist/></header>';
    assert.deepEqual(warningsOf('sip', named), []);
    const dotted = '<header name="A" return="request.X.Room"><exist/></header>';
    assert.deepEqual(warningsOf('sip', dotted), []);
  });
});

describe('guards of a rule file', () => {
  const documented =
    '<!DOCTYPE user-centric-rules PUBLIC "-//Sun Microsystems Inc.//DTD Sailfin 1.0//EN" "http://www.sun.com/software/appserver/dtds/sun-data-centric-rule_1_0.dtd">';

  for (const doctype of [
    documented,
    '<!DOCTYPE user-centric-rules>',
    "<!DOCTYPE user-centric-rules SYSTEM 'http://www.sun.com/software/appserver/dtds/sun-data-centric-rule_1_0.dtd' >",
    documented.replace('" "', '"\n  "'),
    '<!DOCTYPE user-centric-rules SYSTEM "sun-data-centric-rule_1_0.dtd">',
    '<!DOCTYPE user-centric-rules SYSTEM "file:///C:/glassfish/lib/dtds/sun-data-centric-rule_1_0.dtd">',
    '<!DOCTYPE user-centric-rules PUBLIC "-//X//Y" "../dtds/rules.dtd">',
    // As .NET and PowerShell save it.
    documented.replace('>', '[]>'),
  ]) {
    it(`let pass ${doctype}`, () => {
      assert.deepEqual(
        errorsOf(`<?xml version="1.0" encoding="ISO-8859-1"?>\n${doctype}\n${valid}`),
        [],
      );
    });
  }

  for (const [why, doctype] of [
    ['an internal subset', '<!DOCTYPE user-centric-rules [<!ENTITY a "b">]>'],
    [
      'an external entity',
      '<!DOCTYPE user-centric-rules [<!ENTITY x SYSTEM "file:///etc/passwd">]>',
    ],
    ['another root', '<!DOCTYPE html>'],
    ['two of them', `${documented}${documented}`],
    ['lower case', '<!doctype user-centric-rules>'],
    ['an entity alone', '<!ENTITY a "b">'],
  ] as const) {
    it(`refuse a DOCTYPE with ${why}`, () => {
      const errors = errorsOf(`${doctype}\n${valid}`);
      assert.equal(errors.length, 1);
      assert.match(errors[0]!, /^1:\d+: error: .*(DOCTYPE|declarations)/);
    });
  }

  it('refuse the billion laughs without expanding one', () => {
    const entities = Array.from({ length: 9 }, (_, i) => `<!ENTITY l${i + 1} "&l${i};&l${i};">`);
    const bomb = `<!DOCTYPE user-centric-rules [<!ENTITY l0 "lol">${entities.join('')}]><user-centric-rules>&l9;</user-centric-rules>`;
    assert.match(errorsOf(bomb)[0]!, /has an internal subset/);
  });

  it('refuse a DOCTYPE behind the root', () => {
    assert.match(errorsOf(`${valid}${documented}`)[0]!, /only once, before the root/);
  });

  it('refuse a DOCTYPE inside the root at its place', () => {
    assert.match(errorsOf(`<a>\n${documented}</a>`)[0]!, /^2:1: .*only once, before the root/);
    assert.match(errorsOf('<a>\n<!DOCTYPE x [<!ENTITY a "b">]></a>')[0]!, /^2:1: .*DOCTYPE/);
  });

  it('let pass markup in comments and CDATA, where it means nothing', () => {
    const comment = `<!-- ${documented} <a b="it's </b> &x; ]]> ?> -->`;
    const pattern =
      '<request-uri><match><![CDATA[<!DOCTYPE|<!--|<a b="|&x;|-->]]></match></request-uri>';
    const text = `${comment}${documented}${comment}${section('sip', comment + pattern)}${comment}`;
    const parsed = parseRules(Buffer.from(text), 'f.xml');
    assert.ok(parsed.ok, errorsOf(text).join('\n'));
    assert.match(
      parsed.document.sip[0]!.position.element,
      /match <!DOCTYPE\|<!--\|<a b="\|&x;\|-->$/,
    );
  });

  it('let pass what other tools of XML write', () => {
    const schema =
      'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="sailring-dcr.xsd"';
    for (const text of [
      valid.replace('<user-centric-rules', `$& ${schema} xml:lang="en"`),
      valid.replace('<header', '$& xmlns=""'),
      `<?xml version="1.0"?>\n<?xml-model href="sailring-dcr.xsd"?><?note it's "ours?>${valid}<?it's?>`,
      valid.replace('<header', `<?don't <or> "?>$&`),
    ]) {
      assert.deepEqual(errorsOf(text), [], text);
    }
  });

  it('refuse a file full of tags that nobody closes at its 65th', () => {
    const open = '<user-centric-rules>'.repeat(dcrLimits.fileBytesMax / 20);
    assert.deepEqual(errorsOf(open), [
      `1:${64 * 20 + 1}: error: <user-centric-rules> is nested deeper than 64 elements`,
    ]);
  });

  it('bound numeric references', () => {
    const many = '&#65;'.repeat(dcrLimits.referencesMax + 1);
    assert.match(
      errorsOf(section('sip', `<!-- -->${many}`))[0]!,
      /more than 10000 entity or character references/,
    );
  });

  it('bound the depth', () => {
    const nested = (depth: number): string =>
      section('sip', '<or>'.repeat(depth) + header + '</or>'.repeat(depth));
    // Root, section, header and exist stand around and inside the nested elements.
    assert.deepEqual(errorsOf(nested(dcrLimits.depthMax - 4)), []);
    assert.match(errorsOf(nested(dcrLimits.depthMax - 3))[0]!, /nested deeper than 64/);
    assert.match(errorsOf(nested(50_000))[0]!, /nested deeper than 64/);
  });

  it('bound the size', () => {
    const padded = valid + ' '.repeat(dcrLimits.fileBytesMax);
    assert.match(errorsOf(padded)[0]!, /the limit is 1048576/);
    assert.deepEqual(errorsOf(padded.slice(0, dcrLimits.fileBytesMax)), []);
  });

  it('read a file full of attributes or references to its end', () => {
    const attributes = Array.from({ length: 60_000 }, (_, index) => ` a${index}="1"`).join('');
    assert.equal(errorsOf(`<user-centric-rules${attributes}/>`).length, dcrLimits.errorsMax + 1);
  });

  it('understand predefined and numeric references, CDATA and comments', () => {
    const text = section(
      'http',
      '<request-uri><match prefix="&lt;&#x41;&#66;&quot;">^/<!-- x --><![CDATA[a&b]]>(&apos;?)</match></request-uri>',
    );
    const parsed = parseRules(Buffer.from(text), 'f.xml');
    assert.ok(parsed.ok);
    assert.match(parsed.document.http[0]!.position.element, /prefix|match \^\/a&b\('\?\)/);
  });
});

describe('the encoding of a rule file', () => {
  const declared = (encoding: string): string =>
    `<?xml version='1.0' encoding='${encoding}'?>${section('http', '<request-uri><match prefix="é–">(a)</match></request-uri>')}`;
  const plain = declared('').replace(/^<.*?>/, '');

  /** Byte order mark and text, in the other order of bytes. */
  const bigEndian = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();

  const latin = (text: string): Buffer => Buffer.from(text.replace('–', '-'), 'latin1');

  for (const [what, bytes, prefix = 'é–'] of [
    ['UTF-8', Buffer.from(declared('utf-8'))],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${declared('UTF-8')}`)],
    ['ISO-8859-1', latin(declared('iso-8859-1')), 'é-'],
    ['Windows-1252', latin(declared('Windows-1252').replace('é', 'é\x96')), 'é–-'],
    ['UTF-16', Buffer.from(`\ufeff${declared('UTF-16')}`, 'utf16le')],
    ['UTF-16 in the other order', bigEndian(`\ufeff${declared('UTF-16')}`)],
    ['ISO-8859-1 with a C1 character', latin(declared('ISO-8859-1').replace('é', '\x80')), '\x80-'],
    ['UTF-16 that declares UTF-8', Buffer.from(`\ufeff${declared('UTF-8')}`, 'utf16le')],
    ['UTF-8 that declares UTF-16', Buffer.from(declared('UTF-16'))],
    ['UTF-8 with a mark that declares ISO-8859-1', Buffer.from(`\ufeff${declared('ISO-8859-1')}`)],
  ] as const) {
    it(`may be ${what}`, () => {
      const parsed = parseRules(bytes, 'f.xml');
      assert.ok(parsed.ok, parsed.ok ? '' : JSON.stringify(parsed.errors));
      const [rule] = parsed.document.http;
      assert.ok(rule?.kind === 'match');
      assert.equal(rule.pattern.value('a'), `${prefix}a`);
      assert.deepEqual(parsed.warnings, []);
    });
  }

  it('is rejected if it is UTF-8 and declares a Western encoding, unless it is ASCII', () => {
    for (const name of ['ISO-8859-1', 'windows-1252']) {
      assert.deepEqual(errorsOf(declared(name)), [
        `1:1: error: the file declares ${name}, but is UTF-8; declare encoding="UTF-8"`,
      ]);
      assert.ok(parseRules(Buffer.from(declared(name).replace('é–', 'e')), 'f.xml').ok);
    }
  });

  it('is rejected if it is UTF-16 without a byte order mark', () => {
    for (const bytes of [Buffer.from(declared('UTF-16'), 'utf16le'), bigEndian(plain)])
      assert.match(errorsOf(bytes)[0]!, /UTF-16 without a byte order mark; save the file as UTF-8/);
  });

  it('is read where the declaration comes too late, which is told', () => {
    const late = errorsOf(latin(`\n${declared('ISO-8859-1')}`));
    assert.deepEqual(late.length, 1);
    assert.match(
      late[0]!,
      /^2:1: error: the XML declaration must be at the very start of the file/,
    );
  });

  it('is named where it is none that is known, or another than declared', () => {
    const wrong = errorsOf(latin(declared('UTF-8')));
    assert.match(
      wrong[0]!,
      /^1:\d+: error: the file is not valid UTF-8: .*; save the file as UTF-8/,
    );
    assert.match(errorsOf(latin(plain))[0]!, /^1:\d+: error: the file is not valid UTF-8: /);
    assert.match(
      errorsOf(declared('EBCDIC-X'))[0]!,
      /unsupported encoding EBCDIC-X; save .* as UTF-8/,
    );
  });
});

describe('parsing of rules', () => {
  it('never throws on any bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        const parsed = parseRules(bytes, 'f.xml');
        assert.ok(parsed.ok || parsed.errors.length > 0);
      }),
    );
  });

  it('never throws on any sequence of markup, and gives every error a place inside the file', async () => {
    const piece = fc.constantFrom(
      '<user-centric-rules>', '</user-centric-rules>', '<sip-rules>', '</sip-rules>', '<or>', '</or>',
      '<if>', '</if>', '<else return="request.To"/>', header, '<exist/>', '<!--', '-->', '<![CDATA[',
      ']]>', '<!DOCTYPE user-centric-rules>', '<?x', '?>', '&lt;', '&', '"', "'", ' ', '\n', 'a', '=', '/', '>',
      '<', '<session-case>', '<equal>', '</equal>', '</session-case>', 'EXTERNAL', '\u0000', 'é',
      '<a b="', '<request-uri parameter="x" return="parameter.x">', '</request-uri>', '<match prefix=\'p\'>(x)</match>',
    ); // prettier-ignore
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 25 }), (pieces) => {
        const text = pieces.join('');
        const parsed = parseRules(Buffer.from(text), 'f.xml');
        if (parsed.ok) return;
        const lines = text.split('\n');
        for (const { line, column } of parsed.errors) {
          assert.ok(line >= 1 && line <= lines.length);
          assert.ok(column >= 1 && column <= lines[line - 1]!.length + 1);
        }
      }),
      { numRuns: 500 },
    );
  });
});

it('suggests the cookie for request.cookie.user, and not a URI in the Cookie header', () => {
  const rule = '<cookie name="user" return="request.cookie.user"><exist/></cookie>';
  const xml = `<user-centric-rules><http-rules>${rule}</http-rules></user-centric-rules>`;
  assert.match(
    JSON.stringify(parseRules(Buffer.from(xml), 'f.xml')),
    /did you mean \\"cookie\.user/u,
  );
});
