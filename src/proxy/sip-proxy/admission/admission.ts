import type { Counter, Counters } from '../../../base/counters.ts';
import { admissionLimits } from '../limits.ts';
import { hasStatusLine } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { SourceBuckets } from '../../../base/source-buckets.ts';

export interface AdmissionOptions {
  readonly protection: {
    /** The rate limit for each source address; 0 disables it. */
    readonly requestsPerSecond: number;
    readonly burst: number;
    /** The addresses and networks that are exempt from the rate limit. */
    readonly allow: readonly string[];
  };
  readonly counters: Counters;
  /** Whether a further address is exempt. The result may change, so it is not cached with the address's bucket. */
  readonly isExempt?: (address: string) => boolean;
}

const CR = 0x0d;
const LF = 0x0a;

/** Limits the request rate of each source with a token bucket. A request above the rate gets no response. */
export class Admission {
  readonly #buckets: SourceBuckets | undefined;
  readonly #overRate: Counter;
  readonly #isExempt: AdmissionOptions['isExempt'];

  constructor(options: AdmissionOptions) {
    const { protection, counters } = options;
    if (protection.requestsPerSecond > 0) this.#buckets = new SourceBuckets(protection);
    this.#isExempt = options.isExempt;
    this.#overRate = counters.counter('sip_drops', 'source-rate');
  }

  /**
   * Applies the rate limit before a message is parsed. Responses and messages on internal listeners always pass.
   *
   * @param nowMs monotonic time
   * @returns false if the message must be dropped without a response
   */
  admits(bytes: Buffer, arrival: Arrival, nowMs: number): boolean {
    if (this.#buckets === undefined || arrival.listener.type === 'internal') return true;
    if (isResponse(bytes) || this.#buckets.take(arrival.address, nowMs)) return true;
    if (this.#isExempt?.(arrival.address) === true) return true;
    this.#overRate.value++;
    return false;
  }
}

/**
 * Whether a message starts with a status line (RFC 3261 section 7.2), after optional line breaks (section 7.5). The
 * parser never reads such a message as a request, so this is no way around the rate limit.
 */
function isResponse(bytes: Buffer): boolean {
  let start = 0;
  while (start < admissionLimits.lineBreaksSkippedMax && isLineBreak(bytes[start])) start++;
  return hasStatusLine(bytes, start);
}

function isLineBreak(byte: number | undefined): boolean {
  return byte === CR || byte === LF;
}
