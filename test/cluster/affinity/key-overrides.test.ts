import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  KeyOverrides,
  locateLeased,
  type Lease,
} from '../../../src/cluster/affinity/key-overrides.ts';
import { digestOf, type Key } from '../../../src/cluster/routing/routing-key.ts';
import { suspected, clusterView } from '../../support/pipeline-parts.ts';
import { PipelinePeer, roomRules } from '../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../support/sip-text.ts';

const digest = digestOf('room-7');
const key: Key = { kind: 'key', digest, reason: 'rule' };
const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready', d: 'draining', e: 'disabled' });
const owner = view.ring.owner(digest)!;
const other = ['a', 'b', 'c'].find((name) => name !== owner)!;

const leaseOf = (instance: string): Omit<Lease, 'digest'> => ({
  instance,
  sinceMs: 1_700_000_000_000,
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
      leases.setLease(digest, leaseOf(instance), 0);
      assert.equal(leases.homeOf(digest, view), home);
      assert.equal(leases.homeOf(digestOf('another'), view), undefined);
    });
  }
});

describe('a pin', () => {
  it('goes before a claim, but not to an instance that is not ready', () => {
    const leases = new KeyOverrides();
    leases.setLease(digest, leaseOf(owner), 0);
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
