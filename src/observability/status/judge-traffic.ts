import { durationText, responseTimeText } from '../../base/time-text.ts';
import { overviewLimits } from './limits.ts';
import type { TrafficRow } from './report.ts';
import { outcomeOf, requestKinds, type Outcome, type RequestKind, type Tally } from './tally.ts';

/*
 * Finds the failures that health checks miss: a server can answer every probe and still reject every call, or respond
 * slowly. The thresholds leave room for ordinary traffic, in which callees are busy, callers hang up or dial wrong
 * numbers, and most requests are challenged first.
 */

/** The recent requests to one instance or to a pool, as one process or the whole cluster has seen them. */
export interface JudgedLoad {
  readonly tallies: Readonly<Record<TrafficRow[1], Tally>>;
  readonly isThrottled: boolean;
  /** The number of failures in each tally that another problem explains. They do not count toward the thresholds. */
  readonly explained?: Readonly<Partial<Record<TrafficRow[1], number>>>;
}

/** A share of failed requests that needs attention. */
export interface Failure {
  readonly text: string;
  /** The tally that shows it, and the outcomes that count as failed there. */
  readonly tally: TrafficRow[1];
  readonly outcomes: readonly Outcome[];
}

const { judgedRequestsMin, judgedResponsesMin, failedRatio, rejectedRatio } = overviewLimits;

const nouns = { calls: 'calls', sip: 'SIP requests', http: 'HTTP requests' } as const;

const responses = {
  calls: 'first responses to INVITEs',
  sip: 'SIP responses',
  http: 'HTTP responses',
} as const;

const reasonPhrases: Readonly<Record<number, string>> = {
  403: 'Forbidden',
  404: 'Not Found',
  408: 'Request Timeout',
  480: 'Temporarily Unavailable',
  488: 'Not Acceptable Here',
  500: 'Server Internal Error',
  502: 'Bad Gateway',
  503: 'Service Unavailable',
  504: 'Timeout',
  603: 'Decline',
};

export function statusText(status: number): string {
  return `${status} ${reasonPhrases[status] ?? ''}`.trimEnd();
}

/** Describes how requests are failing, or returns undefined if the share of failures is ordinary. */
export function failureOf(load: JudgedLoad): Failure | undefined {
  const isBusy = attemptsOf('calls', load.tallies.calls) >= judgedRequestsMin;
  const calls = isBusy ? 'calls' : 'earlier-calls';
  return (
    excess(load, calls, ['failed', 'rejected', 'unanswered'], rejectedRatio) ??
    excess(load, calls, ['failed'], failedRatio) ??
    excess(load, 'sip', ['failed'], failedRatio) ??
    excess(load, 'http', ['failed'], failedRatio)
  );
}

/** Describes a share of failures that is too small for {@link failureOf}, but large enough to need attention. */
export function lesserFailureOf(load: JudgedLoad): Failure | undefined {
  return requestKinds
    .map((kind) => excess(load, kind, ['failed'], overviewLimits.manyErrorsRatio))
    .find((failure) => failure !== undefined);
}

function attemptsOf(kind: RequestKind, tally: Tally): number {
  return tally.requests - tally.countOf(kind, 'repeated');
}

function excess(
  load: JudgedLoad,
  name: TrafficRow[1],
  outcomes: readonly Outcome[],
  ratio: number,
): Failure | undefined {
  const tally = load.tallies[name];
  const kind = name === 'earlier-calls' ? 'calls' : name;
  const periodMs = kind === name ? overviewLimits.windowMs : overviewLimits.longWindowMs;
  const attempts = attemptsOf(kind, tally);
  const bad = tally.countOf(kind, ...outcomes);
  const unexplained = bad - (load.explained?.[name] ?? 0);
  if (
    unexplained < Math.max(judgedRequestsMin / 2, attempts * ratio) ||
    attempts < judgedRequestsMin
  )
    return undefined;
  const [status, count] = [...tally.statuses]
    .filter(([each]) => outcomes.includes(outcomeOf(kind, each)))
    .reduce((most, each) => (each[1] > most[1] ? each : most));
  const amount = `${bad === attempts ? 'all' : `${bad} of`} ${attempts} ${nouns[kind]}`;
  const mostly = count < bad ? 'mostly ' : '';
  const result =
    status === 0
      ? `${mostly}got no response`
      : `were rejected, ${mostly}with ${statusText(status)}`;
  const text = `${amount} in the last ${durationText(periodMs)} ${result}`;
  return { text, tally: name, outcomes };
}

/**
 * Describes how an instance is slow, or returns undefined if it is not. HTTP has no absolute limit, because a long poll
 * or a report is slow on purpose. INVITEs have none either, because a stateless proxy sends no 100 Trying (RFC 3261
 * section 16.11).
 *
 * @param pool the load of the instance's whole pool
 */
export function slownessOf(load: JudgedLoad, pool: JudgedLoad): string | undefined {
  for (const kind of ['sip', 'http', 'calls'] as const) {
    const { timed, slow, totalMs, meanMs = 0 } = load.tallies[kind];
    if (timed < judgedResponsesMin || slow * 2 <= timed) continue;
    const ignored = kind === 'http' ? excessErrors(load.tallies.http, pool.tallies.http) : 0;
    const others = pool.tallies[kind].timed - timed - ignored;
    const othersMs = Math.max(0, pool.tallies[kind].totalMs - totalMs) / others;
    const text = `its ${responses[kind]} take ${responseTimeText(meanMs)}`;
    if (others >= judgedResponsesMin && meanMs >= othersMs * overviewLimits.slowFactor)
      return `${text}, against ${responseTimeText(othersMs)} at the other instances`;
    if (kind === 'sip' && meanMs >= overviewLimits.slowSipMs) return text;
  }
  return load.isThrottled ? 'it responds late, so overload control limits its requests' : undefined;
}

/**
 * Returns how many more error responses the rest of a pool has sent than the instance's own error rate explains. They
 * are no measure of speed, because a server that fails at once would make every healthy one look slow.
 */
function excessErrors(own: Tally, pool: Tally): number {
  const expected = (errorResponses(own) / own.timed) * pool.timed;
  return Math.max(0, errorResponses(pool) - expected);
}

function errorResponses({ statuses }: Tally): number {
  return [...statuses].reduce((sum, [status, count]) => (status === 0 ? sum : sum + count), 0);
}
