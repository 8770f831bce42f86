import type { Outcome, Violation, ViolationKind } from './evidence.ts';

/* Sums up a series of histories, and decides whether it passes the release gate of internals/releases.md. */

/** The shares of a series' seeds that may show harm without an exception. */
export interface Allowance {
  readonly anyHarm: number;
  /** The share in which a peer ends or duplicates a live call. */
  readonly harmToLiveCalls: number;
}

export const allowances = {
  oneFault: { anyHarm: 0.003, harmToLiveCalls: 0.002 },
  overlappingFaults: { anyHarm: 0.02, harmToLiveCalls: 0.002 },
  none: { anyHarm: 0, harmToLiveCalls: 0 },
  any: { anyHarm: 1, harmToLiveCalls: 1 },
} as const satisfies Record<string, Allowance>;

/** What no overlap of faults may cause. */
const prohibitions: Readonly<Record<string, readonly ViolationKind[]>> = {
  'a peer leaks a secret': ['password-leaks', 'topology-leaks', 'point-leaks'],
  "a request opens another's session": ['write-in-other-session', 'former-cookie-opens'],
  'a request passes the script that has rejected it': ['rejected-request-served'],
  'a peer rejects the stamp of another': ['stamp-rejected'],
  'a peer throws': ['defect'],
  'the peers do not converge': [
    'tables-differ',
    'wrong-state',
    'wrong-manual-bans',
    'wrong-registration',
    'trunk-count-leaks',
    'drain-never-ends',
    'new-call-fails',
  ],
};

const harmsToLiveCalls: readonly ViolationKind[] = [
  'live-call-hung-up',
  'live-call-ended',
  'live-call-duplicated',
  'dialled-again',
];

/** No caller notices these: an ended call holds up a drain, or a call that only rings attracts no further ones. */
const unnoticed: readonly ViolationKind[] = [
  'count-too-high',
  'key-stays-at-draining',
  'caller-misses-ringing-call',
];

export function harmsOf({ violations }: Outcome): Violation[] {
  return violations.filter(({ kind }) => !unnoticed.includes(kind));
}

export class Series {
  #seedCount = 0;
  #failedCount = 0;
  #liveCallCount = 0;
  #prohibitedCount = 0;
  readonly #calls = { all: 0, unexcused: 0, excused: 0, lostWithServer: 0 };
  readonly #seedsByFinding = new Map<string, number[]>();
  readonly #totals = new Map<string, number>();
  readonly #allowance: Allowance;

  constructor(allowance: Allowance) {
    this.#allowance = allowance;
  }

  get passes(): boolean {
    if (this.#seedCount === 0 || this.#prohibitedCount > 0) return false;
    return (
      this.#failedCount / this.#seedCount <= this.#allowance.anyHarm &&
      this.#liveCallCount / this.#seedCount <= this.#allowance.harmToLiveCalls
    );
  }

  /** @param label begins the lines of this history's violations */
  add(outcome: Outcome, label = ''): void {
    const { history, violations, excused } = outcome;
    const hasAny = (kinds: readonly ViolationKind[]): boolean =>
      violations.some(({ kind }) => kinds.includes(kind));
    const broken = Object.keys(prohibitions).filter((name) => hasAny(prohibitions[name]!));
    this.#seedCount++;
    if (harmsOf(outcome).length > 0) this.#failedCount++;
    if (hasAny(harmsToLiveCalls)) this.#liveCallCount++;
    if (broken.length > 0) this.#prohibitedCount++;
    for (const finding of new Set([
      ...broken.map((name) => `prohibited: ${name}`),
      ...violations.map(({ kind }) => `violation ${label}${kind}`),
      ...excused.map(({ reason }) => `exception ${reason}`),
    ]))
      this.#seedsByFinding.set(finding, [
        ...(this.#seedsByFinding.get(finding) ?? []),
        history.seed,
      ]);
    this.#countCalls(outcome);
    for (const [name, count] of Object.entries(outcome.totals ?? {}))
      this.#totals.set(name, (this.#totals.get(name) ?? 0) + count);
  }

  describe(): string {
    const examplesMax = 20;
    const { all, unexcused, excused, lostWithServer } = this.#calls;
    const rate = (count: number): string => ((1_000 * count) / all).toFixed(2);
    const findings = [...this.#seedsByFinding]
      .toSorted(([one], [other]) => one.localeCompare(other))
      .map(
        ([finding, seeds]) =>
          `${String(seeds.length).padStart(5)} ${finding} (${seeds.slice(0, examplesMax).join(', ')})`,
      );
    const harm = `Of ${all} calls, ${rate(unexcused + excused + lostWithServer)} per 1,000 were harmed: ${rate(lostWithServer)} ended with their server, ${rate(excused)} have an exception, and ${rate(unexcused)} have none.`;
    return [
      ...[...this.#totals].map(([name, count]) => `${String(count).padStart(8)} ${name}`),
      ...findings,
      `${this.#failedCount} of ${this.#seedCount} seeds show harm without an exception, ${this.#liveCallCount} end or duplicate a live call, and ${this.#prohibitedCount} break a prohibition.`,
      ...(all === 0 ? [] : [harm]),
      `The series ${this.passes ? 'passes' : 'fails'}.`,
    ].join('\n');
  }

  /** Each call counts once, under its worst verdict. */
  #countCalls(outcome: Outcome): void {
    const { callIds, excused, lostWithServer } = outcome;
    const violations = harmsOf(outcome);
    for (const id of callIds) {
      this.#calls.all++;
      if (violations.some(({ callId }) => callId === id)) this.#calls.unexcused++;
      else if (lostWithServer.includes(id)) this.#calls.lostWithServer++;
      else if (excused.some(({ callId }) => callId === id)) this.#calls.excused++;
    }
  }
}
