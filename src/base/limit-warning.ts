import { warningLimits } from './limits.ts';
import type { Log } from './log.ts';

/** Logs that a limit is reached, at most once in `warningLimits.limitWarningMs` for each message. */
export class LimitWarning {
  readonly #log: Log<'warn'>;
  readonly #nowMs: () => number;
  /** The map is bounded, because messages are literals in the code. */
  readonly #warnedAtMs = new Map<string, number>();

  constructor(log: Log<'warn'>, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  warn(details: object, message: string): void {
    const nowMs = this.#nowMs();
    if (nowMs - (this.#warnedAtMs.get(message) ?? -Infinity) < warningLimits.limitWarningMs) return;
    this.#warnedAtMs.set(message, nowMs);
    this.#log.warn(details, message);
  }
}
