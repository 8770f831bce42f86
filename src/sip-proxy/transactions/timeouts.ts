import { sipTimers, transactionLimits } from '../../sip/limits.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { OwnRequests } from './own-requests.ts';
import type { TableHost, TableParts } from './parts.ts';
import type { RingingCalls } from './ringing-calls.ts';
import type { TransactionStore } from './store.ts';
import { messageOf, type Transaction, sendIfPinned, wasMovedByOtherPeer } from './transaction.ts';

const { t1Ms, t2Ms } = sipTimers;
const { timeoutMs } = transactionLimits;

/** Acts on the timers of a transaction: it retransmits, and gives up a destination that is silent or makes no progress. */
export class TransactionTimeouts {
  readonly #options: PipelineOptions;
  readonly #host: TableHost;
  readonly #store: TransactionStore;
  readonly #own: OwnRequests;
  readonly #ringing: RingingCalls;

  constructor(parts: TableParts) {
    this.#options = parts.options;
    this.#host = parts.host;
    this.#store = parts.store;
    this.#own = parts.own;
    this.#ringing = parts.ringing;
  }

  timeOut(transaction: Transaction, nowMs: number): void {
    if (nowMs >= transaction.progressAt) return this.#checkProgress(transaction, nowMs);
    // The sender has its own timeout, so the peer sends no 408 (RFC 4320 section 4.1).
    if (nowMs >= transaction.endAt) return this.#store.delete(transaction);
    if (nowMs >= transaction.probeAt) return this.#probeAbandoned(transaction, nowMs);
    if (nowMs >= transaction.failOverAt) return this.#checkSilence(transaction, nowMs);
    // `TransactionResponses.passesThrough` stops a timer without rescheduling the transaction.
    if (nowMs < transaction.retransmitAt) return this.#store.schedule(transaction);
    transaction.intervalMs = nextIntervalMs(transaction);
    transaction.retransmitAt = nowMs + transaction.intervalMs;
    this.#store.schedule(transaction);
    if (transaction.status !== 0) this.repeatFinal(transaction);
    else this.#retransmit(transaction);
  }

  repeatFinal(transaction: Transaction): void {
    if (transaction.finalText === '') return;
    this.#options.counters.count('sip_transactions', 'response-retransmitted');
    this.#host.respond(messageOf(Buffer.from(transaction.finalText, 'latin1')));
  }

  #retransmit(transaction: Transaction): void {
    const { destination, hasResponded } = transaction.running;
    const isWatched = destination.needsResend !== undefined && !transaction.needsRetransmissions;
    if (isWatched && (hasResponded || !destination.needsResend())) return;
    this.#options.counters.count('sip_transactions', 'request-retransmitted');
    const request = transaction.request(this.#options);
    if (!sendIfPinned(transaction, request) && !transaction.isAnswered) this.#host.route(request);
  }

  /**
   * Retransmits an INVITE to the UDP targets that were given up for their silence. Such a target may be ringing
   * although its provisional response was lost, and only a response allows a CANCEL (RFC 3261 section 9.1).
   */
  #probeAbandoned(transaction: Transaction, nowMs: number): void {
    const silent = transaction.attempts.filter(
      (it) =>
        (it !== transaction.running || it.hasTimedOut) &&
        !it.hasResponded &&
        !it.destination.isReliable,
    );
    const goesOn = silent.length > 0 && nowMs + t2Ms < transaction.abandonedAt + timeoutMs;
    transaction.probeAt = goesOn ? nowMs + t2Ms : Infinity;
    this.#store.schedule(transaction);
    // A further copy could undo the failover from an instance, but the last instance of a cancelled call has no successor.
    const cancelled = transaction.status === 487 ? transaction.running.destination : undefined;
    for (const { destination } of silent) {
      if (destination.isPinned || destination === cancelled)
        destination.send(transaction.request(this.#options));
    }
  }

  #checkSilence(transaction: Transaction, nowMs: number): void {
    const { running, endAt, isSenderReliable } = transaction;
    const isConfirmed = running.destination.isUnresponsive?.() ?? true;
    // A much later hang does not explain the silence. This copy was probably lost, and another peer has forwarded the next.
    const overdueMs = nowMs - (endAt - timeoutMs) - running.destination.silenceMs;
    const patienceMs = forwardingLimits.hangCheckMs + (this.#options.config.health?.silentMs ?? 0);
    const isOver = isConfirmed || (!isSenderReliable && overdueMs >= patienceMs);
    transaction.failOverAt = isOver ? Infinity : nowMs + forwardingLimits.silenceCheckMs;
    this.#store.schedule(transaction);
    if (isConfirmed) this.#leaveSilent(transaction);
  }

  /** The silence may only mean that the responses go to another peer, which got an earlier copy of the request. */
  #leaveSilent(transaction: Transaction): void {
    const { running } = transaction;
    transaction.isTakingOver = true;
    this.#host.takeOver(transaction.name, (isOurs, silentPeers) => {
      transaction.isTakingOver = false;
      const isGone = !this.#store.has(transaction);
      const isUnchanged = transaction.running === running && transaction.status === 0;
      if (isGone || !isUnchanged || running.hasResponded) return;
      if (transaction.isCancelled || transaction.hasYielded || transaction.isAnswered) return;
      if (isOurs) this.#failOverSilent(transaction, silentPeers);
      else this.#store.yield(transaction);
    });
  }

  /** Does not fail over if the relaying peer has missed the query, because the target may never have received the request. */
  #failOverSilent(transaction: Transaction, silentPeers?: readonly string[]): void {
    const { destination } = transaction.running;
    if (destination.isPinned && destination.isUnresponsive?.(silentPeers) === false)
      this.#checkSilence(transaction, this.#options.now());
    else destination.failOver(transaction.request(this.#options), 'silence');
  }

  /**
   * Confirms that an attempt has exceeded `progressMs`. While this peer is paused or cut off, other peers forward the
   * responses in its place, so the call may be ringing or over. In doubt, the call keeps waiting.
   */
  #checkProgress(transaction: Transaction, nowMs: number): void {
    const { name, running, progressAt } = transaction;
    transaction.progressAt = Infinity;
    this.#store.schedule(transaction);
    const wasPaused = nowMs - progressAt > t1Ms;
    if (wasPaused) return;
    this.#host.takeOver(name, (isOurs) => {
      const isUnchanged = this.#store.has(transaction) && transaction.running === running;
      const isWaiting = transaction.status === 0 && transaction.progressAt === Infinity;
      if (isOurs && isUnchanged && isWaiting && !running.hasProgressed)
        this.#leaveStalled(transaction);
    });
  }

  /**
   * Cancels an attempt that has exceeded `progressMs`, and tries the next destination. Without one, the peer acts as if
   * it had received a 408 (RFC 3261 section 16.8), except that an emergency call keeps waiting.
   */
  #leaveStalled(transaction: Transaction): void {
    const { running } = transaction;
    if (transaction.isAnswered || (transaction.isCancelled && running.hasResponded)) return;
    const request = transaction.request(this.#options);
    const hasMoved =
      wasMovedByOtherPeer(transaction) ||
      (!transaction.isCancelled && running.destination.failOver(request, 'no-progress'));
    if (!hasMoved && isEmergencyCall(request) && this.#waitsToTheEnd(transaction)) return;
    running.hasTimedOut = true;
    this.#own.cancel(transaction, running);
    this.#options.counters.count('sip_progress_timeouts', hasMoved ? 'failed-over' : 'rejected');
    if (hasMoved) return;
    const timeout = messageOf(Buffer.from(transaction.timeoutText, 'latin1'));
    this.#store.probeIfSilent(transaction);
    this.#store.complete(transaction, timeout.status);
    if (!transaction.isSenderReliable) this.#store.keepFinal(transaction, timeout);
    this.#ringing.rejected(request.message);
    this.#host.respond(timeout);
  }

  /** Puts the 408 off until the transaction is about to expire. Returns false if that time has come. */
  #waitsToTheEnd(transaction: Transaction): boolean {
    if (this.#options.now() + t2Ms + t1Ms >= transaction.endAt) return false;
    transaction.progressAt = transaction.endAt - t2Ms;
    this.#store.schedule(transaction);
    return true;
  }
}

/** Doubles the interval of Timer A, E or G, unless the request is being held back. */
function nextIntervalMs({ isInvite, status, intervalMs, running }: Transaction): number {
  if (status === 0 && running.destination.isHeld?.() === true) return t1Ms;
  return Math.min(2 * intervalMs, !isInvite || status !== 0 ? t2Ms : Infinity);
}
