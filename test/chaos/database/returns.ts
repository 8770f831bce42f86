import { Counters } from '../../../src/base/counters.ts';
import { ReplicaPlacement } from '../../../src/sessions/replication/replica-placement.ts';

/*
 * A session returns to its owner only after 32 s without a change of the ring, which is longer than a workload lasts. In
 * three of four seeds, sessions therefore return at once, so that these moves meet requests, alarms and further faults.
 */

interface Returns {
  readonly totals: Readonly<Record<string, number>>;
  restore(): void;
}

export function hastenReturns(seed: number): Returns {
  const isHasty = seed % 4 !== 0;
  const name = `sessions that returned to their owners ${isHasty ? 'at once' : 'on a stable ring'}`;
  const totals = { [name]: 0 };
  const homeOf = Reflect.get(ReplicaPlacement.prototype, 'homeOf');
  const count = Reflect.get(Counters.prototype, 'count');
  ReplicaPlacement.prototype.homeOf = function (key, nowMs) {
    return homeOf.call(this, key, isHasty ? Infinity : nowMs);
  };
  Counters.prototype.count = function (...given) {
    if (given[0] === 'sessions' && given[1] === 'returned') totals[name]!++;
    count.apply(this, given);
  };
  const restore = (): void => {
    ReplicaPlacement.prototype.homeOf = homeOf;
    Counters.prototype.count = count;
  };
  return { totals, restore };
}
