import { seededRandom } from '../../src/testing/seeded-random.ts';
import { nameOf, type Row } from '../scenarios/options.ts';
import type { FaultKind } from './faults.ts';
import type { LayoutName } from './installed/layouts.ts';
import type { Safeguard } from './database/safeguards.ts';

/** A fault as a seed plans it. Peers and servers are positions in the lists of a deployment. */
export interface Fault {
  /** The position in the complete history, by which a shrunk history names its faults. */
  readonly index: number;
  readonly kind: FaultKind;
  readonly atMs: number;
  /** With Infinity, the fault lasts. */
  readonly forMs: number;
  /** The peer, server or engine that the fault strikes. */
  readonly target: number;
  /** Another peer, for the faults that involve two. */
  readonly other: number;
  /** The error of a wrong clock. It is negative if the clock is behind. */
  readonly aheadMs?: number;
}

export type Lull = Pick<Fault, 'atMs' | 'forMs'>;

/** Everything that a seed selects, except the workload. */
export interface History {
  /** Whether `health.probeCalls` keeps its default. */
  readonly isUnprobed?: boolean;
  /** Whether `sip.failover.failFast` is off. */
  readonly isPatient?: boolean;
  /** Whether the sidecar servers listen on 127.0.0.1. */
  readonly isLoopback?: boolean;
  /** Whether the servers bridge calls and set resume points, and have calls that ring throughout. */
  readonly hasResumePoints?: boolean;
  /** The module and its traffic, if the row has embedded instances. */
  readonly module?: {
    readonly hasResumed: boolean;
    /** If this is set, only web requests begin after this time, and no call lasts. Any drain can then end under load. */
    readonly sipUntilMs?: number;
    /** Whether a transfer uses `context.call` and `dialog.join` in place of `dialog.connect`. */
    readonly hasJoins?: boolean;
    /** Whether two web clients without a routing key append to the lists of their cookies. */
    readonly hasVisitors?: boolean;
    /** Whether some routing keys share their digest. The row must have a named pool. */
    readonly hasGuests?: boolean;
    /** If this is set, some appends pass through `context.fetch`, and WebSocket clients follow some lists. */
    readonly worker?:
      | { readonly handler: 'http' | 'fetch'; readonly hasAlarms: boolean }
      | undefined;
  };
  /** If this is set, the embedded instances keep their values in a database, and `database/` plays the history. */
  readonly database?: {
    /** The time that a request to the database or its reply takes. */
    readonly delayMs: number;
    /** Whether some routing keys share their digest. The row must have a named pool. */
    readonly hasGuests?: boolean;
    /** Whether web clients without a routing key log in and out. */
    readonly hasLogins?: boolean;
    /** The safeguard that is removed, to plant a defect. */
    readonly without?: Safeguard | undefined;
  };
  /** The layout of `sailring init`, if the peers run its files. */
  readonly layout?: LayoutName;
  readonly serverTransport?: 'TCP';
  /** Further keys for `init --settings`. */
  readonly settings?: object;
  readonly seed: number;
  readonly row: Row;
  readonly hostCount: number;
  readonly shutdown: 'drain' | 'handover';
  /** Whether a password guesser and an office take part. They do for even seeds, unless the bans would expire in a lull. */
  readonly hasOffice: boolean;
  /** The time for which the workload starts new calls. The last fault is planned to end with it. */
  readonly busyMs: number;
  /** A long outage interrupts that time with a period without new calls, which is cheap to simulate. */
  readonly lull?: Lull;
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
  /** Some histories get one of these faults in addition, for minutes or for more than an hour. */
  readonly longKinds?: readonly FaultKind[];
  /** Some histories get one fault of each of these lists in addition. */
  readonly furtherKinds?: readonly (readonly FaultKind[])[];
  /** Whether some histories have servers on 127.0.0.1, some a pause of 12 to 40 s, and some resume points. */
  readonly hasVariants?: boolean;
  /** Set if `health.probeCalls` and `sip.failover.failFast` keep their defaults in all histories. */
  readonly hasDefaults?: true;
  readonly busyMs: number;
}

const faultsMax = 6;
/** The time in which the first conferences begin undisturbed. */
const calmMs = 2_000;
/** The shares of the histories that have a long outage, and that have a fault of each further list. */
const longShare = 0.25;
const furtherShare = 0.25;
/** The share of the long outages that outlast the tombstones of the shared tables. */
const hourShare = 0.16;
/** An hour takes several seconds to simulate, so the seeds that run for each commit have none. */
const firstHourSeed = 13;
/** The share of the suitable histories that have each variant. */
const variantShare = 1 / 3;
/** The share of the histories with `lostCalls=recover` that have resume points. */
const resumeShare = 0.5;
/** The index of the first operation. It is above that of any drawn fault. */
const operationIndex = 100;
const clockErrorsMs = [3_000, 20_000, 300_000, 3_600_000];

/** A stream of random choices. Each purpose has its own, so that removing a fault does not change the workload. */
export class Dice {
  readonly next: () => number;

  constructor(seed: number, purpose: 'history' | 'workload' | 'frames' | 'further' | 'operations') {
    const at = ['history', 'workload', 'frames'].indexOf(purpose);
    const offset = purpose === 'further' ? 2 ** 30 : 2 ** 29;
    this.next = seededRandom(at < 0 ? offset + seed : 3 * seed + at);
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

export function historyOf(seed: number, choices: Choices): History {
  const { rows, hostCounts, kinds, engineKinds = [], busyMs } = choices;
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
    return {
      kind,
      forMs,
      ...targetsOf(dice, hostCount),
      atMs: dice.between(calmMs, busyMs - forMs),
    };
  });
  const delayMs = busyMs - Math.max(...drawn.map(({ atMs, forMs }) => atMs + forMs));
  const short = drawn.map((fault) => ({ ...fault, atMs: fault.atMs + delayMs }));
  const further = new Dice(seed, 'further');
  short.push(...furtherFaults(further, hostCount, choices));
  const [long, lull] = longOutage(further, { seed, hostCount }, choices) ?? [];
  const faults = short
    .map((fault) => ({ ...fault, atMs: afterLull(fault.atMs, lull) }))
    .concat(long ?? [])
    .toSorted((one, other) => one.atMs - other.atMs)
    .map((fault, index) => ({ ...fault, index }));
  const hasOffice = seed % 2 === 0 && lull === undefined;
  const history = {
    seed,
    row,
    hostCount,
    shutdown,
    hasOffice,
    busyMs,
    faults,
    ...(lull && { lull }),
  };
  if (choices.hasVariants !== true) return withHealthPage(history, further);
  const variant = varied(history, further);
  // A call with a routing key does not fail over from a server that responds.
  const allowsKeys = row.attempt !== 'rejected' && row.attempt !== 'stalled';
  const hasPoints = row.lostCalls === 'recover' && allowsKeys && further.chance(resumeShare);
  return withHealthPage(hasPoints ? withResumePoints(variant, further) : variant, further);
}

/** Adds a rotation of the stamp key and manual bans. All else in the history stays as its seed has drawn it. */
export function withOperations(history: History): History {
  const { seed, faults, busyMs, lull } = history;
  const dice = new Dice(seed, 'operations');
  const rotation = { atMs: afterLull(dice.between(calmMs, busyMs / 2), lull), forMs: busyMs / 2 };
  const bans = { atMs: 0, forMs: afterLull(dice.between(calmMs, busyMs - calmMs), lull) };
  const added = [
    { kind: 'stamp-rotation' as const, ...rotation },
    { kind: 'manual-bans' as const, ...bans },
  ].map((it, at): Fault => ({ ...it, index: operationIndex + at, target: 0, other: 1 }));
  return { ...history, faults: [...faults, ...added] };
}

/** Only the rows with `web=rules` set `health.drainStatuses`. */
function withHealthPage(history: History, dice: Dice): History {
  const { row, faults, hostCount, busyMs } = history;
  if (row.web !== 'rules') return history;
  const period = { atMs: dice.between(calmMs, busyMs / 2), forMs: busyMs / 2 };
  const drain: Fault = {
    index: faults.length,
    kind: 'health-page-drain',
    ...period,
    ...targetsOf(dice, hostCount),
  };
  return { ...history, faults: [...faults, drain] };
}

/** Only a crash shows a resume point, so two servers crash in turn. The second one has often got calls of the first. */
function withResumePoints(history: History, dice: Dice): History {
  const { faults, hostCount, busyMs, lull } = history;
  const { target, other } = targetsOf(dice, hostCount);
  const crashes = [target, other].map((server, turn): Fault => {
    const endMs = ((turn + 1) * busyMs) / 2;
    const forMs = dice.between(3_000, 6_000);
    const atMs = afterLull(endMs - forMs - dice.between(1, 2_000), lull);
    return {
      index: faults.length + turn,
      kind: 'server-crash',
      atMs,
      forMs,
      target: server,
      other,
    };
  });
  return { ...history, hasResumePoints: true, faults: [...faults, ...crashes] };
}

function varied(history: History, dice: Dice): History {
  const { row, faults, lull, busyMs } = history;
  const isLoopback =
    dice.chance(variantShare) && row.instances === 'sidecar' && row.workers === '1';
  const pause = faults.find(({ kind }) => kind === 'pause' || kind === 'server-pause');
  if (pause === undefined || lull !== undefined || !dice.chance(variantShare))
    return { ...history, isLoopback };
  const forMs = dice.between(12_000, 40_000);
  return {
    ...history,
    isLoopback,
    faults: faults.with(pause.index, { ...pause, forMs }),
    busyMs: Math.max(busyMs, pause.atMs + forMs),
  };
}

/** Converts a moment of the busy time into one of a history with a lull. */
export function afterLull(atMs: number, lull: Lull | undefined): number {
  return lull !== undefined && atMs >= lull.atMs ? atMs + lull.forMs : atMs;
}

export function targetsOf(dice: Dice, hostCount: number): Pick<Fault, 'target' | 'other'> {
  const target = dice.between(0, hostCount);
  return { target, other: (target + dice.between(1, hostCount)) % hostCount };
}

function furtherFaults(
  dice: Dice,
  hostCount: number,
  { furtherKinds = [], busyMs }: Choices,
): Omit<Fault, 'index'>[] {
  return furtherKinds
    .filter(() => dice.chance(furtherShare))
    .map((kinds) => {
      const [kind, forMs] = [dice.pick(kinds), dice.between(2_000, 0.6 * busyMs)];
      const atMs = kind === 'clock-skew' ? 0 : dice.between(calmMs, busyMs - forMs);
      const aheadMs = dice.pick([1, -1]) * dice.pick(clockErrorsMs);
      const error = kind.startsWith('clock') && { aheadMs };
      return { kind, atMs, forMs, ...targetsOf(dice, hostCount), ...error };
    });
}

/** The outage begins before its lull and ends after it, so that calls arrive while the peers notice both changes. */
function longOutage(
  dice: Dice,
  { seed, hostCount }: Pick<History, 'seed' | 'hostCount'>,
  { longKinds, busyMs }: Choices,
): [Omit<Fault, 'index'>, Lull] | undefined {
  if (longKinds === undefined || !dice.chance(longShare)) return undefined;
  const minuteMs = 60_000;
  const [minMs, maxMs] =
    dice.chance(hourShare) && hostCount <= 5 && seed >= firstHourSeed
      ? [61 * minuteMs, 66 * minuteMs]
      : dice.pick([
          [33_000, minuteMs],
          [minuteMs, 6 * minuteMs],
        ] as const);
  const lull = { atMs: busyMs / 2, forMs: dice.between(minMs, maxMs) };
  const atMs = dice.between(calmMs, lull.atMs);
  const forMs = afterLull(dice.between(lull.atMs, busyMs), lull) - atMs;
  return [{ kind: dice.pick(longKinds), atMs, forMs, ...targetsOf(dice, hostCount) }, lull];
}

export function describeSite(history: History): string {
  const { seed, row, hostCount, shutdown, isLoopback, hasResumePoints } = history;
  const points = hasResumePoints === true ? ', resume points' : '';
  const embedded = history.module ?? history.database;
  const module = embedded === undefined ? '' : `, ${JSON.stringify(embedded)}`;
  const servers = isLoopback === true ? ' with servers on 127.0.0.1' : '';
  const layout =
    history.layout === undefined
      ? ''
      : ` in the layout ${history.layout} with ${history.serverTransport ?? 'UDP'} to the servers`;
  return `seed ${seed}: ${hostCount} hosts${servers}${layout}, ${nameOf(row)}, shutdown=${shutdown}${points}${module}`;
}
