import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { RecentNames } from '../../../src/cluster/calls/recent-names.ts';

const lifetimeMs = 32_000;

describe('names heard of lately', () => {
  it('are there for as long as was asked, counted from the last time', () => {
    const names = new RecentNames(64, lifetimeMs);
    assert.equal(names.has(0, 'one'), false);
    names.add(0, 'one');
    names.add(10_000, 'one');
    assert.deepEqual(
      [41_999, 42_000].map((nowMs) => names.has(nowMs, 'one')),
      [true, false],
    );
  });

  it('are those of a list, while there is room for all', async () => {
    const step = fc.record({ name: fc.string({ maxLength: 3 }), afterMs: fc.nat(20_000) });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const names = new RecentNames(4_096, lifetimeMs);
        const list = new Map<string, number>();
        let nowMs = 0;
        for (const { name, afterMs } of steps) {
          nowMs += afterMs;
          const isThere = nowMs - (list.get(name) ?? -Infinity) < lifetimeMs;
          assert.equal(names.has(nowMs, name), isThere, name);
          list.set(name, nowMs);
          names.add(nowMs, name);
        }
      }),
    );
  });

  it('make room for later ones, the oldest first', () => {
    const names = new RecentNames(8, lifetimeMs);
    const all = Array.from({ length: 11 }, (_, at) => `name-${at}`);
    for (const [at, name] of all.entries()) names.add(at, name);
    assert.deepEqual(
      all.map((name) => names.has(11, name)),
      all.map((_, at) => at >= 3),
    );
  });
});
