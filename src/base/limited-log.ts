import { warningLimits } from './limits.ts';
import type { Log } from './log.ts';

interface Kind {
  second: number;
  lines: number;
  leftOut: number;
}

/**
 * A rate-limited logger. Each warning or error message is written at most `warningLimits.logLinesPerSecond` times per
 * second, and the next line that is written reports the number of suppressed ones.
 */
export class LimitedLog implements Log<'info' | 'warn' | 'error'> {
  readonly #log: Log<'info' | 'warn' | 'error'>;
  readonly #nowMs: () => number;
  /** The rate state per message text. The map is bounded, because messages are literals in the code. */
  readonly #kinds = new Map<string, Kind>();

  constructor(log: Log<'info' | 'warn' | 'error'>, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  info(details: object, message: string): void {
    this.#log.info(details, message);
  }

  warn(details: object, message: string): void {
    const kind = this.#admitted(message);
    if (kind !== undefined) this.#log.warn(withLeftOut(details, kind), message);
  }

  error(details: object, message: string): void {
    const kind = this.#admitted(message);
    if (kind !== undefined) this.#log.error(withLeftOut(details, kind), message);
  }

  #admitted(message: string): Kind | undefined {
    let kind = this.#kinds.get(message);
    if (kind === undefined) {
      kind = { second: 0, lines: 0, leftOut: 0 };
      this.#kinds.set(message, kind);
    }
    const second = Math.floor(this.#nowMs() / 1_000);
    if (second !== kind.second) {
      kind.second = second;
      kind.lines = 0;
    }
    if (kind.lines >= warningLimits.logLinesPerSecond) {
      kind.leftOut++;
      return undefined;
    }
    kind.lines++;
    return kind;
  }
}

function withLeftOut(details: object, kind: Kind): object {
  if (kind.leftOut === 0) return details;
  const { leftOut } = kind;
  kind.leftOut = 0;
  return { ...details, leftOut };
}
