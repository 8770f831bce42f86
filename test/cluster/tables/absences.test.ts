import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { globalShard } from '../../../src/cluster/tables/index.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { peersNamed, TablePeers } from './table-peers.ts';

const { absenceMsMin, absenceMsMax, absentPeersMax, awayTombstoneMs } = tableLimits;
const longMs = awayTombstoneMs + 5 * 60_000;

/** Returns the keys that each peer has in a shard that all peers keep. */
function keysOf({ peers }: TablePeers): string[] {
  return Array.from(peers.values(), ({ table }) =>
    Array.from(table.entriesOf('s1'), ([key]) => key)
      .sort()
      .join(),
  );
}

function write(site: TablePeers, peer: string, keys: readonly string[], value: 'v' | null): void {
  for (const key of keys) site.peer(peer).table.set('s1', key, value);
  site.clock.run(100);
}

function heal(site: TablePeers): void {
  site.cutOff.clear();
  site.clock.run(10_000);
}

describe('a peer that returns after its tombstones would have expired', () => {
  for (const count of [2, 3])
    it(`loses what has ended on either side, and nothing else, among ${count} peers`, () => {
      const site = peersNamed(count);
      site.clock.run(10_000);
      write(site, 'p1', ['lasting', 'ended-here', 'ended-there'], 'v');
      site.cutOff.add('p2');
      site.clock.run(60_000);
      write(site, 'p1', ['new-here'], 'v');
      write(site, 'p2', ['new-there'], 'v');
      write(site, 'p1', ['ended-here'], null);
      write(site, 'p2', ['ended-there'], null);
      site.clock.run(longMs);
      heal(site);
      assert.deepEqual(keysOf(site), Array(count).fill('lasting,new-here,new-there'));
    });

  it('finds the tombstones although the others have forgotten it and have restarted', () => {
    const site = peersNamed(3);
    site.clock.run(10_000);
    write(site, 'p1', ['lasting', 'ended-early', 'ended-late'], 'v');
    site.cutOff.add('p3');
    site.clock.run(2 * absenceMsMin);
    write(site, 'p1', ['ended-early'], null);
    site.forgotten.add('p3');
    site.clock.run(3 * absenceMsMin);
    write(site, 'p1', ['ended-late'], 'v');
    for (const name of ['p1', 'p2']) {
      site.start(name);
      site.clock.run(10_000);
    }
    write(site, 'p1', ['ended-late'], null);
    site.clock.run(3 * absenceMsMin);
    heal(site);
    assert.deepEqual(keysOf(site), Array(3).fill('lasting'));
  });

  it('finds the tombstones although later traffic has filled the table with others', () => {
    const site = new TablePeers();
    site.entriesMax = 4;
    for (const name of ['p1', 'p2']) site.start(name);
    site.clock.run(10_000);
    write(site, 'p1', ['ended'], 'v');
    site.cutOff.add('p2');
    site.clock.run(2 * absenceMsMin);
    write(site, 'p1', ['ended', ...Array.from({ length: 50 }, (_, at) => `short-${at}`)], null);
    heal(site);
    assert.deepEqual(keysOf(site), ['', '']);
    assert.equal(site.counters.get('shared_tables', 'tombstones-full'), 0);
  });
});

describe('the tombstones for an absent peer', () => {
  /** Deletes an entry while `p2` is absent. Returns whether `p1` still rejects an old state of that entry. */
  function siteWithTombstone(): [TablePeers, () => boolean] {
    const site = peersNamed(2);
    write(site, 'p1', ['ended'], 'v');
    site.cutOff.add('p2');
    site.clock.run(2 * absenceMsMin);
    site.forgotten.add('p2');
    write(site, 'p1', ['ended'], null);
    site.clock.run(3 * absenceMsMin);
    const { tables, table } = site.peer('p1');
    const frame = { from: 'p2', entries: [['t', 's1', 'ended', 1, 0, 'v']] };
    const isRetained = (): boolean => {
      tables.receive(Buffer.from(JSON.stringify(frame)));
      return table.get('s1', 'ended') === undefined;
    };
    assert.ok(isRetained());
    return [site, isRetained];
  }

  it('are released after its return', () => {
    const [site, isRetained] = siteWithTombstone();
    heal(site);
    site.clock.run(2 * absenceMsMin);
    assert.equal(site.peer('p1').tables.snapshot().get(globalShard), undefined);
    assert.ok(!isRetained());
  });

  it('are released if it never returns', () => {
    const [site, isRetained] = siteWithTombstone();
    site.skippedMs += absenceMsMax;
    site.clock.run(10_000);
    assert.ok(!isRetained());
  });

  it('are limited, as the absent peers are', () => {
    const site = new TablePeers();
    site.entriesMax = 2;
    for (const name of ['p1', 'p2']) site.start(name);
    site.cutOff.add('p2');
    site.clock.run(10_000);
    for (const key of ['a', 'b', 'c']) write(site, 'p1', [key], null);
    write(site, 'p1', ['d', 'e'], 'v');
    site.clock.run(2 * absenceMsMin);
    write(site, 'p1', ['d', 'e', 'f', 'g'], null);
    assert.equal(site.counters.get('shared_tables', 'tombstones-full'), 2);
    const entryOf = (_: unknown, at: number) => ['absent-peers', globalShard, `q${at}`, 1, 0, true];
    const entries = Array.from({ length: absentPeersMax }, entryOf);
    site.peer('p1').tables.receive(Buffer.from(JSON.stringify({ from: 'p2', entries })));
    assert.equal(site.counters.get('shared_tables', 'absences-full'), 1);
  });
});
