import { traceLimits } from './limits.ts';
import { findSlots, fitsHttp, fitsSip, hopAt } from './find-hops.ts';
import { fnv1aBytes } from '../../../base/fnv1a.ts';
import type { Hop } from './hop.ts';
import type { HttpTraceBuffer } from './http-trace-buffer.ts';
import type { SipTraceBuffer } from './sip-trace-buffer.ts';
import type { Wanted } from './wanted.ts';

/*
 * The trace shows where recent requests went and why, for `sailring trace` and the dashboard.
 *
 * Each peer records the requests that enter the cluster there in fixed-size ring buffers (`sip-trace-buffer.ts`,
 * `http-trace-buffer.ts`). Recording is on by default, so it allocates no memory per request, and new records overwrite
 * the oldest ones. Bodies, credentials and query strings are never recorded.
 *
 * The requests of one call can enter at different peers, so a search has two steps. First every peer returns the calls
 * that have a matching request. Then every peer returns all of its records for the most recent of those calls.
 *
 * The buffers are in memory only, so a restart empties them. A peer that does not reply in time appears in the result
 * with the reason, and the records of the other peers are still shown.
 */

const { callsReturnedMax, hopsReturnedMax } = traceLimits;

/** Selects the records that each peer returns. */
export interface TraceQuery {
  /** The calls for which all trace records are returned, each as the hash of its Call-ID ({@link callNamed}). */
  readonly calls: readonly number[];
  /** The filter for HTTP requests. If it is omitted, no HTTP requests are returned. */
  readonly web?: Wanted;
  /** Limits the result to records that were updated within this many ms. By default there is no limit. */
  readonly lastMs?: number;
}

/** The matching records of one peer. */
export interface FoundHops {
  /** The most recent trace records that match the query, oldest first. */
  readonly hops: readonly Hop[];
  /** The number of older matching trace records that were left out. */
  readonly omitted: number;
  /** The Unix time in ms since which the peer's buffer holds every initial INVITE. */
  readonly callsSinceMs: number;
}

/**
 * A call found by a trace query: the hash of its Call-ID ({@link callNamed}), and the arrival time of its latest
 * matching request.
 */
export type FoundCall = readonly [call: number, atMs: number];

/** Searches the SIP and HTTP trace buffers of this peer. */
export class TraceResult {
  readonly #sip: SipTraceBuffer;
  readonly #http: HttpTraceBuffer;
  readonly #now: () => number;

  /** @param now Returns the Unix time in ms. */
  constructor(sip: SipTraceBuffer, http: HttpTraceBuffer, now: () => number) {
    this.#sip = sip;
    this.#http = http;
    this.#now = now;
  }

  /**
   * Returns the most recent calls with a matching request. Other requests of those calls may be recorded at other
   * peers.
   */
  calls(wanted: Wanted): readonly FoundCall[] {
    const { table } = this.#sip;
    const found = new Map<number, number>();
    const fits = fitsSip(table, wanted, (slot) => this.#sip.holdsCall(slot));
    for (const slot of findSlots(table, fits, 0).reverse()) {
      if (found.size === callsReturnedMax) break;
      const call = table.name[slot]!;
      if (!found.has(call)) found.set(call, table.at[slot]!);
    }
    return [...found];
  }

  hops({ calls, web, lastMs = Infinity }: TraceQuery): FoundHops {
    const sinceMs = this.#now() - lastMs;
    const [sip, http] = [this.#sip.table, this.#http.table];
    const inCalls = findSlots(sip, (slot) => calls.includes(sip.name[slot]!), sinceMs);
    const beside = web === undefined ? [] : findSlots(http, fitsHttp(http, web), sinceMs);
    const hops = [
      ...inCalls.slice(-hopsReturnedMax).map((slot) => hopAt(sip, slot, 'sip')),
      ...beside.slice(-hopsReturnedMax).map((slot) => hopAt(http, slot, 'http')),
    ];
    const latest = hops.sort((one, other) => one.atMs - other.atMs).slice(-hopsReturnedMax);
    const omitted = inCalls.length + beside.length - latest.length;
    return { hops: latest, omitted, callsSinceMs: this.#sip.callsSinceMs };
  }
}

/** Returns the 32-bit hash that stands for a Call-ID in trace buffers and queries. */
export function callNamed(callId: string): number {
  const bytes = Buffer.from(callId);
  return fnv1aBytes(bytes, 0, bytes.length);
}

/** Returns the most recent of the calls that the peers have found. */
export function lastCalls(found: readonly FoundCall[]): readonly number[] {
  const newestFirst = found.toSorted(([, one], [, other]) => other - one);
  return [...new Set(newestFirst.map(([call]) => call))].slice(0, callsReturnedMax);
}

/**
 * Returns undefined if tracing is disabled.
 *
 * @param now Returns the Unix time in ms.
 */
export function traceResultOf(
  sip: SipTraceBuffer | undefined,
  http: HttpTraceBuffer | undefined,
  now: () => number,
): TraceResult | undefined {
  return sip === undefined || http === undefined ? undefined : new TraceResult(sip, http, now);
}
