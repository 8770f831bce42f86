import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { runProgram } from '../../src/cli/program.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { catalogLimits } from '../../src/sessions/catalog/limits.ts';
import { freeTcpPort } from '../support/free-port.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { startPeerHere } from '../support/peer-here.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';
import { run, type Outcome } from './recorded-output.ts';

const module = join(import.meta.dirname, '../support/counting-module.ts');
const header = '{"sailring":"sessions","format":1}';
const lineOf = (name: string, value: unknown = 1, more = {}): string =>
  JSON.stringify({
    digest: digestOf(name),
    name,
    values: [{ name: 'a', value }],
    alarms: [],
    ...more,
  });
const fileOf = (...lines: string[]): string =>
  [header, ...lines, `{"end":true,"sessions":${lines.length}}`, ''].join('\n');

/** A folder with the configuration of a peer that does not run. */
function folderFor(t: TestContext, store = 'sessions.db') {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-sessions-'));
  t.after(() => rm(folder, { recursive: true }));
  const path = (name: string, content?: string | Buffer): string => {
    if (content !== undefined) writeFileSync(join(folder, name), content);
    return join(folder, name);
  };
  const config = {
    name: 'here',
    http: { listeners: [{}] },
    application: { kind: 'embedded', module, store },
  };
  const flags = ['--offline', '-c', path('peer.yaml', JSON.stringify(config))];
  return { path, flags, offline: (...words: string[]) => run(['sessions', ...words, ...flags]) };
}

async function startPeer(t: TestContext, more = {}) {
  const application = { kind: 'embedded', module, store: 'memory' };
  const { admin } = await startPeerHere(t, 'here', { application, ...more });
  await asked(async () => (await fetch(`${admin}/readyz`)).ok);
  return { admin, sessions: (...words: string[]) => run(['sessions', ...words, '--admin', admin]) };
}

function assertFails({ exitCode, err }: Outcome, message: RegExp): void {
  assert.match(err, message);
  assert.equal(exitCode, 1);
}

describe('sailring sessions', () => {
  it('corrects a session by its routing key or its digest, and prints what users wrote as text', async (t) => {
    const { sessions } = await startPeer(t);
    const key = 'ann\n\u001b[2J\u009b\u202e';
    const title = `${digestOf(key)}  "ann\\n\\u001b[2J\\u009b\\u202e"\n`;
    assertFails(await sessions('set', key, 'plan', 'gold', '--create'), /not JSON.*'"gold"'/u);
    assertFails(
      await sessions('set', key, 'n', '12345678901234567891'),
      /cannot be stored exactly/u,
    );
    await sessions('set', key, 'balance', '-5', '--create');
    assert.equal((await sessions('get', key)).out, `${title}  value "balance" = -5\n`);
    assert.equal((await sessions('list', 'ann')).out, title);
    assert.equal((await sessions('list', '--pool', 'other')).out, '');
    assert.deepEqual(JSON.parse((await sessions('list', '--json')).out), {
      digest: digestOf(key),
      name: key,
    });
    const { out } = await sessions(
      'set',
      digestOf(key),
      'plan',
      '"gold"',
      '--digest',
      '--life',
      '1h',
    );
    assert.match(out, /"plan" = "gold", expires 20\d\d-/u);
    assertFails(await sessions('delete', key, ''), /has no value ""/u);
    assert.equal((await sessions('delete', key)).out, `${title}  no values or alarms\n`);
    assertFails(await sessions('get', key), /\(404\): the session has no values/u);
  });

  it('normalizes a routing key as a call does, and leaves that call running', async (t) => {
    const file = join(import.meta.dirname, '../../dcr-examples/game-table.xml');
    const { admin, sessions } = await startPeer(t, { rules: { file, mergeSimilarKeys: true } });
    const { addresses } = (await (await fetch(`${admin}/status`)).json()) as {
      addresses: { sip: { udp: string } };
    };
    const caller = await openUdpCaller(t);
    const call = await caller.call('020555', addresses.sip.udp);
    assert.match((await sessions('get', '020-555')).out, /"020555"\n {2}value "requests" = 1\n/u);
    await sessions('delete', '020-555');
    assert.deepEqual((await caller.within(call, 'INFO', addresses.sip.udp)).headers('X-Requests'), [
      '1',
    ]);
  });

  it('copies sessions from a file to memory, to a database and back, with progress', async (t) => {
    lowerLimits(t, catalogLimits, { pageSessions: 2, parallelSessions: 1 });
    const { sessions } = await startPeer(t);
    const { path, flags, offline } = folderFor(t);
    const values = Array.from({ length: 60 }, (_, at) => ({
      name: `${at + 10}`,
      value: '€'.repeat(16_000),
    }));
    const alarms = [{ name: 'bill', atUnixMs: 4e12, id: 'k2m4', failures: 2 }];
    const text = fileOf(
      lineOf('ann', 'a\\u2028b', { alarms }),
      lineOf('bob', 1, { values }),
      lineOf('cy'),
    );
    assert.equal((await sessions('import', path('1', text))).out, 'imported 3 sessions\n');
    const exported = await sessions('export', path('2'), '--json');
    assert.equal(exported.out, '{"sessions":3}\n');
    assert.match(exported.err, /warning: .*not disabled: here/u);
    assert.equal(statSync(path('2')).mode & 0o777, 0o600);
    assertFails(await sessions('export', path('2')), /exists already/u);
    const shown: string[] = [];
    const out = {
      out: () => undefined,
      err: (line: string) => void shown.push(line),
      readStdin: () => assert.fail(),
      progress: (line: string) => void shown.push(line),
    };
    await runProgram(['sessions', 'import', path('2'), ...flags], out);
    assert.match(shown.join(), /created a new session store/u);
    assert.deepEqual(shown.slice(-3), ['imported 2 of 3 sessions', 'imported 3 of 3 sessions', '']);
    await offline('export', path('3'));
    assert.equal(readFileSync(path('3'), 'utf8').replaceAll(/"usedUnixMs":\d+,/gu, ''), text);
    const changed = path('4', fileOf(lineOf('di'), lineOf('cy', 2)));
    assertFails(await offline('import', changed), /for 1 session, first .* line 3.*--overwrite/u);
    assert.equal(
      (await offline('import', changed, '--overwrite')).out,
      'imported 1 session; 1 needed no change\n',
    );
  });

  it('reads files as editors save them', async (t) => {
    const { path, offline } = folderFor(t);
    const text = `\ufeff${fileOf(lineOf('änn', 'a\u2028b')).replaceAll('\n', ' \r\n\r\n').trimEnd()}`;
    assert.equal((await offline('import', path('utf-8', text))).out, 'imported 1 session\n');
    const { out } = await offline('import', path('utf-16', Buffer.from(text, 'utf16le')), '--json');
    assert.equal(out, '{"changed":0,"same":1,"conflict":0}\n');
  });

  it('imports nothing of a file that is cut, damaged or above a limit, and names the line', async (t) => {
    lowerLimits(t, catalogLimits, { pageSessions: 1, messageBytesMax: 100_000 });
    const { path, offline } = folderFor(t);
    const withLine = (line: string): string => fileOf(lineOf('ann'), line);
    const whole = withLine(lineOf('bob'));
    const alarms = Array.from({ length: 1_025 }, (_, at) => ({
      name: `${at}`,
      atUnixMs: 1,
      id: '',
      failures: 0,
    }));
    const cases: [string | Buffer, RegExp][] = [
      ['', /has no end mark/u],
      [whole.slice(0, whole.indexOf('{"end"')), /has no end mark/u],
      [whole.slice(0, -40), /file:3: .*cut or damaged/u],
      [whole.replace(`${lineOf('bob')}\n`, ''), /file:3: the end mark counts 2/u],
      [whole + whole, /file:5: text follows the end mark/u],
      [whole.replace('"format":1', '"format":2'), /file:1: the file has format 2/u],
      [whole.replace(header, '{}'), /file:1: .*starts with a header/u],
      [Buffer.from(withLine(lineOf('bob', 'é')), 'latin1'), /not UTF-8/u],
      [withLine(lineOf('bob', 'x'.repeat(17_000))), /file:3: .* at most 16384/u],
      [withLine(lineOf('bob', 'x'.repeat(200_000))), /file:3: the line is longer/u],
      [withLine(lineOf('bob', 1, { alarms })), /file:3: .* at most 1024/u],
      [withLine(lineOf('bob', 1, { alarms: [alarms[0], alarms[0]] })), /file:3: .*same name/u],
      [withLine(lineOf('bob', 1, { name: 'rob' })), /file:3: .* not the digest of "rob"/u],
      [withLine(lineOf('bob', 1, { valeus: [] })), /file:3: .*"valeus"/u],
      [withLine(lineOf('bob', 1, { values: [{ name: 'a' }] })), /file:3: values\.0\.value/u],
      [withLine(lineOf('bob', 7).replace(':7', ':1e999')), /file:3: the number 1e999/u],
    ];
    for (const [text, message] of cases)
      assertFails(await offline('import', path('file', text)), message);
    assert.equal(existsSync(path('sessions.db')), false);
  });

  it('leaves no export file if it has no store to read', async (t) => {
    const { path, offline } = folderFor(t);
    assertFails(await offline('export', path('file')), /cannot use the session store/u);
    assertFails(await folderFor(t, 'memory').offline('export', path('file')), /names no database/u);
    const { sessions } = await startPeer(t, {
      application: { kind: 'upstream', sip: { host: '127.0.0.1', port: await freeTcpPort() } },
    });
    assertFails(await sessions('export', path('file')), /runs no embedded module/u);
    assert.equal(existsSync(path('file')), false);
  });
});
