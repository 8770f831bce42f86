import { parseStatusRanges, type StatusRanges } from '../../base/status-ranges.ts';
import type { Admission, Ejection, EjectionCause } from './ejection.ts';
import { healthLimits } from './limits.ts';
import { ProbePace, type Quota } from './probe-pace.ts';

/*
 * Decides when an HTTP server is probed, and whether a failure ejects it.
 *
 * A failed request may be the fault of its client: a server can drop the connection for an unknown WebSocket path, or
 * return 503 for one URL. A series of failures therefore only makes the server suspect, and a probe decides. No probe
 * is needed if the server refuses connections. A server that passes the probe, but fails many different clients and
 * serves none, only gets no new sessions.
 *
 * With a `path`, a server that is up is probed too (an active check). That path may be mistyped or need a login, which
 * must not eject healthy servers. So a 4xx fails only if the page is known to exist, and never if it only rejects the
 * prober. All times are monotonic, in ms.
 */

/** The keys of the `health` section that apply to HTTP servers. */
export interface HttpHealthRules {
  readonly probeMs: number;
  readonly probeUp?: boolean | undefined;
  readonly path?: string;
  readonly host?: string;
  readonly port?: number;
  readonly statuses: readonly number[];
  readonly expectedStatuses?: StatusRanges;
  readonly drainStatuses?: StatusRanges;
  readonly timeoutMs: number;
  readonly rise: number;
  readonly fall?: number;
}

/** The outcome of a request or probe. An `unjudged` one reveals nothing about the server. */
export type Verdict = 'answered' | 'unjudged' | EjectionCause;

/** A login, a firewall or a rate limit rejects the prober with these statuses, whatever the server's health is. */
const proberRejections: ReadonlySet<number> = new Set([401, 403, 407, 429]);

function includes(ranges: StatusRanges, status: number): boolean {
  return parseStatusRanges(ranges).some(([from, to]) => status >= from && status <= to);
}

/** A redirect does not show that a page exists, because a maintenance page may redirect every path. */
function isSuccess(status: number): boolean {
  return status >= 200 && status < 300;
}

/** The active and passive health check of one HTTP server. It drives the server's {@link Ejection}. */
export class HttpHealth {
  /** A reload replaces the rules and keeps the state. */
  rules: HttpHealthRules;
  readonly #others: () => readonly HttpHealth[];
  /** The page that has last responded with 2xx. */
  #foundPage: string | undefined;
  readonly #ejection: Ejection;
  readonly #pace = new ProbePace();
  /** The clients whose requests have failed since the last good response. */
  readonly #failedClients = new Set<string>();
  /** The start of the current series of failed requests; undefined if the last request succeeded. */
  #failingSinceMs: number | undefined;
  /** The cause of the latest failed request, unless a probe has checked the server since. */
  #unconfirmed: EjectionCause | undefined;
  #probedAtMs = -Infinity;
  /** The number of probes that have failed since the server last passed its check. */
  #failedProbes = 0;
  /** The number of consecutive probes that timed out while the server responded to nothing else either. */
  #hungProbes = 0;
  /** The number of consecutive probes that have passed during the current ejection. */
  #passedProbes = 0;
  #hasEverPassed = false;
  /** The status of the latest probe; 0 if it has had no response. */
  #pageStatus = 0;
  /** The status of the latest probe that passed. A failed probe does not end a drain. */
  #passedStatus = 0;
  #servedAtMs = -Infinity;
  #returnedByProbeAtMs = -Infinity;
  /** Whether a probe ended the last ejection and the server then failed its clients again, without serving any. */
  #isProbeMisleading = false;

  /** @param others returns the checks of the pool's other servers, as far as this peer probes them */
  constructor(
    rules: HttpHealthRules,
    ejection: Ejection,
    others: () => readonly HttpHealth[] = () => [],
  ) {
    this.rules = rules;
    this.#ejection = ejection;
    this.#others = others;
  }

  /** Whether another server has the page now. Without another one, this server must once have had it. */
  get #isPageKnown(): boolean {
    const hasPage = (it: HttpHealth): boolean => it.#foundPage === this.#page;
    const others = this.#others();
    if (others.length === 0) return hasPage(this);
    return others.some((it) => hasPage(it) && isSuccess(it.#pageStatus));
  }

  get #page(): string {
    const { host, port, path } = this.rules;
    return [host, port, path].join(' ');
  }

  /** Whether a `path` alone turns the active check on. */
  get #isImplied(): boolean {
    return this.rules.path !== undefined && this.rules.probeUp === undefined;
  }

  /**
   * SIP shares `probeUp`, so it applies to HTTP only together with a key that describes an HTTP probe. Otherwise a
   * configuration that was written for SIP would judge its HTTP servers by a page that nobody chose. `drainStatuses`
   * needs no `probeUp`, because only an active check can find a drain. An implied check judges only the page's
   * statuses, because the page alone may be slow, a server may close the connection for an unknown path, and `port` may be wrong.
   */
  get #isActive(): boolean {
    const { probeUp, path, host, port, expectedStatuses, drainStatuses } = this.rules;
    if ([drainStatuses ?? []].flat().length > 0) return true;
    if (this.#isImplied) return this.#pageStatus > 0;
    return probeUp === true && (path ?? host ?? port ?? expectedStatuses) !== undefined;
  }

  /**
   * Whether all requests fail over, and a probe has confirmed the failure. A server that is ejected for a status is not
   * down, because it keeps the routing keys that are in use there.
   */
  get isDown(): boolean {
    const { isEjected, cause } = this.#ejection;
    return isEjected && cause !== 'status' && this.#failedProbes > 0;
  }

  /** Whether only the requests of clients have ejected the server. A healthy server may fail at the one URL that they poll. */
  get isOnlyAvoided(): boolean {
    const { isEjected, cause } = this.#ejection;
    return isEjected && cause !== 'refused' && this.#failedProbes === 0 && !this.#isPageHidden;
  }

  /** Whether client requests must test an ejected server, because a rate limit hides whether its page works again. */
  get #isPageHidden(): boolean {
    return this.#ejection.cause === 'status' && this.#meansLimit(this.#pageStatus);
  }

  #meansLimit(status: number): boolean {
    const { expectedStatuses, statuses } = this.rules;
    if (status !== 429 || expectedStatuses !== undefined) return false;
    return !statuses.includes(status) && !this.meansDrain(status);
  }

  /** Whether the server's health page asks for no new sessions. */
  get isDraining(): boolean {
    return this.meansDrain(this.#passedStatus);
  }

  meansDrain(status: number): boolean {
    const { drainStatuses } = this.rules;
    return drainStatuses !== undefined && includes(drainStatuses, status);
  }

  /** Whether the server serves its clients, while the page of an implied check does not respond. */
  get lacksPage(): boolean {
    const isServing = this.#servedAtMs > -Infinity && !this.#ejection.isEjected;
    return this.#isImplied && !this.#isActive && isServing;
  }

  /** Whether the operator has described the probe, but left open which statuses it may get. */
  get lacksExpectedStatuses(): boolean {
    const { path, host, port, expectedStatuses } = this.rules;
    return (path ?? host ?? port) !== undefined && expectedStatuses === undefined;
  }

  /**
   * Judges the status of a response. SIP shares `statuses`, and its 404 or 480 says nothing about an HTTP server, so a
   * status below 500 counts only in the response to a probe of a configured `path`. For a probe, `expectedStatuses`
   * replaces `statuses` and the default for a configured `path`.
   */
  verdictOf(status: number, isProbe: boolean): Verdict {
    const { path, expectedStatuses } = this.rules;
    if (isProbe && this.meansDrain(status)) return 'answered';
    if (isProbe && expectedStatuses !== undefined)
      return includes(expectedStatuses, status) ? 'answered' : 'status';
    return this.#verdictByDefault(status, isProbe && path !== undefined);
  }

  #verdictByDefault(status: number, isOfPage: boolean): Verdict {
    if (!isOfPage && status < 500) return 'answered';
    const isStrict = isOfPage || this.#isPageHidden;
    return this.rules.statuses.includes(status) || (isStrict && this.#failsByDefault(status))
      ? 'status'
      : 'answered';
  }

  /** A gRPC server without the health service responds with 501, which is as much a mistake of the probe as a 404. */
  #failsByDefault(status: number): boolean {
    if (proberRejections.has(status)) return false;
    return (status >= 500 && status !== 501) || (status >= 400 && this.#isPageKnown);
  }

  /**
   * Judges the result of a gRPC health call, given as an HTTP status. SERVING (200) passes and NOT_SERVING (503) fails
   * whatever the lists of statuses contain, unless they make it a drain.
   */
  verdictOfGrpcProbe(status: number): Verdict {
    if (status === 200 || this.meansDrain(status)) return 'answered';
    return status === 503 ? 'status' : this.verdictOf(status, true);
  }

  /** Records a good response to a client's request. */
  served(admission: Admission, nowMs: number): void {
    this.#servedAtMs = nowMs;
    this.#hungProbes = 0;
    if (this.#failedProbes > 0 && !this.#isActive) this.#failedProbes = 0;
    if (this.#failingSinceMs !== undefined) this.#endSeries();
    // A server that fails its active check may still serve pages, for example while it shuts down.
    if (admission !== 'normal' && this.#failedProbes > 0) this.#ejection.unjudged(admission);
    else this.#ejection.answered(admission, nowMs);
  }

  /**
   * Records a failed request of a client.
   * @param client the client's address; undefined if many clients may fail in this way at a healthy server
   */
  failed(admission: Admission, cause: EjectionCause, nowMs: number, client?: string): void {
    const ejection = this.#ejection;
    if (ejection.isEjected) return ejection.failed(admission, nowMs, cause);
    this.#passedProbes = 0;
    this.#failingSinceMs ??= nowMs;
    this.#unconfirmed = cause;
    const clients = this.#failedClients;
    if (client !== undefined && clients.size < healthLimits.httpFailedClients) clients.add(client);
    const isWidespread = clients.size >= healthLimits.httpFailedClients && this.#hasLasted(nowMs);
    this.#isProbeMisleading = isWidespread && this.#returnedByProbeAtMs > this.#servedAtMs;
    ejection.failed(admission, nowMs, cause, cause === 'refused' || isWidespread);
  }

  /** Returns whether to send a probe now. Call it periodically while no probe is running. */
  startsProbe(nowMs: number): boolean {
    const isDue = this.#isProbeDue(nowMs);
    if (isDue) this.#probedAtMs = nowMs;
    return isDue;
  }

  /** Records the response to a probe, which may reveal a rate limit. */
  probeResponded(status: number, quota: Quota | undefined, nowMs: number): void {
    this.#pace.responded(this.#meansLimit(status), quota, this.rules.probeMs, nowMs);
  }

  /** Records the outcome of the latest probe. */
  probed(admission: Admission, verdict: Verdict, nowMs: number, status = 0): void {
    const ejection = this.#ejection;
    if (verdict === 'unjudged') return ejection.unjudged(admission);
    this.#pageStatus = status;
    if (isSuccess(status)) this.#foundPage = this.#page;
    if (this.#isPageHidden) {
      this.#failedProbes = 0;
      return ejection.unjudged(admission);
    }
    if (verdict === 'answered') return this.#passed(admission, nowMs, status);
    const hasHung = verdict === 'silent' && this.#servedAtMs < this.#probedAtMs;
    this.#hungProbes = hasHung ? this.#hungProbes + 1 : 0;
    this.#failedProbes++;
    this.#passedProbes = 0;
    this.#isProbeMisleading = false;
    if (ejection.isEjected) return ejection.failed(admission, nowMs, verdict);
    if (this.#isSuspect(nowMs) || this.#failsActiveCheck(verdict)) ejection.eject(verdict, nowMs);
  }

  #failsActiveCheck(cause: EjectionCause): boolean {
    if (!this.#isActive) return false;
    // A server that is still starting gets no tolerance. A timeout may instead mean that this peer has just started.
    if (!this.#hasEverPassed && cause !== 'silent') return true;
    const { fall } = this.rules;
    if (fall === undefined && this.#hungProbes >= healthLimits.httpHungProbes) return true;
    return this.#failedProbes >= (fall ?? healthLimits.httpProbeFailures);
  }

  #passed(admission: Admission, nowMs: number, status: number): void {
    // A probe that began before the ejection does not end it.
    const isTrial = this.#ejection.isEjected && admission !== 'normal';
    this.#hasEverPassed = true;
    if (!this.#meansLimit(status)) this.#passedStatus = status;
    this.#hungProbes = 0;
    this.#unconfirmed = undefined;
    if (this.#awaitsClientTrial(nowMs)) return this.#ejection.unjudged(admission);
    if (isTrial && ++this.#passedProbes < this.rules.rise) return;
    this.#failedProbes = 0;
    if (!isTrial) return;
    this.#endSeries();
    this.#returnedByProbeAtMs = nowMs;
    this.#ejection.answered(admission, nowMs);
  }

  #isProbeDue(nowMs: number): boolean {
    const ejection = this.#ejection;
    const sinceMs = nowMs - this.#probedAtMs;
    const { probeMs } = this.rules;
    const pacedMs = Math.max(probeMs, this.#pace.intervalMs);
    if (!ejection.isEjected) {
      if (this.#isSuspect(nowMs)) return sinceMs >= probeMs;
      const isWanted = this.#isImplied || this.#isActive;
      const isInDoubt = this.#isActive && this.#failedProbes > 0;
      return isWanted && sinceMs >= (isInDoubt ? probeMs : pacedMs);
    }
    if (this.#isPageHidden || this.#awaitsClientTrial(nowMs)) return sinceMs >= pacedMs;
    // A server that does not respond counts no probes against its limit.
    return sinceMs >= (this.#pageStatus > 0 ? pacedMs : probeMs) || ejection.isTrialDue(nowMs);
  }

  /** Whether a passed probe does not end the ejection. The server may get no client's request, so that lasts only a while. */
  #awaitsClientTrial(nowMs: number): boolean {
    const { isEjected, sinceMs } = this.#ejection;
    return isEjected && this.#isProbeMisleading && nowMs - sinceMs < healthLimits.statusPauseMsMax;
  }

  #isSuspect(nowMs: number): boolean {
    return this.#unconfirmed !== undefined && this.#ejection.isFailing && this.#hasLasted(nowMs);
  }

  /** A short series of statuses indicates a moment of overload, which an ejection would only pass on to other servers. */
  #hasLasted(nowMs: number): boolean {
    const lastedMs = nowMs - (this.#failingSinceMs ?? nowMs);
    return this.#unconfirmed !== 'status' || lastedMs >= healthLimits.rejectingMsMin;
  }

  #endSeries(): void {
    this.#failingSinceMs = undefined;
    this.#unconfirmed = undefined;
    this.#failedClients.clear();
  }
}
