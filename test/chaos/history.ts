import { seededRandom } from '../../src/testing/seeded-random.ts';
import { nameOf, type Row } from '../scenarios/options.ts';
import type { FaultKind } from './faults.ts';

/** A fault as a seed plans it. Peers and servers are positions in the lists of a deployment. */
export interface Fault {
  /** The position in the complete history, by which a shrunk history names its faults. */
  readonly index: number;
  readonly kind: FaultKind;
  readonly atMs: number;
  readonly forMs: number;
  /** The peer, server or engine that the fault strikes. */
  readonly target: number;
  /** Another peer, for the faults that involve two. */
  readonly other: number;
}

/** Everything that a seed selects, except the workload. */
export interface History {
  readonly seed: number;
  readonly row: Row;
  readonly hostCount: number;
  readonly shutdown: 'drain' | 'handover';
  /** Whether a password guesser and an office take part. They do for even seeds. */
  readonly hasOffice: boolean;
  /** The time for which the workload starts new calls. The last fault is planned to end at the same time. */
  readonly busyMs: number;
  readonly faults: readonly Fault[];
  /** Selects frames of the shared tables that are always lost, to plant a defect. */
  readonly losesFrame?: (text: string) => boolean;
}

/** The values from which a seed selects. A value that is listed twice is twice as likely. */
export interface Choices {
  readonly rows: readonly Row[];
  readonly hostCounts: readonly number[];
  readonly kinds: readonly FaultKind[];
  /** A row with anchoring gets up to two of these faults in addition. */
  readonly engineKinds?: readonly FaultKind[];
  readonly busyMs: number;
}

const faultsMax = 6;
/** The time in which the first conferences begin undisturbed. */
const calmMs = 2_000;

/** A stream of random choices. Each purpose has its own, so that removing a fault does not change the workload. */
export class Dice {
  readonly next: () => number;

  constructor(seed: number, purpose: 'history' | 'workload' | 'frames') {
    this.next = seededRandom(3 * seed + ['history', 'workload', 'frames'].indexOf(purpose));
  }

  /** Returns an integer from `min` up to, but not including, `max`. */
  between(min: number, max: number): number {
    return min + Math.floor(this.next() * (max - min));
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.between(0, values.length)]!;
  }
}

export function historyOf(
  seed: number,
  { rows, hostCounts, kinds, engineKinds = [], busyMs }: Choices,
): History {
  const dice = new Dice(seed, 'history');
  const [drawnRow, hostCount] = [dice.pick(rows), dice.pick(hostCounts)];
  // Twenty processes would take as long as all other histories together.
  const row: Row = hostCount > 5 ? { ...drawnRow, workers: '1' } : drawnRow;
  const shutdown = dice.pick(['drain', 'handover'] as const);
  const count = Math.min(faultsMax, dice.between(2, 2 * faultsMax));
  const engineCount = row.media === 'anchored' ? dice.between(0, 3) : 0;
  const drawn = Array.from({ length: count + engineCount }, (_, at) => {
    const kind = dice.pick(at < count ? kinds : engineKinds);
    const isShort = kind === 'restart' || dice.chance(0.25);
    const forMs = isShort ? dice.between(100, 2_000) : dice.between(2_000, 0.6 * busyMs);
    const target = dice.between(0, hostCount);
    const other = (target + dice.between(1, hostCount)) % hostCount;
    return { kind, forMs, target, other, atMs: dice.between(calmMs, busyMs - forMs) };
  });
  const delayMs = busyMs - Math.max(...drawn.map(({ atMs, forMs }) => atMs + forMs));
  const faults = drawn
    .toSorted((one, other) => one.atMs - other.atMs)
    .map((fault, index) => ({ ...fault, index, atMs: fault.atMs + delayMs }));
  return { seed, row, hostCount, shutdown, hasOffice: seed % 2 === 0, busyMs, faults };
}

export function describeSite({ seed, row, hostCount, shutdown }: History): string {
  return `seed ${seed}: ${hostCount} hosts, ${nameOf(row)}, shutdown=${shutdown}`;
}
