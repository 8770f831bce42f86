import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { describe, it } from 'node:test';
import { ownLevel } from '../../../src/cluster/features.ts';
import { serverOf } from '../../../src/proxy/sip-proxy/heartbeat.ts';
import type { Server } from '../../../src/base/server.ts';
import { ClusterState } from '../../../src/cluster/state/cluster-state.ts';
import { ServerRoster } from '../../../src/cluster/state/server-roster.ts';
import {
  announcementTags,
  readAnnouncement,
  type AnnouncedMember,
  type Announcement,
} from '../../../src/cluster/view/announcement.ts';
import { ViewKeeper } from '../../../src/cluster/view/view-keeper.ts';
import { mayServe, ringsFor } from '../../../src/cluster/view/view.ts';
import { serversAt } from '../../../src/host/io/discovery/found-servers.ts';
import { digestInPool, tagOfDigest, tagOfPool } from '../../../src/protocol/ring/pool-digest.ts';

const ready: Announcement = {
  level: ownLevel,
  epoch: 1,
  status: 'ready',
  weight: 1,
  link: '10.0.0.1:7000',
  sipInternal: '10.0.0.1:5070',
  sipTransport: 'UDP',
  applications: [],
};
const plain = hash('sha256', 'alice', 'base64url').slice(0, 22);
const [inA, inB] = [digestInPool(plain, 'a'), digestInPool(plain, 'b')];

function member(name: string, facts: Partial<Announcement> = {}): AnnouncedMember {
  const announced = { ...ready, ...facts };
  return {
    name,
    address: '10.0.0.1',
    port: 1,
    state: 'alive',
    incarnation: 0,
    tags: {},
    announced,
  };
}

const [a1, a2] = [member('a1', { pool: 'a' }), member('a2', { pool: 'a', priority: 2 })];
const others = [member('self'), member('b1', { pool: 'b' })];

function keeperOf(
  members: readonly AnnouncedMember[],
  keeper = new ViewKeeper('self', 0),
): ViewKeeper {
  keeper.membersChanged(members, 0);
  keeper.catchUp(0);
  return keeper;
}

describe('pools in the cluster view', () => {
  it('name the pool in a digest of unchanged length', () => {
    assert.equal(digestInPool(plain, 'default'), plain);
    assert.deepEqual([inA.length, tagOfDigest(inA)], [plain.length, tagOfPool('a')]);
    assert.notEqual(tagOfDigest(inA), tagOfDigest(inB));
  });

  it('keep each lookup within its pool, the standby last', () => {
    const { view } = keeperOf([a1, a2, ...others]);
    assert.deepEqual(view.ring.successors(inA, 9).toSorted(), ['a1', 'a2']);
    assert.deepEqual(view.ring.successors(plain, 9), ['self']);
    assert.deepEqual(
      ringsFor(view, inA).map((ring) => ring.owner(inA)),
      ['a1', 'a2'],
    );
    assert.deepEqual([mayServe(view, 'a2', inA), mayServe(view, 'b1', inA)], [true, false]);
  });

  it('give no instance to a pool that is dead or forgotten', () => {
    const { view } = keeperOf([{ ...a1, state: 'dead' }, ...others]);
    assert.deepEqual([view.pools?.has(tagOfPool('a')), view.ring.owner(inA)], [true, undefined]);
    assert.equal(keeperOf([member('self')]).view.ring.owner(inA), undefined);
  });

  it('follow reloaded fallbacks, also in a circle', () => {
    const keeper = keeperOf([a1, ...others]);
    keeper.poolsChanged(new Map(Object.entries({ a: 'b', b: 'a' })), 1);
    assert.deepEqual(keeper.view.ring.successors(inA, 9), ['a1', 'b1']);
    keeper.poolsChanged(new Map(), 2);
    assert.deepEqual(keeper.view.ring.successors(inA, 9), ['a1']);
  });

  it('rebuild only the ring of the pool that has changed', () => {
    const many = Array.from({ length: 9 }, (_, at) => member(`c${at}`, { pool: `c${at}` }));
    const keeper = keeperOf([a1, ...others, ...many]);
    const [before] = ringsFor(keeper.view, inB);
    assert.equal(ringsFor(keeperOf([a2, ...others, ...many], keeper).view, inB)[0], before);
  });
});

describe('the gossip tags of a pooled instance', () => {
  it('announce the instance as disabled, and its server in tags of their own', () => {
    const pooled = { ...ready, pool: 'a', applications: ['10.0.0.1:5080'], jvmRoute: 'n1' };
    const tags = announcementTags(pooled);
    assert.deepEqual([tags['state'], tags['app'], tags['jvm']], ['disabled', undefined, undefined]);
    assert.deepEqual(readAnnouncement(tags), pooled);
  });

  it('hide a further worker process too', () => {
    const worker = { ...ready, pool: 'a', isFurtherWorker: true } as const;
    assert.equal(announcementTags(worker)['in'], 'x');
    assert.deepEqual(readAnnouncement(announcementTags(worker)), worker);
  });

  it('show the default pool as draining if the rules select pools', () => {
    const tags = announcementTags({ ...ready, selectsPools: true });
    assert.deepEqual([tags['state'], readAnnouncement(tags)?.status], ['draining', 'ready']);
  });
});

describe('a remote server in a pool', () => {
  const address = { host: '10.0.0.2', port: 80 };
  const server: Server = { name: 's', http: address, weight: 1 };

  it('is stored under pooled/', () => {
    const state = new ClusterState('self');
    state.setServer('s', { server, renewal: 1 });
    state.setServer('s', { server: { ...server, pool: 'a' }, renewal: 2 });
    const stored = state.entries().filter(({ value }) => value !== undefined);
    assert.deepEqual(
      stored.map(({ key }) => key),
      ['pooled/s'],
    );
    assert.deepEqual(state.servers(), [{ server: { ...server, pool: 'a' }, renewal: 2 }]);
    state.setServer('s', undefined);
    assert.deepEqual(state.servers(), []);
  });

  it('shares an HTTP address with another pool, but not a SIP address', () => {
    const none = new Set<string>();
    const count = (servers: readonly Server[]): number =>
      new ServerRoster().update(
        { servers, decided: [], peers: none, applications: none, hasJoined: true },
        0,
      ).servers.length;
    const inTwoPools = (ports: object): Server[] =>
      ['a', 'b'].flatMap((pool) =>
        serversAt([{ ...address, priority: 0, weight: 0, ...ports }], {
          name: 'example.com',
          type: 'address',
          transport: 'udp',
          httpPort: 80,
          pool,
        }),
      );
    assert.deepEqual([count(inTwoPools({ port: 0 })), count(inTwoPools({ port: 5060 }))], [2, 1]);
  });

  it('is not registered by a heartbeat with an invalid pool name', () => {
    const beat = (pool: string): Server | undefined =>
      serverOf(new Map(Object.entries({ udpPort: '5080', pool })), '10.0.0.2');
    assert.deepEqual([beat('Berlin')?.pool, beat('two words')], ['berlin', undefined]);
  });
});
