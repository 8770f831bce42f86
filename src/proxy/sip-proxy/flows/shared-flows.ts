import type { Counters } from '../../../base/counters.ts';
import { dialogLimits } from '../../../cluster/calls/limits.ts';
import {
  globalShard,
  hashedShardOf,
  type SharedTable,
  type SharedTables,
} from '../../../cluster/tables/index.ts';
import type { FlowRegistry } from '../ports.ts';

/** The name of a flow or of a client, and the Unix time in ms of a REGISTER. */
type Dated = readonly [name: string, atUnixMs: number];
type Detailed = readonly [...Dated, detail?: string];

/** The position of each member of a {@link Dated}. */
const at = { name: 0, atUnixMs: 1 } as const;

export interface SharedFlowsParts {
  readonly tables: SharedTables;
  readonly clock: { readonly unixMs: () => number };
  readonly counters: Counters;
}

/**
 * Keeps the connections on which clients have registered in the shared tables.
 *
 * A registration goes only to the shard that the client's hash selects. When a client has registered on a second flow,
 * the keepers of that shard publish both flows to all peers, because any peer may serve the client's calls.
 */
export class SharedFlows implements FlowRegistry {
  readonly #clock: SharedFlowsParts['clock'];
  /** The most recent flows of each client, the newest first. */
  readonly #recent: SharedTable<readonly Dated[]>;
  /** In the global shard: the client of each flow that was replaced, and the latest flow of those clients. */
  readonly #replaced: SharedTable<Dated>;
  readonly #latest: SharedTable<Dated>;

  constructor({ tables, clock, counters }: SharedFlowsParts, kind: 'flows' | 'lines' = 'flows') {
    const common = {
      entriesMax: dialogLimits.registeredFlowsMax,
      onEvicted: (): void => counters.count('shared_tables', 'flows-full'),
      lifeMs: () => dialogLimits.confirmedMs,
    };
    const merge = (known: Dated, other: Dated): Dated =>
      newestFirst(other, known) < 0 ? other : known;
    this.#clock = clock;
    this.#replaced = tables.define<Dated>({ name: `replaced-${kind}` as const, ...common, merge });
    this.#latest = tables.define<Dated>({ name: `latest-${kind}` as const, ...common, merge });
    this.#recent = tables.define<readonly Dated[]>({
      name: `registered-${kind}` as const,
      ...common,
      merge: (known, other) => mergeLatest(known, other, dialogLimits.clientFlowsMax),
      onChange: ({ key, value = [], before = [] }) => {
        // A repeated REGISTER changes only a time.
        if (value.every(([flow], index) => flow === before[index]?.[at.name])) return;
        for (const former of value.slice(1)) this.#publish(key, former, value[0]!);
      },
    });
  }

  registered(client: string, flow: string): void {
    const nowUnixMs = Math.round(this.#clock.unixMs());
    this.#recent.merge(hashedShardOf(client), client, [[flow, nowUnixMs]]);
    // Another user has registered on the flow, or its name has been reused after a restart.
    const [owner = client] = this.#replaced.get(globalShard, flow) ?? [];
    if (owner !== client) this.#replaced.merge(globalShard, flow, [client, nowUnixMs]);
  }

  latestOf(flow: string): string | undefined {
    const client = this.#replaced.get(globalShard, flow)?.[at.name];
    return client && this.#latest.get(globalShard, client)?.[at.name];
  }

  #publish(client: string, [flow, atUnixMs]: Dated, latest: Dated): void {
    this.#replaced.merge(globalShard, flow, [client, atUnixMs]);
    this.#latest.merge(globalShard, client, latest);
  }
}

function newestFirst(one: Detailed, other: Detailed): number {
  const [text, otherText] = [one.join(' '), other.join(' ')];
  return (
    other[at.atUnixMs] - one[at.atUnixMs] || Number(text < otherText) - Number(text > otherText)
  );
}

/** Keeps the latest entry of each name, the newest first. */
export function mergeLatest<T extends Detailed>(
  known: readonly T[],
  other: readonly T[],
  max: number,
): readonly T[] {
  const merged = [...known, ...other]
    .sort(newestFirst)
    .filter(([flow], index, all) => all.findIndex(([name]) => name === flow) === index)
    .slice(0, max);
  return merged.every((each, index) => each === known[index]) ? known : merged;
}
