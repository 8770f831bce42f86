import { BoundedCache } from '../../../base/bounded-cache.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { transactionName, type ClientVia } from '../../../base/open-requests.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { forwardingLimits, shutdownLimits } from '../limits.ts';
import type { SipRequest } from '../request.ts';
import type { Verdict } from '../stage.ts';

const retransmissionWanted: Verdict = { kind: 'drop', reason: 'not-serving' };
const shuttingDown: Verdict = {
  kind: 'answer',
  answer: { status: 503, reason: 'Service Unavailable', cause: 'shutting-down' },
};

/**
 * Tracks the INVITEs that this peer has forwarded in either direction, until their final response. Responses return to
 * the address that forwarded the request, so a peer that exits earlier loses these calls.
 *
 * A peer that keeps receiving calls would never be idle. After {@link close}, it therefore accepts no new calls.
 */
export class RingingCalls {
  readonly #now: () => number;
  /** The time at which each INVITE is given up, by {@link transactionName}. */
  readonly #untilMs = new OldestFirstMap<number, number>(shutdownLimits.invitesMax);
  /** The names of the INVITEs that this peer has sent for other peers, by branch, and by Call-ID and CSeq number. */
  readonly #relayed = new BoundedCache<number>(forwardingLimits.callsRemembered);
  #answeredUntilMs = -Infinity;
  #closedAtMs = Infinity;
  #rejectsNew = false;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** The number of INVITEs that a shutdown has to wait for. Reading it scans the table. */
  get size(): number {
    const nowMs = this.#now();
    for (const [name, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(name);
    return Math.max(this.#untilMs.size, nowMs < this.#answeredUntilMs ? 1 : 0);
  }

  /** @param rejectsNew false if another worker process on the same ports will forward the responses to later calls */
  close(rejectsNew: boolean): void {
    this.#closedAtMs = Math.min(this.#closedAtMs, this.#now());
    this.#rejectsNew = rejectsNew;
  }

  has({ topVia, callId }: SipMessage): boolean {
    if (topVia === undefined) return false;
    return this.#now() < (this.#untilMs.get(transactionName(topVia, callId, 'INVITE')) ?? 0);
  }

  /** Returns a function that tells whether the INVITE of a received response still lacks its final one. */
  watch({ secondVia, callId }: SipMessage): () => boolean {
    const name = secondVia && transactionName(secondVia, callId, 'INVITE');
    return () => name !== undefined && this.#now() < (this.#untilMs.get(name) ?? 0);
  }

  /** Records an INVITE that is about to be forwarded. Returns a verdict if it must not be forwarded. */
  admit({ message, arrival }: SipRequest): Verdict | undefined {
    if (!this.#record(message) || !this.#rejectsNew || message.toTag !== undefined)
      return undefined;
    // The wait is often short, and the retransmission then reaches the peer that takes over the address.
    const isEarly = this.#now() - this.#closedAtMs < shutdownLimits.silentMs;
    return isEarly && arrival.transport === 'UDP' ? retransmissionWanted : shuttingDown;
  }

  /**
   * Records a request that this peer sends to a trunk for its ingress peer. The final response to an INVITE may arrive at
   * another process that shares the source address, so the ACK also ends the wait.
   */
  relayed(request: SipMessage): void {
    const { method, topVia, callId, cseqNumber } = request;
    if (topVia === undefined) return;
    // Only the ACK of a failure has the branch of its attempt (RFC 3261 section 17.1.1.3).
    const [branch, sequence] = [topVia.branch ?? '', `${callId} ${cseqNumber}`];
    if (this.#record(request)) {
      const name = transactionName(topVia, callId, 'INVITE');
      for (const key of [branch, sequence]) this.#relayed.set(key, name);
    } else if (method === 'ACK') {
      const name = this.#relayed.peek(branch) ?? this.#relayed.peek(sequence);
      if (name !== undefined) this.#untilMs.delete(name);
    }
  }

  /** Records an INVITE whose responses will pass this peer. Returns false for a known one, and for any other request. */
  #record({ method, topVia, callId }: SipMessage): boolean {
    if (method !== 'INVITE' || topVia === undefined) return false;
    const name = transactionName(topVia, callId, 'INVITE');
    if (this.#untilMs.has(name)) return false;
    const nowMs = this.#now();
    if (nowMs < this.#closedAtMs) this.#untilMs.set(name, nowMs + transactionLimits.timeoutMs);
    return true;
  }

  /** @param sender the top Via of the response as it is sent to the sender of the INVITE */
  responded(sender: ClientVia, { callId, cseqMethod, status }: SipMessage): void {
    if (cseqMethod !== 'INVITE') return;
    const name = transactionName(sender, callId, 'INVITE');
    const untilMs = this.#untilMs.get(name);
    if (untilMs === undefined) return;
    const nowMs = this.#now();
    const lingersUntilMs = nowMs + shutdownLimits.lingerMs;
    if (status < 200) {
      // A provisional response that is overtaken by the final one must not restart the wait.
      if (untilMs > lingersUntilMs)
        this.#untilMs.set(name, nowMs + transactionLimits.inviteTimeoutMs);
    } else if (nowMs >= this.#closedAtMs) {
      // The entry stays, so that a retransmission of the INVITE is not rejected as a new call.
      this.#untilMs.set(name, lingersUntilMs);
    } else {
      this.#untilMs.delete(name);
      // A caller stops retransmitting after a provisional response, and then depends on the callee's retransmissions.
      const hasRung = untilMs > nowMs + transactionLimits.timeoutMs;
      if (hasRung) this.#answeredUntilMs = lingersUntilMs;
    }
  }

  /** Forgets an INVITE that the peer has rejected itself. */
  rejected({ topVia, callId, method }: SipMessage): void {
    if (method !== 'INVITE' || topVia === undefined) return;
    this.#untilMs.delete(transactionName(topVia, callId, method));
  }
}
