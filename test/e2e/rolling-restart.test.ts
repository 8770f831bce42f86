import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { startClusterProcess } from '../support/cluster.ts';
import { browse } from '../support/http-browse.ts';
import { startSipp } from '../support/sipp-process.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';

const peersCount = process.env['SAILRING_FULL'] === '1' ? 10 : 4;
const callsPerSecond = 20;

/** Resolves when the cluster has told of all its peers that they were restarted. */
async function restarted(lines: () => string[], isOver: () => boolean): Promise<string[]> {
  for (;;) {
    const names = lines().map((line) => (JSON.parse(line) as { restarted: string }).restarted);
    if (names.length >= peersCount) return names;
    assert.equal(isOver(), false, `the calls ended when only ${names.join(', ')} had restarted`);
    await pause(100);
  }
}

describe(`a rolling restart of ${peersCount} peers under load`, () => {
  it('loses no call and no request', async (t: TestContext) => {
    if (!requireTool('sipp', t)) return;
    const { addresses, pid, lines } = await startClusterProcess(t, ['--peers', `${peersCount}`]);
    const before = addresses.peers.map((peer) => peer.pid);
    const starvation = new StarvationWatch(t);
    const calls = await startSipp(t, {
      scenario: 'call',
      target: addresses.sip.udp,
      // A 180 that comes behind the 200, on the way of a repeated INVITE, is no fault.
      args: `-r ${callsPerSecond} -d 1000 -m 4000 -default_behaviors all,-abortunexp`.split(' '),
    });
    let isOver = false;
    t.after(() => {
      isOver = true;
    });
    const visitors = Array.from({ length: 8 }, () => browse(addresses.http, () => isOver));
    process.kill(pid, 'SIGUSR2');
    const startedMs = performance.now();
    const names = await restarted(lines, calls.hasEnded);
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
    isOver = true;
    const outcome = await calls.finish();
    const faults = (await Promise.all(visitors)).flat();
    t.diagnostic(
      `${peersCount} peers restarted in ${seconds} s: ${outcome.failed} of ${outcome.calls} calls ` +
        `failed, ${outcome.retransmissions} retransmissions; ${faults.length} requests failed`,
    );
    assert.equal(new Set(names).size, peersCount);
    for (const old of before) assert.throws(() => process.kill(old, 0), /ESRCH/);
    starvation.judge(t, () => {
      assert.equal(outcome.failed, 0, outcome.complaints);
      assert.deepEqual(faults, []);
      assert.ok(outcome.successful > 100);
    });
  });
});
