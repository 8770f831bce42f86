import { SourceQuota, type Reservation } from '../base/source-quota.ts';
import { Timer } from '../base/timer.ts';
import type { Located } from '../routing/locate.ts';
import type { Rejection } from '../sip/index.ts';
import { followsAnother } from '../sip-proxy/classify.ts';
import type { PipelineOptions } from '../sip-proxy/ports.ts';
import { chargedAddress, type SipRequest } from '../sip-proxy/request.ts';
import { usableVia } from '../sip-proxy/flows/client-address.ts';
import { branchOf } from '../sip-proxy/rewrite/branch.ts';
import { cancelAccepted } from '../sip-proxy/transactions/table.ts';
import { detached } from '../sip-proxy/transactions/transaction.ts';
import { admissionQueueLimits } from './limits.ts';
import type { PipelineWindows } from './sip-windows.ts';

/** The steps of the pipeline that waiting requests continue with. Neither may throw. */
export interface AdmissionHost {
  route(request: SipRequest): void;
  reject(request: SipRequest, rejection: Rejection): void;
}

interface Waiting {
  readonly request: SipRequest;
  /** The request's first choice. */
  readonly located: Located;
  /** The size of its window when the request found it full. */
  readonly size: number;
  readonly room: Reservation;
}

class Lane {
  /** The waiting requests by the branch of our Via, in the order in which they are offered next. */
  readonly requests = new Map<string, Waiting>();
  readonly quota = new SourceQuota(admissionQueueLimits.requestsMax, admissionQueueLimits.bytesMax);
}

const terminated: Rejection = { status: 487, reason: 'Request Terminated', cause: 'cancel' };
const { waitMsMax, retryMs, retriesMax, releasedShare } = admissionQueueLimits;

/**
 * Absorbs a burst of new sessions. They wait here and not at the instance, so that BYEs, emergency calls and the calls
 * of other routing keys still find a short queue there. The peer sends no 100 Trying, so a UDP caller keeps
 * retransmitting, and its call survives the loss of this peer.
 */
export class AdmissionQueue {
  readonly #options: PipelineOptions;
  readonly #host: AdmissionHost;
  readonly #timer: Timer;
  /** Calls wait apart from other requests, so that a registration storm takes neither their room nor their turn. */
  readonly #calls = new Lane();
  readonly #others = new Lane();

  constructor(options: PipelineOptions, host: AdmissionHost) {
    this.#options = options;
    this.#host = host;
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
    const { requests, quota } = this.#laneOf(request);
    if (requests.has(name)) return true;
    const room = quota.reserve(chargedAddress(request), request.message.bytes.length);
    if (request.queuedSinceMs === undefined || room === undefined)
      counters.count('sip_admission_queue', room === undefined ? 'full' : 'waited');
    if (room === undefined) return false;
    const { queuedSinceMs = now() } = request;
    const size = windows?.sizeOf(located.instance ?? '') ?? Infinity;
    const copy = { ...detached(request), queuedSinceMs, lookedUp: undefined };
    requests.set(name, { request: copy, located, size, room });
    this.#timer.noLaterThan(now() + retryMs);
    return true;
  }

  /** Handles a request of a waiting transaction. Returns false if that request is still to be routed. */
  absorbs(request: SipRequest): boolean {
    const { requests, quota } = this.#laneOf(request);
    if (requests.size === 0) return false;
    const { message, arrival } = request;
    const name = nameOf(request);
    const waiting = requests.get(name);
    if (waiting?.request.arrival.address !== arrival.address) return false;
    if (message.method === waiting.request.message.method) {
      this.#options.counters.count('sip_drops', 'still-queued');
      return true;
    }
    requests.delete(name);
    quota.release(waiting.room);
    if (message.method !== 'CANCEL' || arrival.transport === 'UDP') {
      // A CANCEL or ACK follows a response (RFC 3261 section 9.1), so another peer has probably delivered a retransmission.
      // If none has, the INVITE expires, and the directory then rejects its retransmissions too.
      this.#host.route({ ...waiting.request, queuedSinceMs: -Infinity });
      return false;
    }
    this.#host.reject(request, cancelAccepted);
    this.#host.reject(waiting.request, terminated);
    return true;
  }

  #laneOf({ message }: SipRequest): Lane {
    return message.method === 'INVITE' || followsAnother(message) ? this.#calls : this.#others;
  }

  /** Routes those requests again that now have room or must be rejected. The others go to the end of the queue. */
  #retry({ requests, quota }: Lane, windows: PipelineWindows): void {
    const released = new Map<string | undefined, number>();
    let left = Math.min(retriesMax, requests.size);
    for (const [name, waiting] of requests) {
      if (left-- === 0) break;
      const { request, located, size, room } = waiting;
      requests.delete(name);
      const instance = this.hasExpired(request)
        ? undefined
        : windows.place(request, located)?.instance;
      const count = released.get(instance) ?? 0;
      if (instance === undefined ? this.accepts(request, located) : count >= size * releasedShare) {
        requests.set(name, waiting);
        continue;
      }
      released.set(instance, count + 1);
      quota.release(room);
      this.#host.route(request);
    }
    if (requests.size > 0) this.#timer.noLaterThan(this.#options.now() + retryMs);
  }
}

function nameOf({ message }: SipRequest): string {
  return branchOf(message, usableVia(message));
}
