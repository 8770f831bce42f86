import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { RE2JS } from 're2js';
import { parseRules } from '../../../src/protocol/dcr/index.ts';
import { Automaton } from '../../../src/protocol/dcr/warnings/automaton.ts';
import { Examples } from '../../../src/protocol/dcr/warnings/examples.ts';
import { formOf } from '../../../src/protocol/dcr/warnings/items.ts';
import { Program } from '../../../src/protocol/dcr/warnings/program.ts';

/** Returns the warnings for the rules of a section, each of which has a line of its own. */
function warningsOf(section: string, rules: readonly string[]): string[] {
  const name = section.includes('-') ? section : `${section}-rules`;
  const text = `<user-centric-rules><${name}>${rules.join('\n')}</${name}></user-centric-rules>`;
  const parsed = parseRules(Buffer.from(text), 'f.xml');
  assert.ok(parsed.ok, JSON.stringify(parsed.ok || parsed.errors));
  return parsed.warnings.map((it) => `${it.line}: ${it.text}`);
}

const condition = (expression: string) => `<match><![CDATA[${expression}]]></match>`;
const uri = (expression: string, attributes = '') =>
  `<request-uri ${attributes}>${condition(expression)}</request-uri>`;
const match = (name: string, expression: string, attributes = '') =>
  `<header name="${name}" ${attributes}>${condition(expression)}</header>`;
const header = (name: string, variable = name) =>
  `<header name="${name}" return="request.${variable}"><exist/></header>`;
const pool = (expression: string) => uri(expression, 'return="constant.a"');
const [callee, caller, dialled] = ['to.', 'from.', ''].map((it) => header('To', `${it}uri.user`));
const isRegister = match(':method', '^REGISTER$');

describe('a valid rule file gets one warning', () => {
  for (const [expected, section, ...rules] of [
    [/^1: .*key is the method/u, 'sip', `<if>${isRegister}${caller}</if>`],
    [/^2: .*key is the method/u, 'sip', `<and>${caller}`, `${isRegister}</and>`],
    [/key is the method/u, 'http', header('Host', 'method')],
    [/key is the scheme/u, 'sip', header('To', 'uri.scheme')],
    [/value of "upgrade"/u, 'http', header('Upgrade')],
    [/fixed text/u, 'sip', uri('^sips?:conf')],
    [/fixed text/u, 'http', `<lower>${uri('(?i)^/rooms/')}</lower>`],
    [/pool is the fixed text/u, 'http-pools', uri('^/api/')],
    [/fixed text/u, 'http', match('Host', 'www.example.com')],
    [/fixed text/u, 'http', uri('^/(rooms)/\\d+')],
    [/fixed text/u, 'http', uri('^/api(/|$)')],
    [/only the first group/u, 'http', uri('^/(v1|v2)/rooms/(\\d*)')],
    [
      /only the first group/u,
      'sip',
      `<and separator="/">${uri('^sip:(8|9)(\\d+)@')}${caller}</and>`,
    ],
    [/key is the scheme/u, 'sip', uri('(\\w+)')],
    [/REGISTER has no user/u, 'sip', match(':method', 'REGISTER', 'return="request.uri.user"')],
    [
      /^2: .*takes all/u,
      'sip',
      uri('^sip:\\d+@', 'return="request.uri.user"'),
      uri('^sip:9(\\d+)@'),
    ],
    [/last repetition/u, 'sip', uri('^sip:([0-9])+@')],
    [/contains a tag/u, 'sip', header('From')],
    [/contains a tag/u, 'sip', `<upper>${header('f')}</upper>`],
    [/contains a tag/u, 'sip', `<and separator="/">${header('From')}${callee}</and>`],
    [/contains a tag/u, 'sip', `<if>${header('Room')}<else return="request.from"/></if>`],
    [/contains a tag/u, 'sip', match('From', '@(.*)')],
    [/contains a tag/u, 'sip', match('From', 'sip:agent-(.+)')],
    [/contains a tag/u, 'sip', uri('@(.*)', 'return="request.from.match"')],
    [/tag or branch/u, 'sip', header('Via')],
    [/closing bracket/u, 'sip', match('To', '@(.*)')],
    [/closing bracket/u, 'sip', match('From', '@([^;]+)')],
    [/^2: .*hardly ever reached, because line 1/u, 'sip', callee, header('X-Meeting')],
    [/^2: .*hardly ever/u, 'sip', `<lower>${callee}</lower>`, caller],
    [/^2: .*ordinary call/u, 'sip', dialled, uri('^sip:8(\\d+)@')],
    [/^2: .*ordinary call/u, 'sip', uri('^sips?:([^@]+)@'), header('Room')],
    [
      /^2: <else>.*hardly ever/u,
      'sip',
      `<if>${header('Vip')}${caller}`,
      '<else return="request.uri.user"/></if>',
    ],
    [/^2: .*every request/u, 'http', header('Host'), uri('^/rooms/(\\d+)')],
    [
      /^2: .*every request/u,
      'sip',
      `<if>${header('Room')}<else return="client.host"/></if>`,
      callee,
    ],
    [/^2: .*line 1 takes all/u, 'sip', header('Room'), match('room', '^(\\d+)')],
    [
      /^2: .*line 1 takes all/u,
      'sip',
      header('Room'),
      `<and separator="/">${header('Room')}${caller}</and>`,
    ],
    [/^2: .*line 1 takes all/u, 'http', uri('^/([^/]+)/'), uri('^/(\\p{L}+)/')],
    [/^2: .*line 1 takes all/u, 'http', uri('^/(\\p{L}+)/'), uri('^/([a-z]+)/')],
    [/^2: .*line 1 takes all/u, 'http', uri('^/([^/]+)/'), uri('^/rooms/(\\d+)')],
    [
      /^3: .*line 1 takes all/u,
      'sip-pools',
      pool('^sip:\\+49'),
      pool('^sip:\\+44'),
      pool('^sip:\\+4930'),
    ],
    [/^2: .*reached/u, 'http-pools', pool('^/'), pool('^/api/')],
    [/not the parameter "meeting"/u, 'http', uri('(\\d+)', 'parameter="meeting"')],
    [/write ;room=/u, 'sip', uri('^(\\d+)$', 'parameter="room"')],
    [/such as "Ann" <sip:/u, 'sip', match('To', '^sip:8(\\d{4})@')],
    [/no usual request/u, 'sip', match('From', '@([a-z.]+)>$')],
    [/no usual request/u, 'sip', uri('^sip:(\\d+)$')],
    [/no usual request/u, 'sip-pools', match(':method', 'register', 'return="constant.a"')],
    [/no usual request/u, 'http', match(':path', '\\?room=(\\d+)')],
    [/no usual request/u, 'http', match('Host', '^https://(\\w+)')],
    [/no usual request/u, 'http', uri('^/#/rooms/(\\d+)')],
    [/no text matches/u, 'sip', match('Room', '(\\d+)$x')],
    [/without "~"/u, 'http', match('Host', '~^(.+)\\.example')],
    [/contains the query/u, 'http', uri('^/rooms/([^/]+)')],
    [/write \^\/api\/ for/u, 'http-pools', pool('/api/*')],
    [/did you mean "request.X-Room"/u, 'sip', header('X-Room', 'x_room')],
    [/leave out "Room:"/u, 'sip', match('Room', '^Room: (\\d+)')],
    [/write \\\?/u, 'http', uri('^/join?meeting=(\\d+)')],
    [/write \\\*/u, 'sip-pools', pool('^sip:*97@')],
    [/no cookies/u, 'sip', '<cookie name="a" return="cookie.a"><exist/></cookie>'],
  ] as const)
    it(`for ${rules.join('')}`, () => {
      const [warning = '', ...others] = warningsOf(section, rules);
      assert.match(warning, expected);
      assert.deepEqual(others, []);
    });
});

describe('a correct rule file gets no warning', () => {
  for (const [section, ...rules] of [
    ['sip', `<and>${isRegister}${caller}</and>`, dialled],
    ['sip', dialled, `<and>${isRegister}${caller}</and>`],
    ['sip', dialled, caller, header('Call-ID')],
    ['sip', callee, header('To', 'to.uri.host')],
    ['sip', uri('^sips?:([^@]+)@'), uri('^tel:([^;]+)')],
    ['sip', uri('^sip:(\\d{1,15})@'), uri('^sip:(\\d+)@')],
    ['sip', uri('^sips?:(sales|support)@'), uri('^sip:(\\+\\d+)@', 'parameter="user"')],
    ['sip', `<replace match=";tag=.*" with="">${header('From')}</replace>`],
    ['sip', `<replace match="^anonymous$" with="">${caller}</replace>`, callee],
    [
      'sip',
      match('From', '^"([^"]+)"'),
      match('To', '^<?sip:8(\\d+)@'),
      match('From', '@([^>;]+)'),
    ],
    ['sip-pools', header('To', 'method')],
    ['sip', match('Event', ';id=(\\w+)'), match('P-Asserted-Identity', '^tel:(\\+\\d+)')],
    ['http', uri('^/(\\p{L}+)$'), uri('^/([^\\x00-\\x7f]+)$')],
    ['http-pools', pool('^/café'), pool('^/cafè'), uri('^/(api|static)/(.+)')],
    ['http', uri('[?&]meeting=(\\d+)', 'parameter="meeting"'), uri('[?&]rooms?id=(\\d+)')],
    [
      'http',
      uri('^/rooms/(\\d*)'),
      uri('^/rooms/(\\w+)'),
      uri('^/räume/(\\d+)'),
      uri('^/röume/(\\d+)'),
    ],
    ['http-pools', pool('^/api\\b'), pool('^/api'), pool('^/')],
  ])
    it(`for ${rules.join('')}`, () => assert.deepEqual(warningsOf(section, rules), []));

  const folder = new URL('../../../dcr-examples/', import.meta.url);
  for (const name of readdirSync(folder).filter((it) => it.endsWith('.xml')))
    it(`for ${name}`, () => {
      const parsed = parseRules(readFileSync(new URL(name, folder)), name);
      assert.deepEqual(parsed.ok && parsed.warnings, []);
    });
});

describe('the search for mistakes', () => {
  const shadowed = (count: number) =>
    warningsOf('sip-pools', [
      ...Array.from({ length: count }, (_, at) => pool(`^sips?:\\+49${10_000 + at}`)),
      pool('^sip:\\+49100001'),
    ]);

  it('covers 200 expressions, and then ends at its limit', () => {
    assert.equal(shadowed(200).length, 1);
    assert.deepEqual(shadowed(1_000), []);
  });

  it('ends for an expression with exponentially many states', () => {
    const rule = match('Room', '(a[ab]{40})$');
    assert.deepEqual(warningsOf('sip', [rule, rule]), []);
  });

  it('ends for replacements that multiply a text', () => {
    const open = `<replace match="." with="${'x'.repeat(60)}">`;
    assert.deepEqual(
      warningsOf('sip', [open.repeat(9) + header('From') + '</replace>'.repeat(9)]),
      [],
    );
  });

  it('finds an example exactly if the engine has one', async () => {
    const piece = fc.constantFrom(
      'a',
      'b',
      'a?',
      'b+',
      '.',
      '[^a]',
      '(a|bb)*',
      '^',
      '$',
      '|',
      '(?i:A)',
    );
    const expression = fc.array(piece, { maxLength: 4 }).map((it) => RE2JS.compile(it.join('')));
    const texts = Array.from({ length: 31 }, (_, at) =>
      (at + 1).toString(2).slice(1).replaceAll('0', 'a').replaceAll('1', 'b'),
    );
    await fc.assert(
      fc.property(expression, expression, (one, other) => {
        const [wanted, ...excluded] = [one, other].map((it) => new Automaton(new Program(it)));
        const found = new Examples().find({ form: formOf('[ab]{0,4}'), wanted, excluded });
        const expected = texts.filter((text) => one.test(text) && !other.test(text));
        assert.ok(found === undefined ? expected.length === 0 : expected.includes(found));
      }),
    );
  });
});
