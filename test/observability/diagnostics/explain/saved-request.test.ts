import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { lenientText } from '../../../../src/base/file-text.ts';
import { savedRequest } from '../../../../src/observability/diagnostics/explain/index.ts';
import type { SavedRequest } from '../../../../src/observability/diagnostics/explain/saved-request.ts';
import { validateRequest } from '../../../../src/protocol/sip/index.ts';
import { parsed } from '../../../support/pipeline-parts.ts';

const body = 'v=0\r\ns=-\r\n';
const invite = [
  'INVITE sip:room@example.com SIP/2.0',
  'Via: SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bK1',
  'From: <sip:bob@example.com>;tag=1',
  'To: <sip:room@example.com>',
  'Call-ID: call-1@client',
  'CSeq: 1 INVITE',
  'Room: Größe 7',
  `Content-Length: ${body.length}`,
  '',
  'v=0',
  's=-',
  '',
];

function each(change: (line: string) => string, lines: readonly string[] = invite): string {
  return lines.map(change).join('\n');
}

function found(text: string): SavedRequest {
  const saved = savedRequest(text);
  assert.ok(typeof saved === 'object', JSON.stringify(saved));
  return saved;
}

const [requestLine, ...afterRequestLine] = invite as [string, ...string[]];
const headers = invite.slice(1, 8);

/** The packet details as `tshark -V` prints them, shortened. */
function wiresharkTree(headerLines: readonly string[]): string {
  return [
    'Frame 1: 321 bytes on wire (2568 bits), 321 bytes captured (2568 bits)',
    'Ethernet II, Src: Send_00 (20:53:45:4e:44:00), Dst: Receive_00 (20:52:45:43:56:00)',
    'Internet Protocol Version 4, Src: 198.51.100.9, Dst: 192.0.2.1',
    '    Time to Live: 255',
    'User Datagram Protocol, Src Port: 5062, Dst Port: 5060',
    'Session Initiation Protocol (INVITE)',
    `    Request-Line: ${requestLine}`,
    '        Method: INVITE',
    '        [Resent Packet: False]',
    '    Message Header',
    ...headerLines.flatMap((line) => [`        ${line}`, '            Room: a decoded field']),
    '        [Generated Call-ID: call-1@client]',
    '    Message Body',
    '        Session Description Protocol',
  ].join('\n');
}

/** What captures tell beside a message, as these programs print it. */
const way = '198.51.100.9:5062 -> 192.0.2.1:5060';
const source = { address: '198.51.100.9', port: 5062 };

describe('a saved SIP request', () => {
  for (const [name, text, from] of [
    ['as it came', invite.join('\r\n'), undefined],
    ['with LF, so that its Content-Length is wrong', invite.join('\n'), undefined],
    ['with CR', invite.join('\r'), undefined],
    ['cut behind its head', each((line) => line, invite.slice(0, 8)), undefined],
    ['behind empty lines and a byte order mark', `\uFEFF\n\n${invite.join('\n')}`, undefined],
    [
      'indented, as in a document',
      `A call:\n\n${each((line) => `    ${line}`)}\nand so on`,
      undefined,
    ],
    ['quoted in a mail', `He wrote:\n${each((line) => `> ${line}`)}\nWhy?`, undefined],
    ['of ngrep', `U 2026/01/02 03:04:05.678 ${way} #7\n${each((line) => `${line}.`)}`, source],
    ['of ngrep -W byline', `#\nU ${way}\n${each((line) => `${line}.`)}`, source],
    ['of sngrep', `2026/01/02 03:04:05.678901 ${way}\n${invite.join('\n')}\n\n`, source],
    [
      'of tcpdump -A',
      '03:04:05.678901 IP 198.51.100.9.5062 > 192.0.2.1.5060: SIP: INVITE sip:room@example.com SIP/2.0\n' +
        `E..\nj.@.@..N.3d.....b......INVITE sip:room@example.com SIP/2.0\n${invite.slice(1).join('\n')}`,
      source,
    ],
    [
      'of Asterisk',
      `<--- Received SIP request (321 bytes) from UDP:198.51.100.9:5062 --->\n${invite.join('\n')}\n<--- x`,
      source,
    ],
    [
      'of FreeSWITCH',
      `recv 321 bytes from udp/[198.51.100.9]:5062 at 03:04:05.678901:\n   ------\n${each((line) => `   ${line}`)}\n   ------`,
      source,
    ],
    ['after packet bytes that look like a method', `E..W....${invite.join('\n')}`, undefined],
    ['with CR CR LF line ends', invite.join('\r\r\n'), undefined],
    ['with doubled LF', invite.join('\n\n'), undefined],
    ['with doubled CRLF', invite.join('\r\n\r\n'), undefined],
    ['with tripled line ends', invite.join('\n\n\n'), undefined],
    ['quoted, with doubled line ends', each((line) => `> ${line}\n>`), undefined],
    ['indented except for its first line', invite.join('\n    '), undefined],
    ['indented with tabs except for its first line', invite.join('\n\t'), undefined],
    ['with only its first line indented', `    ${invite.join('\n')}`, undefined],
    ['indented with no-break spaces', each((line) => `\u00a0\u00a0${line}`), undefined],
    ['with visible carriage returns', invite.join('^M\n'), undefined],
    ['with line numbers', invite.map((line, at) => `${at + 7}:${line}`).join('\n'), undefined],
    ['in a code fence', ['```', requestLine, ...headers, '```'].join('\n'), undefined],
    ['in the packet details of Wireshark', wiresharkTree(headers), source],
    [
      'in the packet details of Wireshark, with doubled line ends',
      wiresharkTree(headers).replaceAll('\n', '\n\n'),
      source,
    ],
    ['in the raw text of Wireshark', each((line) => `    ${line}\\r\\n`), undefined],
    ['in a Kamailio log', ` 1(77) INFO: <script>: [${invite.join('\r\n')}]`, undefined],
    [
      'in a Kamailio log written by rsyslog',
      `Jan  2 03:04:05 sbc kamailio[77]: INFO: <script>: ${invite.join('#015#012')}`,
      undefined,
    ],
    [
      'in a Kamailio log with a prefix on every line',
      invite
        .map(
          (line, at) =>
            `Jan  2 03:04:${at + 10} sbc kamailio[77]: ${at === 0 ? 'INFO: got ' : ''}${line}`,
        )
        .join('\n'),
      undefined,
    ],
    [
      'in a Kamailio log printed by journalctl',
      `Jan 02 03:04:05 sbc kamailio[77]: INFO: ${invite.join(`\n${' '.repeat(34)}`)}`,
      undefined,
    ],
    ['in a JSON log', JSON.stringify({ message: invite.join('\r\n'), level: 'info' }), undefined],
    [
      'in the debug log of Asterisk',
      invite
        .map(
          (line, at) =>
            `[Jan  2 03:04:05] DEBUG[7] chan_sip.c:  Header ${at} [${String(line.length).padStart(3)}]: ${line}`,
        )
        .join('\n'),
      undefined,
    ],
    [
      'of Asterisk, without an empty line at the end',
      [
        '<--- SIP read from UDP:198.51.100.9:5062 --->',
        requestLine,
        ...headers,
        '<------------->',
      ].join('\n'),
      source,
    ],
    ['in a Docker Compose log', each((line) => `pbx-1  | ${line}`), undefined],
    [
      'after a log line that mentions another request',
      `INFO: relaying BYE sip:other@example.com SIP/2.0\nDEBUG: done\n${invite.join('\n')}`,
      undefined,
    ],
    [
      'behind a response',
      `SIP/2.0 200 OK\r\nCall-ID: other\r\nContent-Length: 0\r\n\r\n${invite.join('\r\n')}`,
      undefined,
    ],
  ] as const)
    it(`is found ${name}`, () => {
      const saved = found(text);
      assert.equal(saved.protocol, 'sip');
      assert.deepEqual(saved.source, from);
      const message = parsed(saved.bytes);
      assert.equal(validateRequest(message), undefined);
      assert.equal(message.requestUri, 'sip:room@example.com');
      assert.equal(message.header('room'), 'Größe 7');
    });

  it('may be UTF-16 in either byte order', () => {
    const bytes = Buffer.from(`\uFEFF${invite.join('\r\n')}`, 'utf16le');
    for (const saved of [bytes, Buffer.from(bytes).swap16()])
      assert.equal(parsed(found(lenientText(saved)).bytes).header('room'), 'Größe 7');
  });

  const folded = [
    'Subject: lunch',
    '  Note: at noon',
    'Contact:',
    '\tsip:bob@example.com',
    ' ;q=1',
  ];
  const withFolds = [requestLine, ...folded, ...afterRequestLine];
  for (const [name, text] of [
    ['as it came', withFolds.join('\r\n')],
    ['indented', each((line) => `    ${line}`, withFolds)],
    ['indented except for its first line', withFolds.join('\n    ')],
    ['quoted', each((line) => `> ${line}`, withFolds)],
    ['with doubled line ends', withFolds.join('\n\n')],
  ] as const)
    it(`keeps its folded headers and its body ${name}`, () => {
      assert.equal(found(text).bytes.toString(), withFolds.join('\r\n'));
    });

  it('keeps a folded header in the packet details of Wireshark', () => {
    const saved = found(wiresharkTree(['Subject: lunch\\r\\n  at noon', ...headers]));
    assert.match(saved.bytes.toString(), /\r\nSubject: lunch\r\n {2}at noon\r\nVia: /);
  });

  it('keeps a body that consists of headers', () => {
    const text = `${requestLine}\r\nContent-Type: message/sipfrag\r\n\r\nCall-ID: other\r\n`;
    assert.equal(found(text).bytes.toString(), text);
  });
});

describe('a saved request that would lose headers', () => {
  for (const [name, text, cause] of [
    [
      'an empty line between headers',
      invite.toSpliced(3, 0, '').join('\n'),
      /^line 5 .*empty line/,
    ],
    ['one indented header', invite.with(6, '  Room: 7').join('\n'), /^line 7 .*indented/],
    [
      'a wrapped header',
      invite.toSpliced(2, 0, 'hG4bK1;rport').join('\n'),
      /^line 3 is not a header/,
    ],
    [
      'a wrapped header in a quotation',
      each((line) => `> ${line}`).replace(';branch', '\n;branch'),
      /^line 3 is not a header/,
    ],
    ['collapsed packet details', wiresharkTree([]), /^line 7 .*expand/],
    [
      'a header truncated by Wireshark',
      wiresharkTree([' [truncated]Route: <sip:a']),
      /^line 11 .*truncated/,
    ],
    [
      'a header truncated by Wireshark 4.4',
      wiresharkTree(['Route […]: <sip:a']),
      /^line 11 .*truncated/,
    ],
    [
      'a packet summary',
      '1 0.0 192.0.2.4 → 192.0.2.1 HTTP 542 GET /a HTTP/1.1 ',
      /^line 1 .*no headers/,
    ],
    ['ngrep output without -W byline', `U ${way}\n  ${invite.join('..')}`, /^line 2 .*-W byline/],
    ['lines joined by spaces', invite.join(' '), /^line 1 .*line ends/],
  ] as const)
    it(`is rejected with the cause: ${name}`, () => {
      assert.match(savedRequest(text) as string, cause);
    });
});

describe('a saved HTTP request', () => {
  const lines = ['GET /room?id=7 HTTP/1.1', 'Host: example.com', 'Cookie: a=b', '', ''];
  for (const [name, text] of [
    ['as it came', lines.join('\r\n')],
    ['without its end', 'GET /room?id=7 HTTP/1.1\nHost: example.com\nCookie: a=b'],
    ['with doubled line ends', lines.join('\n\n')],
    ['indented except for its first line', lines.join('\n  ')],
    ['as a string literal', `'${lines.join('\\r\\n')}'`],
    [
      'in the packet details of Wireshark',
      String.raw`Hypertext Transfer Protocol
    GET /room?id=7 HTTP/1.1\r\n
        [Expert Info (Chat/Sequence): GET /room?id=7 HTTP/1.1\r\n]
        Request Method: GET
    Host: example.com\r\n
    Cookie: a=b\r\n
        Cookie pair: a=b
    \r\n
    [Full request URI: http://example.com/room?id=7]`,
    ],
    [
      'of curl -v',
      `* Connected to example.com\n* using HTTP/2\n${lines.map((line) => `> ${line}`).join('\n')}\n* done\n< HTTP/1.1 200 OK\n`,
    ],
    [
      'of curl -v over HTTP/2',
      `> GET /room?id=7 HTTP/2\n> Host: example.com\n> Cookie: a=b\n>\n< HTTP/2 200`,
    ],
  ] as const)
    it(`is found ${name}`, () => {
      const saved = found(text);
      assert.equal(saved.protocol, 'http');
      assert.equal(saved.bytes.toString(), lines.join('\r\n'));
    });
});

describe('no request', () => {
  for (const text of [
    '',
    'hello',
    'SIP/2.0 200 OK\r\n\r\n',
    'HTTP/1.1 200 OK',
    'Via: SIP/2.0/UDP a',
  ])
    it(`is found in "${text.trim()}"`, () => {
      assert.equal(savedRequest(text), undefined);
    });
});
