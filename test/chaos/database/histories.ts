import { rowNamed } from '../../scenarios/options.ts';
import { databaseFaults, type FaultKind } from '../faults.ts';
import { hasGuestsIn, hasLoginsIn, rowWithGuests } from '../guests.ts';
import { afterLull, Dice, targetsOf, type Fault, type History } from '../history.ts';
import type { Safeguard } from './safeguards.ts';

const rows = ['sprayer=per-packet', 'sprayer=per-flow', 'transport=tcp'].map((client) =>
  rowNamed(`instances=embedded,key=rule,${client}`),
);
const hostCounts = [2, 3, 3, 3, 4, 5];
const delaysMs = [0.5, 0.5, 5, 25];
const busyMs = 24_000;
/** The time in which the first sessions begin undisturbed. */
const calmMs = 2_000;

/** A kind that is listed twice is twice as likely. */
const peerFaults: readonly FaultKind[] = [
  'kill',
  'kill',
  'restart',
  'power-cut',
  'pause',
  'pause',
  'partition',
  'partition',
  'partition',
  'cut',
  'one-way-cut',
  'drain',
  'disable',
  'shutdown',
  'join',
  'restart-all',
  'restart-all',
];

/**
 * Every fifth seed has only faults of the database. Every third one has a lull in which idle sessions leave memory, and
 * some of its faults last throughout that lull.
 */
export function databaseHistory(seed: number, without?: Safeguard): History {
  const dice = new Dice(seed, 'history');
  const [hasGuests, hasLogins] = [hasGuestsIn(seed), hasLoginsIn(seed)];
  const [row, hostCount] = [rowWithGuests(dice.pick(rows), hasGuests), dice.pick(hostCounts)];
  const lull = seed % 3 === 0 ? { atMs: busyMs / 2, forMs: 75_000 } : undefined;
  const draw = (kinds: readonly FaultKind[], count: number): Omit<Fault, 'index'>[] =>
    Array.from({ length: count }, () => {
      const kind = dice.pick(kinds);
      const isShort = kind === 'restart' || dice.chance(0.2);
      const lengthMs = isShort ? dice.between(100, 2_000) : dice.between(2_000, 12_000);
      const startMs = dice.between(calmMs, busyMs - lengthMs);
      const atMs = afterLull(startMs, lull);
      const forMs = dice.chance(0.5) ? afterLull(startMs + lengthMs, lull) - atMs : lengthMs;
      return { kind, atMs, forMs, ...targetsOf(dice, hostCount) };
    });
  const faults = [
    ...draw(databaseFaults, dice.between(1, 4)),
    ...draw(peerFaults, seed % 5 === 0 ? 0 : dice.between(1, 6)),
  ]
    .toSorted((one, other) => one.atMs - other.atMs)
    .map((fault, index) => ({ ...fault, index }));
  return {
    ...{ seed, row, hostCount, busyMs, faults, shutdown: 'drain', hasOffice: false },
    database: { delayMs: dice.pick(delaysMs), hasGuests, hasLogins, without },
    ...(lull && { lull }),
  };
}
