import { secondsBounds, type Histogram } from '../../base/histogram.ts';
import { responseClass } from '../../base/response-class.ts';
import type { InstanceStats, ResponseStats } from '../../base/response-stats.ts';
import { overviewLimits } from './limits.ts';

/** `calls` are INVITEs, and `sip` are the other SIP requests. */
export const requestKinds = ['calls', 'sip', 'http'] as const;
export type RequestKind = (typeof requestKinds)[number];

/** A tally as peers send it: requests, timed, totalMs and slow, then pairs of a status and its count. */
export type TallyRow = readonly number[];

/** The errors that peers have generated themselves, by `STATUS CAUSE`. */
export type OwnErrors = readonly (readonly [key: string, count: number])[];

/**
 * The meaning of a final status.
 *
 * - `failed`: the request got a 5xx or no response.
 * - `rejected`: a call was rejected, for example with 403 or 404. Some of these occur at every site.
 * - `unanswered`: the callee was unavailable or declined. That indicates a problem only if it happens to all calls.
 * - `repeated`: the client will repeat the request, for example with credentials (RFC 3261 section 22.2).
 */
export type Outcome = 'failed' | 'rejected' | 'unanswered' | 'repeated' | 'normal';

const callOutcomes: Readonly<Record<number, Outcome>> = {
  401: 'repeated',
  407: 'repeated',
  422: 'repeated',
  491: 'repeated',
  408: 'unanswered',
  480: 'unanswered',
  603: 'unanswered',
  486: 'normal',
  487: 'normal',
  600: 'normal',
};

export function outcomeOf(kind: RequestKind, status: number): Outcome {
  // SIP shares the classes of HTTP, except that a 6xx is the decision of a callee.
  if (status < 600 && responseClass(status) === 'failed') return 'failed';
  return kind === 'calls' ? (callOutcomes[status] ?? 'rejected') : 'normal';
}

const firstSlowBucket = secondsBounds.findIndex((bound) => bound * 1_000 > overviewLimits.slowMs);

/** The outcomes and response times of requests of one kind, which can be added over time, peers and instances. */
export class Tally {
  requests = 0;
  /** The number of responses whose time is known, their total time, and how many of them were slow. */
  timed = 0;
  totalMs = 0;
  slow = 0;
  /** The number of requests by final status, for statuses from 400 on. Status 0 means no response. */
  readonly statuses: Map<number, number> = new Map<number, number>();
  /** The part of `statuses` that does not come from a server. See {@link OwnErrors}. */
  readonly own: Map<string, number> = new Map<string, number>();

  static ofRow(row: TallyRow, own: OwnErrors): Tally {
    const tally = new Tally();
    [tally.requests = 0, tally.timed = 0, tally.totalMs = 0, tally.slow = 0] = row;
    for (let at = 4; at < row.length; at += 2) tally.statuses.set(row[at]!, row[at + 1]!);
    addAll(tally.own, own);
    return tally;
  }

  /** Reads the counts since the start. OPTIONS requests are left out, because probes get any status and are no traffic. */
  static of(stats: InstanceStats, kind: RequestKind): Tally {
    const tally = new Tally();
    if (kind === 'calls') {
      tally.#count(stats.of('sip', 'INVITE'));
      // The time until the final response is not used, because it includes the time for which the phone rings.
      tally.#time(stats.inviteDelays);
    } else {
      for (const [method, each] of stats[kind])
        if (method !== 'INVITE' && method !== 'OPTIONS') tally.#count(each);
      tally.#time(kind === 'sip' ? stats.sipTimes : stats.httpTimes);
    }
    return tally;
  }

  get row(): TallyRow {
    const statuses = [...this.statuses].flat();
    return [this.requests, this.timed, Math.round(this.totalMs * 10) / 10, this.slow, ...statuses];
  }

  get meanMs(): number | undefined {
    return this.timed === 0 ? undefined : this.totalMs / this.timed;
  }

  add(other: Tally, sign: 1 | -1 = 1): this {
    this.requests += sign * other.requests;
    this.timed += sign * other.timed;
    this.totalMs = Math.max(0, this.totalMs + sign * other.totalMs);
    this.slow += sign * other.slow;
    addAll(this.statuses, other.statuses, sign);
    addAll(this.own, other.own, sign);
    return this;
  }

  /** Returns the number of requests that had one of the outcomes. */
  countOf(kind: RequestKind, ...outcomes: readonly Outcome[]): number {
    let sum = 0;
    for (const [status, count] of this.statuses)
      if (outcomes.includes(outcomeOf(kind, status))) sum += count;
    return sum;
  }

  /** Returns the number of requests that count in the error rate. */
  errors(kind: RequestKind): number {
    return this.countOf(kind, 'failed', 'rejected');
  }

  #count({ counts, rejections, own }: ResponseStats): void {
    this.requests += counts.reduce((sum, count) => sum + count);
    if (counts[0]! > 0) addAll(this.statuses, [[0, counts[0]!]]);
    if (rejections !== undefined) addAll(this.statuses, rejections);
    if (own !== undefined) addAll(this.own, own);
  }

  #time({ counts, seconds }: Histogram): void {
    this.totalMs = seconds * 1_000;
    counts.forEach((count, bucket) => {
      this.timed += count;
      if (bucket >= firstSlowBucket) this.slow += count;
    });
  }
}

function addAll<Key>(
  sums: Map<Key, number>,
  counts: Iterable<readonly [Key, number]>,
  sign = 1,
): void {
  for (const [key, count] of counts) {
    const sum = (sums.get(key) ?? 0) + sign * count;
    if (sum > 0) sums.set(key, sum);
    else sums.delete(key);
  }
}
