import { pipelineLimits } from './limits.ts';
import { parseSipMessage, type SipMessage } from '../../protocol/sip/index.ts';
import type { Arrival } from './arrival.ts';

/** A request as it was received, before any rewriting. */
export interface RecentRequest {
  readonly bytes: Buffer;
  readonly arrival: Arrival;
}

/**
 * A ring buffer of the latest requests as received, used to reroute a request that could not be delivered to its
 * application. Delivery fails within milliseconds, so a small buffer is enough.
 */
export class RecentRequests {
  // The bytes and the arrival details of the requests are stored in two parallel arrays. That avoids allocating an
  // object per request, which would be the main cost of this class.
  readonly #bytes: (Buffer | undefined)[] = [];
  readonly #arrivals: Arrival[] = [];
  #next = 0;

  keep(bytes: Buffer, arrival: Arrival): void {
    // A slice of a stream's buffer would keep the whole buffer alive, so it is copied.
    this.#bytes[this.#next] = arrival.transport === 'UDP' ? bytes : Buffer.from(bytes);
    this.#arrivals[this.#next] = arrival;
    this.#next = (this.#next + 1) % pipelineLimits.recentRequestsMax;
  }

  /**
   * Given a forwarded request with our Via on top, removes and returns the same request as it was received.
   * @returns undefined if newer requests have already overwritten it in the ring buffer
   */
  take(delivered: SipMessage): RecentRequest | undefined {
    const { callId } = delivered;
    const [, client = ''] = delivered.headers('via');
    for (const [at, bytes] of this.#bytes.entries()) {
      if (bytes?.includes(callId, 0, 'latin1') !== true) continue;
      const parsed = parseSipMessage(bytes);
      if (!parsed.ok || !isSame(parsed.message, delivered, client)) continue;
      this.#bytes[at] = undefined;
      return { bytes, arrival: this.#arrivals[at]! };
    }
    return undefined;
  }
}

/** @param client the client's Via, which is the second one in the forwarded request */
function isSame(request: SipMessage, delivered: SipMessage, client: string): boolean {
  const branch = request.topVia?.branch;
  return (
    request.callId === delivered.callId &&
    request.method === delivered.method &&
    request.cseqNumber === delivered.cseqNumber &&
    (branch === undefined || client.includes(branch))
  );
}
