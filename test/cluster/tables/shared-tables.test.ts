import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel, ownLevel } from '../../../src/cluster/features.ts';
import { linkLimits } from '../../../src/cluster/limits.ts';
import { globalShard } from '../../../src/cluster/tables/index.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { Placement } from '../../../src/cluster/tables/placement.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { announceLevel } from '../../sim/announce-level.ts';
import { peersNamed, tablePeer, TablePeers } from './table-peers.ts';

const shards = [globalShard, 's1', 's2', 'p2'];

/** Asserts that exactly the keepers of each shard have the expected entries, and have reported them. */
function assertContent(site: TablePeers, expected: ReadonlyMap<string, string>, note = ''): void {
  for (const { name, tables, reported } of site.peers.values()) {
    const kept = [...expected].filter(([id]) => tables.keeps(id.split(' ')[0]!));
    const stored = [...tables.snapshot()].flatMap(([shard, entries]) =>
      [...entries].map(([id, json]) => [`${shard} ${id.slice(2)}`, JSON.parse(json)] as const),
    );
    assert.deepEqual(new Map(stored), new Map(kept), `${name} stores ${note}`);
    assert.deepEqual(reported, new Map(kept), `${name} has reported ${note}`);
  }
}

function entriesSent({ frames }: TablePeers): number {
  return frames.flatMap((text) => (JSON.parse(text) as { entries: unknown[] }).entries).length;
}

describe('the shared tables', () => {
  for (const count of [2, 3, 5, 12])
    it(`of ${count} peers are equal 10 s after frames were lost, repeated and reordered`, () => {
      for (let seed = 1; seed <= 15; seed++) {
        const site = peersNamed(count, seed);
        const { random, clock } = site;
        const pick = <Item>(items: readonly Item[]): Item =>
          items[Math.floor(random() * items.length)]!;
        const expected = new Map<string, string>();
        site.delaysOf = () => pick([[], [], [1], [random() * 3_000], [1, random() * 3_000]]);
        for (let step = 0; step < 150; step++) {
          const [shard, key] = [pick(shards), `k${Math.floor(random() * 20)}`];
          const value = random() < 0.3 ? null : `v${step}`;
          pick([...site.peers.values()]).table.set(shard, key, value, random() < 0.5);
          if (value === null) expected.delete(`${shard} ${key}`);
          else expected.set(`${shard} ${key}`, value);
          if (random() < 0.02) site.start(`new${step}`);
          clock.run(50 + random() * 100);
        }
        site.delaysOf = () => [1];
        clock.run(10_000);
        assertContent(site, expected, `with seed ${seed}`);
      }
    });

  it('pass a change around a broken link at once, and through only one peer', () => {
    const site = peersNamed(5);
    site.brokenLinks.add('p1 p2');
    site.delaysOf = (text) => (/"totals"|"buckets"/u.test(text) ? [] : [1]);
    site.clock.run(100);
    site.peer('p1').table.set(globalShard, 'k', 'v');
    site.clock.run(10);
    assertContent(site, new Map([[`${globalShard} k`, 'v']]));
    assert.equal(entriesSent(site), 4);
  });

  it('stay different if the comparisons are lost too', () => {
    const site = peersNamed(3);
    site.delaysOf = () => [];
    site.peer('p1').table.set(globalShard, 'k', 'v');
    site.clock.run(100);
    site.delaysOf = (text) => (text.includes('"totals"') ? [] : [1]);
    site.clock.run(60_000);
    assert.equal(site.peer('p2').table.get(globalShard, 'k'), undefined);
    site.delaysOf = () => [1];
    site.clock.run(2 * tableLimits.compareMs);
    assert.equal(site.peer('p2').table.get(globalShard, 'k'), 'v');
    assert.ok(site.counters.get('shared_tables', 'repair') > 0);
  });

  for (const count of [2, 12])
    it(`of ${count} peers survive a rolling restart, and then the crash of any one`, () => {
      const site = peersNamed(count);
      const expected = new Map(shards.map((shard) => [`${shard} k`, shard]));
      for (const shard of shards) site.peer('p1').table.set(shard, 'k', shard);
      for (const name of [...site.peers.keys()]) {
        site.clock.run(500);
        if (site.random() < 0.5) site.kill(name);
        site.clock.run(500);
        site.start(name);
      }
      site.clock.run(500);
      site.kill(site.keepersOf('s1')[0]!.name);
      site.clock.run(3_000);
      assertContent(site, expected);
    });

  it('keep an entry whose only keeper has died after acknowledging it', () => {
    const site = peersNamed(12);
    const writer = [...site.peers.values()].find(({ tables }) => !tables.keeps('s1'))!;
    site.delaysOf = (text) => (text.includes('"offer"') || text.includes('"acks"') ? [1] : []);
    writer.table.set('s1', 'k', 'v');
    site.clock.run(500);
    const informed = site.keepersOf('s1').filter(({ table }) => table.sizeOf('s1') > 0);
    assert.deepEqual([informed.length, writer.tables.unacknowledgedInstances()], [1, []]);
    site.kill(informed[0]!.name);
    site.delaysOf = () => [1];
    site.clock.run(3_000);
    assertContent(site, new Map([['s1 k', 'v']]));
  });

  it('keep an entry that was offered to a peer which does not know yet that it is a keeper', () => {
    const site = peersNamed(12);
    const writer = [...site.peers.values()].find(({ tables }) => !tables.keeps('s1'))!;
    const keepers = site.keepersOf('s1');
    for (const { tables } of keepers) tables.setPeers([]);
    writer.table.set('s1', 'k', 'v');
    site.clock.run(2 * tableLimits.acknowledgedMs);
    assert.deepEqual(writer.tables.unacknowledgedInstances(), ['s1']);
    site.start('p13');
    site.clock.run(3_000);
    assertContent(site, new Map([['s1 k', 'v']]));
  });

  it('do not let a peer that was away for long bring a deleted entry back', () => {
    const site = peersNamed(3);
    site.peer('p1').table.set('s1', 'k', 'v');
    site.clock.run(100);
    site.cutOff.add('p3');
    site.peer('p1').table.delete('s1', 'k');
    site.clock.run(tableLimits.awayTombstoneMs / 2);
    site.cutOff.clear();
    site.clock.run(10_000 + tableLimits.absenceMsMin);
    assertContent(site, new Map());
  });

  it('do not bring a deleted entry back if all other keepers restart while one is away', () => {
    const site = peersNamed(3);
    for (const key of ['deleted', 'kept']) site.peer('p1').table.set('s1', key, 'v');
    site.clock.run(100);
    site.cutOff.add('p3');
    site.peer('p1').table.delete('s1', 'deleted');
    for (const name of ['p1', 'p2']) {
      site.clock.run(5_000);
      // This change reaches the new keeper before the comparison does.
      const { table } = site.start(name);
      table.set('s1', 'kept', 'v');
    }
    site.clock.run(5_000);
    site.cutOff.clear();
    site.clock.run(10_000);
    assertContent(site, new Map([['s1 kept', 'v']]));
  });

  it('expire an entry at the same time at peers whose clocks differ by hours', () => {
    const site = new TablePeers();
    site.lifeMs = 60_000;
    const [behind, ahead] = [site.start('p1', -7_200_000), site.start('p2', 7_200_000)];
    ahead.table.set('s1', 'k', 'first');
    site.clock.run(100);
    behind.table.set('s1', 'k', 'second');
    site.clock.run(30_000);
    site.start('p3');
    site.clock.run(29_000);
    assertContent(site, new Map([['s1 k', 'second']]));
    site.clock.run(1_000 + 2 * tableLimits.sweepMs);
    assertContent(site, new Map());
  });

  it('do not return an expired entry to a keeper whose sweep has reached it first', (t) => {
    lowerLimits(t, tableLimits, { sweepEntries: 2_000 });
    const site = new TablePeers();
    const limit = { entriesMax: Infinity, onEvicted: () => undefined };
    const start = (name: string) =>
      site.start(name).tables.define<number>({ name: 'm', ...limit, lifeMs: (it) => it });
    const tables = [start('p1')];
    const lasting = 5 * tableLimits.sweepEntries;
    for (let at = 0; at < lasting; at++) {
      if (at % (tableLimits.sweepEntries / 2) === 0) tables[0]!.merge('s1', `short-${at}`, 10_000);
      tables[0]!.merge('s1', `long-${at}`, site.lifeMs);
    }
    for (const name of ['p2', 'p3']) {
      site.clock.run(2_300);
      tables.push(start(name));
    }
    site.clock.run(20_000);
    assert.deepEqual(
      tables.map((table) => table.sizeOf('s1')),
      [lasting, lasting, lasting],
    );
  });

  it('evict the oldest entry of the largest shard at all peers, and then stay quiet', () => {
    const site = new TablePeers();
    site.entriesMax = 4;
    const [{ table }] = [site.start('p1'), site.start('p2')];
    const ids = ['s1 a', 's2 b', 's2 c', 's2 d', 's1 e'];
    for (const [shard, key] of ids.map((id) => id.split(' '))) table.set(shard!, key!, 'v');
    site.clock.run(1_000);
    const repairs = site.counters.get('shared_tables', 'repair');
    site.clock.run(60_000);
    assertContent(site, new Map(ids.filter((id) => id !== 's2 b').map((id) => [id, 'v'])));
    assert.equal(site.counters.get('shared_tables', 'repair'), repairs);
    assert.ok(site.evictions > 0);
  });

  it('repair a large shard by sending little more than the lost entry, in frames that fit a link', () => {
    const site = peersNamed(2);
    const { table } = site.peer('p1');
    for (let at = 0; at < 20_000; at++) table.set('s1', `key-${at}`, 'v');
    site.clock.run(5_000);
    assert.ok(site.frames.every(({ length }) => length < linkLimits.sipMessageBytesMax));
    site.delaysOf = () => [];
    table.set('s1', 'lost', 'v');
    site.clock.run(10);
    site.delaysOf = () => [1];
    site.frames.length = 0;
    site.clock.run(10_000);
    assert.equal(site.peer('p2').table.sizeOf('s1'), 20_001);
    const sent = entriesSent(site);
    assert.ok(sent < 400, `${sent} entries`);
  });

  it('repair almost nothing under a steady load without loss', () => {
    const site = peersNamed(5);
    site.delaysOf = () => [1 + site.random() * 2];
    const writers = [...site.peers.values()];
    for (let step = 0; step < 20_000; step++) {
      writers[step % 5]!.table.set('s1', `key-${step % 5_000}`, `v${step}`);
      site.clock.run(1);
    }
    const sent = entriesSent(site);
    assert.ok(sent < 20_000 * tableLimits.smallClusterCopies, `${sent} entries`);
  });
});

describe('a table that an older peer lacks', () => {
  const defineLater = (site: TablePeers, name: string) => {
    const limits = { entriesMax: Infinity, onEvicted: () => undefined, lifeMs: () => Infinity };
    return site.peer(name).tables.define<string>({ name: 'later', level: ownLevel, ...limits });
  };
  const setLevel = (site: TablePeers, level: number): void => {
    for (const { tables } of site.peers.values()) tables.setLevel(level);
  };
  /** Returns the number of entries and bucket digests that the peers send in a minute, once they have settled. */
  const idleTraffic = (site: TablePeers): number => {
    site.clock.run(5_000);
    site.frames.length = 0;
    site.clock.run(60_000);
    return entriesSent(site) + site.frames.filter((text) => text.includes('"buckets"')).length;
  };

  for (const count of [3, 12]) {
    it(`causes no traffic among ${count} peers, and spreads once that peer is upgraded`, () => {
      const site = peersNamed(count);
      const [older, ...newer] = site.peers.keys();
      const later = new Map(newer.map((name) => [name, defineLater(site, name)]));
      setLevel(site, oldestLevel);
      for (const shard of shards) {
        for (const [name, table] of later) table.set(shard, name, 'v');
        site.peer('p2').table.set(shard, 'k', 'v');
      }
      site.clock.run(5_000);
      assert.ok(!site.frames.some((text) => text.includes('"later"')));
      assert.equal(idleTraffic(site), 0);
      for (const { tables } of site.peers.values())
        assert.deepEqual(tables.unacknowledgedInstances(), []);

      later.set(older!, defineLater(site, older!));
      setLevel(site, ownLevel);
      site.clock.run(10_000);
      for (const shard of shards) {
        for (const { name } of site.keepersOf(shard))
          assert.equal(later.get(name)!.sizeOf(shard), newer.length, `${shard} at ${name}`);
      }
      assert.equal(idleTraffic(site), 0);
    });
  }

  it('causes no traffic after a peer was rolled back, and is left out of the repair of that peer', () => {
    const site = peersNamed(3);
    const [later] = ['p1', 'p2', 'p3'].map((name) => defineLater(site, name));
    for (let at = 0; at < 1_000; at++) {
      later!.set(globalShard, `k${at}`, 'v');
      site.peer('p1').table.set(globalShard, `k${at}`, 'v');
    }
    site.clock.run(5_000);
    site.frames.length = 0;
    site.start('p3');
    setLevel(site, 5);
    site.clock.run(5_000);
    assert.equal(site.peer('p3').table.sizeOf(globalShard), 1_000);
    assert.ok(!site.frames.some((text) => text.includes('"later"')));
    assert.equal(idleTraffic(site), 0);
    assert.equal(later!.sizeOf(globalShard), 1_000);
  });

  it('follows the level that the peers of a cluster announce', () => {
    const options = { seed: 1, peers: 3, sprayer: 'per-packet' } as const;
    const host = () => ({ application: undefined, take: () => false, stop: () => undefined });
    const cluster = new SimulatedCluster(options, host);
    const limits = { entriesMax: 1, onEvicted: () => undefined, lifeMs: () => Infinity };
    const [writer, reader] = ['p1', 'p2'].map((name) =>
      cluster.peer(name).core.tables.define<string>({ name: 'later', level: ownLevel, ...limits }),
    );
    announceLevel(cluster, 'p3', oldestLevel);
    writer!.set(globalShard, 'k', 'v');
    cluster.clock.run(10_000);
    assert.equal(reader!.get(globalShard, 'k'), undefined);
    cluster.leave('p3');
    cluster.clock.run(10_000);
    assert.equal(reader!.get(globalShard, 'k'), 'v');
  });
});

describe('the keepers of a shard', () => {
  const named = (count: number, suffixes = ['']) =>
    Array.from({ length: count }, (_, at) => suffixes.map((it) => tablePeer(`p${at}${it}`))).flat();

  it("are the instance's own processes, and one process on each of the next hosts", () => {
    for (const [hosts, copies] of [
      [tableLimits.smallClusterHosts, tableLimits.smallClusterCopies],
      [tableLimits.smallClusterHosts + 1, tableLimits.copies],
    ] as const) {
      const keepers = new Placement(named(hosts, ['', '.2'])).keepersOf('p3');
      assert.deepEqual(keepers.slice(0, 2), ['p3', 'p3.2']);
      assert.equal(new Set(keepers.map((name) => tablePeer(name).instance)).size, copies);
      assert.equal(keepers.length, copies + 1);
    }
  });

  it('are two processes if the cluster has one host', () => {
    assert.deepEqual(new Placement(named(1, ['', '.2', '.3'])).keepersOf('s'), ['p0', 'p0.2']);
  });

  it('are only the peer itself for an embedded module', () => {
    const peers = named(3).map((peer) => ({ ...peer, isSelfContained: true }));
    assert.deepEqual(new Placement(peers).keepersOf('p1'), ['p1']);
  });

  it('are neighbours of each other, so that they compare it', () => {
    for (const hosts of [2, 4, 8, 9, 30]) {
      const placement = new Placement(named(hosts, ['', '.2']));
      for (const shard of Array.from({ length: 50 }, (_, at) => [`s${at}`, `p${at}`]).flat()) {
        const [first, ...others] = placement.keepersOf(shard);
        for (const other of others) assert.ok(placement.neighboursOf(first!).includes(other));
      }
    }
  });
});
