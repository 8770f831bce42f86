import { serverLimits } from '../../../cluster/state/limits.ts';
import type { DispatcherAlgorithm } from './algorithms.ts';
import type { Destination } from './destination.ts';

export type ServerSettings = Readonly<Partial<Record<'priority' | 'weight' | 'callsMax', number>>>;

/** Kamailio reads a weight outside 1 to 100 as 0. */
const kamailioWeightMax = 100;
/** The smallest `weight` that the configuration accepts. */
const weightMin = 0.1;

/** Converts the priorities, weights and call limits of one set. */
export class Shares {
  readonly #algorithm: DispatcherAlgorithm;
  /** The attribute that holds the weights of this set, if it has any. */
  readonly #weightName: string | undefined;
  /** The relative share of each destination that gets calls. The other destinations are backups. */
  readonly #shares: ReadonlyMap<Destination, number>;
  /** The destinations that get calls, grouped by their precedence, with the preferred group first. */
  readonly #ranks: readonly (readonly Destination[])[];
  /** The share that becomes weight 1. Weights stay near 1, because the ring grows with them. */
  readonly #unit: number;

  /** @param imported the members that become servers of the pool */
  constructor(
    members: readonly Destination[],
    imported: readonly Destination[],
    algorithm: DispatcherAlgorithm,
  ) {
    this.#algorithm = algorithm;
    const name = algorithm.weights?.find((name) => imported.some((one) => weightOf(one, name) > 0));
    this.#weightName = name;
    // Kamailio sorts a set by falling priority, and puts the destination that it loaded last first among equals.
    const order = members.toReversed().sort((a, b) => b.priority - a.priority);
    const shares = algorithm.usesPercentages
      ? percentages(order)
      : order.map((one) => (name === undefined ? 1 : weightOf(one, name)));
    const isImported = new Set(imported);
    this.#shares = new Map(
      order.flatMap((one, at) =>
        shares[at]! > 0 && isImported.has(one) ? [[one, shares[at]!]] : [],
      ),
    );
    const rankOf = (one: Destination, at: number): number => {
      if (algorithm.isSerial) return at;
      return algorithm.usesPriority ? one.priority : 0;
    };
    this.#ranks = [...Map.groupBy(this.#shares.keys(), rankOf).values()];
    const values = [...this.#shares.values()];
    const mean = values.reduce((sum, share) => sum + share, 0) / values.length;
    this.#unit = Math.min(mean, Math.min(...values) / weightMin);
  }

  of(destination: Destination): { settings: ServerSettings; notes: string[] } {
    const notes: string[] = [];
    const settings = {
      ...this.#priority(destination, notes),
      ...this.#weight(destination, notes),
      ...this.#callsMax(destination, notes),
    };
    return { settings, notes };
  }

  #priority(destination: Destination, notes: string[]): ServerSettings {
    const { priorityMax } = serverLimits;
    if (!this.#shares.has(destination)) {
      const priority = Math.min(this.#ranks.length + 1, priorityMax);
      const reason = this.#algorithm.usesPercentages
        ? 'the weights of the set leave it no share in Kamailio'
        : `it has no ${this.#weightName!} from 1 to ${kamailioWeightMax}`;
      notes.push(`${reason}, so it is a backup with priority ${priority}`);
      return { priority };
    }
    if (!this.#algorithm.usesPriority && destination.priority !== 0)
      notes.push('priority ignored, because the algorithm does not select by it');
    if (this.#ranks.length === 1) return {};
    const rank = this.#ranks.findIndex((group) => group.includes(destination)) + 1;
    const priority = Math.min(rank, priorityMax);
    const role = rank === 1 ? 'preferred' : 'backup';
    const merged = rank > priorityMax ? `; Sailring has only ${priorityMax} priorities` : '';
    notes.push(`priority ${destination.priority} becomes ${priority} (${role}${merged})`);
    return { priority };
  }

  #weight(destination: Destination, notes: string[]): ServerSettings {
    const name = this.#weightName;
    for (const other of ['weight', 'rweight'])
      if (other !== name && destination.attributes.has(other))
        notes.push(`${other} ignored, because it does not decide the shares of this set`);
    const share = this.#shares.get(destination);
    if (name === undefined || share === undefined) return {};
    const written = weightOf(destination, name);
    const weight = Number((share / this.#unit).toPrecision(3));
    const actual = share === written ? '' : `, for which Kamailio sends ${share} % of the calls,`;
    notes.push(`${name} ${written}${actual} becomes weight ${weight}`);
    return { weight };
  }

  #callsMax({ attributes }: Destination, notes: string[]): ServerSettings {
    const callsMax = Number(attributes.get('maxload') ?? 0);
    if (callsMax === 0) return {};
    if (!this.#algorithm.usesMaxload) {
      notes.push('maxload ignored, because only algorithm 10 uses it');
      return {};
    }
    notes.push(`maxload becomes callsMax ${callsMax}`);
    return { callsMax };
  }
}

/**
 * Returns the percentages of the calls with algorithm 9. Kamailio hands out 100 % in the order of the set, and the last
 * destination gets the remainder. If the first destination has no weight, it gets all calls.
 */
function percentages(order: readonly Destination[]): number[] {
  let left = 100;
  return order.map((destination, at) => {
    const weight = weightOf(destination, 'weight');
    const takesRest = at === order.length - 1 || (at === 0 && weight === 0);
    const share = takesRest ? left : Math.min(weight, left);
    left -= share;
    return share;
  });
}

function weightOf({ attributes }: Destination, name: string): number {
  const weight = Number(attributes.get(name) ?? 0);
  return weight <= kamailioWeightMax ? weight : 0;
}
