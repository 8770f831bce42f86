import { BoundedCache, own } from '../../base/bounded-cache.ts';
import { Timer } from '../../base/timer.ts';
import {
  attemptParameter,
  routesOf,
  viaParameter,
  type Rejection,
  type SipMessage,
  type Via,
} from '../../sip/index.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { peersOf } from '../directory/entry-holders.ts';
import { usableVia } from '../flows/client-address.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import {
  hasNextTarget,
  mayBeLeft,
  soleDestination,
  withoutFailover,
  type Destination,
} from './destination.ts';
import { nameOf, withoutAttempt } from './names.ts';
import { OwnRequests } from './own-requests.ts';
import type { TableHost } from './parts.ts';
import { TransactionResponses } from './responses.ts';
import { RingingCalls } from './ringing-calls.ts';
import { TransactionStore } from './store.ts';
import { TransactionTimeouts } from './timeouts.ts';
import {
  attemptAt,
  Transaction,
  type Attempt,
  isAtSpare,
  sendIfPinned,
  wasMovedByOtherPeer,
} from './transaction.ts';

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
 * This file matches messages to the transactions of `store.ts`, and handles the requests. `responses.ts` and
 * `timeouts.ts` handle the two other kinds of event.
 * `to-instance.ts` and `../outgoing/to-target.ts` choose the destinations, `own-requests.ts` cancels and acknowledges
 * attempts, and `other-peers.ts` handles the requests of a transaction that enter the cluster elsewhere.
 */

/** The response to a CANCEL that the peer takes responsibility for (RFC 3261 section 16.10). */
export const cancelAccepted: Rejection = { status: 200, reason: 'OK', cause: 'cancel' };

const nowhere: Destination = { ...soleDestination(true, () => undefined), id: '.nowhere' };

/** The requests that this peer has forwarded and keeps state for. */
export class TransactionTable {
  /** All forwarded INVITEs without a final response, including those that need no other state. */
  readonly ringing: RingingCalls;
  readonly #options: PipelineOptions;
  readonly #host: TableHost;
  readonly #store: TransactionStore;
  readonly #responses: TransactionResponses;
  readonly #timeouts: TransactionTimeouts;
  readonly #timer: Timer;
  readonly #own: OwnRequests;
  /** The branches of the INVITEs for which this peer has forwarded a response or a CANCEL in place of a lost peer. */
  readonly #inherited = new BoundedCache<'responded' | 'cancelled'>(
    forwardingLimits.callsRemembered,
  );
  #hasCancelledWithoutState = false;

  constructor(options: PipelineOptions, host: TableHost) {
    this.#options = options;
    this.#host = host;
    this.ringing = new RingingCalls(options.now);
    this.#timer = new Timer(options, () => this.#wake());
    this.#own = new OwnRequests(options, (atMs) => this.#timer.noLaterThan(atMs));
    this.#store = new TransactionStore(options, this.#timer);
    const parts = { options, host, store: this.#store, own: this.#own, ringing: this.ringing };
    this.#responses = new TransactionResponses(parts);
    this.#timeouts = new TransactionTimeouts(parts);
  }

  get size(): number {
    return this.#store.size;
  }

  /** An estimate of the memory that all transactions occupy. */
  get bytes(): number {
    return this.#store.bytes;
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
    const current = this.#store.values();
    const isRetransmitting = (it: Transaction): boolean =>
      this.#store.has(it) && Math.min(it.retransmitAt, it.failOverAt) < Infinity;
    return () => this.ringing.size + current.filter(isRetransmitting).length;
  }

  /** Returns the destination of the running attempt of a request or of its INVITE, if the table has its transaction. */
  destinationOf(request: SipRequest): Destination | undefined {
    if (this.#store.size === 0) return undefined;
    const { message } = request;
    return this.#store.of(request, branchOf(message, usableVia(message)))?.running.destination;
  }

  /** Whether a request's running attempt goes to this destination and has had no response. */
  isWaitingFor(request: SipRequest, destination: Destination): boolean {
    const { running, status } = this.#store.of(request, nameOf(request.message)) ?? {};
    return status === 0 && running?.destination === destination && !running.hasResponded;
  }

  /**
   * Returns the time at which a request was sent to its last destination, the current time if destinations are left to
   * try, or undefined if the table does not have its transaction.
   */
  lastAttemptAt(message: SipMessage): number | undefined {
    const transaction = this.#store.named(nameOf(message));
    if (transaction === undefined) return undefined;
    const { failOverAt, isTakingOver, running } = transaction;
    const hasNext = (failOverAt < Infinity && hasNextTarget(running.destination)) || isTakingOver;
    return hasNext
      ? this.#options.now()
      : Math.min(transaction.endAt - transactionLimits.timeoutMs, this.#options.now());
  }

  /** Whether an INVITE has been moved, answered or rejected since this copy of it was made. */
  hasOvertaken(request: SipRequest): boolean {
    const transaction = this.#store.of(request, nameOf(request.message));
    if (transaction === undefined) return false;
    const { id } = transaction.running.destination;
    const isOver = transaction.isAnswered || transaction.rejection !== undefined;
    return isOver || (id !== '' && id !== request.attempt);
  }

  /** Whether a request has had no response yet, and its sender still waits for one. */
  isSilent(name: string): boolean {
    const { status, running } = this.#store.named(name) ?? {};
    return status === 0 && running?.hasResponded === false;
  }

  isCancelled(request: SipRequest): boolean {
    return this.#store.of(request, nameOf(request.message))?.isCancelled === true;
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
    if (!isNeeded && this.#store.size === 0) return;
    const name = nameOf(message);
    const known = this.#store.of(request, name);
    if (known !== undefined) this.#redirect(known, destination);
    else if (isNeeded && this.#store.named(name) === undefined) {
      this.#store.begin(new Transaction(name, request, destination));
    }
  }

  /** Makes a silent attempt the running one again, without a further failover. Returns false if it has responded since. */
  resume(request: SipRequest, destination: Destination | undefined): boolean {
    const transaction = this.#store.of(request, nameOf(request.message));
    const attempt = transaction?.attempts.find((it) => it.destination === destination);
    if (transaction === undefined || attempt?.hasResponded !== false) return false;
    transaction.running = attempt;
    this.#store.startTimers(transaction);
    transaction.failOverAt = Infinity;
    return true;
  }

  /**
   * Handles a retransmission, a CANCEL or the ACK of a failure response, if the table has its transaction.
   * @returns the request if it is still to be routed, with the context of its transaction if there is one
   */
  request(received: SipRequest): SipRequest | undefined {
    if (this.#store.size === 0) return received;
    const branch = branchOf(received.message, usableVia(received.message));
    const transaction = this.#store.of(received, branch);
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
    if (this.#store.size === 0 && this.#own.isEmpty) return false;
    const via = response.topVia;
    if (via?.branch === undefined) return false;
    const branch = withoutAttempt(via.branch);
    const transaction = this.#store.ofResponse(response, branch);
    if (transaction === undefined) return this.#byeResponse(response, branch);
    if (this.#responses.passesThrough(transaction, response)) return false;
    const attempt = attemptOf(transaction, via);
    // The branch can be computed from the request, so only the signed return path proves who the response is from.
    const ingressPeer = readReturnPath(response, this.#options.stamper)?.ingressPeer;
    if (attempt === undefined || ingressPeer !== this.#options.names.self) return false;
    if (endsRepetition(transaction, attempt, response)) this.#announceResponse(branch);
    return this.#responses.receive(transaction, attempt, response);
  }

  /** Returns the request to which a response belongs, if the table has it. */
  requestOf(response: SipMessage): SipRequest | undefined {
    const branch = withoutAttempt(response.topVia?.branch ?? '');
    return this.#store.ofResponse(response, branch)?.request(this.#options);
  }

  /** Whether the table has a transaction with the branch of a response. */
  hasTransactionOf(response: SipMessage): boolean {
    const branch = this.#store.size === 0 ? undefined : response.topVia?.branch;
    return (
      branch !== undefined && this.#store.ofResponse(response, withoutAttempt(branch)) !== undefined
    );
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
    if (isRelayed && this.#store.size === 0) return undefined;
    const via = response.topVia;
    if (via?.branch === undefined) return undefined;
    const branch = withoutAttempt(via.branch);
    const transaction = this.#store.ofResponse(response, branch);
    const attempt = transaction && attemptOf(transaction, via);
    if (transaction !== undefined) {
      if (!isRelayed && attempt !== undefined)
        return this.#responses.receive(transaction, attempt, response) ? 'handled' : undefined;
      if (isMereCopy(transaction, attempt)) this.#store.delete(transaction);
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
    if (known === undefined) this.#announceResponse(branch);
    return undefined;
  }

  #announceResponse(branch: string): void {
    const { view, ports } = this.#options;
    for (const peer of peersOf(view()))
      if (peer !== view().self) ports.notify(peer, { kind: 'invite-responded', branch });
  }

  /** Records that a response has bypassed the ingress peer of its INVITE, which must then not try the next destination. */
  respondedElsewhere(name: string): void {
    if (this.#inherited.peek(name) === undefined) this.#inherited.set(name, 'responded');
    const transaction = this.#store.named(name);
    if (transaction?.status === 487 && !transaction.running.destination.isPinned)
      transaction.probeAt = Infinity;
  }

  wasBypassed(name: string): boolean {
    return this.#inherited.peek(name) !== undefined;
  }

  /** Records that a CANCEL is sent to all targets, because no live peer has the state of its INVITE. */
  cancelledWithoutState({ message }: Pick<SipRequest, 'message'>): void {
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
    const transaction = this.#store.of(request, nameOf(request.message));
    if (transaction === undefined) return;
    if (transaction.attempts.length === 1) return this.#store.delete(transaction);
    this.#store.complete(transaction, rejection.status);
    transaction.rejection = rejection;
  }

  /**
   * Rejects an INVITE that has had no response, and cancels it if its destination responds later. If it has not been
   * forwarded, an attempt without a destination absorbs the copies that are still waiting.
   */
  abandon(request: SipRequest, rejection: Rejection): void {
    if (this.destinationOf(request) === undefined) this.track(request, nowhere);
    const transaction = this.#store.of(request, nameOf(request.message));
    if (transaction === undefined) return this.#host.answer(request, rejection);
    // If only the spare has stayed silent, the call goes on at the trunk that has sent 100 Trying.
    const deferred = transaction.attempts.find((it) => it.deferredText && !it.hasResponded);
    if (deferred !== undefined && rejection.status === 408 && isAtSpare(transaction)) {
      this.#responses.revive(transaction, deferred);
      return this.#responses.receiveDeferred(transaction);
    }
    transaction.isCancelled = transaction.running.hasTimedOut = true;
    transaction.rejection = rejection;
    this.#own.cancel(transaction, transaction.running);
    this.#store.probeIfSilent(transaction);
    this.#store.complete(transaction, rejection.status);
    this.#host.answer(transaction.request(this.#options), rejection);
    this.#responses.receiveDeferred(transaction);
  }

  /** Keeps a silent INVITE until its final response, because its first response may cross another peer's {@link cancel}. */
  keepForCancel(name: string): void {
    if (this.isSilent(name)) this.#store.named(name)!.mayBeEndedElsewhere = true;
  }

  /** Gives up a transaction whose responses are no longer forwarded to its sender. */
  forget(name: string): void {
    const transaction = this.#store.named(name);
    if (transaction !== undefined) this.#store.delete(transaction);
  }

  /**
   * Cancels an INVITE whose CANCEL has entered the cluster at another peer.
   * @returns false if the table does not have the transaction, or if another peer may be getting its responses
   */
  cancel(name: string): boolean {
    const transaction = this.#store.named(name);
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
    const transaction = this.#store.named(name);
    if (this.wasBypassed(name) || this.#store.wasSettled(name)) return true;
    if (transaction === undefined) return false;
    const { running, attempts, isTakingOver } = transaction;
    const isAhead = running.hasResponded || running.hasTimedOut || attempts.length > 1;
    if (isAhead || (isTakingOver && this.#options.names.self < otherPeer)) return true;
    this.#store.yield(transaction);
    return false;
  }

  #byeResponse(response: SipMessage, branch: string): boolean {
    if (this.#own.isEmpty || response.cseqMethod !== 'BYE') return false;
    return this.#own.byeResponse(response, branch);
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
      this.#store.probeIfSilent(transaction);
      transaction.hasYielded = false;
      transaction.running = attemptAt(destination);
      transaction.attempts.push(transaction.running);
    }
    this.#store.startTimers(transaction);
  }

  #absorbs(transaction: Transaction, request: SipRequest): boolean {
    const { method } = request.message;
    if (method === 'ACK') return this.#ack(transaction, request);
    if (method === 'CANCEL') return this.#cancelRequest(transaction, request);
    if (transaction.hasYielded && transaction.status === 0) {
      // The caller has had no response, so the other peer may be lost. This copy begins a transaction of its own.
      this.#store.delete(transaction);
      return false;
    }
    if (transaction.status === 0) return sendIfPinned(transaction, request);
    if (transaction.rejection === undefined) this.#timeouts.repeatFinal(transaction);
    else this.#host.answer(request, transaction.rejection);
    return true;
  }

  #ack(transaction: Transaction, request: SipRequest): boolean {
    if (transaction.status === 0) return sendIfPinned(transaction, request);
    // An RFC 2543 client uses the INVITE's branch for the ACK of a 2xx too, and that ACK must reach the callee.
    if (transaction.status < 300) return false;
    transaction.retransmitAt = Infinity;
    this.#store.schedule(transaction);
    return transaction.running.client !== undefined || sendIfPinned(transaction, request);
  }

  /** During a partition, other peers may forward all responses to an INVITE. Only its ACK then shows that it was answered. */
  #ackOfDialog(request: SipRequest): void {
    const ack = request.message;
    const transaction = this.#store.inviteOf(request);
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

  #wake(): void {
    const { timers } = this.#store;
    const nowMs = this.#options.now();
    if (this.#own.dueAt <= nowMs) this.#host.guard(() => this.#own.wake());
    for (let due = timers.takeDue(nowMs); due; due = timers.takeDue(nowMs)) {
      const transaction = due;
      this.#host.guard(() => this.#timeouts.timeOut(transaction, nowMs));
    }
    this.#timer.noLaterThan(Math.min(timers.nextDueAt, this.#own.dueAt));
  }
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

/** Each peer with a copy repeats a cancelled INVITE. The instance responds to one of them, and at most with 482 to the others. */
function endsRepetition(
  { status, running }: Transaction,
  attempt: Attempt,
  response: SipMessage,
): boolean {
  return status === 487 && attempt === running && !attempt.hasResponded && response.status !== 482;
}

function attemptOf({ attempts, hasYielded }: Transaction, via: Via): Attempt | undefined {
  const dot = via.branch?.indexOf('.') ?? -1;
  const mayHaveNumber = attempts.length > 1 || hasYielded;
  const number = mayHaveNumber ? viaParameter(via.parameters, attemptParameter) : undefined;
  const ofNumber = number === undefined ? '' : `;${attemptParameter}=${number}`;
  const id = dot < 0 ? ofNumber : via.branch?.slice(dot);
  return attempts.find(({ destination }) => destination.id === id);
}
