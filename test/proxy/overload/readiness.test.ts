import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ownLoadLimits } from '../../../src/proxy/overload/limits.ts';
import { OverloadReadiness } from '../../../src/proxy/overload/readiness.ts';

/**
 * Runs processes whose announcements spread within one update.
 *
 * @param peers the peer of each process
 * @returns for each process, the times in seconds at which its readiness changed
 */
function changes(
  peers: readonly string[],
  seconds: number,
  isCongested: (process: number, second: number, isUnready: boolean) => boolean,
): number[][] {
  const all = peers.map((peer) => ({ peer, it: new OverloadReadiness(peer), at: [] as number[] }));
  for (let nowMs = 0; nowMs < seconds * 1_000; nowMs += ownLoadLimits.readinessIntervalMs) {
    const reports = all.map(({ peer, it }) => ({ peer, isOverloaded: it.isAnnounced }));
    for (const [process, { it, at }] of all.entries()) {
      const wasUnready = it.isUnready;
      it.reportsChanged(reports, nowMs);
      it.update(isCongested(process, nowMs / 1_000, wasUnready), nowMs);
      if (it.isUnready !== wasUnready) at.push(Math.floor(nowMs / 1_000));
    }
  }
  return all.map(({ at }) => at);
}

describe('readiness under overload', () => {
  const three = ['a', 'b', 'c'];

  it('fails for one overloaded peer, and returns after the hold time', () => {
    assert.deepEqual(
      changes(three, 60, (at, second) => at === 0 && second < 5),
      [[1, 20], [], []],
    );
  });

  it('stays while most peers are overloaded, and while they recover one by one', () => {
    const seen = changes(three, 90, (at, second) => second >= at / 4 && second < 20 + 2 * at);
    assert.deepEqual(seen, [[], [], []]);
  });

  it('makes no peer avoid the last one that announces an overload of most peers', () => {
    const readiness = new OverloadReadiness('a');
    const isAvoidedAt = (nowMs: number, overloaded: string): boolean => {
      const reports = three.map((peer) => ({ peer, isOverloaded: overloaded.includes(peer) }));
      readiness.reportsChanged(reports, nowMs);
      readiness.update(false, nowMs);
      return readiness.isAvoided('c');
    };
    const seen = [isAvoidedAt(0, 'c'), isAvoidedAt(1_000, 'bc'), isAvoidedAt(2_000, 'c')];
    assert.deepEqual([...seen, isAvoidedAt(20_000, 'c')], [true, false, false, true]);
  });

  it('stays for a lone peer', () => {
    assert.deepEqual(
      changes(['a'], 60, (_, second) => second < 20),
      [[]],
    );
  });

  it('returns when the load that a peer gave up overloads the others', () => {
    const seen = changes(three, 60, (at, second) => at === 0 || second >= 5);
    assert.deepEqual(seen, [[1, 5], [], []]);
  });

  it('fails for longer after each relapse, up to a limit', () => {
    const [at = []] = changes(three, 800, (process, _, isUnready) => process === 0 && !isUnready);
    const holds = [0, 2, 4, 6, 8, 10].map(
      (from) => Math.round((at[from + 1]! - at[from]!) / 5) * 5,
    );
    assert.deepEqual(holds, [15, 30, 60, 120, 240, 240]);
  });

  it('is the same at all workers of a peer', () => {
    const workers = ['a', 'a', 'a', 'b', 'c'];
    assert.deepEqual(
      changes(workers, 9, (at) => at < 1),
      [[], [], [], [], []],
    );
    assert.deepEqual(
      changes(workers, 9, (at) => at < 2),
      [[1], [1], [1], [], []],
    );
  });
});
