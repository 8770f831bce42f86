/** The settings of an {@link Ejection}. */
export interface EjectionRules {
  /** The number of consecutive failures that ejects a server; 0 disables ejection. */
  readonly failures: number;
  /**
   * The time in ms for which a server gets no requests when it is first ejected. Each further pause is twice as long,
   * up to `maxMs`.
   */
  readonly baseMs: number;
  readonly maxMs: number;
}

/**
 * The terms on which a request is sent to the server.
 *
 * - `normal`: the server is not ejected
 * - `trial`: the single request after a pause, whose outcome decides whether the ejection ends
 * - `last`: the server is ejected, but the request has no other candidate
 */
export type Admission = 'normal' | 'trial' | 'last';

/**
 * The way in which a request or probe failed.
 *
 * - `refused`: the server accepted no connection
 * - `silent`: the server did not respond in time
 * - `broken`: the server closed the connection without a response, or its response was invalid
 * - `status`: the server responded with a status in `health.statuses`
 */
export type EjectionCause = 'refused' | 'silent' | 'broken' | 'status';

/**
 * Is notified when a server is ejected, gets a trial request or recovers. It is called synchronously, before the
 * request that caused the change continues.
 */
export interface EjectionWatcher {
  /** Called when the server is ejected and gets no requests for `pauseMs`, and again for each further pause. */
  ejected(pauseMs: number, isFirst: boolean, cause: EjectionCause): void;
  trial(): void;
  returned(): void;
}

/**
 * The ejection state of one HTTP server, known elsewhere as outlier detection or a circuit breaker.
 *
 * A server that fails several requests in a row is ejected for a pause, and then gets a single trial request. A failed
 * trial doubles the pause. If a trial has no outcome after `maxMs`, for example because its client uploads slowly,
 * another one starts. After a recovery the next pause is half as long as the last one, and it resets to `baseMs` once
 * the server has been healthy for `maxMs`.
 *
 * `HttpHealth` decides which outcomes are failures, and which of them a probe must confirm first.
 *
 * Every request that {@link admit} accepts must end in exactly one call of {@link answered}, {@link failed} or
 * {@link unjudged}. Times are monotonic, in ms; a coarse clock is sufficient.
 */
export class Ejection {
  readonly #config: EjectionRules;
  readonly #watcher: EjectionWatcher;
  #failures = 0;
  #isEjected = false;
  #pauseMs: number;
  /** The time at which the ejected server's current pause, or the wait for its trial request, ends. */
  #untilMs = 0;
  #returnedAtMs = 0;
  #cause: EjectionCause | undefined;
  #sinceMs: number;

  constructor(config: EjectionRules, watcher: EjectionWatcher, nowMs = 0) {
    this.#sinceMs = nowMs;
    this.#config = config;
    this.#watcher = watcher;
    this.#pauseMs = Math.min(config.baseMs, config.maxMs);
  }

  get isEjected(): boolean {
    return this.#isEjected;
  }

  /** The reason for the ejection, according to the latest failure; undefined while the server is not ejected. */
  get cause(): EjectionCause | undefined {
    return this.#cause;
  }

  /** The time of the latest ejection or recovery, or else of the start. */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  /** Whether enough consecutive requests have failed for an ejection. */
  get isFailing(): boolean {
    return this.#config.failures > 0 && this.#failures >= this.#config.failures;
  }

  /**
   * Whether {@link admit} would let the next request through as a trial, which tests if the ejected server works again.
   */
  isTrialDue(nowMs: number): boolean {
    return this.#isEjected && nowMs >= this.#untilMs;
  }

  /**
   * @param isLastAttempt the request has no other candidate, so a server that may fail is better than none
   * @returns undefined if the request is rejected and should be tried at another instance
   */
  admit(nowMs: number, isLastAttempt: boolean): Admission | undefined {
    if (!this.#isEjected) return 'normal';
    if (this.isTrialDue(nowMs)) {
      this.#untilMs = nowMs + this.#config.maxMs;
      this.#watcher.trial();
      return 'trial';
    }
    return isLastAttempt ? 'last' : undefined;
  }

  /** Records the start of a response. A response to a request from before the ejection does not end the ejection. */
  answered(admission: Admission, nowMs: number): void {
    if (!this.#isEjected) {
      this.#failures = 0;
    } else if (admission !== 'normal') {
      this.#isEjected = false;
      this.#failures = 0;
      this.#cause = undefined;
      this.#returnedAtMs = nowMs;
      this.#sinceMs = nowMs;
      this.#watcher.returned();
    }
  }

  /** @param isConclusive false if the failure is only counted, because a probe must confirm it */
  failed(
    admission: Admission,
    nowMs: number,
    cause: EjectionCause = 'refused',
    isConclusive = true,
  ): void {
    if (this.#isEjected) {
      if (admission !== 'normal') this.#cause = cause;
      if (admission === 'trial') this.#pause(this.#pauseMs * 2, nowMs, cause);
      return;
    }
    this.#failures++;
    if (isConclusive && this.isFailing) this.eject(cause, nowMs);
  }

  /** Ejects a server that is in service. */
  eject(cause: EjectionCause, nowMs: number): void {
    const { baseMs, maxMs } = this.#config;
    this.#cause = cause;
    this.#sinceMs = nowMs;
    const isForgotten = nowMs - this.#returnedAtMs >= maxMs;
    this.#pause(isForgotten ? baseMs : Math.max(baseMs, this.#pauseMs / 2), nowMs, cause);
  }

  /** Records that a request ended without revealing whether the server works. */
  unjudged(admission: Admission): void {
    if (admission === 'trial' && this.#isEjected) this.#untilMs = 0;
  }

  #pause(pauseMs: number, nowMs: number, cause: EjectionCause): void {
    const isFirst = !this.#isEjected;
    this.#isEjected = true;
    this.#pauseMs = Math.min(pauseMs, this.#config.maxMs);
    this.#untilMs = nowMs + this.#pauseMs;
    this.#watcher.ejected(this.#pauseMs, isFirst, cause);
  }
}

export interface EjectionReporting {
  readonly config: { readonly host: string; readonly port: number };
  readonly counters: { count(name: string, reason: string): void };
  readonly log: { warn(details: object, message: string): void };
  readonly healthChanged?: () => void;
}

/** Returns a watcher that counts each event and logs each ejection and recovery once. */
export function reportEjection(reporting: EjectionReporting): EjectionWatcher {
  const { config, counters, log, healthChanged } = reporting;
  const { host, port } = config;
  return {
    ejected: (pauseMs, isFirst, cause) => {
      if (!isFirst) return;
      counters.count('http_upstream', 'ejected');
      log.warn(
        { host, port, cause, pauseMs },
        'Upstream HTTP server keeps failing and is ejected until a probe or trial request succeeds; check the server at this host and port',
      );
      healthChanged?.();
    },
    trial: () => counters.count('http_upstream', 'trial'),
    returned: () => {
      counters.count('http_upstream', 'returned');
      log.warn({ host, port }, 'Upstream HTTP server responds: it gets requests again');
      healthChanged?.();
    },
  };
}
