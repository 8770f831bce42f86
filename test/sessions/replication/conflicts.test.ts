import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { Entries } from '../../../src/sessions/replication/entries.ts';
import type { ReplicationReply } from '../../../src/sessions/replication/messages.ts';
import { ReplicatedStore } from '../../../src/sessions/replication/replicated-store.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { silentLog } from '../../support/silent-log.ts';

/** Moves the replica of a session from `old` to `new`. `old` rejects that once, because it follows `other`. */
function rejectedRemoval() {
  const clock = new Clock();
  const orders: string[] = [];
  const updatesOfOther: { order: string | undefined; accept: (copies?: string[]) => void }[] = [];
  const recipients = new Set<string>();
  let place = 'old';
  const store = new ReplicatedStore({
    self: 'primary',
    epoch: 1,
    counters: new Counters(),
    placesOf: () => [place],
    seen: () => ({ epoch: 1, isServing: true, isLinked: true }),
    log: silentLog,
    detourTo: () => 'none',
    hasLeft: () => false,
    send: (to, [item], answered) => {
      recipients.add(to);
      const isFirstOrder =
        to === 'old' && item?.order !== undefined && orders.push(item.order) === 1;
      const reply: ReplicationReply = isFirstOrder
        ? { result: 'held', by: { instance: 'other', epoch: 1, term: 5 } }
        : { result: 'kept' };
      if (to === 'other')
        updatesOfOther.push({
          order: item?.order,
          accept: (copies = []) => answered([{ result: 'kept', copies }]),
        });
      else clock.after(1, () => answered([reply]));
    },
    now: () => clock.nowMs,
    originMs: 1_700_000_000_000,
    after: (delayMs, callback) => clock.schedule(clock.nowMs + delayMs, callback),
  });
  const ignore = () => undefined;
  store.attach({
    resumed: ignore,
    lost: ignore,
    merged: ignore,
    hasCall: () => false,
    isInUse: () => false,
  });
  const session = store.open('room')!;
  session.set('topic', 'sailing');
  clock.run(50);
  place = 'new';
  store.viewChanged();
  assert.ok(clock.runUntil(() => updatesOfOther.length > 0, 5000));
  clock.run(50);
  assert.deepEqual(orders, ['drop'], 'the order is not repeated while the conflict lasts');
  return { clock, store, session, orders, updatesOfOther, recipients };
}

describe('a replica that has rejected its removal because it follows another primary', () => {
  it('is removed when that primary gives way', () => {
    const { clock, orders, updatesOfOther } = rejectedRemoval();
    updatesOfOther[0]!.accept();
    clock.run(50);
    assert.deepEqual(orders, ['drop', 'drop']);
  });

  it('is sent the end of the session if that comes first', () => {
    const { clock, store, session, orders } = rejectedRemoval();
    store.release(session);
    clock.run(50);
    assert.deepEqual(orders, ['drop', 'over']);
  });
});

describe('a conflicting primary', () => {
  it('is not asked to store a replica, for which it may have no room', () => {
    assert.equal(rejectedRemoval().updatesOfOther[0]!.order, 'drop');
  });

  it('passes on its replicas even if a merge has overtaken its reply', () => {
    const { clock, store, updatesOfOther, recipients } = rejectedRemoval();
    const entries = new Entries();
    entries.set('guest', 'one', 1_700_000_009_000);
    const item = {
      key: 'room',
      term: 0,
      homes: [],
      copies: [],
      clock: entries.clock,
      forgottenTo: 0,
      ...entries.after(0),
    };
    store.receive({ from: 'third', epoch: 1, keeps: [item] });
    assert.equal(store.find('room')?.get('guest'), 'one');
    updatesOfOther[0]!.accept(['unknown']);
    clock.run(1000);
    assert.ok(recipients.has('unknown'));
  });
});

describe('the end of a session at one of two primaries', () => {
  for (const [writtenMs, expected] of [
    [1000, undefined],
    [3000, 'live'],
  ] as const) {
    it(`${expected ? 'spares' : 'removes'} a replica that the other one wrote ${expected ? 'later' : 'earlier'}`, () => {
      const { store } = rejectedRemoval();
      const item = (term: number, text: string | undefined, atMs: number) => {
        const entries = new Entries();
        entries.set('guest', 'first', 1_700_000_000_000);
        entries.set('guest', text, 1_700_000_000_000 + atMs);
        const { clock } = entries;
        return {
          key: 'hall',
          term,
          homes: [],
          copies: [],
          clock,
          forgottenTo: 0,
          ...entries.after(0),
        };
      };
      store.receive({ from: 'live', epoch: 1, keeps: [item(1, 'second', writtenMs)] });
      store.receive({
        from: 'ended',
        epoch: 1,
        keeps: [{ ...item(2, undefined, 2000), order: 'over' }],
      });
      assert.equal(store.whereIs('hall'), expected);
    });
  }
});

it("a replica's tombstone does not undo the first write of a session that begins again", () => {
  const clock = new Clock();
  const storeOf = (self: string, other: string) =>
    new ReplicatedStore({
      self,
      epoch: 1,
      counters: new Counters(),
      placesOf: () => [other],
      seen: () => ({ epoch: 1, isServing: true, isLinked: true }),
      log: silentLog,
      detourTo: () => 'none',
      hasLeft: () => false,
      send: (_, keeps, answered) =>
        clock.after(1, () => answered(replica.receive({ from: self, epoch: 1, keeps }))),
      // With a clock that stands still, the primary only counts up, as it does while its role is in doubt.
      now: () => 0,
      originMs: 1_700_000_000_000,
      after: (delayMs, callback) => clock.schedule(clock.nowMs + delayMs, callback),
    });
  const [primary, replica] = [storeOf('primary', 'replica'), storeOf('replica', 'primary')];
  const former = primary.open('room')!;
  former.set('topic', 'sailing');
  clock.run(50);
  primary.release(former);
  clock.run(50);
  const session = primary.open('room')!;
  session.set('topic', 'rowing');
  clock.run(50);
  assert.deepEqual([session.get('topic'), replica.peek('room')], ['rowing', ['topic']]);
});
