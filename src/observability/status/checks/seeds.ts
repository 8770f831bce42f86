import type { Counters } from '../../../base/counters.ts';
import { durationText } from '../../../base/time-text.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../../cluster/tables/index.ts';
import { isLiving, type AnnouncedMember } from '../../../cluster/view/index.ts';
import { canonicalAddress, endpointText, parseSeed } from '../../../protocol/gossip/index.ts';
import type { JudgedPeer, Check } from '../check.ts';
import { peerNames } from '../peer-names.ts';
import type { Problem } from '../shape.ts';

declare module '../report.ts' {
  interface PeerReport {
    readonly absentSeeds?: readonly AbsentSeed[];
  }
}

export const seedLimits = {
  /** The time for which a seed may be absent, as during a restart, before it is a problem. */
  absentSeedMs: 10_000,
  /** The number of seeds whose peer the cluster remembers. Above it, the oldest entry is evicted. */
  seedNamesMax: 1_024,
} as const;

export const seedCheck: Check = { judge: ({ peers }) => ({ problems: absentHostProblems(peers) }) };

/** An entry of `gossip.seeds` at which a peer has run, but is no longer running. */
export interface AbsentSeed {
  readonly seed: string;
  readonly name: string;
  readonly forMs: number;
}

/**
 * Finds the hosts that belong to the cluster but are switched off. Gossip cannot distinguish a clean shutdown from a
 * removal, and soon forgets the peer. The seeds alone prove nothing either, because a stale seed does no harm and can
 * stay in a file for years. A host therefore counts only if it is a seed and has been a member.
 */
export class SeedWatch {
  /** The name of the last peer at each seed. The table is shared, so that a peer that restarts gets it back. */
  readonly #names: SharedTable<string>;
  #seeds: ReadonlySet<string> = new Set();
  /** The addresses that are seeds, or were seeds before a reload. */
  readonly #everSeeds = new Set<string>();
  #absent: ReadonlyMap<string, { readonly name: string; readonly sinceMs: number }> = new Map();

  constructor(tables: SharedTables, counters: Counters) {
    this.#names = tables.define<string>({
      name: 'seed-names',
      entriesMax: seedLimits.seedNamesMax,
      onEvicted: () => counters.count('seed_names', 'evicted'),
      lifeMs: () => Infinity,
    });
  }

  update(seeds: readonly string[], members: readonly AnnouncedMember[], nowMs: number): void {
    this.#seeds = new Set(seeds.map(endpointOfSeed));
    for (const seed of this.#seeds) this.#everSeeds.add(seed);
    const nameOf = peerNames(members);
    const living = members.filter((member) => member.announced && isLiving(member));
    const running = new Map(living.map((member) => [endpointText(member), nameOf(member)]));
    // A peer is running while any of its worker processes is, even at another address.
    const livingNames = new Set(living.map(nameOf));
    const absent = [...this.#seeds].flatMap((seed) => {
      const [name, present] = [this.#names.get(globalShard, seed), running.get(seed)];
      if (present !== undefined && present !== name) this.#names.set(globalShard, seed, present);
      if (present !== undefined || name === undefined || livingNames.has(name)) return [];
      return [[seed, { name, sinceMs: this.#absent.get(seed)?.sinceMs ?? nowMs }] as const];
    });
    this.#absent = new Map(absent);
  }

  report(nowMs: number): AbsentSeed[] {
    return Array.from(this.#absent, ([seed, { name, sinceMs }]) => ({
      seed,
      name,
      forMs: Math.round(nowMs - sinceMs),
    }));
  }

  /** Whether the address of a member was a seed until a reload removed it. */
  isRetired(member: AnnouncedMember): boolean {
    const address = endpointText(member);
    return this.#everSeeds.has(address) && !this.#seeds.has(address);
  }

  /** Makes all peers forget that a peer has been a member. Returns whether they knew it. */
  forget(name: string): boolean {
    const entries = [...this.#names.entriesOf(globalShard)].filter(([, each]) => each === name);
    for (const [seed] of entries) this.#names.delete(globalShard, seed);
    return entries.length > 0;
  }
}

/** A host name is not resolved, because it may stand for any number of peers. It therefore matches no member. */
function endpointOfSeed(text: string): string {
  const { host = '', port = 0 } = parseSeed(text) ?? {};
  return endpointText({ address: canonicalAddress(host) ?? host, port });
}

/** Names the former members that some peer lists as a seed. A peer that has crashed or is unreachable has its own problem. */
function absentHostProblems(peers: readonly JudgedPeer[]): Problem[] {
  const failed = peers.filter(({ row }) => row.state === 'down' || row.state === 'unreachable');
  const explained = new Set(failed.map(({ row }) => row.name));
  const absent = peers.flatMap(({ reports }) => reports.flatMap((it) => it.absentSeeds ?? []));
  return [...Map.groupBy(absent, ({ seed }) => seed)].flatMap(([seed, alike]): Problem[] => {
    const { name } = alike[0]!;
    const forMs = Math.max(...alike.map((it) => it.forMs));
    if (forMs < seedLimits.absentSeedMs || explained.has(name)) return [];
    const text = `peer ${name} NOT RUNNING for ${durationText(forMs)}: it has left the cluster, but gossip.seeds still lists ${seed}`;
    const advice = `Start it. If the host has been removed, run "sailring instance forget ${name}".`;
    return [{ severity: 'warning', kind: 'peer', subject: name, text, advice }];
  });
}
