import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import type { ReplicationReply } from '../../src/replication/messages.ts';
import { ReplicatedStore } from '../../src/replication/replicated-store.ts';
import { Clock } from '../../src/testing/clock.ts';

/** Moves the replica of a session from `old` to `new`. `old` rejects that once, because it follows `rival`. */
function rejectedRemoval() {
  const clock = new Clock();
  const orders: string[] = [];
  const repliesOfRival: (() => void)[] = [];
  let place = 'old';
  const store = new ReplicatedStore({
    self: 'primary',
    epoch: 1,
    counters: new Counters(),
    placesOf: () => [place],
    seen: () => ({ epoch: 1, isServing: true, isLinked: true }),
    hasLeft: () => false,
    send: (to, [item], answered) => {
      const isFirstOrder =
        to === 'old' && item?.order !== undefined && orders.push(item.order) === 1;
      const reply: ReplicationReply = isFirstOrder
        ? { result: 'held', by: { instance: 'rival', epoch: 1, term: 5 } }
        : { result: 'kept' };
      if (to === 'rival') repliesOfRival.push(() => answered([reply]));
      else clock.after(1, () => answered([reply]));
    },
    now: () => clock.nowMs,
    originMs: 1_700_000_000_000,
    after: (delayMs, callback) => clock.schedule(clock.nowMs + delayMs, callback),
  });
  store.attach({ resumed() {}, lost() {}, merged() {}, makeRoom: () => false });
  const session = store.open('room')!;
  session.set('topic', 'sailing');
  clock.run(50);
  place = 'new';
  store.viewChanged();
  assert.ok(clock.runUntil(() => repliesOfRival.length > 0, 5000));
  clock.run(50);
  assert.deepEqual(orders, ['drop'], 'the order is not repeated while the conflict lasts');
  return { clock, store, session, orders, repliesOfRival };
}

describe('a replica that has rejected its removal because it follows another primary', () => {
  it('is removed when that primary gives way', () => {
    const { clock, orders, repliesOfRival } = rejectedRemoval();
    repliesOfRival[0]!();
    clock.run(50);
    assert.deepEqual(orders, ['drop', 'drop']);
  });

  it('is told if the session ends before that', () => {
    const { clock, store, session, orders } = rejectedRemoval();
    store.release(session);
    clock.run(50);
    assert.deepEqual(orders, ['drop', 'over']);
  });
});
