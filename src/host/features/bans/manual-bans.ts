import { NetworkMap } from '../../../base/network.ts';
import { globalShard, type SharedTable, type TableChange } from '../../../cluster/tables/index.ts';
import { banLimits } from './limits.ts';
import type { BanParts } from './parts.ts';

export interface ManualBan {
  readonly sinceUnixMs: number;
  /** Null if the ban does not expire. */
  readonly forMs: number | null;
}

/** A ban as the data folder has it. One that has ended has the duration 0. */
interface SavedBan extends ManualBan {
  readonly network: string;
}

/**
 * The bans that operators have added. They have their own table, so that no flood evicts them.
 *
 * A peer that was stopped brings the bans of its file back, although they may have been lifted since. Every peer
 * therefore remembers and saves the bans that have ended, and deletes them again.
 */
export class ManualBans {
  /** Called after each change that must be saved. */
  onChange: (() => void) | undefined;
  readonly #parts: BanParts;
  readonly #table: SharedTable<ManualBan>;
  readonly #networks = new NetworkMap<string>();
  /** The start of each network's latest ban that has ended, in the order of their ends. */
  readonly #endedSinceUnixMs = new Map<string, number>();

  constructor(parts: BanParts, changed: () => void) {
    this.#parts = parts;
    this.#table = parts.tables.define<ManualBan>({
      name: 'manual-bans',
      entriesMax: banLimits.manualMax,
      onEvicted: () => parts.counters.count('sip_bans', 'bans-full'),
      lifeMs: ({ forMs }) => forMs ?? Infinity,
      onChange: (change) => {
        this.#apply(change);
        changed();
        this.onChange?.();
      },
    });
  }

  get size(): number {
    return this.#table.sizeOf(globalShard);
  }

  entries(): Iterable<readonly [network: string, ban: ManualBan]> {
    return this.#table.entriesOf(globalShard);
  }

  /** Returns the banned networks that contain an address or a whole network. */
  around(network: string): readonly string[] {
    return this.size === 0 ? [] : this.#networks.around(network);
  }

  /** Bans a network, or replaces its ban. Returns undefined if the table is full. */
  add(network: string, forMs: number | undefined): ManualBan | undefined {
    const { clock, counters } = this.#parts;
    const known = this.#table.get(globalShard, network);
    if (known === undefined && this.size >= banLimits.manualMax) {
      counters.count('sip_bans', 'manual-full');
      return undefined;
    }
    // The start orders the bans of a network, even if the former one came from a peer whose clock is ahead.
    const formerUnixMs = known?.sinceUnixMs ?? this.#endedSinceUnixMs.get(network) ?? 0;
    const sinceUnixMs = Math.max(Math.round(clock.unixMs()), formerUnixMs + 1);
    const ban = { sinceUnixMs, forMs: forMs ?? null };
    this.#table.set(globalShard, network, ban);
    counters.count('sip_bans', 'manual');
    return ban;
  }

  /** Removes the ban of exactly this network, and returns it. */
  remove(network: string): ManualBan | undefined {
    const ban = this.#table.get(globalShard, network);
    if (ban !== undefined) this.#table.delete(globalShard, network);
    return ban;
  }

  all(): SavedBan[] {
    const ended = Array.from(this.#endedSinceUnixMs, ([network, sinceUnixMs]) => ({
      network,
      sinceUnixMs,
      forMs: 0,
    }));
    return [...ended, ...Array.from(this.entries(), ([network, ban]) => ({ network, ...ban }))];
  }

  restore(saved: readonly SavedBan[]): void {
    const nowUnixMs = this.#parts.clock.unixMs();
    for (const { network, sinceUnixMs, forMs } of saved) {
      if (forMs === 0 || sinceUnixMs + (forMs ?? Infinity) <= nowUnixMs)
        this.#rememberEnd(network, sinceUnixMs);
      else this.#table.restore(globalShard, network, { sinceUnixMs, forMs }, sinceUnixMs);
    }
  }

  #apply({ key: network, value, before }: TableChange<ManualBan>): void {
    if (value === undefined) {
      this.#networks.delete(network);
      this.#rememberEnd(network, before!.sinceUnixMs);
    } else if (value.sinceUnixMs <= (this.#endedSinceUnixMs.get(network) ?? -Infinity))
      this.#table.deleteKnown(globalShard, network);
    else this.#networks.getOrInsert(network, network);
  }

  #rememberEnd(network: string, sinceUnixMs: number): void {
    const ended = this.#endedSinceUnixMs;
    const latestUnixMs = Math.max(sinceUnixMs, ended.get(network) ?? 0);
    ended.delete(network);
    ended.set(network, latestUnixMs);
    if (ended.size > banLimits.manualMax) ended.delete(ended.keys().next().value!);
  }
}
