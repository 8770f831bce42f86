import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { SharedTables } from '../../../../src/cluster/tables/index.ts';
import { SeedWatch, seedLimits } from '../../../../src/observability/status/checks/seeds.ts';

function given(): { watch: SeedWatch; counters: Counters } {
  const counters = new Counters();
  const clock = { now: () => 0, unixMs: () => 1, schedule: () => () => undefined };
  const parts = { self: { name: 'p1' }, clock, counters };
  return { watch: new SeedWatch(new SharedTables(parts as never), counters), counters };
}

const peer = (name: string, port: number) =>
  ({ name, address: '2001:db8::1', port, state: 'alive', announced: {} }) as never;
const seedAt = (port: number): string => `[2001:DB8:0::1]:${port}`;

describe('the watch of the seeds', () => {
  it('remembers a stopped peer after gossip has forgotten it, until it runs at any address', () => {
    const { watch } = given();
    watch.update([seedAt(2)], [peer('p2', 2)], 0);
    watch.update([seedAt(2)], [], 1_000);
    watch.update([seedAt(2)], [], 90_000);
    assert.deepEqual(watch.report(91_000), [
      { seed: '[2001:db8::1]:2', name: 'p2', forMs: 90_000 },
    ]);
    watch.update([seedAt(2)], [peer('p2', 3)], 92_000);
    assert.deepEqual(watch.report(92_000), []);
  });

  it('evicts the oldest name above its limit', () => {
    const { watch, counters } = given();
    for (let port = 1; port <= seedLimits.seedNamesMax + 1; port++)
      watch.update([seedAt(port)], [peer(`p${port}`, port)], 0);
    assert.deepEqual([watch.forget('p1'), watch.forget('p2')], [false, true]);
    assert.equal(counters.get('seed_names', 'evicted'), 1);
  });
});
