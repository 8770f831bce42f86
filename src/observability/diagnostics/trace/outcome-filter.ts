import { transactionLimits } from '../../../protocol/sip/limits.ts';
import type { Hop } from './hop.ts';

/** The filters for the status, the trunk and the time. One request must match all of them. Times are Unix time in ms. */
export interface OutcomeFilter {
  /** Each entry is a status such as `403`, a class such as `5xx`, or `failed`. One of them must match. */
  readonly statuses?: readonly string[];
  readonly trunk?: string;
  readonly sinceMs?: number;
  readonly untilMs?: number;
  /** The time of the query, from which the age of an unanswered request is measured. */
  readonly nowMs: number;
}

/** The part of a trace record that these filters read. */
export interface Outcome {
  /** A value that the INVITEs of one call share; undefined for any other request. */
  readonly call: number | string | undefined;
  readonly isHttp: boolean;
  readonly atMs: number;
  readonly trunk: string | undefined;
  /** The final status, or 0 if there is none. */
  readonly status: number;
  readonly hasRung: boolean;
  /** Whether the request was dropped, or its delivery has failed. */
  readonly isLost: boolean;
}

export function outcomeOf(hop: Hop): Outcome {
  const isHttp = hop.protocol === 'http';
  return {
    call: !isHttp && hop.method === 'INVITE' ? hop.name : undefined,
    isHttp,
    atMs: hop.atMs,
    trunk: hop.trunk,
    status: hop.answer?.status ?? 0,
    hasRung: hop.ringing !== undefined,
    isLost: hop.kind === 'dropped' || hop.failure !== undefined,
  };
}

/**
 * Returns the test for a filter. A call has not failed if another of its attempts went well, as after a failover. With a
 * trunk in the filter, only the attempts on that trunk count.
 *
 * @param others the records that may be further attempts of the same calls
 */
export function outcomeTest(
  filter: OutcomeFilter,
  others: Iterable<Outcome>,
): (outcome: Outcome) => boolean {
  const { statuses, trunk, sinceMs = 0, untilMs = Infinity, nowMs } = filter;
  const isOnTrunk = (outcome: Outcome): boolean =>
    trunk === undefined || outcome.trunk?.toLowerCase() === trunk.toLowerCase();
  const wantsFailed = statuses?.includes('failed') === true;
  const wellCalls = new Set<Outcome['call']>();
  for (const other of wantsFailed ? others : [])
    if (other.call !== undefined && isOnTrunk(other) && verdictOf(other, nowMs) === 'well')
      wellCalls.add(other.call);
  const hasStatus = (outcome: Outcome): boolean => {
    const { status, call, isHttp } = outcome;
    if (statuses === undefined || statuses.includes(String(status))) return true;
    if (statuses.includes(`${Math.floor(status / 100)}xx`)) return true;
    const canFail = isHttp || (call !== undefined && !wellCalls.has(call));
    return wantsFailed && canFail && verdictOf(outcome, nowMs) === 'failed';
  };
  return (outcome) =>
    outcome.atMs >= sinceMs && outcome.atMs <= untilMs && isOnTrunk(outcome) && hasStatus(outcome);
}

/** A redirection or a challenge decides nothing, because the sender repeats its request. A cancelled call has not failed. */
function verdictOf(outcome: Outcome, nowMs: number): 'well' | 'failed' | 'open' {
  const { status, isHttp, isLost, hasRung, atMs } = outcome;
  if (status === 0) {
    const mayBeAnswered = isHttp || hasRung || nowMs - atMs < transactionLimits.timeoutMs;
    return mayBeAnswered && !isLost ? 'well' : 'failed';
  }
  if (status < 300 || status === 487) return 'well';
  return status < 400 || status === 401 || status === 407 ? 'open' : 'failed';
}
