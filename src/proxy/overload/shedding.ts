import type { InputQueue, OwnLoad } from './backlog.ts';
import { ownLoadLimits } from './limits.ts';
import { fnv1aText } from '../../base/fnv1a.ts';
import { SharedRateLimiter } from '../../base/rate-limiter.ts';
import { TokenBucket } from '../../base/token-bucket.ts';
import type { Rejection, SipMessage } from '../../protocol/sip/index.ts';
import { isEmergencyCall } from '../sip-proxy/emergency-call.ts';
import { admissionLimits } from '../sip-proxy/limits.ts';
import type { Arrival } from '../sip-proxy/arrival.ts';

export interface SheddingOptions {
  readonly retryAfterSeconds: number;
  readonly load: OwnLoad;
  /** Whether this peer is the only one, so that no retransmission can enter the cluster elsewhere. */
  readonly isAlone: () => boolean;
  readonly isMajorityOverloaded: () => boolean;
  readonly now: () => number;
  readonly emergencyNumbers?: () => ReadonlySet<string> | undefined;
}

/**
 * A call gets no Retry-After, because a trunk would then send nothing to the whole cluster (RFC 3261 section 21.5.4,
 * RFC 5390 section 5.3).
 */
const overloaded: Rejection = { status: 503, reason: 'Service Unavailable', cause: 'overload' };

const slotMask = admissionLimits.staleRequestsRemembered - 1;

/** Rejects or drops initial requests while this peer is overloaded. */
export class Shedding {
  readonly #options: SheddingOptions;
  readonly #emergencies: TokenBucket;
  readonly #spareEmergencies = new SharedRateLimiter(admissionLimits.spareEmergenciesPerSecond);
  /** A direct-mapped table of the hashes of the requests that were dropped as stale. */
  #dropped: Int32Array | undefined;

  constructor(options: SheddingOptions) {
    const { emergencyBurst, emergenciesPerSecond } = admissionLimits;
    this.#options = options;
    this.#emergencies = new TokenBucket(emergencyBurst, emergenciesPerSecond, options.now());
  }

  /** Returns the rejection for an initial request, or undefined if it may pass. The cause is the metric label. */
  rejectionOf(request: SipMessage, { address }: Arrival): Rejection | undefined {
    const { load, retryAfterSeconds, now } = this.#options;
    if (!load.isCongested) return undefined;
    // The retransmission of a dropped request looks fresh, but its caller has waited for seconds and may give up soon.
    const hash = hashOf(request);
    if (!load.isOverloaded && this.#dropped?.[hash & slotMask] !== hash) return undefined;
    if (this.#isEmergency(request) && this.#admitsEmergency(address, now())) return undefined;
    if (request.method !== 'REGISTER') return overloaded;
    // The hash spreads the phones' next attempts, and gives each retransmission the same response.
    const spread = (hash >>> 0) % (2 * retryAfterSeconds + 1);
    return { ...overloaded, headers: [['Retry-After', String(retryAfterSeconds + spread)]] };
  }

  /**
   * Returns the time until which the directory must confirm the rejection of the INVITE that is being read now. From then
   * on, its client may retransmit it to another peer.
   *
   * @returns undefined if most peers are overloaded. They would not respond in time, and the queries would add to their load.
   */
  confirmationDueMs(): number | undefined {
    const { load, now, isMajorityOverloaded } = this.#options;
    return isMajorityOverloaded() ? undefined : now() - load.waitMs + ownLoadLimits.staleMs;
  }

  #isEmergency(message: SipMessage): boolean {
    return isEmergencyCall({ message, emergencyNumbers: this.#options.emergencyNumbers?.() });
  }

  #admitsEmergency(address: string, nowMs: number): boolean {
    return this.#emergencies.take(nowMs) || this.#spareEmergencies.take(nowMs, address);
  }

  /**
   * Whether to drop a UDP client's request because the client has retransmitted it by now. The retransmission may have
   * entered at another peer, so a late INVITE could ring at a second server.
   */
  dropsStale(message: SipMessage, queue: InputQueue): boolean {
    const { load, isAlone } = this.#options;
    if (!message.isRequest || !load.isStale(queue) || !isExpendable(message)) return false;
    if (this.#isEmergency(message)) return false;
    // After a single pause, a lone peer gains nothing by waiting for the retransmission.
    if (!load.isCongested && isAlone()) return false;
    const hash = hashOf(message);
    (this.#dropped ??= new Int32Array(slotMask + 1))[hash & slotMask] = hash;
    return true;
  }
}

/** Whether a request starts new work. A lost ping would make its sender avoid the whole cluster. */
function isExpendable(request: SipMessage): boolean {
  const { method, toTag } = request;
  if (toTag !== undefined || method === 'CANCEL' || method === 'ACK') return false;
  return method !== 'OPTIONS';
}

function hashOf({ callId, cseqNumber }: SipMessage): number {
  return fnv1aText(callId, cseqNumber);
}
