import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { sourceNameOf } from '../../../base/network.ts';
import { Timer } from '../../../base/timer.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../../cluster/tables/index.ts';
import { sourceNameLimits as limits } from '../limits.ts';
import { sourceNetworks, type Trunk, type Trunks } from './trunks.ts';

/*
 * Resolves the DNS names in the `sources` of trunks in the background, so that a request never waits for DNS.
 *
 * Every process looks the names up, and adds the addresses to a shared table. All peers therefore recognise the union
 * of their results, although a name server may return a different subset each time, and a peer that starts while DNS is
 * down gets the addresses from the others. An address is removed only by a successful lookup, and only after no
 * process has seen it for `lingerMs`. A failure of DNS therefore removes nothing.
 */

/** The result of one lookup. With a `failure`, the addresses may be incomplete. */
export interface FoundAddresses {
  readonly addresses: readonly string[];
  readonly failure?: string;
}

/** Finds the addresses of a name and of its SRV targets. It calls `found` exactly once, synchronously or later. */
export type LookUpSource = (name: string, found: (result: FoundAddresses) => void) => void;

/** The state of one DNS name in `sources`. */
export interface SourceStatus {
  readonly name: string;
  /** The addresses that are recognised, including those that other peers or earlier lookups have found. */
  readonly addresses: string[];
  /** The reason why the last lookup of this process failed. */
  readonly failure?: string;
}

export interface SourceNamesParts {
  readonly trunks: Trunks;
  readonly tables: Pick<SharedTables, 'define'>;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
}

export class SourceNames {
  readonly #parts: SourceNamesParts;
  /** An entry for each `NAME ADDRESS`, which is renewed while lookups find that address. */
  readonly #table: SharedTable<true>;
  /** The content of the table, by name. */
  readonly #addresses = new Map<string, Set<string>>();
  /** The failure of each name's last lookup, or undefined if it succeeded. A name is absent before its first result. */
  readonly #failures = new Map<string, string | undefined>();
  /** The sources that trunks had before a reload, which stay valid until their new names have been looked up. */
  #former = new Map<string, readonly string[]>();
  /** The conflicts between trunks that have been logged. */
  #conflicts: ReadonlySet<string> = new Set();
  readonly #refresh: Timer;
  /** Applies the changes of other peers once, after a whole batch of them. */
  readonly #update: Timer;
  #lookUp: LookUpSource | undefined;
  #queue: string[] = [];
  #runningCount = 0;
  #started: (() => void) | undefined;

  constructor(parts: SourceNamesParts) {
    const { tables, clock, counters } = parts;
    this.#parts = parts;
    this.#refresh = new Timer(clock, () => this.#beginRound());
    this.#update = new Timer(clock, () => this.#apply());
    this.#table = tables.define<true>({
      name: 'trunk-sources',
      entriesMax: limits.entriesMax,
      onEvicted: () => counters.count('trunk_source_lookups', 'table-full'),
      lifeMs: () => limits.keptMs,
      onChange: ({ key, value, before }) => {
        if (value === before) return;
        const [name = '', address = ''] = key.split(' ');
        const known = this.#addresses.get(name) ?? new Set();
        if (value === undefined) known.delete(address);
        else known.add(address);
        if (known.size === 0) this.#addresses.delete(name);
        else this.#addresses.set(name, known);
        this.#update.noLaterThan(clock.now());
      },
    });
  }

  /** @param started called once, when every name has had its first lookup or `startWaitMs` has passed */
  start(lookUp: LookUpSource, started: () => void): void {
    const { clock, counters } = this.#parts;
    const deadline = new Timer(clock, () => {
      counters.count('trunk_source_lookups', 'start-timeout');
      this.#started?.();
    });
    deadline.set(clock.now() + limits.startWaitMs);
    this.#started = () => {
      this.#started = undefined;
      deadline.stop();
      started();
    };
    this.#lookUp = lookUp;
    this.#beginRound();
  }

  stop(): void {
    this.#lookUp = undefined;
    this.#refresh.stop();
    this.#update.stop();
    this.#started?.();
  }

  /** @param before the trunks that a reload has just replaced */
  reload(before: readonly Trunk[]): void {
    const { trunks } = this.#parts;
    this.#former = new Map(
      before.map((trunk) => [trunk.name, [...sourceNetworks(trunk), ...this.#resolvedOf(trunk)]]),
    );
    const names = new Set(trunks.all.flatMap(namesOf));
    for (const name of this.#failures.keys()) if (!names.has(name)) this.#failures.delete(name);
    this.#apply();
    this.#beginRound();
  }

  statusOf(trunk: Trunk): SourceStatus[] {
    return namesOf(trunk).map((name) => {
      const failure = this.#failures.get(name);
      const addresses = this.#addressesOf(name).sort();
      return { name, addresses, ...(failure === undefined ? {} : { failure }) };
    });
  }

  #beginRound(): void {
    const names = [...new Set(this.#parts.trunks.all.flatMap(namesOf))];
    const hasResult = (name: string): number => Number(this.#failures.has(name));
    this.#queue = names.sort((one, other) => hasResult(one) - hasResult(other));
    this.#continueRound();
  }

  /** Runs only a few lookups at a time, because outgoing calls need the same resolver. */
  #continueRound(): void {
    const lookUp = this.#lookUp;
    if (lookUp === undefined) return;
    while (this.#runningCount < limits.lookupsRunningMax && this.#queue.length > 0) {
      const name = this.#queue.shift()!;
      let isLater = false;
      this.#runningCount++;
      lookUp(name, (result) => {
        this.#runningCount--;
        if (this.#lookUp !== undefined) this.#record(name, result);
        if (isLater) this.#continueRound();
      });
      isLater = true;
    }
    if (this.#runningCount > 0) return;
    const { clock } = this.#parts;
    if (this.#failures.size > 0) this.#refresh.set(clock.now() + limits.refreshMs);
    this.#started?.();
  }

  #record(name: string, result: FoundAddresses): void {
    const { counters, log } = this.#parts;
    const isEmpty = result.addresses.length === 0;
    const { failure = isEmpty ? 'the name has no A, AAAA or SRV records' : undefined } = result;
    const isFirst = !this.#failures.has(name);
    const hadFailed = this.#failures.get(name) !== undefined;
    this.#failures.set(name, failure);
    counters.count('trunk_source_lookups', failure === undefined ? 'resolved' : 'failed');
    this.#store(name, result.addresses, failure === undefined);
    if (isFirst) this.#apply();
    if (hadFailed === (failure !== undefined)) return;
    const details = { source: name, addresses: this.#addressesOf(name) };
    if (hadFailed) return log.info(details, "a name in a trunk's sources resolves again");
    log.warn(
      { ...details, cause: failure },
      "a name in a trunk's sources cannot be resolved, so only its known addresses are recognised; check the name and sip.dns.servers",
    );
  }

  #store(name: string, found: readonly string[], isComplete: boolean): void {
    const ageOf = (address: string): number => this.#table.ageMs(globalShard, `${name} ${address}`);
    // Every process keeps the same part of an oversized result.
    const current = found.toSorted().slice(0, limits.addressesMax);
    for (const address of current) {
      if (ageOf(address) >= limits.renewalMs)
        this.#table.set(globalShard, `${name} ${address}`, true);
    }
    const missing = this.#addressesOf(name)
      .filter((address) => !current.includes(address))
      .sort((one, other) => ageOf(one) - ageOf(other));
    const room = limits.addressesMax - current.length;
    if (found.length > current.length || missing.length > room)
      this.#parts.counters.count('trunk_source_lookups', 'too-many-addresses');
    for (const [at, address] of missing.entries()) {
      const hasLeft = isComplete && ageOf(address) >= limits.lingerMs;
      if (hasLeft || at >= room) this.#table.delete(globalShard, `${name} ${address}`);
    }
  }

  #addressesOf(name: string): string[] {
    return [...(this.#addresses.get(name) ?? [])];
  }

  #resolvedOf(trunk: Trunk): string[] {
    return namesOf(trunk).flatMap((name) => this.#addressesOf(name));
  }

  #apply(): void {
    const { trunks, log } = this.#parts;
    trunks.setResolvedSources((trunk) => {
      const isPending = namesOf(trunk).some((name) => !this.#failures.has(name));
      const former = isPending ? this.#former.get(trunk.name) : undefined;
      return [...this.#resolvedOf(trunk), ...(former ?? [])];
    });
    const conflicts = new Set<string>();
    for (const trunk of trunks.all) {
      for (const address of this.#resolvedOf(trunk)) {
        const owners = trunks.at(address);
        if (owners.includes(trunk)) continue;
        const conflict = `${trunk.name} ${address}`;
        conflicts.add(conflict);
        if (this.#conflicts.has(conflict)) continue;
        log.warn(
          { trunk: trunk.name, address, otherTrunk: owners[0]?.name },
          "a name in a trunk's sources resolves to an address of another trunk, which keeps its requests; give each trunk its own listener",
        );
      }
    }
    this.#conflicts = conflicts;
  }
}

function namesOf({ sources }: Trunk): string[] {
  return [...new Set(sources.flatMap((source) => sourceNameOf(source) ?? []))];
}
