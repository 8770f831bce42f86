import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import { leaseLimits } from '../../src/affinity/limits.ts';
import { LeaseAnnouncer } from '../../src/legacy/lease-announcer.ts';
import { KeyOverrides } from '../../src/affinity/key-overrides.ts';
import { digestOf } from '../../src/routing/routing-key.ts';
import { KeysInUse } from '../../src/affinity/keys-in-use.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import { clusterView } from '../support/pipeline-parts.ts';

const originMs = 1_700_000_000_000;
const three = { a: 'ready', b: 'ready', c: 'ready' } as const;
const four = { ...three, d: 'ready' } as const;

/** Peer `a` and its instance, alone with its time. */
class Given {
  readonly leases: KeyOverrides = new KeyOverrides();
  readonly counters: Counters = new Counters();
  readonly told: { peer: string; digest: string; instance: string }[] = [];
  readonly keys: KeysInUse;
  readonly announcer: LeaseAnnouncer;
  view: ClusterView = clusterView('a', three);
  nowMs = 0;

  constructor() {
    this.keys = new KeysInUse(
      'a',
      (digest) => this.announcer.useBegan(this.keys, digest),
      () => undefined,
    );
    this.announcer = new LeaseAnnouncer({
      keyOverrides: this.leases,
      keys: () => [this.keys],
      view: () => this.view,
      counters: this.counters,
      now: () => this.nowMs,
      originMs,
      notify: (peer, { instance, digest }) => this.told.push({ peer, digest, instance }),
    });
    this.announcer.viewChanged();
    this.run(leaseLimits.settleMs);
    this.nowMs = 0;
  }

  /** What was told since the last time. */
  news(): string[] {
    return this.told.splice(0).map(({ peer, digest }) => `${peer} ${digest}`);
  }

  /** Lets all happen that is due until then. */
  run(untilMs: number): void {
    while (this.announcer.dueMs <= untilMs) {
      this.nowMs = Math.max(this.nowMs, this.announcer.dueMs);
      this.announcer.step();
    }
    this.nowMs = untilMs;
  }
}

const digests = Array.from({ length: 2_000 }, (_, room) => digestOf(`room-${room}`));

/** Keys whose owners these are, in a cluster of three and in one of four. */
function keysOf(before: string, after: string): string[] {
  const [one, other] = [clusterView('a', three).ring, clusterView('a', four).ring];
  return digests.filter((key) => one.owner(key) === before && other.owner(key) === after);
}

describe('a claimant', () => {
  it('tells all peers of the keys that the ring has taken away, and goes on to', () => {
    const given = new Given();
    const [stays] = keysOf('a', 'a');
    const [moves] = keysOf('a', 'd');
    for (const digest of [stays, moves]) given.keys.callBegan(digest!, 0);
    given.run(1_000);
    assert.deepEqual(given.news(), []);
    given.view = clusterView('a', four);
    given.announcer.viewChanged();
    given.run(1_000);
    const toAll = ['b', 'c', 'd'].map((peer) => `${peer} ${moves}`);
    assert.deepEqual(given.news(), toAll);
    assert.equal(given.leases.homeOf(moves!, given.view), 'a');
    // Again when all know who is there, then from time to time.
    given.run(1_000 + leaseLimits.settleMs);
    assert.deepEqual(given.news(), toAll);
    given.run(1_000 + leaseLimits.settleMs + leaseLimits.repeatMs);
    assert.deepEqual(given.news(), toAll);
    given.keys.callEnded(moves!, true, given.nowMs);
    given.run(given.nowMs + leaseLimits.repeatMs + leaseLimits.lifeMs);
    assert.deepEqual(given.news(), []);
    assert.equal(given.leases.size, 0);
  });

  it('tells at once of a use that begins against the ring', () => {
    const given = new Given();
    const [others] = keysOf('b', 'b');
    given.keys.callBegan(others!, 0);
    given.keys.callBegan(others!, 0);
    assert.deepEqual(given.news(), [`b ${others}`, `c ${others}`]);
  });

  it('tells nobody while a peer of the first release lives', () => {
    const given = new Given();
    given.view = { ...given.view, level: 1 };
    given.keys.callBegan(keysOf('b', 'b')[0]!, 0);
    given.run(leaseLimits.repeatMs);
    assert.deepEqual(given.news(), []);
  });

  it('tells a peer that comes, and nobody else', () => {
    const given = new Given();
    const [others] = keysOf('b', 'b');
    given.keys.callBegan(others!, 0);
    given.news();
    given.announcer.peerUp('c');
    given.run(1);
    assert.deepEqual(given.news(), [`c ${others}`]);
  });

  it('reminds a peer that restarts of what its instance had, one peer for each key', () => {
    const reminders = ['a', 'c'].flatMap((self) => {
      const given = new Given();
      given.view = clusterView(self, three);
      for (const digest of digests.slice(0, 50)) {
        const claim = { digest, instance: 'b', sinceMs: originMs - 5_000 };
        given.announcer.receive(claim);
      }
      given.announcer.peerUp('b');
      given.run(1);
      return given.news();
    });
    assert.deepEqual(
      reminders.toSorted(),
      digests
        .slice(0, 50)
        .map((key) => `b ${key}`)
        .toSorted(),
    );
  });

  it('reminds each process of a peer, too', () => {
    const given = new Given();
    const digest = digests.find(
      (key) => given.view.ring.successors(key, 2).find((name) => name !== 'b') === 'a',
    )!;
    const claim = { digest, instance: 'b', sinceMs: originMs - 5_000 };
    given.announcer.receive(claim);
    for (const name of ['b', 'b.2', 'c', 'b-2']) given.announcer.peerUp(name);
    given.run(1);
    assert.deepEqual(given.news(), [`b ${digest}`, `b.2 ${digest}`]);
  });

  it('believes others what its instance had when it has just started, and only then', () => {
    const given = new Given();
    const [early = '', late = ''] = digests;
    const hear = (digest: string): void => {
      const claim = { digest, instance: 'a', sinceMs: originMs - 5_000 };
      given.announcer.receive(claim);
    };
    hear(early);
    given.nowMs = leaseLimits.restartMs;
    hear(late);
    assert.equal(given.keys.get(early, given.nowMs)?.sinceMs, -5_000);
    assert.equal(given.keys.get(late, given.nowMs), undefined);
    assert.equal(given.keys.get(early, leaseLimits.unendedMs), undefined);
  });

  it('contests the claim of an instance that has a key for less long', () => {
    const given = new Given();
    const [own = ''] = keysOf('a', 'a');
    given.keys.callBegan(own, 0);
    for (const [sinceMs, news] of [
      [originMs + 10, [`b ${own}`, `c ${own}`]],
      [originMs - 10, []],
    ] as const) {
      const claim = { digest: own, instance: 'b', sinceMs };
      given.announcer.receive(claim);
      assert.deepEqual(given.news(), news);
      assert.equal(given.leases.homeOf(own, given.view), news.length > 0 ? 'a' : 'b');
    }
  });

  it('contests nothing for a server without a peer, which may have refused its calls', () => {
    const given = new Given();
    const [own = ''] = keysOf('a', 'a');
    given.keys.callBegan(own, 0);
    const instances = new Map(given.view.instances);
    instances.set('a', { ...instances.get('a')!, isServer: true });
    given.view = { ...given.view, instances };
    const claim = { digest: own, instance: 'b', sinceMs: originMs + 10 };
    given.announcer.receive(claim);
    given.run(leaseLimits.repeatMs);
    assert.deepEqual(given.news(), []);
    assert.equal(given.leases.homeOf(own, given.view), 'b');
  });

  it('looks at many keys in portions', () => {
    const given = new Given();
    for (const digest of digests) given.keys.callBegan(digest, 0);
    given.news();
    given.view = clusterView('a', four);
    given.announcer.viewChanged();
    let portions = 0;
    while (given.announcer.dueMs < leaseLimits.settleMs) {
      given.nowMs = given.announcer.dueMs;
      given.announcer.step();
      assert.ok(given.news().length <= 3 * leaseLimits.batchKeys);
      portions++;
    }
    assert.ok(portions >= digests.length / leaseLimits.batchKeys);
  });
});
