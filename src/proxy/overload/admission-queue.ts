import { Timer } from '../../base/timer.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import { cancelAccepted, terminated } from '../sip-proxy/own-response.ts';
import { followsAnother } from '../sip-proxy/classify.ts';
import type { RouterHost } from '../sip-proxy/held-requests.ts';
import type { PipelineOptions } from '../sip-proxy/ports.ts';
import { detached, type SipRequest } from '../sip-proxy/request.ts';
import { branchOf } from '../sip-proxy/rewrite/branch.ts';
import type { Leave, WaitKind, WaitQueue } from '../sip-proxy/waiting.ts';
import { admissionQueueLimits } from './limits.ts';
import type { PipelineWindows } from './sip-windows.ts';

interface Waiting {
  readonly request: SipRequest;
  /** The request's first choice. */
  readonly located: Located;
  /** The size of its window when the request found it full. */
  readonly size: number;
  readonly leave: Leave;
}

interface Lane {
  /** The waiting requests by {@link nameOf}, in the order in which they are offered next. */
  readonly requests: Map<string, Waiting>;
  readonly queue: WaitQueue;
}

const callWait: WaitKind = {
  dropReason: 'still-queued',
  messagesMax: admissionQueueLimits.requestsMax,
  bytesMax: admissionQueueLimits.bytesMax,
};
const otherWait: WaitKind = { ...callWait };

const { waitMsMax, retryMs, retriesMax, releasedShare } = admissionQueueLimits;

/**
 * Absorbs a burst of new sessions. They wait here and not at the instance, so that BYEs, emergency calls and the calls
 * of other routing keys still find a short queue there. The caller gets no 100 Trying in the first second, so
 * its retransmission lets a call survive the loss of this peer.
 */
export class AdmissionQueue {
  readonly #options: PipelineOptions;
  readonly #host: RouterHost;
  readonly #timer: Timer;
  /** Calls wait apart from other requests, so that a registration storm takes neither their room nor their turn. */
  readonly #calls: Lane;
  readonly #others: Lane;

  constructor(options: PipelineOptions, host: RouterHost) {
    this.#options = options;
    this.#host = host;
    this.#calls = { requests: new Map(), queue: host.waiting.queueOf(callWait) };
    this.#others = { requests: new Map(), queue: host.waiting.queueOf(otherWait) };
    this.#timer = new Timer(options, () => {
      const { windows } = options;
      if (windows === undefined) return;
      for (const lane of [this.#calls, this.#others]) this.#retry(lane, windows);
    });
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Whether a request has waited for so long that its caller has probably given up. */
  hasExpired({ queuedSinceMs }: SipRequest): boolean {
    return queuedSinceMs !== undefined && this.#options.now() - queuedSinceMs >= waitMsMax;
  }

  /** Whether a request that has found no room may wait, or wait on. */
  accepts(request: SipRequest, located: Located): boolean {
    return !this.hasExpired(request) && this.#options.windows?.mayWait(request, located) === true;
  }

  /** Adds a request. Returns false if the queue has no room for its source. */
  add(request: SipRequest, located: Located): boolean {
    const { windows, now, counters } = this.#options;
    const name = nameOf(request);
    const { requests, queue } = this.#laneOf(request);
    const { queuedSinceMs = now() } = request;
    const copy = { ...detached(request), queuedSinceMs, lookedUp: undefined };
    const leave = queue.hold(name, copy, () => requests.delete(name));
    if (request.queuedSinceMs === undefined || leave === undefined)
      counters.count('sip_admission_queue', leave === undefined ? 'full' : 'waited');
    if (leave === undefined) return false;
    const size = windows?.sizeOf(located.instance ?? '') ?? Infinity;
    requests.set(name, { request: copy, located, size, leave });
    this.#timer.noLaterThan(now() + retryMs);
    return true;
  }

  /** Handles a request of a waiting transaction. Returns false if that request is still to be routed. */
  absorbs(request: SipRequest): boolean {
    const { requests, queue } = this.#laneOf(request);
    if (queue.size === 0) return false;
    const name = nameOf(request);
    if (!queue.has(name)) return false;
    const { message, arrival } = request;
    if (!followsAnother(message))
      return queue.follow(name, request, () => this.#host.route(request));
    const { request: invite, leave } = requests.get(name)!;
    requests.delete(name);
    if (message.method !== 'CANCEL' || arrival.transport === 'UDP') {
      // A CANCEL or ACK follows a response (RFC 3261 section 9.1), so another peer has probably delivered a retransmission.
      // If none has, the INVITE expires, and the directory then rejects its retransmissions too.
      leave(() => this.#host.route({ ...invite, queuedSinceMs: -Infinity }));
      return false;
    }
    leave(() => {
      this.#host.reject(request, cancelAccepted);
      this.#host.reject(invite, terminated);
    });
    return true;
  }

  #laneOf({ message }: SipRequest): Lane {
    return message.method === 'INVITE' || followsAnother(message) ? this.#calls : this.#others;
  }

  /** Routes those requests again that now have room or must be rejected. The others go to the end of the queue. */
  #retry({ requests }: Lane, windows: PipelineWindows): void {
    const released = new Map<string | undefined, number>();
    let left = Math.min(retriesMax, requests.size);
    for (const [name, waiting] of requests) {
      if (left-- === 0) break;
      const { request, located, size, leave } = waiting;
      requests.delete(name);
      // The window of an instance that has left the cluster never opens, and its requests now belong to another one.
      if (!this.#options.view().instances.has(located.instance ?? '')) {
        leave(() => this.#host.route(request));
        continue;
      }
      const instance = this.hasExpired(request)
        ? undefined
        : windows.place(request, located)?.instance;
      const count = released.get(instance) ?? 0;
      if (instance === undefined ? this.accepts(request, located) : count >= size * releasedShare) {
        requests.set(name, waiting);
        continue;
      }
      released.set(instance, count + 1);
      leave(() => this.#host.route(request));
    }
    if (requests.size > 0) this.#timer.noLaterThan(this.#options.now() + retryMs);
  }
}

/** Names a transaction together with its source, because only that source may cancel it. */
function nameOf({ message, arrival }: SipRequest): string {
  return `${branchOf(message)} ${arrival.address}`;
}
