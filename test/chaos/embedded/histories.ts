import { rowNamed } from '../../scenarios/options.ts';
import type { FaultKind } from '../faults.ts';
import { hasGuestsIn, rowWithGuests } from '../guests.ts';
import { Dice, historyOf, targetsOf, type Fault, type History } from '../history.ts';

/** A fault of this length still lasts when the lists are first read and the calls are hung up. */
export const lastingMs = 70_000;

type Line = readonly [FaultKind, msMin: number, msMax: number];

const mayLast = [
  'kill',
  'power-cut',
  'pause',
  'cut',
  'one-way-cut',
  'drain',
  'disable',
  'shutdown',
] as const;

/** The table of single faults. Consecutive seeds play its lines in turn. */
export const singleFaults: readonly Line[] = [
  ...mayLast.flatMap((kind): Line[] => [
    [kind, 4_000, 12_000],
    [kind, lastingMs, lastingMs],
  ]),
  ['restart', 100, 2_000],
  ['pause', 200, 4_000],
  ['cut', 200, 4_000],
  ['rolling-restart', 25_000, 25_000],
  ['join', 4_000, 4_000],
  ['reload', 4_000, 8_000],
  ['partition', 1_000, 12_000],
  ['clock-step', 4_000, 8_000],
];

const rows = [
  'sprayer=per-packet',
  'sprayer=per-flow',
  'transport=tcp',
  'sprayer=per-packet,caller=trunk',
].map((client) => rowNamed(`instances=embedded,key=rule,${client}`));
const hostCounts = [2, 3, 3, 3, 3, 4, 5];

export function nameOfFault({ kind, forMs }: Fault): string {
  return forMs === lastingMs ? `lasting ${kind}` : kind;
}

/** Alarms make a drain move sessions, so half of the modules without `resumed` have none. */
function workerOf(seed: number, hasResumed: boolean): NonNullable<History['module']>['worker'] {
  const dice = new Dice(seed, 'further');
  return {
    handler: dice.chance(0.3) ? 'fetch' : 'http',
    hasAlarms: hasResumed || dice.chance(0.5),
  };
}

/** Removes alarms, internal requests, WebSockets and guests, whose messages shift the timing of a seed. */
export function withoutWorker(history: History): History {
  const module = { ...history.module!, worker: undefined, hasGuests: false };
  return { ...history, row: rowWithGuests(history.row, false), module };
}

export function withJoins(history: History): History {
  return { ...history, module: { ...history.module!, hasJoins: true } };
}

export function singleFaultHistory(seed: number): History {
  const dice = new Dice(seed, 'history');
  const [kind, msMin, msMax] = singleFaults[seed % singleFaults.length]!;
  const [atMs, forMs] = [dice.between(3_000, 5_000), dice.between(msMin, msMax)];
  // Between two peers, a broken link is a partition.
  const hostCount = Math.max(
    dice.pick(hostCounts),
    kind.endsWith('cut') && kind !== 'power-cut' ? 3 : 2,
  );
  const clockError = kind === 'clock-step' && { aheadMs: dice.pick([-300_000, 300_000]) };
  // Each line has the other module in the next round.
  const hasResumed = (seed + Math.floor(seed / singleFaults.length)) % 2 === 0;
  const isStop = kind === 'shutdown' || kind === 'rolling-restart';
  const endsSip = isStop && !hasResumed && dice.chance(0.75);
  return {
    seed,
    row: rowWithGuests(dice.pick(rows), hasGuestsIn(seed)),
    hostCount,
    shutdown: 'drain',
    hasOffice: false,
    module: {
      hasResumed,
      hasVisitors: true,
      hasGuests: hasGuestsIn(seed),
      worker: workerOf(seed, hasResumed),
      ...(endsSip && { sipUntilMs: atMs + 1_000 }),
    },
    busyMs: atMs + (forMs === lastingMs || kind === 'shutdown' ? 12_000 : forMs) + 4_000,
    faults: [{ index: 0, kind, atMs, forMs, ...targetsOf(dice, hostCount), ...clockError }],
  };
}

/** A session has one replica, so planned moves overlap with at most one fault that can take a copy away. */
export function overlappingHistory(seed: number): History {
  const planned: FaultKind[] = ['drain', 'disable', 'shutdown', 'join', 'reload'];
  const kinds: FaultKind[] = [...planned, 'kill', 'restart', 'power-cut', 'pause', 'cut'];
  const history = historyOf(seed, { rows, hostCounts: [4, 5], kinds, busyMs: 20_000 });
  const sudden = history.faults.find(({ kind }) => !planned.includes(kind));
  // Two instances stay in service.
  const faults = history.faults
    .filter((it) => it === sudden || planned.includes(it.kind))
    .slice(0, history.hostCount - 2);
  const hasResumed = seed % 2 === 0;
  const hasGuests = hasGuestsIn(seed);
  const module = { hasResumed, hasVisitors: true, hasGuests, worker: workerOf(seed, hasResumed) };
  return {
    ...history,
    row: rowWithGuests(history.row, hasGuests),
    faults,
    hasOffice: false,
    module,
  };
}
