import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SharedRateLimiter } from '../../src/base/rate-limiter.ts';

describe('SharedRateLimiter', () => {
  function drain(limiter: SharedRateLimiter, nowMs: number, address: string): number {
    let taken = 0;
    while (limiter.take(nowMs, address)) taken++;
    return taken;
  }

  it('gives one source the whole rate in each window, and further sources half of the rest', () => {
    const limiter = new SharedRateLimiter(100);
    const taken = ['192.0.2.1', '192.0.2.2', '192.0.2.3'].map((it) => drain(limiter, 0, it));
    assert.deepEqual(taken, [100, 30, 15]);
    assert.equal(drain(limiter, 999, '192.0.2.1'), 0);
    assert.equal(drain(limiter, 1_000, '192.0.2.1'), 100);
  });

  it('rejects nothing while all sources together stay within the rate', async () => {
    const takes = fc.array(fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 40 })), { minLength: 8 });
    await fc.assert(
      fc.property(takes, (all) => {
        const limiter = new SharedRateLimiter(100);
        let total = 0;
        return all.every(
          ([host, events]) => (total += events) > 100 || limiter.take(0, `192.0.2.${host}`, events),
        );
      }),
    );
  });
});
