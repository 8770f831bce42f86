import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { Server } from '../../base/server.ts';
import { Timer } from '../../base/timer.ts';
import { serverLimits } from '../../cluster/state/limits.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';

interface UnlistedServersParts {
  readonly tables: SharedTables;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly onChange: () => void;
}

type Unlisted = Pick<Server, 'name' | 'pool' | 'sip' | 'http' | 'weight' | 'priority'>;

/** Shares the servers that have left DNS and still drain, so that a peer which starts meanwhile finds their sessions. */
export class UnlistedServers {
  readonly #table: SharedTable<Unlisted>;
  readonly #timer: Timer;

  constructor({ tables, clock, counters, onChange }: UnlistedServersParts) {
    // A peer that joins receives many entries at once, and rebuilds its list of servers once for all of them.
    this.#timer = new Timer(clock, onChange);
    this.#table = tables.define<Unlisted>({
      name: 'unlisted-servers',
      entriesMax: serverLimits.serversMax,
      onEvicted: () => counters.count('servers_left_out', 'full'),
      lifeMs: () => serverLimits.dnsForgottenMs,
      onChange: () => this.#timer.set(clock.now()),
    });
  }

  /** Records the servers that a DNS name has lost between two lookups. */
  compare(dnsName: string, before: readonly Server[], after: readonly Server[]): void {
    const listed = new Set(before.filter((it) => it.status === undefined).map((it) => it.name));
    for (const { name, pool, sip, http, weight, priority = 1, status } of after) {
      if (status === undefined || !listed.has(name)) continue;
      const addresses = { ...(sip && { sip }), ...(http && { http }) };
      const server = { name, weight, priority, ...addresses, ...(pool !== undefined && { pool }) };
      this.#table.set(globalShard, `${dnsName}/${name}`, server);
    }
  }

  /** Returns the servers that have left a DNS name. The latest comes first, because it may have reused an address. */
  of(dnsName: string): readonly Server[] {
    const ageMsOf = (key: string): number => this.#table.ageMs(globalShard, key);
    return [...this.#table.entriesOf(globalShard)]
      .filter(([key]) => key.startsWith(`${dnsName}/`))
      .toSorted(([one], [other]) => ageMsOf(one) - ageMsOf(other))
      .map(([, server]) => ({ ...server, status: 'draining' }));
  }

  stop(): void {
    this.#timer.stop();
  }
}
