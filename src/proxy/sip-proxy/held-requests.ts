import type { Rejection } from '../../protocol/sip/index.ts';
import { followsAnother } from './classify.ts';
import { slowLinkLimits } from './limits.ts';
import type { PipelineOptions } from './ports.ts';
import { detached, type SipRequest } from './request.ts';
import type { Waiting, WaitKind, WaitQueue } from './waiting.ts';
import { failsFast } from './failover/fail-fast.ts';

/** The response has no Retry-After, which would make a trunk avoid the whole cluster (RFC 3261 section 21.5.4). */
const notReached: Rejection = {
  status: 503,
  reason: 'Service Unavailable',
  cause: 'instance-silent',
};

/** Nothing signals that an instance is back, so each wait ends with its timeout. */
const linkWait: WaitKind = {
  dropReason: 'instance-silent',
  messagesMax: slowLinkLimits.heldMax,
  bytesMax: slowLinkLimits.heldBytesMax,
  timeoutMs: slowLinkLimits.retryMs,
};

/** The steps of the pipeline that a waiting request continues with. */
export interface RouterHost {
  readonly waiting: Waiting;
  route(request: SipRequest): void;
  reject(request: SipRequest, rejection: Rejection): void;
}

/**
 * Holds the requests from TCP, TLS and WebSocket whose instance is alive but cannot be reached at the moment. Their
 * senders do not retransmit (RFC 3261 section 17.1), so the peer routes them again at intervals. The requests of one
 * call and connection keep their order.
 */
export class HeldRequests {
  readonly #options: PipelineOptions;
  readonly #host: RouterHost;
  readonly #queue: WaitQueue;

  constructor(options: PipelineOptions, host: RouterHost) {
    this.#options = options;
    this.#host = host;
    this.#queue = host.waiting.queueOf(linkWait);
  }

  /** Whether a request must queue behind a held request of its call and sender. */
  isBehind(request: SipRequest): boolean {
    return this.#queue.size > 0 && this.#queue.has(lineOf(request));
  }

  /** Holds a request, or rejects it if it has waited too long. */
  hold(request: SipRequest): void {
    const { now, counters } = this.#options;
    const { heldSinceMs = now() } = request;
    if (now() - heldSinceMs >= slowLinkLimits.heldMsMax)
      return this.#host.reject(request, notReached);
    const isNew = request.heldSinceMs === undefined;
    const copy = { ...(isNew ? detached(request) : request), heldSinceMs, lookedUp: undefined };
    const [queue, line, sizeBefore] = [this.#queue, lineOf(copy), this.#queue.size];
    const route = (): void => this.#host.route(copy);
    const hasRoom = queue.has(line)
      ? queue.follow(line, copy, route)
      : queue.hold(line, copy, route) !== undefined;
    if (!hasRoom) this.#overflow(request);
    else if (isNew && queue.size > sizeBefore) counters.count('sip_slow_links', 'held');
  }

  /** With `failFast`, an initial request fails over. In a dialog, another server's 481 would end a call that a 503 leaves intact. */
  #overflow(request: SipRequest): void {
    const { message, cannotWait } = request;
    const isInitial = message.toTag === undefined && !followsAnother(message);
    if (isInitial && cannotWait === undefined && failsFast(this.#options))
      this.#host.route({ ...request, cannotWait: true });
    else this.#host.reject(request, notReached);
  }
}

function lineOf({ arrival, message }: SipRequest): string {
  return `${arrival.flow} ${message.callId}`;
}
