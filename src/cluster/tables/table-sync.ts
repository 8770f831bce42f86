import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { Timer } from '../../base/timer.ts';
import { tableLimits } from './limits.ts';
import { hostOf } from './placement.ts';
import { bucketOf, noDigests, type Entry, type Shard } from './shard.ts';
import type { CopyMark } from './table-copy.ts';

/** An entry on the wire. */
export type WireEntry = readonly [
  table: string,
  shard: string,
  key: string,
  version: number,
  ageMs: number,
  value: unknown,
];

/**
 * Each round of a comparison names the buckets that still differ. Only those that differ in two rounds are repaired, so
 * that a change which is merely in transit causes no repair. The receivers of rounds 2 and 3 send their entries.
 */
type Round = 1 | 2 | 3;

/**
 * A new keeper sends this for its empty buckets. No digest equals it, so the keeper also receives their tombstones. Without
 * them, a rolling restart would lose the tombstones for which an absent keeper still has the entries.
 */
const unknown = 2 ** 31;

/** The JSON content of a `Tables` frame; see `link.proto`. */
interface Frame {
  readonly from: string;
  readonly entries?: readonly WireEntry[];
  /** The peers to which the receiver passes the entries on, because the sender has no link to them. */
  readonly passTo?: readonly string[];
  /** The number with which the receiver must acknowledge the entries. */
  readonly offer?: number;
  readonly acks?: readonly number[];
  /** The digest of each shard that both peers keep, unless it is 0. */
  readonly totals?: readonly (readonly [shard: string, total: number])[];
  /** The digest of each bucket. It is null for a bucket that is already known to be equal; see also {@link unknown}. */
  readonly buckets?: readonly (readonly [string, Round, readonly (number | null)[]])[];
  readonly marks?: readonly CopyMark[];
}

/** What waits to be sent to one peer. Entries and digests are read when they are sent. */
interface Outbox {
  readonly changes: Set<Entry>;
  /** The entries of a repair or a handover, which must not delay the changes. */
  readonly backlog: Set<Entry>;
  readonly passTo: Set<string>;
  readonly rounds: Map<string, { readonly round: Round; readonly buckets?: ReadonlySet<number> }>;
  readonly marks: CopyMark[];
  acks: number[];
  isTotalsDue: boolean;
  dueMs: number;
}

/** Entries that this peer does not keep and has sent to a keeper, each with its number of changes at that time. */
interface Offer {
  readonly atMs: number;
  readonly entries: readonly (readonly [Entry, number])[];
}

export interface TableSyncParts {
  readonly self: string;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly links: () => {
    isUp(peer: string): boolean;
    isCongested(peer: string): boolean;
    sendTables(peer: string, json: Buffer): boolean;
  };
  readonly shards: ReadonlyMap<string, Shard>;
  readonly keepersOf: (shard: string) => readonly string[];
  readonly isCaughtUp: (shard: string) => boolean;
  /** Whether this peer stores the entries of a shard that it receives. */
  readonly accepts: (shard: string) => boolean;
  /** Stores a received entry, and returns it if it has changed. */
  readonly store: (entry: WireEntry) => Entry | undefined;
  /** Removes an entry that a keeper has acknowledged. */
  readonly remove: (entry: Entry) => void;
  readonly onMark: (peer: string, mark: CopyMark) => void;
}

/** The protocol of the shared tables: it sends changes, compares digests, repairs differences and hands entries over. */
export class TableSync {
  readonly #parts: TableSyncParts;
  readonly #outboxes = new Map<string, Outbox>();
  readonly #offers = new Map<number, Offer>();
  readonly #timer: Timer;
  #lastOffer: number;
  /** Rotates the keeper that is asked for an acknowledgement, because the first one may be stalled. */
  #handovers = 0;

  /** @param firstOffer differs after a restart, so that a late acknowledgement matches no new offer */
  constructor(parts: TableSyncParts, firstOffer: number) {
    this.#parts = parts;
    this.#lastOffer = firstOffer;
    this.#timer = new Timer(parts.clock, () => this.#flush());
  }

  /** Sends a changed entry to the other keepers of its shard. One on a third host passes it on where a link is down. */
  publish(entry: Entry, isUrgent: boolean): void {
    const { keepersOf, self } = this.#parts;
    const keepers = keepersOf(entry.shard.name);
    const delayMs = isUrgent ? 0 : tableLimits.batchMs;
    for (const peer of keepers) {
      const outbox = this.#outboxOf(peer, delayMs);
      if (outbox !== undefined) outbox.changes.add(entry);
      else if (peer !== self) this.#outboxOfThirdHost(keepers, delayMs)?.passTo.add(peer);
    }
  }

  /** Starts a comparison of all shards that this peer and another one both keep. */
  compare(peer: string): void {
    const outbox = this.#outboxOf(peer, 0);
    if (outbox !== undefined) outbox.isTotalsDue = true;
  }

  /** Sends a mark behind all entries and digests that wait for a peer. Step 0 also starts a comparison. */
  mark(peer: string, mark: CopyMark): void {
    if (mark[1] === 0) this.compare(peer);
    this.#outboxOf(peer, 0)?.marks.push(mark);
  }

  /**
   * Sends the entries of shards that this peer does not keep to their keepers again, unless they are in transit or
   * acknowledged, and removes those that were acknowledged long enough ago.
   */
  handOver(): void {
    const { shards, keepersOf, clock, remove } = this.#parts;
    const inTransit = new Set<Entry>();
    for (const [number, { atMs, entries }] of this.#offers) {
      if (clock.now() - atMs >= tableLimits.sweepMs / 2) this.#offers.delete(number);
      else for (const [entry] of entries) inTransit.add(entry);
    }
    this.#handovers++;
    const safeBeforeMs = clock.now() - tableLimits.acknowledgedMs;
    for (const shard of shards.values()) {
      if (shard.keptSinceMs !== undefined) continue;
      const due: Entry[] = [];
      for (const entry of shard.sharedEntries()) {
        if (entry.acknowledgedAtMs === undefined) {
          if (!inTransit.has(entry)) due.push(entry);
        } else if (entry.acknowledgedAtMs <= safeBeforeMs) remove(entry);
      }
      if (due.length > 0) for (const peer of keepersOf(shard.name)) this.#offer(peer, due);
    }
  }

  /** Makes the next handover repeat the acknowledged entries of the selected shards, because a keeper may have died. */
  doubt(isSelected: (shard: string) => boolean): void {
    for (const shard of this.#parts.shards.values()) {
      if (shard.keptSinceMs !== undefined || !isSelected(shard.name)) continue;
      for (const entry of shard.entries()) entry.acknowledgedAtMs = undefined;
    }
  }

  /** Peers are authenticated, so the JSON is trusted and not validated. */
  receive(json: Buffer): void {
    const frame = JSON.parse(json.toString()) as Frame;
    const { from, acks, totals, buckets, marks } = frame;
    this.#receiveEntries(frame);
    for (const number of acks ?? []) this.#acknowledged(number);
    if (totals !== undefined) this.#compareTotals(from, new Map(totals));
    for (const [shard, round, digests] of buckets ?? [])
      this.#compareBuckets(from, shard, round, digests);
    marks?.forEach((mark) => this.#parts.onMark(from, mark));
  }

  stop(): void {
    this.#timer.stop();
  }

  #receiveEntries({ from, entries = [], passTo, offer }: Frame): void {
    const { accepts, store } = this.#parts;
    const accepted = entries.filter(([, shard]) => accepts(shard));
    for (const received of accepted) {
      const changed = store(received);
      if (changed !== undefined && passTo !== undefined) this.#passOn(changed, passTo);
    }
    // A peer that does not keep an entry must not acknowledge it, or two peers could each leave it to the other.
    if (offer !== undefined && accepted.length === entries.length)
      this.#outboxOf(from, tableLimits.batchMs)?.acks.push(offer);
  }

  /** If this peer also lacks the link to a keeper, that one gets the entry from a later repair. */
  #passOn(entry: Entry, peers: readonly string[]): void {
    const keepers = this.#parts.keepersOf(entry.shard.name);
    for (const peer of peers)
      if (keepers.includes(peer)) this.#outboxOf(peer, 0)?.changes.add(entry);
  }

  /** A long backlog is sent first, because it may already contain these entries. */
  #offer(peer: string, entries: readonly Entry[]): void {
    const backlog = this.#outboxOf(peer, 0)?.backlog;
    if (backlog !== undefined && backlog.size < tableLimits.sweepEntries)
      for (const entry of entries) backlog.add(entry);
  }

  #acknowledged(number: number): void {
    for (const [entry, changes] of this.#offers.get(number)?.entries ?? []) {
      if (entry.changes === changes && entry.shard.keptSinceMs === undefined)
        entry.acknowledgedAtMs = this.#parts.clock.now();
    }
    this.#offers.delete(number);
  }

  #compareTotals(peer: string, totals: ReadonlyMap<string, number>): void {
    const { shards, keepersOf, self, isCaughtUp } = this.#parts;
    for (const name of new Set([
      ...totals.keys(),
      ...this.#sharedWith(peer).map((it) => it.name),
    ])) {
      const own = shards.get(name)?.total ?? 0;
      if (own === (totals.get(name) ?? 0) || !keepersOf(name).includes(self)) continue;
      // A new keeper, or a peer without any entry of the shard, skips round 1, because its differences are not in transit.
      const round = own === 0 || !totals.has(name) || !isCaughtUp(name) ? 2 : 1;
      this.#outboxOf(peer, 0)?.rounds.set(name, { round });
    }
  }

  #compareBuckets(
    peer: string,
    name: string,
    round: Round,
    digests: readonly (number | null)[],
  ): void {
    const { shards, keepersOf, self, counters } = this.#parts;
    if (!keepersOf(name).includes(self)) return;
    const shard = shards.get(name);
    const own = shard?.digests ?? noDigests;
    const buckets = new Set(
      digests.flatMap((digest, at) => (digest === null || digest === own[at] ? [] : at)),
    );
    if (buckets.size === 0) return;
    const outbox = this.#outboxOf(peer, round === 1 ? tableLimits.batchMs : 0);
    if (outbox === undefined) return;
    if (round < 3) outbox.rounds.set(name, { round: round === 1 ? 2 : 3, buckets });
    if (round === 2) counters.count('shared_tables', 'repair');
    if (round > 1 && shard !== undefined) queueRepair(outbox, shard, buckets);
  }

  #sharedWith(peer: string): Shard[] {
    const { shards, keepersOf } = this.#parts;
    return [...shards.values()].filter(
      ({ name, keptSinceMs }) => keptSinceMs !== undefined && keepersOf(name).includes(peer),
    );
  }

  #outboxOfThirdHost(keepers: readonly string[], delayMs: number): Outbox | undefined {
    const { self, links } = this.#parts;
    const third = keepers.find((peer) => links().isUp(peer) && hostOf(peer) !== hostOf(self));
    return third === undefined ? undefined : this.#outboxOf(third, delayMs);
  }

  /** Returns the outbox for another peer with a link, and schedules it to be sent within a delay. */
  #outboxOf(peer: string, delayMs: number): Outbox | undefined {
    const { self, links, clock } = this.#parts;
    if (peer === self || !links().isUp(peer)) return undefined;
    let outbox = this.#outboxes.get(peer);
    if (outbox === undefined) {
      const queues = { changes: new Set<Entry>(), backlog: new Set<Entry>(), acks: [] };
      outbox = {
        ...queues,
        passTo: new Set(),
        rounds: new Map(),
        marks: [],
        isTotalsDue: false,
        dueMs: Infinity,
      };
      this.#outboxes.set(peer, outbox);
    }
    outbox.dueMs = Math.min(outbox.dueMs, clock.now() + delayMs);
    this.#timer.noLaterThan(outbox.dueMs);
    return outbox;
  }

  #flush(): void {
    const { links, clock } = this.#parts;
    const nowMs = clock.now();
    for (const [peer, outbox] of this.#outboxes) {
      if (outbox.dueMs <= nowMs && links().isUp(peer)) {
        const isCongested = links().isCongested(peer);
        if (!isCongested) this.#send(peer, outbox);
        outbox.dueMs = nowMs + (isCongested ? tableLimits.batchMs : tableLimits.framePauseMs);
      }
      if (isEmpty(outbox) || !links().isUp(peer)) this.#outboxes.delete(peer);
      else this.#timer.noLaterThan(outbox.dueMs);
    }
  }

  #send(peer: string, outbox: Outbox): void {
    const { self, links, counters } = this.#parts;
    const { texts, entries } = this.#takeEntries(outbox);
    const rest: Omit<Frame, 'entries'> = {
      from: self,
      ...(outbox.passTo.size > 0 ? { passTo: [...outbox.passTo] } : {}),
      ...this.#offerOf(peer, entries),
      ...(outbox.acks.length > 0 ? { acks: outbox.acks.splice(0) } : {}),
      // The digests follow all entries, because they would otherwise differ by the entries that still wait.
      ...(outbox.changes.size + outbox.backlog.size === 0 ? this.#takeDigests(peer, outbox) : {}),
    };
    if (texts.length === 0 && Object.keys(rest).length === 1) return;
    const json = `{"entries":[${texts.join()}],${JSON.stringify(rest).slice(1)}`;
    if (!links().sendTables(peer, Buffer.from(json))) counters.count('shared_tables', 'unsent');
  }

  #takeEntries({ changes, backlog }: Outbox): { texts: string[]; entries: Entry[] } {
    const nowMs = this.#parts.clock.now();
    const [texts, entries]: [string[], Entry[]] = [[], []];
    let characters = 0;
    for (const queue of [changes, backlog]) {
      for (const entry of queue) {
        if (characters >= tableLimits.frameCharactersMax) break;
        const { table, shard, key, version, value, changedAtMs } = entry;
        const ageMs = Math.round(nowMs - changedAtMs);
        const wire: WireEntry = [table, shard.name, key, version, ageMs, value];
        const text = JSON.stringify(wire);
        characters += text.length;
        texts.push(text);
        entries.push(entry);
        queue.delete(entry);
      }
    }
    return { texts, entries };
  }

  /** One acknowledgement is enough, because the keepers repair each other. */
  #offerOf(peer: string, sent: readonly Entry[]): Pick<Frame, 'offer'> {
    const { keepersOf, links, clock } = this.#parts;
    const isAsked = ({ shard }: Entry): boolean => {
      if (shard.keptSinceMs !== undefined) return false;
      const linked = keepersOf(shard.name).filter((keeper) => links().isUp(keeper));
      return linked[this.#handovers % linked.length] === peer;
    };
    const entries = sent.filter(isAsked).map((entry) => [entry, entry.changes] as const);
    if (entries.length === 0) return {};
    this.#offers.set(++this.#lastOffer, { atMs: clock.now(), entries });
    return { offer: this.#lastOffer };
  }

  #takeDigests(peer: string, outbox: Outbox): Pick<Frame, 'totals' | 'buckets' | 'marks'> {
    const { rounds, isTotalsDue } = outbox;
    const buckets = [...rounds].slice(0, tableLimits.shardsPerFrame).map(([name, next]) => {
      rounds.delete(name);
      const own = this.#parts.shards.get(name)?.digests ?? noDigests;
      const isOpen = (at: number): boolean => next.buckets?.has(at) ?? true;
      const empty = this.#parts.isCaughtUp(name) ? 0 : unknown;
      const digests = Array.from(own, (it, at) => (isOpen(at) ? it || empty : null));
      return [name, next.round, digests] as const;
    });
    outbox.isTotalsDue = false;
    const totals = isTotalsDue
      ? this.#sharedWith(peer)
          .map(({ name, total }) => [name, total] as const)
          .filter(([, total]) => total !== 0)
      : undefined;
    const marks = rounds.size === 0 ? outbox.marks.splice(0) : [];
    return {
      ...(totals && { totals }),
      ...(buckets.length > 0 && { buckets }),
      ...(marks.length > 0 && { marks }),
    };
  }
}

function queueRepair({ backlog }: Outbox, shard: Shard, buckets: ReadonlySet<number>): void {
  for (const entry of shard.sharedEntries()) if (buckets.has(bucketOf(entry))) backlog.add(entry);
}

function isEmpty({ changes, backlog, rounds, marks, acks, isTotalsDue }: Outbox): boolean {
  return (
    changes.size + backlog.size + rounds.size + marks.length + acks.length === 0 && !isTotalsDue
  );
}
