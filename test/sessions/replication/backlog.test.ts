import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { ReplicatedStore } from '../../../src/sessions/replication/replicated-store.ts';
import type { SessionActivity } from '../../../src/sessions/replication/store.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { silentLog } from '../../support/silent-log.ts';

const { batchSessions, keptMs } = sessionLimits;
const sessionCount = 12 * batchSessions;

const idleModule: SessionActivity = {
  work: () => [],
  handlers: () => [],
  ringing: () => [],
  bridging: () => [],
  canResume: () => true,
  drainBegan: () => undefined,
  closeWebSockets: () => new Set(),
  moved: () => undefined,
  beganElsewhere: () => undefined,
  hasTransaction: () => false,
  sessionOfDialog: () => undefined,
};

/** Another instance, which works through its messages in turn */
class Receiver {
  readonly keys = new Set<string>();
  updateMs = 0.1;
  busyUntilMs = 0;
  updates = 0;
}

/** A primary with many sessions, whose replicas belong at the first of its receivers. */
class Primary {
  readonly clock = new Clock();
  readonly counters = new Counters();
  readonly store: ReplicatedStore;
  /** The largest number of placements that were computed at one moment, which stands for one turn of the event loop. */
  placementsMax = 0;
  #receivers: ReadonlyMap<string, Receiver>;

  constructor(receivers: Readonly<Record<string, Receiver>>) {
    const { clock, counters } = this;
    let turn = { atMs: 0, placements: 0 };
    this.#receivers = new Map(Object.entries(receivers));
    this.store = new ReplicatedStore({
      ...{ self: 'self', epoch: 1, originMs: 1_000_000, counters, log: silentLog },
      placesOf: (_key, _homes, without) => {
        if (turn.atMs !== clock.nowMs) turn = { atMs: clock.nowMs, placements: 0 };
        if (without.length === 1) turn.placements++;
        this.placementsMax = Math.max(this.placementsMax, turn.placements);
        return [...this.#receivers.keys()].filter((name) => !without.includes(name)).slice(0, 1);
      },
      seen: () => ({ epoch: 1, isServing: true, isLinked: true, takesOver: true }),
      detourTo: () => 'none',
      hasLeft: () => true,
      send: (to, updates, answered) => {
        const receiver = this.#receivers.get(to)!;
        const startMs = Math.max(receiver.busyUntilMs, clock.nowMs + 1);
        receiver.busyUntilMs = startMs + updates.length * receiver.updateMs;
        clock.at(receiver.busyUntilMs, () => {
          receiver.updates += updates.length;
          for (const { key, order } of updates) {
            if (order === 'drop' || order === 'over') receiver.keys.delete(key);
            else receiver.keys.add(key);
          }
          answered(updates.map(() => ({ result: 'kept' })));
          const taken = updates.filter(({ order }) => order === 'take');
          const keeps = taken.map(({ order: _take, ...it }) => ({
            ...it,
            term: it.term + 1,
            since: 0,
          }));
          this.store.receive({ from: to, epoch: 1, keeps });
        });
      },
      now: () => clock.nowMs,
      after: (delayMs, callback) => {
        const appointment = clock.after(delayMs, callback);
        return () => appointment.cancel();
      },
    });
    for (let at = 0; at < sessionCount; at++) {
      this.write(`key-${at}`);
      if (at % 100 === 99) clock.run(20);
    }
    clock.run(2_000);
  }

  write(key: string): void {
    this.store.open(key)!.set('name', String(this.clock.nowMs));
  }

  changeView(receivers: Readonly<Record<string, Receiver>>): void {
    this.#receivers = new Map(Object.entries(receivers));
    this.store.viewChanged();
  }
}

describe('a primary with many sessions', () => {
  it('copies each session once to a joining instance, and does not take it for unresponsive', () => {
    const [old, joining] = [new Receiver(), new Receiver()];
    const primary = new Primary({ old });
    primary.changeView({ joining, old });
    primary.clock.run(10_000);
    assert.equal(primary.counters.get('sessions', 'passed-over'), 0);
    assert.equal(primary.store.status.uncopied, 0);
    assert.deepEqual(
      [joining.keys.size, joining.updates, old.keys.size],
      [sessionCount, sessionCount, 0],
    );
  });

  it('works in batches when the joining instance pauses, and lets no write wait for the rest', () => {
    const [old, joining] = [new Receiver(), new Receiver()];
    const primary = new Primary({ old });
    const { clock, store, counters } = primary;
    joining.busyUntilMs = clock.nowMs + 5 * keptMs;
    primary.changeView({ joining, old });
    for (let at = 0; at < 100; at++) {
      clock.run(keptMs / 2);
      primary.write(`new-${at}`);
      store.whenReplicated(store.find(`new-${at}`)!, () => undefined);
      if (at === 30) joining.busyUntilMs += 2 * keptMs;
    }
    clock.run(10_000);
    assert.ok(primary.placementsMax <= 3 * batchSessions, `${primary.placementsMax} in one turn`);
    assert.ok(counters.get('sessions', 'late') <= 4, `${counters.get('sessions', 'late')} late`);
    assert.equal(store.status.uncopied, 0);
    assert.deepEqual([joining.keys.size, old.keys.size], [sessionCount + 100, 0]);
  });

  it('ends all sessions at a paused receiver, although it keeps fewer tombstones', (t) => {
    lowerLimits(t, sessionLimits, { tombstonesMax: 100 });
    const only = new Receiver();
    const primary = new Primary({ only });
    const { clock, store } = primary;
    only.busyUntilMs = clock.nowMs + 10 * keptMs;
    primary.write('key-0');
    clock.run(2 * keptMs);
    for (let at = 0; at < sessionCount; at++) {
      const session = store.find(`key-${at}`)!;
      session.set('name', undefined);
      store.release(session);
    }
    clock.run(20_000);
    assert.equal(only.keys.size, 0);
  });

  it('offers no more sessions at a time than a slow instance can take over', () => {
    const taker = new Receiver();
    const { clock, store, counters } = new Primary({ taker });
    store.observe(idleModule);
    taker.updateMs = 0.5;
    for (let step = 0; step < 40; step++) {
      store.handOver('ending');
      clock.run(250);
    }
    assert.equal(counters.get('sessions', 'handed-over'), sessionCount);
  });

  it('counts only the changed session as uncopied while its only receiver pauses, and none afterwards', () => {
    const only = new Receiver();
    const primary = new Primary({ only });
    const { clock, store } = primary;
    only.busyUntilMs = clock.nowMs + 10 * keptMs;
    primary.write('key-0');
    clock.run(2 * keptMs);
    primary.changeView({ only });
    clock.run(2 * keptMs);
    assert.equal(store.status.uncopied, 1);
    clock.run(10_000);
    assert.equal(store.status.uncopied, 0);
  });
});
