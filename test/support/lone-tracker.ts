import { KeysInUse } from '../../src/cluster/affinity/keys-in-use.ts';
import { Counters } from '../../src/base/counters.ts';
import { CallTracker } from '../../src/cluster/calls/call-tracker.ts';
import { SharedTables } from '../../src/cluster/tables/index.ts';
import { Stamper } from '../../src/cluster/routing/stamp.ts';
import { Clock } from '../../src/testing/clock.ts';

const ignore = (): undefined => undefined;

/** Builds the call tracker of a peer that has no other peers. Its instance is `a`. */
export function loneTracker(clock: Clock = new Clock(), keys = new KeysInUse('a', ignore, ignore)) {
  const counters = new Counters();
  const time = { now: clock.now, schedule: clock.schedule, unixMs: () => 1e12 + clock.now() };
  const tables = new SharedTables({
    self: { name: 'a', instance: 'a', isSelfContained: false },
    clock: time,
    counters,
    links: () => ({ isUp: () => false, isCongested: () => false, sendTables: () => false }),
    isActive: () => true,
    awayPeers: () => [],
  });
  const tracker = new CallTracker({
    ...{ instance: 'a', coverage: 'all', tables, clock: time, counters },
    keysOf: () => keys,
    opaqueNames: new Stamper([{ id: 'k1', secret: Buffer.alloc(16) }]).opaqueNames,
    hasRules: () => true,
    isStopping: () => false,
    limitedTrunks: () => new Set(),
    ownerOf: () => undefined,
    onRestart: ignore,
    onReturn: ignore,
    onClosedReport: ignore,
    onTrunkCall: ignore,
  });
  return { clock, counters, tables, keys, tracker, dialogs: tracker.own };
}
