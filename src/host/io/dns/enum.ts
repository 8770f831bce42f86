import { systemClock } from '../system-clock.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import type { Counters } from '../../../base/counters.ts';
import { enumLimits } from './limits.ts';
import type { NumberResolver } from '../../../protocol/dcr/index.ts';
import { createNaptrQuery, type QueryNaptr } from './dns-query.ts';
import { chooseSipUri } from './naptr.ts';

/** The resolver's source of time, which tests replace. */
export interface EnumClock {
  /** Returns monotonic time in ms. */
  now(): number;
  /** Calls back once after a delay. Returns a function that cancels the callback. */
  after(delayMs: number, callback: () => void): () => void;
}

export interface EnumOptions {
  readonly query: QueryNaptr;
  readonly clock: EnumClock;
  /** Lookups are counted in `enum_lookups` as `answered`, `none`, `failed`, `timeout` or `limit`. */
  readonly counters: Counters;
  /** The DNS zone in which phone numbers are looked up. The default is `e164.arpa`. */
  readonly suffix?: string;
  /** The lookup timeout in ms. The default is 500. */
  readonly timeoutMs?: number;
  /** Lowers `enumLimits.lookupsRunningMax` when file descriptors are scarce. */
  readonly lookupsMax?: number;
}

type Outcome = 'answered' | 'none' | 'failed' | 'timeout';

interface Answer {
  readonly text: string;
  readonly expiresAt: number;
}

/**
 * Resolves E.164 numbers to SIP URIs with ENUM (RFC 6116). A number without an answer, for any reason, resolves to
 * itself, so a peer can derive a routing key even without DNS. Positive and negative results are cached within the
 * bounds of `enumLimits`.
 */
export class EnumResolver implements NumberResolver {
  readonly #options: EnumOptions;
  readonly #suffix: string;
  readonly #timeoutMs: number;
  readonly #answers = new OldestFirstMap<string, Answer>(enumLimits.answersRemembered);
  readonly #running = new Map<string, Promise<void>>();
  readonly #aborts = new Set<AbortController>();

  constructor(options: EnumOptions) {
    this.#options = options;
    this.#suffix = options.suffix ?? enumLimits.suffix;
    this.#timeoutMs = options.timeoutMs ?? enumLimits.timeoutMs;
  }

  /** Resolves a number without a lookup, or returns undefined if it needs one. */
  cached(number: string): string | undefined {
    // Only global numbers have a name in the DNS (RFC 6116 section 3.2).
    if (!number.startsWith('+') || number.length > enumLimits.digitsMax + 1) return number;
    const known = this.#answers.get(number);
    return known !== undefined && this.#options.clock.now() < known.expiresAt
      ? known.text
      : undefined;
  }

  resolve(number: string): string | undefined {
    const cached = this.cached(number);
    if (cached !== undefined) return cached;
    if (this.#running.has(number)) return undefined;
    if (
      this.#running.size >=
      Math.min(enumLimits.lookupsRunningMax, this.#options.lookupsMax ?? Infinity)
    ) {
      this.#options.counters.count('enum_lookups', 'limit');
      return number;
    }
    this.#running.set(number, this.#lookUp(number));
    return undefined;
  }

  /**
   * Returns a promise that resolves when the running ENUM lookup of this phone number has finished, or at once if none
   * is running. The promise never rejects.
   */
  whenKnown(number: string): Promise<void> {
    return this.#running.get(number) ?? Promise.resolve();
  }

  /** Aborts all running ENUM lookups. Their phone numbers are used unchanged. */
  close(): void {
    for (const abort of this.#aborts) abort.abort();
  }

  async #lookUp(number: string): Promise<void> {
    const abort = new AbortController();
    this.#aborts.add(abort);
    const { text, outcome, seconds } = await this.#sendQuery(number, abort);
    this.#aborts.delete(abort);
    abort.abort();
    this.#options.counters.count('enum_lookups', outcome);
    this.#store(number, text, seconds);
    this.#running.delete(number);
  }

  async #sendQuery(
    number: string,
    abort: AbortController,
  ): Promise<{ text: string; outcome: Outcome; seconds: number }> {
    const none = { text: number, seconds: enumLimits.negativeSeconds };
    const aborted = new Promise<Outcome>((resolve) =>
      abort.signal.addEventListener('abort', () => resolve('failed')),
    );
    let cancel = (): void => undefined;
    const late = new Promise<Outcome>((resolve) => {
      cancel = this.#options.clock.after(this.#timeoutMs, () => resolve('timeout'));
    });
    try {
      const answer = await Promise.race([
        this.#options.query(nameOf(number, this.#suffix), abort.signal),
        late,
        aborted,
      ]);
      if (typeof answer === 'string') return { ...none, outcome: answer };
      const text = chooseSipUri(answer.records, number);
      const seconds = answer.ttlSeconds ?? enumLimits.negativeSeconds;
      if (text === undefined) return { ...none, outcome: 'none' };
      return { text, outcome: 'answered', seconds };
    } catch {
      // Whatever the cause of the failure, the phone number is used unchanged and the failure is counted.
      return { ...none, outcome: 'failed' };
    } finally {
      cancel();
    }
  }

  #store(number: string, text: string, seconds: number): void {
    const kept = Math.min(Math.max(seconds, enumLimits.ttlSecondsMin), enumLimits.ttlSecondsMax);
    this.#answers.delete(number);
    const expiresAt = this.#options.clock.now() + kept * 1_000;
    this.#answers.set(number, { text, expiresAt });
  }
}

/** Returns the ENUM domain of a number. For example, `+4689` in `e164.arpa` is `9.8.6.4.e164.arpa`. */
function nameOf(number: string, suffix: string): string {
  let name = suffix;
  for (const digit of number.slice(1)) name = `${digit}.${name}`;
  return name;
}

/** Creates an ENUM resolver that uses real DNS servers and the system clock. */
export function createEnumResolver(
  options: {
    readonly suffix: string;
    /** The name servers as `host:port`, or an empty list to use the system's. */
    readonly servers: readonly string[];
    readonly timeoutMs: number;
  },
  counters: Counters,
  lookupsMax = Infinity,
): EnumResolver {
  const { suffix, servers, timeoutMs } = options;
  return new EnumResolver({
    lookupsMax,
    // Query the second server after half of the timeout, so that it still has time to respond.
    query: createNaptrQuery(servers, timeoutMs / 2),
    clock: enumClock,
    counters,
    suffix,
    timeoutMs,
  });
}

/** The real clock for ENUM lookups. Unlike the timers of `systemClock`, its timers keep the process alive. */
export const enumClock: EnumClock = {
  now: systemClock.now,
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};
