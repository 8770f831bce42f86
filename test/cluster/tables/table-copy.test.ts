import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { globalShard } from '../../../src/cluster/tables/index.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { peersNamed, tablePeer, type TablePeers } from './table-peers.ts';

const { absenceMsMin, catchUpMs, copyMsMax, sweepMs } = tableLimits;
const shards = [globalShard, ...Array.from({ length: 12 }, (_, at) => `s${at}`)];
const size = 100;

function fill(site: TablePeers, value = 'v'): void {
  for (const shard of shards)
    for (let at = 0; at < size; at++)
      site.peer('p1').table.set(shard, `${value}-${at}`, value.repeat(100));
  site.clock.run(2 * absenceMsMin);
}

/** Runs until a peer has finished its copy, and returns the time that has passed. */
function copy({ clock, peers }: TablePeers, name: string, watch?: () => void): number {
  const startMs = clock.nowMs;
  do {
    watch?.();
    clock.run(1);
  } while (peers.get(name)!.tables.isCopying);
  return clock.nowMs - startMs;
}

function assertHas(site: TablePeers, name: string, count: number): void {
  const { table } = site.peer(name);
  for (const shard of shards.filter((it) => table.keeps(it)))
    assert.equal(table.sizeOf(shard), count, `shard "${shard}"`);
}

describe('the copy of a new peer', () => {
  for (const count of [1, 2, 3, 9])
    it(`ends as soon as it has all its shards from ${count} peers`, () => {
      const site = peersNamed(count);
      fill(site);
      site.start('new');
      assert.ok(copy(site, 'new') < 200);
      assertHas(site, 'new', size);
    });

  it('lasts as long as slow links need, and its shards mean nothing until then', () => {
    const site = peersNamed(2);
    fill(site);
    site.delaysOf = () => [2_000];
    const { tables } = site.start('new');
    assert.ok(copy(site, 'new', () => assert.ok(!tables.isCaughtUp('s1'))) > catchUpMs);
    assertHas(site, 'new', size);
    assert.ok(tables.isCaughtUp('s1') && site.peer('p1').tables.isCaughtUp('s1'));
  });

  it('waits until its neighbour knows the same peers', () => {
    const site = peersNamed(1);
    fill(site);
    const { tables } = site.start('new');
    site.peer('p1').tables.setPeers([]);
    site.clock.run(2 * catchUpMs);
    assert.ok(tables.isCopying);
    site.peer('p1').tables.setPeers([tablePeer('new')]);
    assert.ok(copy(site, 'new') < 200);
    assertHas(site, 'new', size);
  });

  it('ends at once if it is alone, or if all peers start together', () => {
    assert.ok(!peersNamed(1).peer('p1').tables.isCopying);
    const site = peersNamed(5);
    const all = [...site.peers.values()];
    const watch = (): void => assert.ok(all.every(({ tables }) => !tables.isOutdated));
    for (const { name } of all) assert.ok(copy(site, name, watch) < 200);
  });

  for (const cause of ['has no link', 'never responds'] as const)
    it(`ends in time if a neighbour ${cause}`, () => {
      const site = peersNamed(2);
      if (cause === 'has no link') site.cutOff.add('p2');
      site.clock.run(10_000);
      if (cause !== 'has no link') site.delaysOf = (text) => (text.includes('"new"') ? [] : [1]);
      site.start('new');
      const waitMs = cause === 'never responds' ? copyMsMax : catchUpMs;
      assert.ok(Math.abs(copy(site, 'new') - waitMs) <= sweepMs);
      const timeouts = site.counters.get('shared_tables', 'copy-timeout');
      assert.equal(timeouts > 0, cause === 'never responds');
    });
});

describe('a peer that has been without links', () => {
  /** Ends a partition, and returns the peers that were outdated at some time afterwards. */
  function heal(site: TablePeers): string[] {
    const outdated = new Set<string>();
    site.cutOff.clear();
    for (const { name, tables } of site.peers.values())
      for (const other of site.peers.keys()) if (other !== name) tables.peerUp(other);
    copy(site, 'p2', () => {
      for (const { name, tables } of site.peers.values()) if (tables.isOutdated) outdated.add(name);
    });
    assert.ok(!site.peer('p2').tables.isOutdated);
    return [...outdated];
  }

  for (const [count, cutOff, outdated] of [
    [3, ['p2'], ['p2']],
    [2, ['p2'], []],
    [3, ['p2', 'p3'], []],
  ] as const)
    it(`is outdated only beside peers that stayed together (${cutOff.length} of ${count} cut off)`, () => {
      const site = peersNamed(count);
      fill(site);
      for (const name of cutOff) site.cutOff.add(name);
      fill(site, 'w');
      assert.deepEqual(heal(site), outdated);
      assertHas(site, 'p2', 2 * size);
    });
});
