import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it, type TestContext } from 'node:test';
import { adminLimits } from '../../src/host/admin/limits.ts';
import { cliLimits } from '../../src/cli/limits.ts';
import { configLimits } from '../../src/host/config/limits.ts';
import { dcrLimits } from '../../src/protocol/dcr/limits.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-input-'));
after(() => {
  rmSync(folder, { recursive: true });
});

function file(name: string, content: string): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

/** Starts an admin server that sends the same response to every request, and returns the option that selects it. */
async function adminServer(t: TestContext, body: unknown, status = 200): Promise<string[]> {
  const server = createServer((_, response) =>
    response.writeHead(status).end(JSON.stringify(body)),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return ['--admin', `127.0.0.1:${(server.address() as AddressInfo).port}`];
}

const rules = file(
  'rules.xml',
  '<user-centric-rules><sip-rules><header name="To" return="request.To"><exist/></header></sip-rules></user-centric-rules>',
);

describe('an oversized input', () => {
  const huge = file('huge', '');
  truncateSync(huge, 3e9);
  const output = join(folder, 'peer.yaml');
  for (const [name, command, bytesMax] of [
    ['dcr check', (path: string) => ['dcr', 'check', path], dcrLimits.fileBytesMax],
    [
      'dcr explain',
      (path: string) => ['dcr', 'explain', rules, path],
      cliLimits.savedRequestBytesMax,
    ],
    [
      'dcr test',
      (path: string) => ['dcr', 'test', rules, '--cases', path],
      cliLimits.casesFileBytesMax,
    ],
    ['explain', (path: string) => ['explain', path], cliLimits.savedRequestBytesMax],
    ['import', (path: string) => ['import', path, '-o', output], configLimits.fileBytesMax],
    ['rules set', (path: string) => ['rules', 'set', path], dcrLimits.fileBytesMax],
    ['keys install', (path: string) => ['keys', 'install', path], configLimits.secretFileBytesMax],
    [
      '--token-file',
      (path: string) => ['pin', 'list', '--token-file', path],
      configLimits.secretFileBytesMax,
    ],
  ] as const)
    for (const [kind, path] of [
      ['a file', huge],
      ['an endless device', '/dev/zero'],
    ] as const)
      it(`is rejected by ${name} if it is ${kind}`, async (t) => {
        const args = command(path);
        const isOffline = args[0] === 'dcr' || args[0] === 'import';
        const { exitCode, err } = await run([
          ...args,
          ...(isOffline ? [] : await adminServer(t, {})),
        ]);
        assert.equal(exitCode, 1);
        assert.ok(err.includes(path) && err.includes(String(bytesMax)), err);
      });

  it('is not sent to a running peer that would reject it', async (t) => {
    const log = file('log', 'x'.repeat(adminLimits.bodyBytesMax + 1));
    const { exitCode, err } = await run(['explain', log, ...(await adminServer(t, {}))]);
    assert.equal(exitCode, 1);
    assert.match(err, /that a running peer accepts/);
  });

  it('is rejected on standard input', () => {
    const main = join(import.meta.dirname, '../../src/main.ts');
    const { status, stderr } = spawnSync(process.execPath, [main, 'dcr', 'explain', rules, '-'], {
      input: Buffer.alloc(cliLimits.savedRequestBytesMax + 1),
      encoding: 'utf8',
    });
    assert.equal(status, 1);
    assert.match(stderr, /standard input is larger than the limit/);
  });

  it('is rejected by import if it has too many keys', async () => {
    const keys = Array.from({ length: cliLimits.importKeysMax }, (_, at) => `key${at}=1\n`);
    const { exitCode, err } = await run([
      'import',
      file('many', `host=127.0.0.1\n${keys.join('')}`),
      '-o',
      output,
    ]);
    assert.equal(exitCode, 1);
    assert.match(err, /^[^\n]*more than 1000 keys[^\n]*\n$/);
  });

  it('makes import print a bounded number of short lines', async () => {
    const text = `${'k'.repeat(50_000)}=\\u\n${'host=\\u\n'.repeat(500)}`;
    const { err } = await run(['import', file('errors', text), '-o', output]);
    assert.equal(err.trimEnd().split('\n').length, configLimits.problemsMax);
    assert.ok(err.length < 30_000);
  });
});

describe('control characters in text from users', () => {
  const key = 'a\u001b[2Jb\u009b\rc\u007f';
  const control = /[^\P{Cc}\n]/u;

  it('are escaped by pin list, which prints one line for each pin', async (t) => {
    const admin = await adminServer(t, { pins: [{ key: `${key}\nd`, instance: 'peer-1' }] });
    const { out } = await run(['pin', 'list', ...admin]);
    assert.equal(out.split('\n')[1], String.raw`a\x1b[2Jb\x9b\x0dc\x7f\x0ad  peer-1`);
  });

  it('are escaped in JSON without changing its value', async (t) => {
    const body = { pins: [{ key, instance: 'peer-1' }] };
    const { out } = await run(['pin', 'list', '--json', ...(await adminServer(t, body))]);
    assert.doesNotMatch(out, control);
    assert.deepEqual(JSON.parse(out), body);
  });

  for (const args of [
    ['pin', `${key}\nd`, 'peer-1'],
    ['unpin', `${key}\nd`],
  ])
    it(`are escaped in the confirmation of ${args[0]!}`, async (t) => {
      const { out } = await run([...args, ...(await adminServer(t, {}))]);
      assert.match(out, /^a\\x1b\P{Cc}*\n$/u);
    });

  it('are escaped in errors from a peer and from a file', async (t) => {
    const admin = await adminServer(t, { error: key, faults: [key] }, 400);
    const cases = file('a.cases.yaml', `${JSON.stringify(key)}: 1`);
    for (const args of [
      ['pin', 'list', ...admin],
      ['dcr', 'test', rules, '--cases', cases],
    ]) {
      const { err } = await run(args);
      assert.match(err, /a\\x1b/);
      assert.doesNotMatch(err, control);
    }
  });

  it('leave the tabs and CRLF line ends of rules show alone', async (t) => {
    const text = '<user-centric-rules>\r\n\t<sip-rules/>\r\n</user-centric-rules>';
    const admin = await adminServer(t, { source: 'cluster', digest: 'd', odd: [], text });
    assert.ok((await run(['rules', 'show', ...admin])).out.includes(text));
  });
});
