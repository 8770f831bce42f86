import assert from 'node:assert/strict';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import { tryLimits } from '../../../src/cli/dcr/try/limits.ts';
import { textLines } from '../../../src/cli/dcr/try/text-lines.ts';
import type { TryReport } from '../../../src/cli/dcr/try/trial.ts';
import { runProgram } from '../../../src/cli/program.ts';
import { createRing, digestInPool } from '../../../src/protocol/ring/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { run } from '../recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-dcr-try-'));
after(() => rm(folder, { recursive: true }));

let files = 0;
function file(content: string | Buffer, extension = 'txt'): string {
  const path = join(folder, `${files++}.${extension}`);
  writeFileSync(path, content);
  return path;
}

const xml = (sections: string): string =>
  file(`<user-centric-rules>${sections}</user-centric-rules>`, 'xml');
const header = (name: string, variable = `request.${name}`): string =>
  `<header name="${name}" return="${variable}"><exist/></header>`;
const byRoom = '<request-uri parameter="room" return="parameter.room"><exist/></request-uri>';
const rooms = xml(
  `<sip-rules>${header('Room')}${header('To', 'request.uri.user')}</sip-rules><http-rules>${byRoom}</http-rules>`,
);
const pools = xml(`<http-pools>${byRoom}</http-pools><http-rules>${byRoom}</http-rules>`);
const clients = xml(`<sip-rules>${header('To', 'client.host')}</sip-rules>`);

async function tried(
  rules: string,
  lines: readonly string[],
  ...options: string[]
): Promise<TryReport> {
  const { out, err } = await run(
    ['dcr', 'try', rules, '-', '--json', ...options],
    lines.join('\n'),
  );
  assert.notEqual(out, '', err);
  return JSON.parse(out) as TryReport;
}

const keysOf = ({ keys }: TryReport): string[] =>
  keys.largest.map(({ key, requests }) => `${key}=${requests}`);
const unreadableOf = ({ unreadable }: TryReport): string[] =>
  unreadable.causes.map(({ count, first }) => `${count} from line ${first.line}`);
const logged = (target: string, start = '192.0.2.7 - -', end = ''): string =>
  `${start} [02/Jan/2026:03:04:05 +0000] "GET ${target} HTTP/2.0" 200 5${end}`;
const pages = (names: string): string[] => names.split(' ').map((room) => logged(`/?room=${room}`));

function sip(method: string, room: string, tag = '', body = ''): string[] {
  return [
    `${method} sip:meet@example.com SIP/2.0`,
    `Via: SIP/2.0/UDP 192.0.2.7;branch=z9hG4bK${room}`,
    `To: <sip:meet@example.com>${tag}`,
    `Call-ID: ${room}`,
    `CSeq: 1 ${method}`,
    `Room: ${room}`,
    `Content-Length: ${body.length}`,
    '',
    body,
  ];
}

describe('dcr try reads captures', () => {
  const messages = [
    sip('INVITE', 'a', '', 'v=0'),
    sip('INVITE', 'a', '', 'v=0'),
    sip('INVITE', 'a').with(0, 'SIP/2.0 200 OK'),
    sip('ACK', 'a', ';tag=2'),
    sip('NOTIFY', 'a', ';tag=2', 'SIP/2.0 100 Trying'),
    sip('CANCEL', 'c'),
    sip('INVITE', 'b'),
  ];
  const way = '192.0.2.7:5060 -> 192.0.2.1:5060';
  const formats: Record<string, (lines: string[]) => string> = {
    sngrep: (lines) => `2026/01/02 03:04:05.678 ${way}\n${lines.join('\r\n')}\n`,
    ngrep: (lines) => `#\nU ${way} #1\n${lines.join('.\n')}\n`,
    tcpdump: (lines) =>
      `03:04:05.6 IP 192.0.2.7.5060 > 192.0.2.1.5060: SIP: ${lines[0]!}\nE..\nj:@..${lines.join('\n')}`,
    Asterisk: (lines) =>
      `<--- SIP read from UDP:192.0.2.7:5060 --->\n${lines.join('\n')}\n<------>\n  -- Executing`,
    FreeSWITCH: (lines) =>
      ['recv 9 bytes from udp/[192.0.2.7]:5060 at 03:04:', '-----', ...lines, '-----'].join(
        '\n   ',
      ),
    rsyslog: (lines) => `Jan  2 sbc kamailio[7]: from udp:192.0.2.7:5060 ${lines.join('#015#012')}`,
    Compose: (lines) => [way, ...lines].map((line) => `pbx-1  | ${line}`).join('\n'),
    Wireshark: ([start, ...rest]) =>
      [
        'Frame 1: 321 bytes',
        'Internet Protocol Version 4, Src: 192.0.2.7, Dst: 192.0.2.1',
        'User Datagram Protocol, Src Port: 5060, Dst Port: 5060',
        `    ${start!.startsWith('SIP') ? 'Status' : 'Request'}-Line: ${start!}`,
        ['    Message Header', ...rest.slice(0, -2)].join('\n        '),
      ].join('\n'),
  };
  for (const [name, format] of Object.entries(formats))
    it(`of ${name}`, async () => {
      const report = await tried(rooms, messages.map(format));
      assert.deepEqual(report.unreadable.causes, []);
      assert.deepEqual(keysOf(report), ['a=1', 'b=1']);
      assert.deepEqual(report.skipped, {
        responses: 1,
        inDialog: 1,
        ackOrCancel: 2,
        retransmissions: 1,
        outgoing: 0,
      });
      assert.deepEqual(keysOf(await tried(clients, messages.map(format))), ['192.0.2.7=2']);
    });

  it('that repeat an HTTP request line', async () => {
    const start = 'GET /?room=a HTTP/1.1';
    const wireshark = [
      `    ${start}\\r\\n`,
      `        [${start}\\r\\n]`,
      '        Request Version: HTTP/1.1',
      '    Host: h\\r\\n',
    ];
    const tcpdump = [`\t${start}`, '\tHost: h', '\t', `E..@.${start}`, 'Host: h'];
    for (const lines of [wireshark, tcpdump])
      assert.deepEqual(keysOf(await tried(rooms, lines)), ['a=1']);
  });

  it('and continues after damaged messages', async () => {
    const report = await tried(rooms, [
      ...sip('INVITE', 'a'),
      ...sip('INVITE', 'b').with(0, 'INVITE sip:me'),
      ...sip('INVITE', 'c').with(2, 'wrapped'),
      ...sip('INVITE', 'd'),
    ]);
    assert.deepEqual(keysOf(report), ['a=1', 'd=1']);
    assert.deepEqual(unreadableOf(report), ['1 from line 14', '1 from line 21']);
  });

  it('in any encoding, wherever the chunks end', async () => {
    const text = '\uFEFFä\r\nb\r\r\n\nc\rd';
    const wide = Buffer.from(text, 'utf16le');
    for (const bytes of [Buffer.from(text), wide, Buffer.from(wide).swap16(), gzipSync(wide)]) {
      const chunks = Readable.from([...bytes].map((byte) => Buffer.of(byte)));
      const lines: string[] = [];
      for await (const batch of textLines(chunks)) lines.push(...batch);
      assert.deepEqual(lines, ['ä', 'b', '', 'c', 'd']);
    }
  });
});

const haproxyClfEnd = ' "" "" 40000 120 "web" "app" "a" 0 0 1 2 3 ---- 1 1 0 0 0 0 0 "" ""';
const httplog = (target: string, client = '192.0.2.7'): string =>
  `Mar  2 09:15:04 edge haproxy[411]: ${client}:40000 [02/Mar/2026:09:15:04.120] web~ app/a 0/0/-1/-1/+3 200 512 - - ---- 1/1/0/0/0 0/0 {a b} "GET ${target} HTTP/1.1"`;
const time = '2026-03-02T09:15:04.120Z';
const ownHttp = (members: object): string =>
  JSON.stringify({
    type: 'http',
    time,
    method: 'GET',
    host: 'a.example',
    path: '/rooms/a',
    client: '192.0.2.7',
    ...members,
  });
const ownSip = (members: object): string =>
  JSON.stringify({
    type: 'sip',
    time,
    method: 'INVITE',
    uri: 'sip:42@a.example',
    from: 'sip:ann@a.example',
    to: 'sip:42@a.example',
    callId: 'c',
    direction: 'incoming',
    source: '[2001:db8::1]:5060',
    ...members,
  });

describe('dcr try reads access logs and lists', () => {
  const fields = file(
    `export const httpKey = ({ clientHost, header }) => [clientHost, ...['Host', 'Referer', 'User-Agent'].map(header)].join('|');`,
    'mjs',
  );
  for (const [line, key, missing] of [
    [logged('/'), '192.0.2.7|||', 3],
    [
      logged('/', '2001:db8::1 - Ann Lee', String.raw` "-" "a \"b\" \xC3\xA4" "x" 0.1`),
      '2001:db8::1|||a "b" ä',
      1,
    ],
    [logged('/', 'a.example:443 ::1 - -', ' "/from" "curl"'), '::1|a.example|/from|curl', 0],
    [logged('/', 'web-1  | 192.0.2.7 - -'), '192.0.2.7|||', 3],
    [logged('http://a.example/', 'client.example - -'), '|a.example||', 3],
    [logged('/', 'a.example 192.0.2.7, 10.0.0.2, 10.0.0.3 - -'), '192.0.2.7|a.example||', 2],
    [logged('/', '192.0.2.7,10.0.0.2 - -'), '192.0.2.7|||', 3],
    [logged('/', 'unknown, 10.0.0.2 - -'), '|||', 4],
    [logged('/', '::ffff:192.0.2.7 - -'), '192.0.2.7|||', 3],
    [logged('/', '192.0.2.7 - -', haproxyClfEnd), '192.0.2.7|||', 3],
    [httplog('/'), '192.0.2.7|||', 3],
    [httplog('https://a.example/', '2001:db8::1'), '2001:db8::1|a.example||', 2],
    [`peer-1  | ${ownHttp({ userAgent: 'curl' })}`, '192.0.2.7|a.example||curl', 2],
    [`{"attempts":1,${ownHttp({}).slice(1)}`, '192.0.2.7|a.example||', 2],
    [ownHttp({ userAgent: 'cu…' }), '192.0.2.7|a.example||', 3],
    ['https://a.example/x', '|a.example||', 3],
    ['/x?next=https://a.example', '|||', 4],
  ] as const)
    it(line, async () => {
      const report = await tried(fields, [line]);
      assert.deepEqual(keysOf(report), [`${key}=1`]);
      assert.equal(report.missing.length, missing);
    });

  it("and undoes HAProxy's escapes only in its own formats", async () => {
    const target = String.raw`/?room=#22#C3#A4\t`;
    const lines = [httplog(target), logged(target, undefined, haproxyClfEnd)];
    assert.deepEqual(keysOf(await tried(rooms, lines)), [String.raw`"ä\t=2`]);
    assert.notDeepEqual(keysOf(await tried(rooms, [logged('/?room=a#22')])), ['a"=1']);
  });

  it("and takes the initial SIP requests from a peer's log", async () => {
    const others = [{ method: 'BYE' }, { reason: 'stamp' }, { direction: 'outgoing' }];
    const report = await tried(rooms, [{}, ...others].map(ownSip));
    assert.deepEqual(
      [keysOf(report), report.skipped.inDialog, report.skipped.outgoing],
      [['42=1'], 2, 1],
    );
    assert.deepEqual(keysOf(await tried(clients, [ownSip({})])), ['2001:db8::1=1']);
    assert.deepEqual(
      report.missing.map(({ text }) => text),
      ['the Room header'],
    );
    const byName = xml(`<sip-rules>${header('To', 'request.to.uri.display-name')}</sip-rules>`);
    assert.match((await tried(byName, [ownSip({})])).missing[0]!.text, /display names/u);
    const byDomain = xml('<sip-rules><request-uri><match>@(.*)</match></request-uri></sip-rules>');
    assert.match((await tried(byDomain, [ownSip({})])).missing[0]!.text, /ports/u);
  });

  it("and rejects what a peer's log has shortened, and other JSON", async () => {
    const lines = [ownHttp({ path: '/a…' }), ownHttp({}).slice(0, -9), ownHttp({}), '{"level":30}'];
    assert.deepEqual(unreadableOf(await tried(rooms, lines)), ['2 from line 1', '1 from line 4']);
  });

  const matching = (pattern: string): string =>
    `<request-uri><match>${pattern}</match></request-uri>`;
  for (const [rule, isNeeded] of [
    [byRoom, true],
    [matching(String.raw`[?&amp;]id=(\w+)`), true],
    [matching(String.raw`^/find\?(\w+)`), true],
    [matching('^/rooms/(.*)'), true],
    [matching('^/rooms/([^/?]+)'), false],
    [matching(String.raw`^/rooms/(\w+)(?:/|\?|$)`), false],
    [header('Host'), false],
  ] as const)
    it(`and ${isNeeded ? 'warns' : 'does not warn'} that a peer's log has no query for ${rule}`, async () => {
      const draft = xml(`<http-rules>${rule}</http-rules>`);
      const { missing } = await tried(draft, [ownHttp({}), logged('http://a.example/rooms/a')]);
      assert.deepEqual(
        missing.map(({ text, count }) => [text, count]),
        isNeeded ? [['the query string', 1]] : [],
      );
    });

  it('and says that HAProxy has cut a long line', async () => {
    const report = await tried(rooms, [logged('/'), logged('/long').split(' HTTP/')[0]!]);
    assert.match(report.unreadable.causes[0]!.text, /cut off/u);
  });

  it('and counts the lines that it cannot read', async () => {
    const report = await tried(rooms, ['junk', logged('/'), '', logged('a b'), '/\u0001']);
    assert.deepEqual(unreadableOf(report), ['2 from line 1', '1 from line 4']);
  });
});

describe('the report of dcr try', () => {
  it('counts by rule, routing key and instance', async () => {
    const report = await tried(rooms, ['sip:a@h', 'sip:a@h', ...pages('a b c d'), logged('/')]);
    const taken = report.sections.flatMap(({ rules, unmatched }) => [...rules, unmatched]);
    assert.deepEqual(
      taken.map(({ requests }) => requests),
      [0, 2, 0, 4, 1],
    );
    assert.deepEqual([report.keys.distinct, report.keys.both], [4, 1]);
    const ring = createRing([1, 2, 3].map((number) => ({ name: `peer-${number}`, weight: 1 })));
    const owned = Map.groupBy('aaabcd', (key) => ring.owner(digestOf(key)));
    const most = Math.max(...[...owned.values()].map(({ length }) => length));
    assert.equal(report.spread.pools[0]!.busiestShare, (most + 1 / 3) / 7);
  });

  it('places a routing key in each pool in which it occurs', async () => {
    const byPool = byRoom.replaceAll('room', 'pool');
    const rules = xml(`<http-pools>${byPool}</http-pools><http-rules>${byRoom}</http-rules>`);
    const keys = 'abcdefghijklmnopqaaab'.split('');
    const lines = keys.flatMap((key) =>
      ['x', 'y'].map((pool) => logged(`/?room=${key}&pool=${pool}`)),
    );
    const { spread } = await tried(rules, lines);
    const ring = createRing([1, 2, 3].map((number) => ({ name: `peer-${number}`, weight: 1 })));
    const shares = ['x', 'y'].map((pool) => {
      const owned = Map.groupBy(keys, (key) => ring.owner(digestInPool(digestOf(key), pool)));
      return Math.max(...[...owned.values()].map(({ length }) => length)) / keys.length;
    });
    assert.notEqual(shares[0], shares[1]);
    assert.deepEqual(
      spread.pools.map(({ busiestShare }) => busiestShare),
      shares,
    );
  });

  it('lists an and under its last child', async () => {
    const rules = xml(
      `<sip-rules><if><and>${header('Room')}${header('Call-ID')}</and><else return="request.uri.user"/></if></sip-rules>`,
    );
    const { sections } = await tried(rules, [...sip('INVITE', 'a'), 'sip:b@h']);
    assert.deepEqual(
      sections[0]!.rules.map(({ example }) => example?.value),
      ['a', 'b'],
    );
  });

  it('shows a late large key and a rare change', async (t) => {
    lowerLimits(t, tryLimits, { listedMax: 2 });
    const report = await tried(pools, [...pages('a b c d d c d'), 'sip:e@h'], '--against', rooms);
    assert.deepEqual(keysOf(report), ['d=3', 'c=2']);
    const { changed, keyChanged, poolChanged, examples } = report.against!;
    assert.deepEqual([changed, keyChanged, poolChanged], [8, 1, 7]);
    assert.deepEqual(
      examples.map(({ line }) => line),
      [1, 8],
    );
  });

  it('marks a constant key, escapes it and warns about a cookie', async () => {
    const rules = xml(
      `<http-rules><cookie name="id" return="cookie.id"><exist/></cookie>${byRoom}</http-rules>`,
    );
    const { out } = await run(['dcr', 'try', rules, '-'], '/?room=a%1B%0A%E2%80%AEb\n'.repeat(2));
    assert.ok(out.includes(String.raw`"a\x1b\x0a\u{202e}b", the same for all 2  (stdin:1)`), out);
    const json = await run(['dcr', 'try', rules, '-', '--json'], '/?room=%C2%9B%E2%80%AE');
    assert.ok(json.out.includes(String.raw`"\u009b\u202e"`), json.out);
    assert.match(out, /Busiest of 3 instances: 100\.0%/u);
    assert.match(out, /does not record\n +2 +the cookie id/u);
  });

  it('bounds the errors of a plug-in', async (t) => {
    lowerLimits(t, tryLimits, { listedMax: 1 });
    const rules = file('export function httpPool({ target }) { throw new Error(target); }', 'mjs');
    const { pluginErrors } = await tried(rules, pages('a b c'));
    assert.deepEqual(
      pluginErrors.map(({ count }) => count),
      [1, 2],
    );
  });

  it('names the limits of keys and pools', async (t) => {
    lowerLimits(t, tryLimits, { keysMax: 2, poolsMax: 1 });
    const { out } = await run(
      ['dcr', 'try', pools, '-'],
      pages(`${'a'.repeat(300)} b c b`).join('\n'),
    );
    assert.match(out, /limit of 2 keys .* 1 request\./u);
    assert.match(out, /limit of 1 pool .* 3 requests\./u);
    assert.match(out, /"a{30}…a{29}"/u);
  });

  it('bounds lines, messages, banners and remembered requests', async (t) => {
    lowerLimits(t, tryLimits, {
      lineCharactersMax: 300,
      messageCharactersMax: 300,
      recentRequestsMax: 1,
      bannerLinesMax: 1,
    });
    const calls = ['a', 'b', 'a'].flatMap((room) => [
      '192.0.2.7:5060 -> x',
      '',
      ...sip('INVITE', room),
    ]);
    const report = await tried(clients, [
      'x'.repeat(301),
      ...sip('INVITE', 'x'.repeat(99)),
      ...calls,
    ]);
    assert.deepEqual(unreadableOf(report), ['1 from line 1', '1 from line 2']);
    assert.equal(report.requests.withoutKey, 3);
  });

  it('follows a progress line, which is erased', async () => {
    const shown: string[] = [];
    const show = (text: string): void => void shown.push(text);
    const output = {
      out: show,
      err: show,
      progress: show,
      readStdin: () => Promise.resolve(Buffer.from('/a\n')),
    };
    await runProgram(['dcr', 'try', rooms, '-'], output);
    assert.deepEqual([shown[0], shown.at(-2)], ['1 request, reading stdin', '']);
  });
});

describe('dcr try fails', () => {
  for (const [name, args, message] of [
    ['for a binary capture', [file(Buffer.from('d4c3b2a10200', 'hex'))], /tcpdump -nAr/u],
    ['for a truncated gzip file', [file(gzipSync('/a\n').subarray(0, -4))], /unexpected end/u],
    ['for a missing file', [join(folder, 'none'), file('/a')], /cannot be read/u],
    ['for a folder', [folder], /cannot be read/u],
    ['without requests', [file('')], /found no request/u],
    ['for invalid rules', ['-', '--against', xml('<x/>')], /error/u],
  ] as const)
    it(name, async () => {
      const { exitCode, err } = await run(['dcr', 'try', rooms, ...args]);
      assert.equal(exitCode, 1);
      assert.match(err, message);
    });
});

it('the prefix of a Kubernetes container log is not a virtual host', async () => {
  const hosts = xml(`<http-rules>${header('Host')}</http-rules>`);
  const lines = ['', 'a.example '].map((host) =>
    logged('/', `2026-01-02T03:04:05.1Z stdout F ${host}192.0.2.7 - -`),
  );
  assert.deepEqual(keysOf(await tried(hosts, lines)), ['a.example=1']);
});
