import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, beforeEach, describe, it } from 'node:test';
import { run } from '../recorded-output.ts';
import type { Outcome } from '../recorded-output.ts';

const folder = await mkdtemp(join(tmpdir(), 'sailring-dcr-test-'));
after(() => rm(folder, { recursive: true }));

const rules = `<user-centric-rules>
  <sip-rules>
    <header name="Room" return="request.Room"><exist/></header>
    <header name="To" return="request.to.uri.user"><exist/></header>
  </sip-rules>
  <http-rules>
    <if>
      <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
      <else return="request.Host"/>
    </if>
  </http-rules>
</user-centric-rules>`;

const call = (room: string): string =>
  `|\n            INVITE sip:meet@h.example SIP/2.0\n            Call-ID: 1\n            Room: ${room}\n`;
const page = (target: string): string =>
  `|\n            GET ${target} HTTP/1.1\n            Host: h.example\n`;

const right = `cases:
  - name: a call
    sip: ${call('0042')}    key: 0042
  - http: ${page('/x')}    key: h.example
`;

const write = (name: string, text: string): Promise<void> => writeFile(join(folder, name), text);

/** Runs `dcr test` in a folder of its own; the folder's name is left out of what it wrote. */
async function test(...args: readonly string[]): Promise<Outcome> {
  const outcome = await run(['dcr', 'test', ...args.map((arg) => arg.replace(/^@/, `${folder}/`))]);
  const short = (text: string): string => text.replaceAll(`${folder}/`, '');
  return { ...outcome, out: short(outcome.out), err: short(outcome.err) };
}

/** Runs it on the rules above with these cases. */
async function withCases(cases: string): Promise<Outcome> {
  await write('room.cases.yaml', cases);
  return test('@room.xml');
}

beforeEach(async () => {
  for (const name of await readdir(folder)) await rm(join(folder, name));
  await write('room.xml', rules);
});

describe('dcr test', () => {
  it('finds rules and cases by the name of either, and tells what is not reached', async () => {
    const told = [
      'room.xml:4:5: no message reaches header name="To" return="request.to.uri.user" exist (never evaluated)',
      'room.xml:8:7: no message reaches request-uri parameter="room" return="parameter.room" exist (evaluated, but had no value)',
      'room.xml: ok (2 messages, 2 of 4 branches reached)\n',
    ].join('\n');
    await write('room.cases.yaml', right);
    for (const files of [['@room.xml'], ['@room.cases.yaml'], ['@room.xml', '@room.cases.yaml']]) {
      assert.deepEqual(await test(...files), { exitCode: 0, out: told, err: '' });
    }
  });

  it('says of a wrong key which request has it, by which branch, and what it must be', async () => {
    const { exitCode, out, err } = await withCases(right.replace('key: 0042', 'key: 42'));
    assert.equal(exitCode, 1);
    assert.equal(
      err,
      'room.cases.yaml:2:5: error: "a call" has the key "0042" by room.xml:3 header name="Room" return="request.Room" exist; expected the key "42"\n',
    );
    assert.match(out, /^room\.xml: 1 wrong \(2 messages, /m);
  });

  it('tells a key that should be none, and none that should be one', async () => {
    const { err } = await withCases(`cases:
  - http: ${page('/x')}    key: null
  - sip: ${call('')}    key: '7'
`);
    const [first, second] = err.split('\n');
    assert.match(first!, /:2:5: error: "GET \/x" has the key "h\.example" by .*; expected no key$/);
    assert.match(second!, /"INVITE sip:meet@h\.example" has no key; expected the key "7"$/);
  });

  const group = (second: string, more = ''): string =>
    `cases:\n  - name: they meet\n    same:\n      - sip: ${call('7')}      - http: ${page(second)}${more}`;

  it('wants one key of a group of calls and pages', async () => {
    assert.equal((await withCases(group('/?room=7'))).exitCode, 0);
    const { exitCode, err } = await withCases(group('/?room=8'));
    assert.equal(exitCode, 1);
    assert.match(
      err,
      /:8:9: error: "they meet: GET \/\?room=8" has the key "8" by room\.xml:8 .*; expected the key "7", as "they meet: INVITE sip:meet@h\.example" has\n$/,
    );
    const named = await withCases(group('/?room=7', '    key: 9\n'));
    assert.equal(named.err.match(/expected the key "9"$/gm)?.length, 2);
  });

  it('takes no key at all for none that is shared', async () => {
    const { exitCode, err } = await withCases(group('/').replace('Room: 7', 'X: 7'));
    assert.equal(exitCode, 1);
    assert.match(err, /expected the key "h\.example", as /);
    await write('none.xml', rules.replaceAll('request.Host', 'request.X'));
    await write('none.cases.yaml', group('/').replace('Room: 7', 'X: 7'));
    assert.match((await test('@none.xml')).err, /has no key; expected one key for all of them/);
  });

  it('prints an object for each file of rules', async () => {
    await write('room.cases.yaml', right.replace('key: 0042', 'key: 42'));
    const { out, err, exitCode } = await test('@room.xml', '--json');
    assert.deepEqual([exitCode, err], [1, '']);
    const report = JSON.parse(out) as Record<string, unknown[]>;
    assert.deepEqual(report['wrong'], [
      {
        name: 'a call',
        line: 2,
        column: 5,
        key: '0042',
        by: { line: 3, column: 5, element: 'header name="Room" return="request.Room" exist' },
        expected: '42',
      },
    ]);
    assert.deepEqual([report['messages'], report['branches']], [2, 4]);
    assert.equal(report['unreached']!.length, 2);
  });

  it('takes cases from elsewhere, and answers of ENUM from them', async () => {
    await write(
      'other.yaml',
      `numbers: { +468: sip:ann@h.example }\ncases:\n  - sip: |
      INVITE tel:+46-8 SIP/2.0\n      To: <tel:+46-8>\n      Call-ID: 1\n    key: ann\n`,
    );
    await write('room.xml', rules.replace('to.uri.user', 'to.uri.resolve.user'));
    const { exitCode, err } = await test('@room.xml', '--cases', join(folder, 'other.yaml'));
    assert.deepEqual([exitCode, err], [0, '']);
  });

  it('tells the faults of a plug-in', async () => {
    await write('plug.mjs', 'export const sipKey = () => { throw new Error("oops"); };');
    await write('plug.cases.yaml', `cases:\n  - sip: ${call('1')}    key: null\n`);
    const { exitCode, out, err } = await test('@plug.mjs');
    assert.deepEqual([exitCode, err], [1, 'plug.mjs: error: plug-in error: oops\n']);
    assert.equal(out, 'plug.mjs: ok (1 messages)\n');
  });

  for (const [why, cases, ...faults] of [
    ['nothing', '', ':1:1: error: cases is missing; '],
    ['no case', 'cases: []', 'error: cases must be a list of 1 or more; '],
    ['a mistyped key', right.replace('key: 0042', 'kye: 1'), ':2:5: error: cases[0] has no key; add', ':7:5: error: unknown key "kye"; did you mean "key"?'],
    ['a case without request', 'cases:\n  - key: 1', ':2:5: error: cases[0] has no request; '],
    ['a case with two', right.replace('  - http', '    http').replace(/ key: h.*/, ''), 'error: cases[0] has two requests; '],
    ['a SIP address without its scheme', 'cases: [{ sip: 100@example.com, key: 100 }]', 'is not a valid SIP request: its first line is neither an address with a scheme nor a request line'],
    ['a request of the other protocol', right.replace('http:', 'sip:'), ':8:10: error: cases[1].sip is not a valid SIP request: it is HTTP'],
    ['a response', 'cases:\n  - sip: SIP/2.0 200 OK\n    key: 1', 'a response has no routing key'],
    ['a group of one', `cases:\n  - same:\n      - sip: ${call('1')}`, 'cases[0].same must be a list of 2 or more'],
    ['no Host header', 'cases: [{ name: a, http: GET / HTTP/1.1, key: a }]', 'it needs one Host header'],
    ['broken YAML', 'cases: [', 'error: '],
  ] as const) {
    it(`refuses cases with ${why}`, async () => {
      const { exitCode, out, err } = await withCases(cases);
      const lines = err.trimEnd().split('\n');
      assert.equal(lines.length, Math.max(1, faults.length), err);
      for (const [at, fault] of faults.entries()) assert.ok(lines[at]!.includes(fault), err);
      assert.deepEqual([exitCode, out], [1, '']);
    });
  } // prettier-ignore

  it('pairs files whose extensions are in capitals', async () => {
    await write('HALL.XML', rules);
    await write('HALL.CASES.YAML', right);
    for (const file of ['@HALL.XML', '@HALL.CASES.YAML'])
      assert.match((await test(file)).out, /^HALL\.XML: ok/m);
  });

  it('says what it misses', async () => {
    await write('room.cases.yaml', right);
    await write('lone.cases.yaml', right);
    await write('twice.cases.yaml', right);
    for (const name of ['twice.xml', 'twice.js']) await write(name, rules);
    await write('bad.xml', '<x/>');
    await write('bare.xml', rules);
    await write('bad.cases.yaml', right);
    for (const [file, part] of [
      ['@none.xml', /^none\.xml: error: there is no such file/],
      ['@', /: error: it is a folder; name its files, as in \*\.xml/],
      [
        '@bare.xml',
        /^bare\.xml: error: no test cases found next to it; create bare\.cases\.yaml, or pass/,
      ],
      [
        '@lone.cases.yaml',
        /^lone\.cases\.yaml: error: no rule file found next to it; expected lone\.xml/,
      ],
      ['@twice.cases.yaml', /error: both twice\.xml and twice\.js match it; name one/],
      ['@bad.xml', /^bad\.xml:1:1: error: <x> is not the root of a rule file/],
    ] as const) {
      const { exitCode, err, out } = await test(file, '@room.xml');
      assert.match(err, part);
      assert.equal(exitCode, 1);
      assert.match(out, /^room\.xml: ok/m, 'the others are tested all the same');
    }
  });
});
