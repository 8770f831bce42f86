import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Member } from '../../../src/protocol/gossip/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  announcedMember,
  announcementTags,
  workersOf,
  HttpWorkerChooser,
  ViewKeeper,
  type AnnouncedMember,
  type Announcement,
  type ClusterView,
} from '../../../src/cluster/view/index.ts';
import { ownLevel } from '../../../src/cluster/features.ts';

interface Said extends Partial<Announcement> {
  readonly state?: Member['state'];
}

/** Peers on hosts of their own, but for those that are called by a number: they are beside the first. */
function member(name: string, { state = 'alive', ...said }: Said = {}): AnnouncedMember {
  const isFurther = /\.\d+$/.test(name);
  const tags = announcementTags({
    level: ownLevel,
    epoch: 1,
    status: 'ready',
    weight: 1,
    link: `${name}:7947`,
    sipInternal: `${name}:5070`,
    sipTransport: 'UDP',
    applications: ['192.0.2.9:5062'],
    ...(isFurther ? { isFurtherWorker: true } : {}),
    ...said,
  });
  return announcedMember({ name, state, tags, address: name, port: 7946, incarnation: 1 });
}

function seenBy(self: string, members: readonly AnnouncedMember[]): ClusterView {
  const keeper = new ViewKeeper(self, 0);
  keeper.membersChanged(members, 0);
  keeper.catchUp(60_000);
  return keeper.view;
}

const all = [member('a'), member('a.2'), member('a.3'), member('b')];

function peersTo(view: ClusterView, instance: string, digest = ''): readonly string[] {
  return workersOf(view.instances.get(instance)!, digest).map(({ name, peer = name }) => peer);
}

describe('several processes beside one server', () => {
  it('name one address in their Via, whichever gives the server a request', () => {
    const addresses = (view: ClusterView): unknown[] =>
      workersOf(view.instances.get('a')!, '').map(({ sipInternal, sentBy }) => [
        sipInternal,
        sentBy,
      ]);
    const dead = [member('a', { state: 'dead' }), ...all.slice(1)];
    for (const members of [all, dead]) {
      assert.deepEqual(addresses(seenBy('a.2', members)), [['a.2:5070', 'a:5070']]);
      for (const [, sentBy] of addresses(seenBy('b', members)) as string[][])
        assert.equal(sentBy, 'a:5070');
    }
    assert.deepEqual(addresses(seenBy('b', [member('a'), member('b')])), [['a:5070', undefined]]);
  });

  it('are one instance, once on the ring', () => {
    for (const self of ['a', 'a.2', 'b']) {
      const { ring, instances } = seenBy(self, all);
      assert.deepEqual(
        ring.members.map(({ name }) => name),
        ['a', 'b'],
      );
      assert.equal(instances.get('a.2')?.status, 'disabled');
    }
  });

  it('each give it requests themselves, and others bring theirs to any of them', () => {
    assert.equal(seenBy('a.2', all).instance, 'a');
    assert.deepEqual(peersTo(seenBy('a.2', all), 'a'), ['a.2']);
    const view = seenBy('b', all);
    assert.equal(view.instance, 'b');
    const digests = Array.from(
      { length: 30 },
      (_, at) => `${'x'.repeat(20)}${(at + 10).toString(36)}x`,
    );
    const first = digests.map((digest) => peersTo(view, 'a', digest)[0]);
    assert.deepEqual(new Set(first), new Set(['a', 'a.2', 'a.3']));
    assert.deepEqual(peersTo(view, 'a').toSorted(), ['a', 'a.2', 'a.3']);
    const [{ sipInternal } = {}] = workersOf(view.instances.get('a')!, digests[1]!);
    assert.equal(sipInternal, `${peersTo(view, 'a', digests[1])[0]}:5070`);
  });

  it('keep its keys while one of them serves, whichever that is', () => {
    const before = seenBy('b', all).ring.version;
    const gone = [
      [member('a', { state: 'dead' }), member('a.2'), member('b')],
      [member('a', { status: 'joining', share: 0.1 }), member('a.2'), member('b')],
      [member('a'), member('a.2', { state: 'dead' }), member('b')],
      [member('a.2'), member('b')],
    ];
    for (const members of gone) {
      const view = seenBy('b', members);
      assert.equal(view.ring.version, before);
      assert.equal(view.instances.get('a')?.status, 'ready');
    }
    const [afterFirst = []] = gone;
    const view = seenBy('b', afterFirst);
    assert.deepEqual(peersTo(view, 'a'), ['a.2']);
    assert.equal(view.applications.get('192.0.2.9:5062'), undefined, 'b claims it, too');
    assert.deepEqual(
      view.peers?.members.map(({ name }) => name),
      ['a.2', 'b'],
    );
  });

  it('drain it together', () => {
    const draining = all.map(({ name }) =>
      member(name, name === 'b' ? {} : { status: 'draining' }),
    );
    const view = seenBy('b', draining);
    assert.equal(view.instances.get('a')?.status, 'draining');
    assert.deepEqual(
      view.ring.members.map(({ name }) => name),
      ['b'],
    );
  });
});

describe('the worker process for a relayed request', () => {
  const viewOfWorkers = (count: number): ClusterView => {
    const names = Array.from({ length: count }, (_, at) => (at === 0 ? 'a' : `a.${at + 1}`));
    const workers = names.map((name) => member(name));
    return seenBy('b', [...workers, member('b'), member('c')]);
  };
  const digests = Array.from({ length: 20_000 }, (_, at) => digestOf(`room-${at}`));

  for (const count of [2, 3, 16, 17, 24, 32, 64]) {
    it(`is spread evenly over ${count} workers by routing key`, () => {
      const view = viewOfWorkers(count);
      const shares = Map.groupBy(digests, (digest) => peersTo(view, 'a', digest)[0]);
      assert.equal(shares.size, count);
      for (const [worker, { length }] of shares) {
        const ratio = (length * count) / digests.length;
        assert.ok(ratio > 0.8 && ratio < 1.2, `${worker} has ${ratio} times its share`);
      }
    });
  }

  it('rotates for HTTP requests without a routing key, separately for each instance', () => {
    const { instances } = seenBy('b', [...all, member('c'), member('c.2'), member('c.3')]);
    const chooser = new HttpWorkerChooser();
    const next = (name: string): unknown =>
      chooser.workersFor(instances.get(name)!, { keyDigest: '' }).map(({ peer }) => peer);
    assert.deepEqual(['a', 'c', 'a', 'c', 'a', 'a'].map(next), [
      ['a', 'a.2', 'a.3'],
      ['c', 'c.2', 'c.3'],
      ['a.2', 'a.3', 'a'],
      ['c.2', 'c.3', 'c'],
      ['a.3', 'a', 'a.2'],
      ['a', 'a.2', 'a.3'],
    ]);
  });

  it('follows the routing key of an HTTP request', () => {
    const instance = viewOfWorkers(3).instances.get('a')!;
    const chooser = new HttpWorkerChooser();
    for (const keyDigest of digests.slice(0, 20)) {
      assert.deepEqual(chooser.workersFor(instance, { keyDigest }), workersOf(instance, keyDigest));
    }
  });

  it('stays the same for a client connection that has logged in', () => {
    const instance = viewOfWorkers(3).instances.get('a')!;
    const chooser = new HttpWorkerChooser();
    const workers = ['', '', ...digests.slice(0, 20)].map(
      (keyDigest) => chooser.workersFor(instance, { keyDigest, client: 'client-1' })[0]?.peer,
    );
    assert.equal(new Set(workers).size, 1);
  });
});
