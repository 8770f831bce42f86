import assert from 'node:assert/strict';
import { describe, it, mock } from 'node:test';
import { callOf, dialogOf, inviteOf } from '../../../src/cluster/calls/call-names.ts';
import { oldestLevel } from '../../../src/cluster/features.ts';
import { stages } from '../../../src/cluster/calls/legs.ts';
import { globalShard, SharedTables } from '../../../src/cluster/tables/index.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { Placement } from '../../../src/cluster/tables/placement.ts';
import { InviteRounds } from '../../../src/proxy/sip-proxy/trunks/translation/invite-rounds.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { loneTracker } from '../../support/lone-tracker.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { sip } from '../../support/sip-text.ts';
import { formOf, writtenEntries } from '../recorded/table-writers.ts';
import {
  copyFrames,
  frames,
  hashedMessage,
  placements,
  stageLetters,
  tables,
  type RecordedEntry,
} from '../recorded/tables.ts';
import { peersNamed, tablePeer } from '../tables/table-peers.ts';

/* Compares the shared tables and their frames with the recordings in `../recorded/tables.json`. */

const ignore = (): undefined => undefined;

/** Returns the tables of a peer that has no optional feature. */
function definedTables() {
  const { mock: calls } = mock.method(SharedTables.prototype, 'define');
  const options = { seed: 1, peers: 1, sprayer: 'per-packet' } as const;
  new SimulatedCluster(options, () => ({
    application: undefined,
    take: () => false,
    stop: ignore,
  }));
  const definitions = calls.calls.map(({ arguments: [definition] }) => definition);
  calls.restore();
  return new Map(definitions.map((definition) => [definition.name, definition]));
}

/** Gives one entry to a peer, and returns a function that exchanges further frames with that peer. */
function peerWith(name: string, { shard, key, version, value }: RecordedEntry) {
  const site = peersNamed(2);
  const { tables: receiver } = site.peer('p1');
  // The shared tables define this one themselves.
  if (name !== 'absent-peers')
    receiver.define({ name, entriesMax: 1, onEvicted: ignore, lifeMs: () => Infinity });
  site.clock.run(tableLimits.catchUpMs + tableLimits.sweepMs / 2);
  site.delaysOf = () => [];
  const exchange = (frame: object): unknown[] => {
    site.frames.length = 0;
    receiver.receive(Buffer.from(JSON.stringify({ entries: [], from: 'p2', ...frame })));
    site.clock.run(tableLimits.batchMs);
    return site.frames.map((text) => JSON.parse(text) as unknown);
  };
  const replies = exchange({ entries: [[name, shard, key, version, 0, value]], offer: 7 });
  assert.deepEqual(replies, [{ entries: [], from: 'p1', acks: [7] }]);
  return exchange;
}

describe('The shared tables', () => {
  const defined = definedTables();
  const levelsOf = (all: Iterable<[string, { level?: number }]>) =>
    Object.fromEntries(Array.from(all, ([name, { level = oldestLevel }]) => [name, level]));

  // A peer that lacks a table of its cluster protocol level would be repaired for ever.
  it('all exist at every peer, with their recorded names and levels', () => {
    assert.deepEqual(levelsOf(defined), levelsOf(Object.entries(tables)));
  });

  it('gain no table at a released level', () => {
    const released = [...defined.values()].filter(
      ({ level = oldestLevel }) => level <= oldestLevel,
    );
    assert.equal(released.length, 49);
  });

  it('keep each recorded value for its recorded time', () => {
    for (const [name, { entries }] of Object.entries(tables)) {
      for (const { key, value, lifeMs } of entries)
        assert.equal(defined.get(name)?.lifeMs(value), lifeMs ?? Infinity, `${name} ${key}`);
    }
  });

  for (const level of new Set(Object.values(tables).map(({ level = oldestLevel }) => level)))
    it(`of level ${level} are still written as they were recorded`, () => {
      const written = new Set(writtenEntries(1, level).map(formOf));
      const recorded = Object.entries(tables).flatMap(([name, table]) =>
        table.entries
          .filter(({ isOnlyRead }) => isOnlyRead !== true)
          .filter((entry) => (entry.level ?? table.level ?? oldestLevel) === level)
          .map(({ shard, key, version, value }) => formOf([name, shard, key, version, 0, value])),
      );
      assert.deepEqual(
        recorded.filter((form) => !written.has(form)),
        [],
      );
    });

  it('name a call, its INVITE and its dialog with the recorded hashes', () => {
    const message = parsed(sip(hashedMessage.lines));
    const site = loneTracker();
    new InviteRounds(site.tables, site.counters).record(message, 1);
    const [reinvite] = site.tables.snapshot().get(globalShard)!.keys();
    const hashes = [callOf(message), inviteOf(message), dialogOf(message), reinvite];
    assert.deepEqual(hashes, hashedMessage.hashes);
  });

  it('begin a comparison and hand an entry over with the recorded frames', () => {
    const site = peersNamed(12);
    site.clock.run(tableLimits.catchUpMs);
    site.delaysOf = (text) => (text.includes('"entries":[]') ? [] : [1]);
    site.frames.length = 0;
    site.peer('p1').table.set('s2', 'k', 'v');
    site.clock.run(2 * tableLimits.compareMs);
    assert.deepEqual(
      frames.filter((frame) => !site.frames.includes(frame)),
      [],
    );
  });

  it('confirm a copy with the recorded frames', () => {
    const site = peersNamed(2);
    site.clock.run(tableLimits.batchMs);
    assert.deepEqual(
      copyFrames.filter((frame) => !site.frames.includes(frame)),
      [],
    );
  });

  it('keep the letters for the stages of a call', () => {
    assert.deepEqual({ ...stages, ...stageLetters }, stages);
  });

  it('keep each shard at its recorded peers', () => {
    for (const { hosts, workers, keepers } of placements) {
      const names = Array.from({ length: hosts }, (_, at) => [`p${at + 1}`, `p${at + 1}.2`]);
      const placement = new Placement(names.flatMap((it) => it.slice(0, workers)).map(tablePeer));
      for (const [shard, expected] of Object.entries(keepers))
        assert.equal(placement.keepersOf(shard).join(' '), expected);
    }
  });
});

describe('A peer that has a recorded entry', () => {
  for (const [name, { entries }] of Object.entries(tables)) {
    it(`of ${name} agrees with its recorded digest, and sends the entry to a peer that lacks it`, () => {
      for (const entry of entries) {
        const { shard, key, version, value, bucket, digest } = entry;
        const exchange = peerWith(name, entry);
        assert.deepEqual(exchange({ totals: [[shard, digest]] }), []);
        const buckets = Array<number>(256).fill(0);
        assert.deepEqual(exchange({ buckets: [[shard, 2, buckets]] }), [
          {
            entries: [[name, shard, key, version, 2 * tableLimits.batchMs, value]],
            from: 'p1',
            buckets: [[shard, 3, buckets.map((_, at) => (at === bucket ? digest : null))]],
          },
        ]);
      }
    });
  }
});
