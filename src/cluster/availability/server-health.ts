import type { Health, Unavailability } from '../../base/health.ts';
import { healthLimits } from './limits.ts';

/** The settings of {@link ServerHealth}, from the `health` section of the configuration. */
export interface HealthRules {
  /** The interval in ms between OPTIONS probes while the server is not up. */
  readonly probeMs: number;
  /**
   * The number of unanswered requests after which the server counts as silent, provided that it has sent nothing for at
   * least `silentMs`. 0 disables the check.
   */
  readonly silentRequests: number;
  readonly silentMs: number;
  /** The silence after which the server is gone, even if its host responds. */
  readonly pauseMs: number;
  /** The final statuses with which the server signals that it wants no new calls. */
  readonly statuses: readonly number[];
  /** Whether the server is also probed while it is up. */
  readonly probeUp?: boolean | undefined;
}

/** The reason why a server is not up: a transport error, no response, or a status in `health.statuses`. */
export type HealthCause = 'refused' | 'silent' | 'status';

/**
 * Receives each change of health.
 * @param cause undefined if the server is up again
 */
export type HealthWatcher = (health: Health, cause: HealthCause | undefined) => void;

/**
 * Tracks the health of one SIP server from its traffic and from OPTIONS probes. An `avoided` server gets no new
 * sessions, and the sessions of a `gone` server fail over.
 *
 * A transport error makes the server `gone` at once. Silence that a probe confirms makes it `avoided`, and `gone` if
 * the silence lasts, which takes longer while its host responds. Any message from the server clears a transport error or silence.
 *
 * A status in `health.statuses` makes the server `avoided` if it is the response to a probe, or if the server has
 * stopped accepting sessions altogether. That lasts until a probe succeeds. A server that rejects only some callees
 * stays up.
 *
 * Only {@link tick} reads the time, so that a message costs no clock call. Times are monotonic, in ms.
 */
export class ServerHealth {
  readonly #rules: HealthRules;
  readonly #changed: HealthWatcher;
  #health: Health = 'up';
  #cause: HealthCause | undefined;
  #nowMs: number;
  /** The number of requests sent since the last message from the server. */
  #unanswered = 0;
  /** The time of the first tick that saw an unanswered request; 0 if there is none. */
  #silentSinceMs = 0;
  #avoidedSinceMs = 0;
  /** Whether the server's host has responded during the present silence. */
  isHostUp = false;
  /** Whether the host has ignored a TCP connection while its server was responding, so that its silence proves nothing. */
  isHostFiltered = false;
  #probedAtMs = -Infinity;
  /** The time of the first probe since the last message from the server. */
  #confirmingSinceMs = Infinity;
  #isRefusing = false;
  #hasRefusedProbe = false;
  /** Whether the server has responded with a status in `health.statuses` and has not been probed since. */
  #needsProbe = false;
  /**
   * The number of callees that the server has rejected in a row with a status in `health.statuses`. A successful probe does not reset it, so
   * one more such response is then enough to stop new sessions again.
   */
  #statuses = 0;
  readonly #callees = new Set<string>();
  /** Decaying counts of the calls since the first rejection, without the current series and those that were a failure. */
  readonly #lately = { rejected: 0, accepted: 0 };
  /**
   * The time for which successful probes are ignored after a series of responses with a status in `health.statuses`. It
   * doubles until a request succeeds.
   */
  #statusPauseMs = 0;
  #statusUntilMs = 0;
  #firstStatusAtMs = 0;

  /** @param isUnproven the server counts as gone until it has responded */
  constructor(rules: HealthRules, nowMs: number, changed: HealthWatcher, isUnproven = false) {
    this.#rules = rules;
    this.#nowMs = nowMs;
    this.#changed = changed;
    if (!isUnproven) return;
    this.#health = 'gone';
    this.#cause = 'refused';
  }

  get health(): Health {
    return this.#health;
  }

  /** The server's health and the reason why it should get no new sessions; undefined while the server is up. */
  get unavailability(): Unavailability | undefined {
    const health = this.#health;
    return health === 'up' ? undefined : { health, cause: `sip-${this.#cause ?? 'refused'}` };
  }

  /**
   * Whether the last message to the server failed with a transport error. Sending is then pointless until a probe gets
   * through.
   */
  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  /** Whether the server is silent, and its host has stopped responding too. */
  get isHostSilent(): boolean {
    if (this.#cause !== 'silent' || this.isHostUp || this.isHostFiltered) return false;
    return this.#nowMs - this.#avoidedSinceMs >= healthLimits.hostResponseMs;
  }

  /** Records a request to the server. Do not call this for an ACK, which gets no response. */
  asked(): void {
    this.#unanswered++;
  }

  /** Records any message from the server. */
  heard(): void {
    this.#endSilence();
    if (this.#health !== 'up' && this.#cause !== 'status') this.#become('up', undefined);
  }

  /** Records a transport error: a closed port, a refused connection or an unresolvable address. */
  refused(): void {
    this.#hasRefusedProbe = true;
    this.#become('gone', 'refused');
    this.#isRefusing = true;
  }

  /**
   * Records a new connection to the server. This clears a transport error. A silent server stays silent, because the
   * kernel also accepts connections for a hung process.
   */
  connected(): void {
    if (this.#cause === 'refused') this.#become('up', undefined);
  }

  /** Whether {@link answered} needs to be called for this status. For most responses it does not. */
  needsStatus(status: number): boolean {
    return (
      this.#statuses > 0 || this.#lately.rejected > 0.1 || this.#rules.statuses.includes(status)
    );
  }

  /**
   * Records a final response to an initial request. In-dialog requests do not count, because a server that rejects new
   * calls still serves them.
   *
   * @param callee the URI in To
   * @param isPassedOn whether the server seems to have tried the callee
   */
  answered(status: number, callee: string, isPassedOn = false): void {
    if (!this.#rules.statuses.includes(status)) {
      // A server may authenticate a request before it rejects it, so a challenge proves nothing.
      if (status !== 401 && status !== 407) this.#endSeries();
      return;
    }
    this.#needsProbe = true;
    if (this.#statuses === 0) this.#firstStatusAtMs = this.#nowMs;
    if (!this.#callees.has(callee)) this.#statuses += isPassedOn ? healthLimits.passedOnWeight : 1;
    if (this.#callees.size < healthLimits.calleesRemembered) this.#callees.add(callee);
    if (this.#health !== 'up' || !this.#isSeriesUnusual()) return;
    const pauseMs = Math.max(this.#rules.probeMs, this.#statusPauseMs * 2);
    this.#statusPauseMs = Math.min(pauseMs, healthLimits.statusPauseMsMax);
    this.#statusUntilMs = this.#nowMs + this.#statusPauseMs;
    this.#become('avoided', 'status');
  }

  /** Records a final response to a probe. */
  probeAnswered(status: number): void {
    this.#needsProbe = false;
    if (this.#rules.statuses.includes(status)) {
      this.#endSilence();
      this.#become('avoided', 'status');
      return;
    }
    this.heard();
    if (this.#nowMs >= this.#statusUntilMs) this.#become('up', undefined);
  }

  /**
   * Checks whether the server has left requests unanswered for too long. Call this every `healthLimits.tickMs`.
   * @returns whether to send an OPTIONS probe, which counts as a request
   */
  tick(nowMs: number): boolean {
    this.#nowMs = nowMs;
    if (this.#unanswered > 0 && this.#silentSinceMs === 0) this.#silentSinceMs = nowMs;
    const silentMs = this.#silentSinceMs === 0 ? 0 : nowMs - this.#silentSinceMs;
    this.#judgeSilence(silentMs);
    if (!this.#isProbeDue(silentMs)) return false;
    this.#probedAtMs = nowMs;
    this.#confirmingSinceMs = Math.min(this.#confirmingSinceMs, nowMs);
    if (!this.#hasRefusedProbe) this.#isRefusing = false;
    this.#hasRefusedProbe = false;
    return true;
  }

  #endSeries(): void {
    const ended = this.#statusPauseMs === 0 && this.#health === 'up' ? this.#statuses : 0;
    const lately = this.#lately;
    lately.rejected = lately.rejected * healthLimits.seriesDecay + ended;
    lately.accepted = lately.accepted * healthLimits.seriesDecay + 1;
    this.#statuses = 0;
    this.#callees.clear();
    this.#statusPauseMs = 0;
    this.#needsProbe = false;
  }

  #isSeriesUnusual(): boolean {
    if (this.#nowMs - this.#firstStatusAtMs < healthLimits.rejectingMsMin) return false;
    if (this.#statuses <= healthLimits.statusesInRowMax) return false;
    const { rejected, accepted } = this.#lately;
    const probability = (rejected / Math.max(1, rejected + accepted)) ** this.#statuses;
    return probability <= healthLimits.seriesProbabilityMax;
  }

  #isProbeDue(silentMs: number): boolean {
    const { probeMs, probeUp, silentMs: leastMs } = this.#rules;
    const sinceMs = this.#nowMs - this.#probedAtMs;
    if (this.#health !== 'up') return sinceMs >= probeMs;
    // A healthy server may send nothing until the callee rings, so only an unanswered probe proves that it hangs.
    const isSuspect = this.#hasManyUnanswered && silentMs >= leastMs - healthLimits.confirmationMs;
    if (isSuspect && silentMs > 0 && this.#confirmingSinceMs === Infinity) return true;
    // At low traffic, the probes have to supply most of the unanswered requests.
    if (silentMs >= probeMs) return sinceMs >= probeMs / 2;
    return (this.#needsProbe || probeUp === true) && sinceMs >= probeMs;
  }

  get #hasManyUnanswered(): boolean {
    const { silentRequests } = this.#rules;
    return silentRequests > 0 && this.#unanswered >= silentRequests;
  }

  #endSilence(): void {
    this.#unanswered = 0;
    this.#silentSinceMs = 0;
    this.#confirmingSinceMs = Infinity;
  }

  #judgeSilence(silentMs: number): void {
    const isConfirmed = this.#nowMs - this.#confirmingSinceMs >= healthLimits.confirmationMs;
    if (!this.#hasManyUnanswered || !isConfirmed) return;
    if (silentMs < this.#rules.silentMs || this.#health === 'gone') return;
    if (this.#cause !== 'silent') {
      this.#avoidedSinceMs = this.#nowMs;
      this.isHostUp = false;
      this.#become('avoided', 'silent');
    } else if (this.#hasWaitedEnough(silentMs)) this.#become('gone', 'silent');
  }

  /** A high `silentMs` or `probeMs` delays the suspicion, which must not use up the default wait. */
  #hasWaitedEnough(silentMs: number): boolean {
    const isLong = this.#nowMs - this.#avoidedSinceMs >= healthLimits.silentGoneMs;
    if (silentMs < this.#rules.pauseMs) return isLong && this.isHostSilent;
    return isLong || this.#rules.pauseMs < healthLimits.pauseMsMax;
  }

  #become(health: Health, cause: HealthCause | undefined): void {
    if (this.#health === health && this.#cause === cause) return;
    this.#isRefusing = false;
    this.#health = health;
    this.#cause = cause;
    this.#changed(health, cause);
  }
}
