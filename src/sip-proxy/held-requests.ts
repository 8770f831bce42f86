import { SourceQuota } from '../base/source-quota.ts';
import { Timer } from '../base/timer.ts';
import type { Rejection, SipMessage } from '../sip/index.ts';
import { slowLinkLimits } from './limits.ts';
import type { PipelineOptions } from './ports.ts';
import { chargedAddress, type SipRequest } from './request.ts';
import { detached } from './transactions/transaction.ts';

/** The response has no Retry-After, which would make a trunk avoid the whole cluster (RFC 3261 section 21.5.4). */
const notReached: Rejection = {
  status: 503,
  reason: 'Service Unavailable',
  cause: 'instance-silent',
};

/** The steps of the pipeline that held requests continue with. Neither may throw. */
export interface HeldRequestsHost {
  route(request: SipRequest): void;
  reject(request: SipRequest, rejection: Rejection): void;
}

/**
 * Holds the requests from TCP, TLS and WebSocket whose instance is alive but cannot be reached at the moment. Their
 * senders do not retransmit (RFC 3261 section 17.1), so the peer routes them again at intervals. The requests of one
 * call keep their order.
 */
export class HeldRequests {
  readonly #options: PipelineOptions;
  readonly #host: HeldRequestsHost;
  readonly #timer: Timer;
  /** The held requests by {@link queueOf}, and within a queue by {@link identityOf}, oldest first. */
  #queues = new Map<string, Map<string, SipRequest>>();
  #quota = emptyQuota();

  constructor(options: PipelineOptions, host: HeldRequestsHost) {
    this.#options = options;
    this.#host = host;
    this.#timer = new Timer(options, () => this.#retry());
  }

  /** Whether a request must queue behind a held request of its call and sender. */
  isBehind(request: SipRequest): boolean {
    if (this.#queues.size === 0 || request.arrival.transport === 'UDP') return false;
    return this.#queues.has(queueOf(request));
  }

  /** Holds a request, or rejects it if it has waited too long or there is no room for its source. */
  hold(request: SipRequest): void {
    const { now, counters } = this.#options;
    const { message, heldSinceMs = now() } = request;
    const queue = this.#queues.get(queueOf(request)) ?? new Map<string, SipRequest>();
    // The transaction table retransmits a request for a UDP server, although the first copy may still be held.
    if (queue.has(identityOf(message))) return;
    const isLate = now() - heldSinceMs >= slowLinkLimits.heldMsMax;
    if (isLate || !this.#quota.reserve(chargedAddress(request), message.bytes.length)) {
      return this.#host.reject(request, notReached);
    }
    const copy = request.heldSinceMs === undefined ? detached(request) : request;
    if (copy !== request) counters.count('sip_slow_links', 'held');
    queue.set(identityOf(copy.message), { ...copy, heldSinceMs, lookedUp: undefined });
    this.#queues.set(queueOf(copy), queue);
    this.#timer.noLaterThan(now() + slowLinkLimits.retryMs);
  }

  stop(): void {
    this.#timer.stop();
  }

  #retry(): void {
    const held = [...this.#queues.values()].flatMap((queue) => [...queue.values()]);
    this.#queues = new Map();
    this.#quota = emptyQuota();
    // In the order of their arrival, the requests that had room before have room again.
    held.sort((one, other) => one.heldSinceMs! - other.heldSinceMs!);
    for (const request of held) this.#host.route(request);
  }
}

function emptyQuota(): SourceQuota {
  return new SourceQuota(slowLinkLimits.heldMax, slowLinkLimits.heldBytesMax);
}

function queueOf({ arrival, message }: SipRequest): string {
  return `${arrival.flow} ${message.callId}`;
}

/** Returns a value that is equal for the copies of one request of a call. */
function identityOf({ method, cseqNumber, topVia }: SipMessage): string {
  return `${method} ${cseqNumber} ${topVia?.branch ?? ''}`;
}
