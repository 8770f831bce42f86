import { BoundedCache, own } from '../../base/bounded-cache.ts';
import { SourceQuota } from '../../base/source-quota.ts';
import { Timer } from '../../base/timer.ts';
import { callOf } from '../../calls/call-names.ts';
import {
  attemptParameter,
  buildResponse,
  isChallenge,
  routesOf,
  viaParameter,
  type Rejection,
  type SipMessage,
  type Via,
} from '../../sip/index.ts';
import { sipTimers, transactionLimits } from '../../sip/limits.ts';
import { TransactionTimers } from '../../sip/transaction-timers.ts';
import { peersOf } from '../directory/entry-holders.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import { usableVia } from '../flows/client-address.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import { chargedAddress, type SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import { OwnRequests } from './own-requests.ts';
import { RingingCalls } from './ringing-calls.ts';
import {
  attemptAt,
  messageOf,
  textOf,
  Transaction,
  type Attempt,
  type Destination,
} from './transaction.ts';
import { noProgressTag } from '../own-response.ts';

/*
 * Soft transaction state: the part of a stateful proxy (RFC 3261 section 16) that a stateless one cannot do.
 *
 * - A request fails over to the next destination if the first one rejects it, stays silent, or sends nothing but
 *   100 Trying.
 * - Where a connection meets UDP, the peer retransmits requests and final responses, because the party on the
 *   connection sends each message only once (RFC 3261 section 17).
 *
 * The ingress peer keeps state only for INVITEs, and for the requests that may need one of these. The table sends no
 * 100 Trying, so it can rely on the retransmissions of a UDP sender, or of `silent-calls.ts` in its place. If the peer
 * dies or the table is full, stateless routing therefore still carries the call.
 *
 * `to-instance.ts` and `../outgoing/to-target.ts` choose the destinations, `own-requests.ts` cancels and acknowledges
 * attempts, and `other-peers.ts` handles the requests of a transaction that enter the cluster elsewhere.
 */

/** The steps of the pipeline that the table calls. */
export interface TableHost {
  /** Routes a request as if its sender had retransmitted it. */
  route(request: SipRequest): void;
  /** Sends a response along its return path. */
  respond(response: SipMessage): void;
  /** Sends a response of the peer itself. */
  answer(request: SipRequest, rejection: Rejection): void;
  /** Calls back with true unless another peer forwards the same request and is further ahead with it. */
  takeOver(name: string, done: (isOurs: boolean, silentPeers?: readonly string[]) => void): void;
  /** Runs a step, and catches its exceptions. */
  guard(step: () => void): void;
}

/** The response to a CANCEL that the peer takes responsibility for (RFC 3261 section 16.10). */
export const cancelAccepted: Rejection = { status: 200, reason: 'OK', cause: 'cancel' };

const noProgress = { status: 408, reason: 'No Progress After Trying', toTag: noProgressTag };

const nowhere: Destination = { ...soleDestination(true, () => undefined), id: '.nowhere' };

const { t1Ms, t2Ms } = sipTimers;
const { timeoutMs, inviteTimeoutMs } = transactionLimits;

/** The requests that this peer has forwarded and keeps state for. */
export class TransactionTable {
  /** All forwarded INVITEs without a final response, including those that need no other state. */
  readonly ringing: RingingCalls;
  readonly #options: PipelineOptions;
  readonly #host: TableHost;
  readonly #byName = new Map<string, Transaction>();
  /** The latest initial INVITE of each call. */
  readonly #byCall = new Map<string, Transaction>();
  readonly #timers = new TransactionTimers<Transaction>();
  readonly #timer: Timer;
  readonly #own: OwnRequests;
  /** The branches of the INVITEs for which this peer has forwarded a response or a CANCEL in place of a lost peer. */
  readonly #inherited = new BoundedCache<'responded' | 'cancelled'>(
    forwardingLimits.callsRemembered,
  );
  /** The recent INVITEs over UDP whose transactions have ended with a response. */
  readonly #settled = new BoundedCache<true>(forwardingLimits.callsRemembered);
  readonly #quota = new SourceQuota(forwardingLimits.transactionsMax, forwardingLimits.bytesMax);
  #hasCancelledWithoutState = false;

  constructor(options: PipelineOptions, host: TableHost) {
    this.#options = options;
    this.#host = host;
    this.ringing = new RingingCalls(options.now);
    this.#timer = new Timer(options, () => this.#wake());
    this.#own = new OwnRequests(options, (atMs) => this.#timer.noLaterThan(atMs));
  }

  get size(): number {
    return this.#byName.size;
  }

  /** An estimate of the memory that all transactions occupy. */
  get bytes(): number {
    return this.#quota.bytes;
  }

  stop(): void {
    this.#timer.stop();
  }

  /**
   * Begins the last stage of a shutdown; see {@link RingingCalls.close}.
   * @returns a function that counts the ringing calls and the current transactions that the peer still retransmits
   */
  close(rejectsNew: boolean): () => number {
    this.ringing.close(rejectsNew);
    const current = [...this.#byName.values()];
    const isRetransmitting = (it: Transaction): boolean =>
      this.#byName.get(it.name) === it && Math.min(it.retransmitAt, it.failOverAt) < Infinity;
    return () => this.ringing.size + current.filter(isRetransmitting).length;
  }

  /** Returns the destination of the running attempt of a request or of its INVITE, if the table has its transaction. */
  destinationOf(request: SipRequest): Destination | undefined {
    if (this.#byName.size === 0) return undefined;
    const { message } = request;
    return this.#of(request, branchOf(message, usableVia(message)))?.running.destination;
  }

  /** Whether a request's running attempt goes to this destination and has had no response. */
  isWaitingFor(request: SipRequest, destination: Destination): boolean {
    const { running, status } = this.#of(request, nameOf(request.message)) ?? {};
    return status === 0 && running?.destination === destination && !running.hasResponded;
  }

  /**
   * Returns the time at which a request was sent to its last destination, the current time if destinations are left to
   * try, or undefined if the table does not have its transaction.
   */
  lastAttemptAt(message: SipMessage): number | undefined {
    const transaction = this.#byName.get(nameOf(message));
    if (transaction === undefined) return undefined;
    const { failOverAt, isTakingOver, running } = transaction;
    const hasNext = (failOverAt < Infinity && hasNextTarget(running.destination)) || isTakingOver;
    return hasNext
      ? this.#options.now()
      : Math.min(transaction.endAt - timeoutMs, this.#options.now());
  }

  /** Whether an INVITE has been moved, answered or rejected since this copy of it was made. */
  hasOvertaken(request: SipRequest): boolean {
    const transaction = this.#of(request, nameOf(request.message));
    if (transaction === undefined) return false;
    const { id } = transaction.running.destination;
    const isOver = transaction.isAnswered || transaction.rejection !== undefined;
    return isOver || (id !== '' && id !== request.attempt);
  }

  /** Whether a request has had no response yet, and its sender still waits for one. */
  isSilent(name: string): boolean {
    const { status, running } = this.#byName.get(name) ?? {};
    return status === 0 && running?.hasResponded === false;
  }

  isCancelled(request: SipRequest): boolean {
    return this.#of(request, nameOf(request.message))?.isCancelled === true;
  }

  /** Records that a request has been forwarded, if it needs state. A destination with a new ID begins a new attempt. */
  track(request: SipRequest, destination: Destination): void {
    const { message, arrival } = request;
    if (message.method === 'ACK') return;
    const isNeeded =
      destination.isReliable === (arrival.transport === 'UDP') ||
      mayBeLeft(destination) ||
      destination.needsResend !== undefined ||
      message.method === 'INVITE';
    if (!isNeeded && this.#byName.size === 0) return;
    const name = nameOf(message);
    const known = this.#of(request, name);
    if (known !== undefined) this.#redirect(known, destination);
    else if (isNeeded && !this.#byName.has(name)) {
      this.#begin(new Transaction(name, request, destination));
    }
  }

  /** Makes a silent attempt the running one again, without a further failover. Returns false if it has responded since. */
  resume(request: SipRequest, destination: Destination | undefined): boolean {
    const transaction = this.#of(request, nameOf(request.message));
    const attempt = transaction?.attempts.find((it) => it.destination === destination);
    if (transaction === undefined || attempt?.hasResponded !== false) return false;
    transaction.running = attempt;
    this.#startTimers(transaction);
    transaction.failOverAt = Infinity;
    return true;
  }

  /**
   * Handles a retransmission, a CANCEL or the ACK of a failure response, if the table has its transaction.
   * @returns the request if it is still to be routed, with the context of its transaction if there is one
   */
  request(received: SipRequest): SipRequest | undefined {
    if (this.#byName.size === 0) return received;
    const branch = branchOf(received.message, usableVia(received.message));
    const transaction = this.#of(received, branch);
    if (transaction === undefined) {
      if (received.message.method === 'ACK') this.#ackOfDialog(received);
      return received;
    }
    // The context of an INVITE that was never forwarded lacks the results of some stages.
    const request =
      transaction.running.destination === nowhere ? received : transaction.adopt(received);
    return this.#absorbs(transaction, request) ? undefined : request;
  }

  /**
   * Handles a response, if it belongs to a transaction in the table.
   * @returns false if the response is to be forwarded
   */
  response(response: SipMessage): boolean {
    if (this.#byName.size === 0 && this.#own.isEmpty) return false;
    const via = response.topVia;
    if (via?.branch === undefined) return false;
    const branch = withoutAttempt(via.branch);
    const transaction = this.#ofResponse(response, branch);
    if (transaction === undefined) return this.#byeResponse(response, branch);
    if (this.#passesThrough(transaction, response)) return false;
    const attempt = attemptOf(transaction, via);
    // The branch can be computed from the request, so only the signed return path proves who the response is from.
    const ingressPeer = readReturnPath(response, this.#options.stamper)?.ingressPeer;
    if (attempt === undefined || ingressPeer !== this.#options.names.self) return false;
    return this.#receive(transaction, attempt, response);
  }

  /** Returns the request to which a response belongs, if the table has it. */
  requestOf(response: SipMessage): SipRequest | undefined {
    const branch = withoutAttempt(response.topVia?.branch ?? '');
    return this.#ofResponse(response, branch)?.request(this.#options);
  }

  /** Whether the table has a transaction with the branch of a response. */
  hasTransactionOf(response: SipMessage): boolean {
    const branch = this.#byName.size === 0 ? undefined : response.topVia?.branch;
    return branch !== undefined && this.#ofResponse(response, withoutAttempt(branch)) !== undefined;
  }

  /**
   * Handles a verified response to the copy of a request that another peer forwarded. A destination responds to the
   * first copy that it received, so that peer has the state while it lives, and this peer takes over afterwards.
   *
   * @param isRelayed whether the response has been relayed to that peer; otherwise the peer is lost
   * @returns undefined unless a lost peer's response is kept from its sender
   */
  responseOfOtherPeer(
    response: SipMessage,
    isRelayed: boolean,
  ): 'handled' | 'abandoned-attempt' | undefined {
    if (isRelayed && this.#byName.size === 0) return undefined;
    const via = response.topVia;
    if (via?.branch === undefined) return undefined;
    const branch = withoutAttempt(via.branch);
    const transaction = this.#ofResponse(response, branch);
    const attempt = transaction && attemptOf(transaction, via);
    if (transaction !== undefined) {
      if (!isRelayed && attempt !== undefined)
        return this.#receive(transaction, attempt, response) ? 'handled' : undefined;
      if (isMereCopy(transaction, attempt)) this.#delete(transaction);
    }
    return isRelayed ? undefined : this.#inherit(response, branch);
  }

  /**
   * Records a lost peer's response for which this peer has no state. If one of several targets sends 503, or sends 487
   * without a CANCEL of the sender, the lost peer may have moved the call to the next target. Forwarding that response
   * would end the call for the sender and leave the next target ringing.
   *
   * @returns the reason if the response is to be dropped
   */
  #inherit(
    { status, cseqMethod, topVia }: SipMessage,
    branch: string,
  ): 'abandoned-attempt' | undefined {
    if (cseqMethod !== 'INVITE') return undefined;
    const known = this.#inherited.peek(branch);
    if (known === 'cancelled') return undefined;
    if ((status === 503 || status === 487) && topVia?.branch !== branch) return 'abandoned-attempt';
    this.#inherited.set(branch, 'responded');
    // The ingress peer may only lack a link to this one. A third peer then answers its query in `retains`.
    const { view, ports } = this.#options;
    for (const peer of known === undefined ? peersOf(view()) : [])
      if (peer !== view().self) ports.notify(peer, { kind: 'invite-responded', branch });
    return undefined;
  }

  /** Records that a response has bypassed the ingress peer of its INVITE, which must then not try the next destination. */
  respondedElsewhere(name: string): void {
    if (this.#inherited.peek(name) === undefined) this.#inherited.set(name, 'responded');
  }

  wasBypassed(name: string): boolean {
    return this.#inherited.peek(name) !== undefined;
  }

  /** Records that a CANCEL is sent to all targets, because no live peer has the state of its INVITE. */
  cancelledWithoutState({ message }: SipRequest): void {
    this.#hasCancelledWithoutState = true;
    this.#inherited.set(branchOf(message, usableVia(message)), 'cancelled');
  }

  /** Whether a request that the table has not handled is a CANCEL, or the ACK that follows {@link cancelledWithoutState}. */
  isForLostInvite(message: SipMessage): boolean {
    if (message.method !== 'ACK') return message.method === 'CANCEL';
    if (!this.#hasCancelledWithoutState) return false;
    return this.#inherited.peek(branchOf(message, usableVia(message))) === 'cancelled';
  }

  /** Ends the work on a request to which the peer has responded itself. */
  rejected(request: SipRequest, rejection: Rejection): void {
    const transaction = this.#of(request, nameOf(request.message));
    if (transaction === undefined) return;
    if (transaction.attempts.length === 1) return this.#delete(transaction);
    this.#complete(transaction, rejection.status);
    transaction.rejection = rejection;
  }

  /**
   * Rejects an INVITE that has had no response, and cancels it if its destination responds later. If it has not been
   * forwarded, an attempt without a destination absorbs the copies that are still waiting.
   */
  abandon(request: SipRequest, rejection: Rejection): void {
    if (this.destinationOf(request) === undefined) this.track(request, nowhere);
    const transaction = this.#of(request, nameOf(request.message));
    if (transaction === undefined) return this.#host.answer(request, rejection);
    // If only the spare has stayed silent, the call goes on at the trunk that has sent 100 Trying.
    const deferred = transaction.attempts.find((it) => it.deferredText && !it.hasResponded);
    if (deferred !== undefined && rejection.status === 408 && isAtSpare(transaction)) {
      this.#revive(transaction, deferred);
      return this.#receiveDeferred(transaction);
    }
    transaction.isCancelled = transaction.running.hasTimedOut = true;
    transaction.rejection = rejection;
    this.#own.cancel(transaction, transaction.running);
    this.#probeIfSilent(transaction);
    this.#complete(transaction, rejection.status);
    this.#host.answer(transaction.request(this.#options), rejection);
    this.#receiveDeferred(transaction);
  }

  /** Gives up a transaction whose responses are no longer forwarded to its sender. */
  forget(name: string): void {
    const transaction = this.#byName.get(name);
    if (transaction !== undefined) this.#delete(transaction);
  }

  /**
   * Cancels an INVITE whose CANCEL has entered the cluster at another peer.
   * @returns false if the table does not have the transaction, or if another peer may be getting its responses
   */
  cancel(name: string): boolean {
    const transaction = this.#byName.get(name);
    if (transaction?.isInvite !== true) return false;
    const { running, status } = transaction;
    transaction.isCancelled = true;
    if (status === 0) this.#own.cancel(transaction, running);
    return running.destination.isPinned ? !mayBeCopy(transaction) : running.hasResponded;
  }

  /**
   * Answers another peer that wants to try the next target for a request, which both have received a copy of. This peer
   * gives the transaction up unless it is further ahead. If both peers want to go on, the lower name wins.
   *
   * @returns whether this peer retains the transaction
   */
  retains(name: string, otherPeer: string): boolean {
    const transaction = this.#byName.get(name);
    if ((this.#inherited.peek(name) ?? this.#settled.peek(name)) !== undefined) return true;
    if (transaction === undefined) return false;
    const { running, attempts, isTakingOver } = transaction;
    const isAhead = running.hasResponded || running.hasTimedOut || attempts.length > 1;
    if (isAhead || (isTakingOver && this.#options.names.self < otherPeer)) return true;
    this.#yield(transaction);
    return false;
  }

  /** Looks a transaction up. A client cannot act on the transaction of a server by copying its Via, or the reverse. */
  #of({ sender }: SipRequest, name: string): Transaction | undefined {
    const found = this.#byName.get(name);
    return (found?.context.sender === undefined) === (sender === undefined) ? found : undefined;
  }

  /** A CANCEL has a transaction of its own if the sender made it, and belongs to its INVITE if this peer made it. */
  #ofResponse({ cseqMethod }: SipMessage, branch: string): Transaction | undefined {
    const ofCancel = cseqMethod === 'CANCEL' ? this.#byName.get(cancelName(branch)) : undefined;
    return ofCancel ?? this.#byName.get(branch);
  }

  #byeResponse(response: SipMessage, branch: string): boolean {
    if (this.#own.isEmpty || response.cseqMethod !== 'BYE') return false;
    return this.#own.byeResponse(response, branch);
  }

  #begin(transaction: Transaction): void {
    transaction.room = this.#quota.reserve(chargedAddress(transaction.context), transaction.bytes);
    if (transaction.room === undefined)
      return this.#options.counters.count('sip_transactions', 'table-full');
    this.#byName.set(transaction.name, transaction);
    if (transaction.call !== '') this.#byCall.set(transaction.call, transaction);
    this.#startTimers(transaction);
  }

  #redirect(transaction: Transaction, destination: Destination): void {
    if (transaction.status !== 0) return;
    const { running } = transaction;
    if (running.destination.id === destination.id) {
      if (transaction.hasYielded) return;
      const isSameKind = running.destination.isReliable === destination.isReliable;
      running.destination = destination;
      if (isSameKind || running.hasResponded) return;
    } else {
      this.#probeIfSilent(transaction);
      transaction.hasYielded = false;
      transaction.running = attemptAt(destination);
      transaction.attempts.push(transaction.running);
    }
    this.#startTimers(transaction);
  }

  /** Schedules {@link #probeAbandoned} for a running attempt that is being given up. */
  #probeIfSilent(transaction: Transaction): void {
    const { running, isInvite } = transaction;
    if (running.hasResponded || running.destination.isReliable || !isInvite) return;
    transaction.abandonedAt = this.#options.now();
    transaction.probeAt = transaction.abandonedAt + t2Ms;
  }

  /** Starts Timers A and B, or E and F, of the running attempt (RFC 3261 section 17.1). */
  #startTimers(transaction: Transaction): void {
    const nowMs = this.#options.now();
    const { needsResend, silenceMs, progressMs } = transaction.running.destination;
    const retransmits = needsResend !== undefined || transaction.needsRetransmissions;
    transaction.intervalMs = t1Ms;
    transaction.retransmitAt = retransmits ? nowMs + t1Ms : Infinity;
    transaction.failOverAt = nowMs + silenceMs;
    transaction.endAt = nowMs + timeoutMs;
    // A provisional response of an earlier attempt has stopped the sender's Timer B, so the peer must end a silent one.
    const isTimed = transaction.timeoutText !== '';
    const waitMs = progressMs + (silenceMs < Infinity ? silenceMs : 0);
    transaction.progressAt = isTimed ? nowMs + Math.min(waitMs, timeoutMs - t2Ms) : Infinity;
    this.#schedule(transaction);
  }

  #absorbs(transaction: Transaction, request: SipRequest): boolean {
    const { method } = request.message;
    if (method === 'ACK') return this.#ack(transaction, request);
    if (method === 'CANCEL') return this.#cancelRequest(transaction, request);
    if (transaction.hasYielded && transaction.status === 0) {
      // The caller has had no response, so the other peer may be lost. This copy begins a transaction of its own.
      this.#delete(transaction);
      return false;
    }
    if (transaction.status === 0) return sendIfPinned(transaction, request);
    if (transaction.rejection === undefined) this.#repeatFinal(transaction);
    else this.#host.answer(request, transaction.rejection);
    return true;
  }

  #ack(transaction: Transaction, request: SipRequest): boolean {
    if (transaction.status === 0) return sendIfPinned(transaction, request);
    // An RFC 2543 client uses the INVITE's branch for the ACK of a 2xx too, and that ACK must reach the callee.
    if (transaction.status < 300) return false;
    transaction.retransmitAt = Infinity;
    this.#schedule(transaction);
    return transaction.running.client !== undefined || sendIfPinned(transaction, request);
  }

  /** During a partition, other peers may forward all responses to an INVITE. Only its ACK then shows that it was answered. */
  #ackOfDialog(request: SipRequest): void {
    const ack = request.message;
    const transaction = this.#of(request, this.#byCall.get(callOf(ack))?.name ?? '');
    if (transaction?.status !== 0) return;
    // The ACK of another fork's failure has only the Routes of its INVITE (RFC 3261 section 17.1.1.3).
    const { stamper } = this.#options;
    if (!routesOf(ack).some(({ uri }) => hasDialogStamp(uri, ack.callId, stamper))) return;
    const { fromTag, cseqNumber } = transaction.request(this.#options).message;
    if (ack.fromTag !== fromTag || ack.cseqNumber !== cseqNumber) return;
    transaction.acknowledgedTag ??= own(ack.toTag ?? '');
    this.respondedElsewhere(transaction.name);
    // An attempt that seemed silent may have answered. If it was the running one, the CANCEL has no effect (RFC 3261 section 9.2).
    const { attempts, running, isCancelled } = transaction;
    if (!isCancelled && attempts.some((it) => it !== running && !it.hasResponded))
      this.cancel(transaction.name);
  }

  #cancelRequest(transaction: Transaction, request: SipRequest): boolean {
    const { running, attempts } = transaction;
    transaction.isCancelled = true;
    if (mayBeCopy(transaction) || wasMovedByOtherPeer(transaction)) {
      // The CANCEL is routed like any request, and may overtake the INVITE of this attempt.
      if (!running.destination.isPinned) this.cancel(transaction.name);
      return false;
    }
    // The provisional response that allowed the CANCEL came from an earlier attempt, so the CANCEL could overtake the
    // INVITE of this one.
    const isEarly = attempts.length > 1 && !running.hasResponded;
    if (isEarly || running.client !== undefined) {
      this.cancel(transaction.name);
      this.#host.answer(request, cancelAccepted);
      return true;
    }
    if (!running.destination.isPinned) return false;
    this.track(request, withoutFailover(running.destination));
    running.destination.send(request);
    return true;
  }

  /** Handles the responses that need nothing of the table, which are nearly all responses to incoming calls. */
  #passesThrough(transaction: Transaction, response: SipMessage): boolean {
    const { status, cseqMethod } = response;
    const { running } = transaction;
    if (cseqMethod === 'CANCEL' && transaction.isInvite) {
      return !transaction.attempts.some(({ isCancelled }) => isCancelled);
    }
    if (transaction.isHopByHop || wasMovedByOtherPeer(transaction)) return false;
    if (running.destination.failoverStatuses.includes(status)) return false;
    if (status === 100 && running.destination.progressMs < Infinity) return false;
    running.destination.responded?.(response);
    running.hasResponded = transaction.isProceeding = true;
    transaction.failOverAt = Infinity;
    if (status > 100) this.#settle(transaction);
    return true;
  }

  #receive(transaction: Transaction, attempt: Attempt, response: SipMessage): boolean {
    if (response.cseqMethod === 'CANCEL' && transaction.isInvite) {
      if (attempt.isCancelled) this.#own.response(transaction, attempt, response);
      return attempt.isCancelled;
    }
    attempt.destination.responded?.(response);
    if (this.#defersTrying(transaction, attempt, response)) return true;
    if (isRevived(transaction, attempt, response)) this.#revive(transaction, attempt);
    const isHandled = isWanted(transaction, attempt)
      ? this.#ofRunning(transaction, response)
      : this.#ofAbandoned(transaction, attempt, response);
    attempt.hasResponded = true;
    if (!isAtSpare(transaction)) this.#receiveDeferred(transaction);
    return isHandled;
  }

  /** A trunk may still fail after its late 100 Trying, so it and its spare both go on until one of them rings. */
  #defersTrying(transaction: Transaction, attempt: Attempt, response: SipMessage): boolean {
    const { running } = transaction;
    if (response.status !== 100 || attempt === running) return false;
    if (!isAtSpare(transaction)) return false;
    if (attempt.deferredText === undefined && this.#grow(transaction, response.bytes))
      attempt.deferredText = textOf(response);
    return true;
  }

  #receiveDeferred(transaction: Transaction): void {
    const attempt = transaction.attempts.find((it) => it.deferredText && !it.hasResponded);
    if (attempt !== undefined)
      this.#receive(transaction, attempt, messageOf(Buffer.from(attempt.deferredText!, 'latin1')));
  }

  #revive(transaction: Transaction, attempt: Attempt): void {
    if (transaction.running.hasResponded) this.#own.cancel(transaction, transaction.running);
    transaction.running = attempt;
    attempt.destination.revived?.(transaction.request(this.#options));
  }

  /** Makes sure that an attempt which is no longer wanted neither rings nor becomes a call. */
  #ofAbandoned(transaction: Transaction, attempt: Attempt, response: SipMessage): true {
    if (!transaction.isInvite) return true;
    this.#own.response(transaction, attempt, response);
    if (response.status < 200) this.#own.cancel(transaction, attempt);
    else if (response.status < 300 && response.toTag !== transaction.acknowledgedTag)
      this.#own.hangUp(transaction, attempt, response);
    return true;
  }

  #ofRunning(transaction: Transaction, response: SipMessage): boolean {
    const { running, isInvite } = transaction;
    const { status } = response;
    const isFailure = status >= 300;
    const isRepeated = transaction.status !== 0;
    // A 2xx is forwarded in any state, because only the sender can acknowledge it (RFC 3261 section 16.7 step 5).
    const isSuperfluous = isRepeated && (!isInvite || isFailure || status < 200);
    const isFailedOver = !isRepeated && this.#failsOverOn(transaction, response);
    if (isInvite && (isFailure || running.client !== undefined)) {
      this.#own.response(transaction, running, response);
    }
    if (isRepeated || isFailedOver) return isSuperfluous || isFailedOver;
    if (status >= 200) return this.#ofFinal(transaction, response);
    this.#proceed(transaction, response);
    return false;
  }

  /**
   * A challenge that the peer would have answered, but for a CANCEL, becomes a 487 (RFC 3261 section 9.2). The sender has no
   * credentials, and would report a failed login.
   */
  #ofFinal(transaction: Transaction, response: SipMessage): boolean {
    const { isCancelled, running } = transaction;
    const { status } = response;
    const isReplaced =
      isCancelled && isChallenge(status) && running.destination.failoverStatuses.includes(status);
    const final = isReplaced ? messageOf(buildResponse(response, { status: 487 })) : response;
    this.#finish(transaction, final);
    if (isReplaced) this.#host.respond(final);
    return isReplaced;
  }

  #failsOverOn(transaction: Transaction, response: SipMessage): boolean {
    const { status } = response;
    const { destination } = transaction.running;
    if (transaction.isCancelled || !destination.failoverStatuses.includes(status)) return false;
    return destination.failOver(transaction.request(this.#options), 'status', response);
  }

  #proceed(transaction: Transaction, response: SipMessage): void {
    this.#watchProgress(transaction, response);
    transaction.isProceeding = true;
    transaction.failOverAt = Infinity;
    if (transaction.isInvite) {
      transaction.retransmitAt = Infinity;
      transaction.endAt = this.#options.now() + inviteTimeoutMs;
    } else transaction.intervalMs = t2Ms;
    this.#schedule(transaction);
  }

  /** Starts the wait of `progressMs` if an attempt's first response is 100 Trying, and ends it on any higher status. */
  #watchProgress(transaction: Transaction, response: SipMessage): void {
    const { destination, hasResponded } = transaction.running;
    if (response.status === 100 && hasResponded) return;
    transaction.running.hasProgressed = response.status > 100;
    transaction.progressAt = Infinity;
    const mayFailOver = transaction.isInvite && destination.isPinned && mayBeLeft(destination);
    if (destination.progressMs === Infinity && !mayFailOver) return;
    if (transaction.timeoutText === '') {
      const timeout = buildResponse(response, noProgress);
      if (!this.#grow(transaction, timeout)) return;
      transaction.timeoutText = timeout.toString('latin1');
    }
    if (response.status === 100)
      transaction.progressAt = this.#options.now() + destination.progressMs;
  }

  /**
   * Confirms that an attempt has exceeded `progressMs`. While this peer is paused or cut off, other peers forward the
   * responses in its place, so the call may be ringing or over. In doubt, the call keeps waiting.
   */
  #checkProgress(transaction: Transaction, nowMs: number): void {
    const { name, running, progressAt } = transaction;
    transaction.progressAt = Infinity;
    this.#schedule(transaction);
    const wasPaused = nowMs - progressAt > t1Ms;
    if (wasPaused) return;
    this.#host.takeOver(name, (isOurs) => {
      const isUnchanged = this.#byName.get(name) === transaction && transaction.running === running;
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
    this.#probeIfSilent(transaction);
    this.#complete(transaction, timeout.status);
    if (!transaction.isSenderReliable) this.#keepFinal(transaction, timeout);
    this.ringing.rejected(request.message);
    this.#host.respond(timeout);
  }

  /** Puts the 408 off until the transaction is about to expire. Returns false if that time has come. */
  #waitsToTheEnd(transaction: Transaction): boolean {
    if (this.#options.now() + t2Ms + t1Ms >= transaction.endAt) return false;
    transaction.progressAt = transaction.endAt - t2Ms;
    this.#schedule(transaction);
    return true;
  }

  #finish(transaction: Transaction, response: SipMessage): void {
    const { isInvite, isSenderReliable, running } = transaction;
    const isAccepted = isInvite && response.status < 300;
    const hasOthers = transaction.attempts.length > 1 || hasNextTarget(running.destination);
    // The destination does not repeat this response if it uses a connection, if the peer has sent the ACK, or if the peer
    // keeps the transaction and so absorbs the retransmissions (RFC 3261 section 17.2.2).
    const mustRepeat =
      !isSenderReliable && !isAccepted && (isInvite || running.destination.isReliable || hasOthers);
    if (!mustRepeat && !hasOthers && (isAccepted || !isInvite)) return this.#settle(transaction);
    this.#complete(transaction, response.status);
    if (mustRepeat) this.#keepFinal(transaction, response);
  }

  /** Keeps the transaction for the retransmissions of its sender and the late responses of its attempts. */
  #complete(transaction: Transaction, status: number): void {
    transaction.status = status;
    transaction.retransmitAt = transaction.failOverAt = transaction.progressAt = Infinity;
    transaction.endAt = this.#options.now() + timeoutMs;
    this.#schedule(transaction);
  }

  /** Reserves room for a response that a transaction stores. Returns false if the table is full. */
  #grow(transaction: Transaction, response: Buffer): boolean {
    const hasRoom = this.#quota.grow(transaction.room!, response.length);
    if (!hasRoom) this.#options.counters.count('sip_transactions', 'table-full');
    return hasRoom;
  }

  #keepFinal(transaction: Transaction, response: SipMessage): void {
    if (!this.#grow(transaction, response.bytes)) return;
    transaction.finalText = textOf(response);
    // Timer G is needed only if the sender has stopped retransmitting. A forged source address therefore gets a
    // challenge only once (RFC 3261 section 26.3.2.4).
    if (!transaction.isInvite || !transaction.isProceeding) return;
    transaction.intervalMs = t1Ms;
    transaction.retransmitAt = this.#options.now() + t1Ms;
    this.#schedule(transaction);
  }

  #repeatFinal(transaction: Transaction): void {
    if (transaction.finalText === '') return;
    this.#options.counters.count('sip_transactions', 'response-retransmitted');
    this.#host.respond(messageOf(Buffer.from(transaction.finalText, 'latin1')));
  }

  #wake(): void {
    const nowMs = this.#options.now();
    if (this.#own.dueAt <= nowMs) this.#host.guard(() => this.#own.wake());
    for (let due = this.#timers.takeDue(nowMs); due; due = this.#timers.takeDue(nowMs)) {
      const transaction = due;
      this.#host.guard(() => this.#timeOut(transaction, nowMs));
    }
    this.#timer.noLaterThan(Math.min(this.#timers.nextDueAt, this.#own.dueAt));
  }

  #timeOut(transaction: Transaction, nowMs: number): void {
    if (nowMs >= transaction.progressAt) return this.#checkProgress(transaction, nowMs);
    // The sender has its own timeout, so the peer sends no 408 (RFC 4320 section 4.1).
    if (nowMs >= transaction.endAt) return this.#delete(transaction);
    if (nowMs >= transaction.probeAt) return this.#probeAbandoned(transaction, nowMs);
    if (nowMs >= transaction.failOverAt) return this.#checkSilence(transaction, nowMs);
    // `#passesThrough` stops a timer without rescheduling the transaction.
    if (nowMs < transaction.retransmitAt) return this.#schedule(transaction);
    transaction.intervalMs = nextIntervalMs(transaction);
    transaction.retransmitAt = nowMs + transaction.intervalMs;
    this.#schedule(transaction);
    if (transaction.status !== 0) this.#repeatFinal(transaction);
    else this.#retransmit(transaction);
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
    this.#schedule(transaction);
    for (const { destination } of silent) {
      if (destination.isPinned) destination.send(transaction.request(this.#options));
    }
  }

  #retransmit(transaction: Transaction): void {
    const { destination, hasResponded } = transaction.running;
    const isWatched = destination.needsResend !== undefined && !transaction.needsRetransmissions;
    if (isWatched && (hasResponded || !destination.needsResend())) return;
    this.#options.counters.count('sip_transactions', 'request-retransmitted');
    const request = transaction.request(this.#options);
    if (!sendIfPinned(transaction, request) && !transaction.isAnswered) this.#host.route(request);
  }

  #checkSilence(transaction: Transaction, nowMs: number): void {
    const { running, endAt, isSenderReliable } = transaction;
    const isConfirmed = running.destination.isUnresponsive?.() ?? true;
    // A much later hang does not explain the silence. This copy was probably lost, and another peer has forwarded the next.
    const overdueMs = nowMs - (endAt - timeoutMs) - running.destination.silenceMs;
    const patienceMs = forwardingLimits.hangCheckMs + (this.#options.config.health?.silentMs ?? 0);
    const isOver = isConfirmed || (!isSenderReliable && overdueMs >= patienceMs);
    transaction.failOverAt = isOver ? Infinity : nowMs + forwardingLimits.silenceCheckMs;
    this.#schedule(transaction);
    if (isConfirmed) this.#leaveSilent(transaction);
  }

  /** The silence may only mean that the responses go to another peer, which got an earlier copy of the request. */
  #leaveSilent(transaction: Transaction): void {
    const { running } = transaction;
    transaction.isTakingOver = true;
    this.#host.takeOver(transaction.name, (isOurs, silentPeers) => {
      transaction.isTakingOver = false;
      const isGone = this.#byName.get(transaction.name) !== transaction;
      const isUnchanged = transaction.running === running && transaction.status === 0;
      if (isGone || !isUnchanged || running.hasResponded) return;
      if (transaction.isCancelled || transaction.hasYielded || transaction.isAnswered) return;
      if (isOurs) this.#failOverSilent(transaction, silentPeers);
      else this.#yield(transaction);
    });
  }

  /** Does not fail over if the relaying peer has missed the query, because the target may never have received the request. */
  #failOverSilent(transaction: Transaction, silentPeers?: readonly string[]): void {
    const { destination } = transaction.running;
    if (destination.isPinned && destination.isUnresponsive?.(silentPeers) === false)
      this.#checkSilence(transaction, this.#options.now());
    else destination.failOver(transaction.request(this.#options), 'silence');
  }

  /** Leaves the failover to another peer. An instance responds to the peer that sent the first copy, which may be this one. */
  #yield(transaction: Transaction): void {
    if (transaction.running.destination.hasMoved === undefined) return this.#delete(transaction);
    transaction.hasYielded = true;
    transaction.failOverAt = Infinity;
    this.#schedule(transaction);
  }

  #schedule(transaction: Transaction): void {
    const { retransmitAt, failOverAt, progressAt, probeAt, endAt } = transaction;
    const dueAt = Math.min(retransmitAt, failOverAt, progressAt, probeAt, endAt);
    this.#timers.schedule(transaction, dueAt);
    this.#timer.noLaterThan(dueAt);
  }

  /** Ends a transaction after its response. Another peer may still wait with a copy that was lost, and must not fail it over. */
  #settle(transaction: Transaction): void {
    const { name, isInvite, isSenderReliable } = transaction;
    if (isInvite && !isSenderReliable) this.#settled.set(name, true);
    this.#delete(transaction);
  }

  #delete(transaction: Transaction): void {
    if (this.#byName.get(transaction.name) !== transaction) return;
    this.#byName.delete(transaction.name);
    if (this.#byCall.get(transaction.call) === transaction) this.#byCall.delete(transaction.call);
    this.#quota.release(transaction.room!);
    this.#timers.remove(transaction);
  }
}

/** The name of a request's transaction is the branch of our Via, which is the same at every peer. */
export function nameOf(message: SipMessage): string {
  const branch = branchOf(message, usableVia(message));
  return message.method === 'CANCEL' ? cancelName(branch) : branch;
}

/** Doubles the interval of Timer A, E or G, unless the request is being held back. */
function nextIntervalMs({ isInvite, status, intervalMs, running }: Transaction): number {
  if (status === 0 && running.destination.isHeld?.() === true) return t1Ms;
  return Math.min(2 * intervalMs, !isInvite || status !== 0 ? t2Ms : Infinity);
}

function cancelName(branch: string): string {
  return `${branch} CANCEL`;
}

/** Removes the ID of the attempt, which follows a dot, from our branch. */
export function withoutAttempt(branch: string): string {
  const dot = branch.indexOf('.');
  return dot < 0 ? branch : branch.slice(0, dot);
}

/**
 * Whether another peer may have forwarded this INVITE first, and gets its responses. A UDP sender's retransmission may
 * enter at any peer, and a sender that cancels has had a provisional response, which this peer has not seen.
 */
function mayBeCopy({ isSenderReliable, isProceeding, status, running }: Transaction): boolean {
  const hasAlternatives = running.destination.id !== '';
  return hasAlternatives && !isSenderReliable && !isProceeding && status === 0;
}

/**
 * Whether a response to another peer shows that this peer has nothing left to do. If that peer has moved the call, the
 * first instance may still respond here.
 */
function isMereCopy(
  { attempts, hasYielded }: Transaction,
  responding: Attempt | undefined,
): boolean {
  return attempts.length === 1 && (!hasYielded || responding !== undefined);
}

/** Whether another peer has taken a call to the next instance, so that this peer only has to end its own attempt. */
function wasMovedByOtherPeer({ hasYielded, running }: Transaction): boolean {
  return hasYielded && running.destination.hasMoved?.() === true;
}

function isWanted(transaction: Transaction, attempt: Attempt): boolean {
  return (
    attempt === transaction.running && !attempt.hasTimedOut && !wasMovedByOtherPeer(transaction)
  );
}

function attemptOf({ attempts, hasYielded }: Transaction, via: Via): Attempt | undefined {
  const dot = via.branch?.indexOf('.') ?? -1;
  const mayHaveNumber = attempts.length > 1 || hasYielded;
  const number = mayHaveNumber ? viaParameter(via.parameters, attemptParameter) : undefined;
  const ofNumber = number === undefined ? '' : `;${attemptParameter}=${number}`;
  const id = dot < 0 ? ofNumber : via.branch?.slice(dot);
  return attempts.find(({ destination }) => destination.id === id);
}

/**
 * Whether a destination that was given up for its silence has responded before its successor. It was only slow, and the
 * successor may be down, so the transaction returns to it.
 */
function isRevived(transaction: Transaction, attempt: Attempt, { status }: SipMessage): boolean {
  const { running } = transaction;
  if (transaction.status !== 0 || attempt.hasResponded || attempt.hasTimedOut) return false;
  if (running.hasResponded && !isAtSpare(transaction)) return false;
  if ([running, attempt].some((it) => it.destination.isSpare) && isRejection(status)) return false;
  // Other peers have been told the new instance of a call, so only a pinned destination can be revived.
  return attempt.destination.isPinned && !transaction.isCancelled && status < 500;
}

function isRejection(status: number): boolean {
  return status >= 300 && !isChallenge(status);
}

function isAtSpare({ running, status, isCancelled }: Transaction): boolean {
  return (
    running.destination.isSpare === true && !running.hasProgressed && status === 0 && !isCancelled
  );
}

/** Whether a failover policy may make the peer give up a destination. */
function mayBeLeft({ failoverStatuses, progressMs, silenceMs }: Destination): boolean {
  return failoverStatuses.length > 0 || progressMs < Infinity || silenceMs < Infinity;
}

/** Whether a destination is a target outside the cluster that is given up for the next one if it stays silent. */
function hasNextTarget({ isPinned, silenceMs }: Destination): boolean {
  return isPinned && silenceMs < Infinity;
}

function sendIfPinned({ running: { destination } }: Transaction, request: SipRequest): boolean {
  if (destination.isPinned) destination.send(request);
  return destination.isPinned;
}

/** A CANCEL goes only where its INVITE went (RFC 3261 section 9.1). */
function withoutFailover(destination: Destination): Destination {
  const send = (request: SipRequest): void => destination.send(request);
  return { ...soleDestination(destination.isReliable, send), id: destination.id, isPinned: true };
}

/** Describes a destination that has no alternative. */
export function soleDestination(isReliable: boolean, send: Destination['send']): Destination {
  const noFailover = {
    silenceMs: Infinity,
    progressMs: Infinity,
    failoverStatuses: [],
    failOver: () => false,
  };
  return { ...noFailover, id: '', isReliable, isPinned: false, send };
}
