import assert from 'node:assert/strict';
import { it } from 'node:test';
import { startClusterProcess } from '../support/cluster.ts';
import { asked } from '../support/waiting.ts';

/* No simulation has the command `sailring cluster`. `rolling-restart.test.ts` repeats this under load before a release. */

it('SIGUSR2 makes `sailring cluster` replace each of its peers', async (t) => {
  const { addresses, pid, lines } = await startClusterProcess(t, ['--peers', '2']);
  // The command prints its addresses just before it listens for the signal, and its sprayer responds only after that.
  await (await fetch(addresses.http)).arrayBuffer();
  process.kill(pid, 'SIGUSR2');
  await asked(() => lines().length >= addresses.peers.length);
  assert.deepEqual(
    lines().map((line) => (JSON.parse(line) as { restarted: string }).restarted),
    addresses.peers.map(({ name }) => name),
  );
  for (const peer of addresses.peers) {
    assert.throws(() => process.kill(peer.pid, 0), /ESRCH/u);
    await asked(async () => (await fetch(`${peer.admin}/readyz`)).ok);
  }
});
