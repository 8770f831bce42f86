import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import { ownLevel } from '../features.ts';
import { tableLimits } from './limits.ts';
import { globalShard, isInstanceShard, Placement, type TablePeer } from './placement.ts';
import { Shard } from './shard.ts';
import { SharedTable, type TableDefinition, type TableHost } from './table.ts';
import { TableSync, type TableSyncParts, type WireEntry } from './table-sync.ts';

/*
 * The one mechanism for all tables that peers share, such as calls, registrations and affinity leases.
 *
 * Every entry belongs to a shard. The shard of an instance has what is known about that instance, and two or three
 * peers keep it (placement.ts). The first of these keepers is the shard's owner, which acts on the entries. The global
 * shard has the few entries that every peer needs. Entries without an instance go to the shard that their hash selects.
 *
 * Any peer may write any entry, and sends the change to the keepers at once. A peer that is no keeper repeats the entry
 * until a keeper acknowledges it, which also moves the shards when peers come and go. Keepers compare digests when a
 * link comes up, when the peers change, and periodically, and exchange the entries that differ (table-sync.ts). All
 * keepers resolve a conflict alike (table.ts), so a lost, repeated or reordered frame leaves no lasting difference.
 *
 * To share a new table, call `define`. A peer withholds each table whose level is above the cluster protocol level,
 * because its digests would never equal those of an older peer that lacks the table. Below `featureLevels.sharedTables`
 * each peer is alone with all its tables.
 */

export interface SharedTablesParts extends Pick<TableSyncParts, 'counters' | 'links'> {
  readonly self: TablePeer;
  readonly clock: Clock & { readonly unixMs: () => number };
  /** Whether a peer has joined and is not suspected, so that it can act on the shards that it keeps. */
  readonly isActive: (peer: string) => boolean;
  /** Whether a peer is out of reach that may return with the entries that it had. */
  readonly isAnyPeerAway: () => boolean;
}

export class SharedTables {
  readonly #parts: SharedTablesParts;
  readonly #shards = new Map<string, Shard>();
  readonly #tables = new Map<string, SharedTable<unknown>>();
  /** The names of the tables above the cluster protocol level. */
  readonly #withheld = new Set<string>();
  readonly #host: TableHost;
  readonly #sync: TableSync;
  readonly #timer: Timer;
  #level = ownLevel;
  #placement: Placement;
  #neighbours: readonly string[] = [];
  #fingerprint = '';
  #placedAtMs: number;
  #awayAtMs = -Infinity;
  #compareAtMs = 0;
  #comparisons = 0;
  /** The peers whose link has come up since the last comparison, other than neighbours. */
  readonly #linked = new Set<string>();

  constructor(parts: SharedTablesParts) {
    const { self, clock, counters, links } = parts;
    const shards = this.#shards;
    this.#parts = parts;
    this.#placement = new Placement([self]);
    this.#placedAtMs = clock.now();
    this.#sync = new TableSync(
      {
        ...{ self: self.name, clock, counters, links, shards },
        keepersOf: (shard) => this.keepersOf(shard),
        isCaughtUp: (shard) => this.isCaughtUp(shard),
        store: (entry) => this.#store(entry),
        remove: (entry) => this.#tables.get(entry.table)?.remove(entry),
      },
      Math.round(clock.unixMs()),
    );
    this.#host = {
      shards,
      now: clock.now,
      unixMs: clock.unixMs,
      keeps: (name) => this.keeps(name),
      shardOf: (name) => this.#shardOf(name),
      publish: (entry, isUrgent) => {
        if (!this.#withheld.has(entry.table)) this.#sync.publish(entry, isUrgent);
      },
    };
    this.#timer = new Timer(clock, () => this.#tick());
    this.#timer.set(clock.now() + tableLimits.sweepMs);
  }

  define<Value>(definition: TableDefinition<Value>): SharedTable<Value> {
    const { name } = definition;
    if (this.#tables.has(name)) throw new Error(`the shared table ${name} is already defined`);
    const table = new SharedTable(definition, this.#host);
    this.#tables.set(name, table as SharedTable<unknown>);
    if (table.level > this.#level) this.#withheld.add(name);
    return table;
  }

  keepersOf(shard: string): readonly string[] {
    return this.#placement.keepersOf(shard);
  }

  keeps(shard: string): boolean {
    return this.keepersOf(shard).includes(this.#parts.self.name);
  }

  /**
   * Whether this peer acts on a shard: it is the first keeper that is active and within its reach. While a link is
   * down, two keepers may both be the owner, so their actions must tolerate each other.
   */
  owns(shard: string): boolean {
    return this.keepersOf(shard).find(this.#mayOwn) === this.#parts.self.name;
  }

  /** Returns the owner of a shard as this peer sees it, followed by the keepers that would succeed it. */
  ownersOf(shard: string): string[] {
    return this.keepersOf(shard).filter(this.#mayOwn);
  }

  /** Whether this peer has kept a shard for so long that the absence of an entry means something. */
  isCaughtUp(shard: string): boolean {
    const sinceMs = this.#shards.get(shard)?.keptSinceMs ?? this.#placedAtMs;
    return this.keeps(shard) && this.#parts.clock.now() - sinceMs >= tableLimits.catchUpMs;
  }

  /** Lists the instances whose shard this peer keeps and has entries of. */
  keptInstances(): string[] {
    return [...this.#shards.values()].flatMap(({ name, keptSinceMs }) =>
      isInstanceShard(name) && keptSinceMs !== undefined ? name : [],
    );
  }

  /** Lists the instances for which this peer has entries that no keeper has acknowledged yet. */
  unacknowledgedInstances(): string[] {
    return [...this.#shards.values()]
      .filter((it) => isInstanceShard(it.name) && it.keptSinceMs === undefined)
      .filter((it) =>
        [...it.sharedEntries()].some(({ acknowledgedAtMs }) => acknowledgedAtMs === undefined),
      )
      .map(({ name }) => name);
  }

  /** Follows the cluster protocol level. The next comparison and handover spread the tables that are no longer withheld. */
  setLevel(level: number): void {
    this.#level = level;
    for (const [name, table] of this.#tables) {
      const isWithheld = table.level > level;
      if (isWithheld === this.#withheld.has(name)) continue;
      if (isWithheld) this.#withheld.add(name);
      else this.#withheld.delete(name);
      for (const shard of this.#shards.values())
        for (const entry of shard.sections.get(name)?.live.values() ?? []) shard.changed(entry);
    }
  }

  /** Replaces the other living processes that take part. Returns whether they have changed. */
  setPeers(others: readonly TablePeer[]): boolean {
    const { self, clock } = this.#parts;
    const fingerprint = JSON.stringify(others);
    if (fingerprint === this.#fingerprint) return false;
    this.#fingerprint = fingerprint;
    this.#placement = new Placement([self, ...others]);
    this.#placedAtMs = clock.now();
    this.#neighbours = this.#placement.neighboursOf(self.name);
    this.#sync.doubt(() => true);
    for (const shard of [...this.#shards.values()]) {
      const isKept = this.keeps(shard.name);
      if (isKept === (shard.keptSinceMs !== undefined)) continue;
      shard.keptSinceMs = isKept ? clock.now() : undefined;
      for (const table of this.#tables.values()) table.replay(shard, isKept);
    }
    for (const peer of this.#neighbours) this.#sync.compare(peer);
    this.#sync.handOver();
    return true;
  }

  /** Must be called when a link has come up, because the other peer may have restarted or missed changes. */
  peerUp(peer: string): void {
    this.#sync.doubt((shard) => this.keepersOf(shard).includes(peer));
    // If all peers compared at once, a new peer would receive the global shard from each of them.
    if (this.#neighbours.includes(peer)) this.#sync.compare(peer);
    else this.#linked.add(peer);
  }

  /** Handles a `Tables` frame. */
  readonly receive = (json: Buffer): void => this.#sync.receive(json);

  /** Removes entries at this peer only, because they can no longer be kept up to date. */
  forget(isSelected: (shard: string, table: string) => boolean): void {
    for (const shard of this.#shards.values()) {
      for (const entry of [...shard.entries()])
        if (isSelected(shard.name, entry.table)) this.#tables.get(entry.table)?.remove(entry);
    }
  }

  /** Returns the live entries that this peer keeps or still has to hand over, as JSON by shard and entry name. */
  snapshot(): Map<string, Map<string, string>> {
    const liveOf = (shard: Shard): Map<string, string> =>
      new Map(
        [...shard.entries()]
          .filter(({ isLive, acknowledgedAtMs }) => isLive && acknowledgedAtMs === undefined)
          .map(({ table, key, value }) => [`${table} ${key}`, JSON.stringify(value)]),
      );
    const all = Array.from(this.#shards, ([name, shard]) => [name, liveOf(shard)] as const);
    return new Map(all.filter(([, live]) => live.size > 0));
  }

  stop(): void {
    this.#timer.stop();
    this.#sync.stop();
  }

  readonly #mayOwn = (peer: string): boolean => {
    const { self, isActive, links } = this.#parts;
    return isActive(peer) && (peer === self.name || links().isUp(peer));
  };

  #shardOf(name: string): Shard {
    let shard = this.#shards.get(name);
    if (shard === undefined) {
      this.#shards.set(name, (shard = new Shard(name, this.#withheld)));
      if (this.keeps(name)) shard.keptSinceMs = this.#placedAtMs;
    }
    return shard;
  }

  /** A table that only a later release knows is skipped. */
  #store([table, shard, key, version, ageMs, value]: WireEntry): boolean {
    if (!this.keeps(shard) || this.#placement.names.length < 2) return false;
    const state = { version, value, changedAtMs: this.#parts.clock.now() - ageMs };
    this.#tables.get(table)?.receive(this.#shardOf(shard), key, state);
    return true;
  }

  #tick(): void {
    const { clock, isAnyPeerAway } = this.#parts;
    const { sweepMs, tombstoneMs, awayTombstoneMs, compareMs } = tableLimits;
    const nowMs = clock.now();
    this.#timer.set(nowMs + sweepMs);
    if (isAnyPeerAway()) this.#awayAtMs = nowMs;
    const keptMs = nowMs - this.#awayAtMs < tombstoneMs ? awayTombstoneMs : tombstoneMs;
    for (const table of this.#tables.values()) table.sweep(nowMs - keptMs);
    for (const [name, shard] of this.#shards) {
      if (shard.isEmpty) this.#shards.delete(name);
      else shard.hashChanges();
    }
    this.#sync.handOver();
    if (nowMs < this.#compareAtMs) return;
    this.#compareAtMs = nowMs + compareMs;
    this.#compare();
  }

  /**
   * Compares with the neighbours, and with one other peer in turn, which spreads the global shard. A comparison repairs
   * both sides, so only one of two neighbours starts it.
   */
  #compare(): void {
    const self = this.#parts.self.name;
    const { names } = this.#placement;
    const distance = 1 + ((this.#comparisons++ * 37) % Math.max(1, names.length - 1));
    const inTurn = this.#shards.has(globalShard)
      ? [names[(names.indexOf(self) + distance) % names.length]!]
      : [];
    const neighbours = this.#neighbours.filter((name) => name > self);
    for (const peer of [...neighbours, ...inTurn, ...this.#linked])
      if (names.includes(peer)) this.#sync.compare(peer);
    this.#linked.clear();
  }
}
