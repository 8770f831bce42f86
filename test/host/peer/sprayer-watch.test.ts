import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { sprayerWatchLimits } from '../../../src/host/core/limits.ts';
import { SprayerWatch } from '../../../src/host/peer/sprayer-watch.ts';

interface Site {
  readonly kind?: string;
  readonly drainQuietMs?: number;
  /** The interval of each health checker, in seconds. */
  readonly intervals?: readonly number[];
  readonly connectionsUntil?: number;
  readonly each?: (second: number, counters: Counters) => void;
}

/** Returns the second of a drain in which the peer may stop, or undefined if it must wait for the whole quiet period. */
function stopSecond(site: Site): number | undefined {
  const { kind = 'none', drainQuietMs = 32_000, intervals = [1], connectionsUntil = 0 } = site;
  const counters = new Counters();
  let second = -60;
  const config = { application: { kind }, drainQuietMs };
  const watch = new SprayerWatch(config, counters, () => Number(second <= connectionsUntil));
  for (; second < 32; second++) {
    for (const [client, interval] of intervals.entries())
      if (second % interval === 0) watch.checked(String(client), second <= 0, second * 1_000);
    site.each?.(second, counters);
    if (second >= 0 && watch.mayStop(second * 1_000)) return second;
  }
  return undefined;
}

const request = { topVia: { sentBy: 'a', branch: 'b' }, callId: 'c', method: 'MESSAGE' };
const crowd = Array.from({ length: sprayerWatchLimits.clientsMax + 1 }, () => 1);

describe('a draining peer without an application', () => {
  const rows: [string, Site, number | undefined][] = [
    ['stops after three failed checks and the silence', {}, 6],
    ['waits for the slowest sprayer', { intervals: [1, 5] }, 18],
    ['waits if nobody checks it', { intervals: [] }, undefined],
    ['waits if it cannot follow all checkers', { intervals: crowd }, undefined],
    ['waits for its HTTP connections', { connectionsUntil: 10 }, 14],
    [
      'waits while packets arrive',
      { each: (at, it) => at <= 12 && it.count('sip_received', 'udp') },
      16,
    ],
    [
      'waits for the response to a request',
      { each: (at, it) => at === 0 && it.requests.delivering(request, 'server', 0) },
      undefined,
    ],
    ['keeps a raised quiet period', { drainQuietMs: 33_000 }, undefined],
    ['differs from one with a sidecar server', { kind: 'upstream' }, undefined],
  ];
  for (const [name, site, second] of rows) it(name, () => assert.equal(stopSecond(site), second));

  it('counts the checks of the clients that it has no room for', () => {
    const counters = new Counters();
    const watch = new SprayerWatch({ application: { kind: 'none' } }, counters, () => 0);
    const check = (client: number, nowMs: number): number => {
      watch.checked(String(client), true, nowMs);
      return counters.get('readiness_checks', 'clients-full');
    };
    const { clientsMax, memoryMs } = sprayerWatchLimits;
    for (let client = 0; client < clientsMax; client++) check(client, 0);
    assert.deepEqual([check(0, 0), check(clientsMax, 0), check(clientsMax, memoryMs)], [0, 1, 1]);
  });
});
