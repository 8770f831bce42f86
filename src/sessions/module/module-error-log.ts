import type { Counters } from '../../base/counters.ts';
import { applicationLimits } from './limits.ts';
import type { Subject, Visit } from './visit.ts';

type Write = (line: string, about: Visit | Subject | undefined) => void;

/** Logs the errors of a module at a limited rate, because a faulty module can fail on every request. */
export class ModuleErrorLog {
  readonly #write: Write;
  readonly #counters: Counters;
  readonly #nowMs: () => number;
  #windowEndMs = -Infinity;
  #linesInWindow = 0;
  /** The number of errors that the rate limit has kept out of the log since the last logged one. */
  #skipped = 0;

  /** @param nowMs a monotonic clock */
  constructor(write: Write, counters: Counters, nowMs: () => number) {
    this.#write = write;
    this.#counters = counters;
    this.#nowMs = nowMs;
  }

  /**
   * @param error any value that the module threw or rejected with
   * @param about is needed only outside the asynchronous context of the handler
   */
  report(summary: string, error: unknown, about?: Visit | Subject): void {
    const nowMs = this.#nowMs();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + applicationLimits.errorLogWindowMs;
      this.#linesInWindow = 0;
    }
    if (this.#linesInWindow >= applicationLimits.errorLogLinesMax) {
      this.#skipped++;
      this.#counters.count('module_log_drops', 'rate-limit');
      return;
    }
    const skipped = this.#skipped === 0 ? '' : ` (${this.#skipped} earlier errors were not logged)`;
    this.#linesInWindow++;
    this.#skipped = 0;
    this.#write(`${summary}${skipped}: ${errorText(error)}`, about);
  }
}

/**
 * Returns the stack traces of an error and its causes. Its other members are left out, because those of HTTP clients
 * hold credentials. Never throws, although a module can throw values whose conversion to text fails.
 */
export function errorText(error: unknown, seen = new Set<unknown>()): string {
  try {
    if (!(error instanceof Error)) return String(error);
    const { stack, message, cause } = error;
    seen.add(error);
    const own = stack ?? message;
    return cause instanceof Error && !seen.has(cause)
      ? `${own}\nCaused by: ${errorText(cause, seen)}`
      : own;
  } catch {
    return 'the thrown value cannot be printed';
  }
}
