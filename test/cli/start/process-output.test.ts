import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as turn } from 'node:timers/promises';
import { after, describe, it } from 'node:test';
import { programFile } from '../../../src/host/package.ts';
import type { ClusterAddresses } from '../../../src/cli/local-cluster/cluster-text.ts';
import { Child } from '../child.ts';
import { freeBasePort } from '../../support/free-port.ts';
import { needs } from '../../support/abilities.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-test-'));
after(() => {
  rmSync(folder, { recursive: true });
});

/** Runs a command whose output `closed` nobody reads from the start, and tells what it wrote to the other. */
async function runUnread(
  closed: 'stdout' | 'stderr',
  ...args: string[]
): Promise<{ code: number; other: string }> {
  // The shell waits for a line, so that the pipe is closed before the program begins.
  const shell = ['-c', 'read line && exec "$0" "$@"', process.execPath, programFile(), ...args];
  const child = spawn('sh', shell, { stdio: 'pipe' });
  const exit = once(child, 'exit') as Promise<[number]>;
  const other = text(closed === 'stdout' ? child.stderr : child.stdout);
  child[closed].destroy();
  await once(child[closed], 'close');
  child.stdin.end('go\n');
  return { code: (await exit)[0], other: await other };
}

/** Resolves when the process is gone and its parent has been told. */
async function gone(pid: number): Promise<void> {
  for (;;) {
    try {
      process.kill(pid, 0);
    } catch {
      return;
    }
    await turn();
  }
}

describe('a command whose output nobody reads', () => {
  it('ends as it would have, without a word', async () => {
    assert.deepEqual(await runUnread('stdout', 'schema'), { code: 0, other: '' });
    assert.deepEqual(await runUnread('stdout', '--help'), { code: 0, other: '' });
  });

  it('still tells by its exit code what it found', async () => {
    const bad = join(folder, 'bad.yaml');
    writeFileSync(bad, 'nam: x\n');
    assert.deepEqual(await runUnread('stderr', 'check', '-c', bad), { code: 1, other: '' });
  });

  it('goes on where it is a cluster, also when there is something to tell', async (t) => {
    const base = await freeBasePort(2);
    const options = ['--peers', '2', '--base-port', String(base), '--json'];
    const child = new Child(t, ['cluster', ...options], { TMPDIR: folder });
    const line = await child.firstLine;
    assert.notEqual(line, undefined, child.err);
    const { peers } = JSON.parse(line ?? '') as ClusterAddresses;
    child.process.stdout.destroy();
    child.process.stderr.destroy();
    process.kill(peers[0]!.pid, 'SIGKILL');
    await gone(peers[0]!.pid);
    child.process.kill('SIGTERM');
    assert.deepEqual(await child.closed, { code: 0, signal: null });
  });

  it('says in one line why it cannot write, and fails', needs.fullDevice, async (t) => {
    const shell = ['-c', '"$0" "$@" >/dev/full', process.execPath, programFile(), 'schema'];
    const child = spawn('sh', shell);
    t.after(() => child.kill());
    const complaint = await text(child.stderr);
    assert.match(complaint, /^sailring: error: cannot write the output: ENOSPC.*\n$/u);
    assert.equal(child.exitCode ?? ((await once(child, 'exit')) as [number])[0], 1);
  });
});
