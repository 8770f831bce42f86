import type { UpstreamHttpTimeoutsConfig } from '../../config/config.ts';
import { httpTimeouts } from '../../../protocol/http/limits.ts';

/** The states in which an upstream connection can wait. Each state has its own timeout. */
export type UpstreamActivity = 'connect' | 'response' | 'body' | 'tunnel' | 'idle' | 'login';

/** The current deadline of an upstream connection. The pool's periodic sweep checks it, so it needs no timer. */
export class UpstreamHttpClock {
  readonly #timeouts: UpstreamHttpTimeoutsConfig;
  /** The timeouts of the current request, which its context root may override. */
  #requestTimeouts: UpstreamHttpTimeoutsConfig;
  readonly #time: { nowMs(): number };
  #activity: UpstreamActivity = 'connect';
  #deadlineMs: number;

  /**
   * Starts in the `connect` state.
   * @param time a monotonic clock, which may be coarse
   */
  constructor(timeouts: UpstreamHttpTimeoutsConfig, time: { nowMs(): number }) {
    this.#timeouts = timeouts;
    this.#requestTimeouts = timeouts;
    this.#time = time;
    this.#deadlineMs = time.nowMs() + timeouts.connectMs;
  }

  get activity(): UpstreamActivity {
    return this.#activity;
  }

  /** Whether the deadline has passed. */
  get isOver(): boolean {
    return this.#time.nowMs() >= this.#deadlineMs;
  }

  /** Starts to wait for the response to a request. */
  beginRequest(timeouts: UpstreamHttpTimeoutsConfig | undefined): void {
    this.#requestTimeouts = timeouts ?? this.#timeouts;
    this.wait('response');
  }

  /** Enters a state and starts its timeout. */
  wait(activity: UpstreamActivity): void {
    this.#activity = activity;
    this.#deadlineMs = this.#time.nowMs() + this.#timeoutMs(activity);
  }

  /** Restarts the current timeout after progress. */
  restart(): void {
    this.wait(this.#activity);
  }

  #timeoutMs(activity: UpstreamActivity): number {
    switch (activity) {
      case 'connect':
        return this.#timeouts.connectMs;
      case 'response':
        return this.#requestTimeouts.responseMs;
      case 'body':
        return this.#requestTimeouts.bodyMs;
      case 'tunnel':
        // A tunnel has no timeout here, because the ingress peer enforces its idle timeout.
        return Infinity;
      case 'idle':
        return this.#timeouts.idleMs;
      case 'login':
        // An authenticated connection closes together with its client's connection, so it uses the client idle timeout.
        return httpTimeouts.idleMs;
    }
  }
}
