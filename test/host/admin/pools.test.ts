import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createMetrics } from '../../../src/host/admin/metrics/metrics.ts';
import { unreadyReasons, type PeerStatus } from '../../../src/host/admin/status.ts';
import { Counters } from '../../../src/base/counters.ts';
import { ringShares } from '../../../src/host/admin/pool-status.ts';
import { poolsOf } from '../../../src/cluster/view/pools.ts';
import { digestInPool } from '../../../src/protocol/ring/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { SharedPages } from '../../support/shared-pages.ts';

const members = [
  { name: 'a-1', pool: 'a', weight: 3, priority: 1 },
  { name: 'a-2', pool: 'a', weight: 1, priority: 1 },
  { name: 'b-1', pool: 'b', weight: 1, priority: 1 },
  { name: 'plain', weight: 1, priority: 1 },
];

/** The admin routes of a cluster in which the pool `a` falls back to `b`. */
function pooledPages(): SharedPages {
  const pages = new SharedPages();
  pages.view = {
    instances: new Map(members.map((member) => [member.name, member])),
    pools: poolsOf(members, new Map([['a', 'b']]), undefined),
  };
  return pages;
}

describe('Pins in pools', () => {
  it('pin one routing key in each pool, and store only that of the default pool under pin/', async () => {
    const pages = pooledPages();
    for (const instance of ['a-1', 'b-1', 'plain'])
      await pages.ask('PUT', '/pins', { key: 'room', instance });
    const digest = digestOf('room');
    assert.deepEqual(Object.fromEntries(pages.state.pins()), {
      [digest]: { key: 'room', instance: 'plain' },
      [digestInPool(digest, 'a')]: { key: 'room', instance: 'a-1', pool: 'a' },
      [digestInPool(digest, 'b')]: { key: 'room', instance: 'b-1', pool: 'b' },
    });
    const keys = pages.state.entries().map(({ key }) => key);
    assert.deepEqual(
      keys.filter((key) => key.startsWith('pin/')),
      [`pin/${digest}`],
    );
  });

  it('need a pool to unpin only a routing key that is pinned in several', async () => {
    const pages = pooledPages();
    for (const instance of ['a-1', 'b-1'])
      await pages.ask('PUT', '/pins', { key: 'room', instance });
    const statuses = [];
    for (const more of ['', '&pool=c', '&pool=a b', '&pool=A', '', ''])
      statuses.push((await pages.ask('DELETE', `/pins?key=room${more}`)).status);
    assert.deepEqual(statuses, [409, 404, 400, 200, 200, 404]);
  });

  for (const [what, pin, status] of [
    ['an instance of a fallback pool', { instance: 'b-1', pool: 'a' }, 200],
    ['an instance of another pool', { instance: 'a-1', pool: 'b' }, 409],
    ['an instance outside the default pool', { instance: 'a-1', pool: 'default' }, 409],
    ['a future instance without a pool', { instance: 'later' }, 409],
    ['a future instance with a pool', { instance: 'later', pool: 'a' }, 200],
  ] as const) {
    it(`respond with ${status} for ${what}`, async () => {
      const answer = await pooledPages().ask('PUT', '/pins?create=1', { key: 'room', ...pin });
      assert.equal(answer.status, status);
    });
  }
});

describe('The status of pools', () => {
  it('computes shares within each pool', () => {
    const shares = Object.fromEntries(ringShares({ version: '', members }));
    assert.deepEqual(shares, { 'a-1': 0.75, 'a-2': 0.25, 'b-1': 1, plain: 1 });
  });

  it('stays ready with one failed pool, and exports the remote servers of all pools', async () => {
    const status: PeerStatus = {
      ...{ name: 'lb', state: 'ready', level: 9, calls: 0, health: 0, members: [] },
      ring: { version: '', members },
      pools: [
        { name: 'a', instances: ['a-1', 'a-2'], ready: 2, available: 2, fallbacks: [] },
        { name: 'b', instances: ['b-1'], ready: 1, available: 0, fallbacks: [] },
      ],
      clusterState: { clock: 0, digest: '' },
      rules: { source: 'none', digest: 'none', odd: [], isOverdue: false },
      ...{ differences: [], warnings: [], addresses: {} },
    };
    const counters = new Counters();
    counters.requests.answers('sip', 'a-1', 'INVITE').count(200);
    const ignore = (): void => undefined;
    const source = { status: () => status, counters, routes: [], drain: ignore, undrain: ignore };
    const lines = (await createMetrics(source).page()).join('').split('\n');
    const expected = [
      'sailring_instance_info{served_by="b-1",pool="b"} 1',
      'sailring_pool_instances_available{pool="b"} 0',
      'sailring_ring_share{served_by="a-1"} 0.75',
      'sailring_requests_total{protocol="sip",method="INVITE",status="2xx",served_by="a-1"} 1',
    ];
    assert.deepEqual(
      expected.filter((line) => !lines.includes(line)),
      [],
    );
    assert.deepEqual(unreadyReasons(status), []);
  });
});
