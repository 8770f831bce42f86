import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { leaseLimits } from '../../src/affinity/limits.ts';
import { KeyOverrides, locateLeased, type Lease } from '../../src/affinity/key-overrides.ts';
import { digestOf, type Key } from '../../src/routing/routing-key.ts';
import { suspected, clusterView } from '../support/pipeline-parts.ts';
import { PipelinePeer, roomRules } from '../support/pipeline-peer.ts';
import type { RequestOptions } from '../support/sip-text.ts';

const digest = digestOf('room-7');
const key: Key = { kind: 'key', digest, reason: 'rule' };
const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready', d: 'draining', e: 'disabled' });
const owner = view.ring.owner(digest)!;
const other = ['a', 'b', 'c'].find((name) => name !== owner)!;

const leaseOf = (instance: string, sinceMs = 1_700_000_000_000): Lease => ({
  digest,
  instance,
  sinceMs,
});

describe('a claim', () => {
  const homes: readonly (readonly [string, string | undefined])[] = [
    [other, other],
    ['d', undefined],
    ['e', undefined],
    ['gone', undefined],
  ];
  for (const [instance, home] of homes) {
    it(`of ${instance} gives the key to ${home ?? 'the ring'}`, () => {
      const leases = new KeyOverrides();
      assert.equal(leases.homeOf(digest, view), undefined);
      leases.take(leaseOf(instance), view, 0);
      assert.equal(leases.homeOf(digest, view), home);
      assert.equal(leases.homeOf(digestOf('another'), view), undefined);
    });
  }

  it('of a draining instance is followed while an older peer lives', () => {
    const leases = new KeyOverrides();
    leases.take(leaseOf('d'), view, 0);
    assert.equal(leases.homeOf(digest, { ...view, level: 3 }), 'd');
  });

  it('is not followed while a peer of the first release lives', () => {
    const leases = new KeyOverrides();
    leases.take(leaseOf(other), view, 0);
    assert.equal(leases.homeOf(digest, { ...view, level: 1 }), undefined);
  });

  it('that is older holds, in whatever order two are heard', () => {
    const [older, younger] = [leaseOf('c', 1), leaseOf('b', 2)];
    for (const heard of [
      [older, younger],
      [younger, older],
    ]) {
      const leases = new KeyOverrides();
      for (const claim of heard) leases.take(claim, view, 0);
      assert.equal(leases.homeOf(digest, view), 'c');
    }
    const same = [leaseOf('c', 1), leaseOf('b', 1)];
    const leases = new KeyOverrides();
    for (const claim of same) leases.take(claim, view, 0);
    assert.equal(leases.homeOf(digest, view), 'b');
  });

  it('gives way when its instance is gone', () => {
    const leases = new KeyOverrides();
    leases.take(leaseOf('gone', 1), view, 0);
    leases.take(leaseOf('b', 2), view, 0);
    assert.equal(leases.homeOf(digest, view), 'b');
  });

  it('that is not repeated is forgotten', () => {
    const leases = new KeyOverrides();
    leases.take(leaseOf('b'), view, 0);
    leases.take(leaseOf('b'), view, 1_000);
    assert.equal([...leases.all(() => leaseLimits.lifeMs)].length, 1);
    assert.deepEqual([...leases.all(() => leaseLimits.lifeMs + 1_000)], []);
    assert.equal(leases.size, 0);
  });

  it('beyond the limit is not taken', () => {
    const leases = new KeyOverrides();
    for (let room = 0; room < leaseLimits.leasesMax; room++) {
      leases.take({ ...leaseOf('b'), digest: `room-${room}` }, view, 0);
    }
    assert.equal(leases.take(leaseOf('b'), view, 0), false);
    assert.equal(leases.take({ ...leaseOf('b'), digest: 'room-0' }, view, 0), true);
  });
});

describe('a pin', () => {
  it('goes before a claim, but not to an instance that is not ready', () => {
    const leases = new KeyOverrides();
    leases.take(leaseOf(owner), view, 0);
    leases.pin(new Map([[digest, other]]));
    assert.equal(leases.homeOf(digest, view), other);
    for (const instance of ['d', 'e', 'gone']) {
      leases.pin(new Map([[digest, instance]]));
      assert.equal(leases.homeOf(digest, view), owner);
    }
  });
});

describe('a call to a pinned room', () => {
  const statuses = { a: 'ready', b: 'ready', c: 'ready' } as const;
  const call = (callId: string): RequestOptions => ({
    callId,
    extra: ['X-Room: room-7'],
  });

  it('goes to the instance that operators chose, and by the ring when that is gone', () => {
    const keyOverrides = new KeyOverrides();
    const peer = new PipelinePeer('a', clusterView('a', statuses), { keyOverrides });
    peer.rules = roomRules;
    assert.equal(peer.route(call('one')), owner);
    keyOverrides.pin(new Map([[digest, other]]));
    assert.equal(peer.route(call('two')), other);
    assert.equal(peer.last.envelope.reason, 'claim');
    peer.view = clusterView('a', { ...statuses, [other]: 'disabled' });
    assert.notEqual(peer.route(call('three')), other);
  });
});

describe('what begins with a claimed key', () => {
  it('goes to who has it', () => {
    const located = locateLeased(key, other, view);
    assert.equal(located?.instance, other);
    assert.equal(located.reason, 'claim');
    assert.equal(located.isNew, true);
  });

  it('is for the ring to say when nobody has it, or its owner', () => {
    assert.equal(locateLeased(key, undefined, view), undefined);
    assert.equal(locateLeased(key, owner, view), undefined);
  });

  it('goes by the ring while the instance is suspect, and other peers may not think so', () => {
    const suspicious = { ...view, unavailable: suspected(other) };
    const located = locateLeased(key, other, suspicious);
    assert.equal(located?.instance, owner);
    assert.equal(located.disputedUntilMs, Infinity);
  });
});
