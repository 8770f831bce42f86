import { Timer } from '../../../base/timer.ts';
import type { ForwardingQuery } from '../../../cluster/messages/index.ts';
import type { Located } from '../../../cluster/routing/locate.ts';
import type { Assignment, Rejection, SipMessage, Via } from '../../../protocol/sip/index.ts';
import { transactionOf, waitForInstance } from '../deliver.ts';
import { PausedDialogs } from '../failover/paused-dialogs.ts';
import { sendOwnResponse } from '../local-response.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, SipRoute } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import type { Outcome, Verdict } from '../stage.ts';
import { CancelledCalls } from './cancelled-calls.ts';
import { mayBeLeft, soleDestination, type Destination } from './destination.ts';
import { facts, InviteHistory } from './history.ts';
import { branchOfResponse, nameOf } from './names.ts';
import { OwnRequests } from './own-requests.ts';
import { DivertedInvites } from './peers/diverted-invites.ts';
import { PeerQueries, type QueryTools } from './peers/queries.ts';
import { StrayCancels } from './peers/stray-cancels.ts';
import { RingingCalls } from './ringing-calls.ts';
import { SilentCalls, type SilentCallTools } from './silent-calls.ts';
import { TransactionStore } from './store.ts';
import { Transaction, type TransactionHost, type TransactionTools } from './transaction.ts';

export { isReliableTo, soleDestination } from './destination.ts';
export type { Destination, FailoverCause } from './destination.ts';
export { nameOf } from './names.ts';
export { cancelWait } from './silent-calls.ts';

/*
 * Soft transaction state: the part of a stateful proxy (RFC 3261 section 16) that a stateless one cannot do.
 *
 * - A request fails over if its destination rejects it, stays silent, or sends nothing but 100 Trying.
 * - Where a connection meets UDP, the peer retransmits, because the party on the connection does not (section 17).
 * - A new call that has had no response for a second gets the peer's own 100 Trying (`silent-calls.ts`).
 * - A cancelled call that gets no final response ends with the peer's own 487 (`cancelled-calls.ts`).
 *
 * Only the peer at which a request has entered, its ingress peer, keeps state, and only for INVITEs and the requests that
 * may need one of these. Without the state, stateless routing still carries the call. This file matches each event to its
 * transaction, `transaction.ts` has the states and transitions, and `history.ts` has what outlives them.
 *
 * A CANCEL may enter at any peer, and may cross a failover, which the ingress peer announces with the query `call-moved`.
 * The caller normally gets the final response of the last destination: its 487, or a rejection or 2xx that was faster.
 *
 * | The CANCEL enters                    | What happens                                                                            |
 * |--------------------------------------|-----------------------------------------------------------------------------------------|
 * | at the ingress peer                  | No further attempt begins. The CANCEL is forwarded to the running attempt.              |
 * | there, while the attempt after a     | It could overtake that INVITE, so the peer cancels at the attempt's first 1xx. The peer |
 * | failover is still silent             | responds 200, or routes the CANCEL too if a UDP caller has had no 1xx through it.       |
 * |                                      | If the INVITE is due again first, the peer sends a CANCEL instead, and 487 after a 1xx. |
 * | elsewhere, before `call-moved`       | It goes to the old instance. The reply to `call-moved` reports it, and the ingress      |
 * |                                      | peer cancels the new attempt.                                                           |
 * | elsewhere, after `call-moved`        | The query `cancel-forwarded` makes the ingress peer cancel. The new instance gets       |
 * |                                      | this CANCEL too, in case that peer dies.                                                |
 * | elsewhere, for a call to the outside | The same query is sent. Unless a peer confirms it, all targets get the CANCEL.          |
 * | after only a peer's own 100 Trying   | That peer sends 487 itself, repeats the CANCEL, and hangs up a late 2xx.                |
 * | after the ingress peer has died      | It goes to the instance that the directory names, or to all that may be ringing.        |
 */

export type TransactionsHost = TransactionHost & QueryTools & Pick<SilentCallTools, 'retransmit'>;

/** Drops the old copy of an INVITE that another peer has delivered, and whose responses therefore go to that peer. */
export const overtaken: Verdict = { kind: 'drop', reason: 'stale' };

const nowhere: Destination = { ...soleDestination(true, () => undefined), id: '.nowhere' };

/** All that a peer knows about the requests that it has forwarded. The rest of the proxy reports each event here once. */
export class Transactions {
  readonly diverted: DivertedInvites;
  readonly strayCancels: StrayCancels;
  readonly pausedDialogs: PausedDialogs;
  readonly #options: PipelineOptions;
  readonly #host: TransactionsHost;
  readonly #tools: TransactionTools;
  readonly #store: TransactionStore<Transaction>;
  readonly #history = new InviteHistory();
  readonly #own: OwnRequests;
  readonly #peers: PeerQueries;
  readonly #ringing: RingingCalls;
  readonly #silentCalls: SilentCalls;
  readonly #cancelledCalls: CancelledCalls;
  readonly #timer: Timer;

  constructor(options: PipelineOptions, host: TransactionsHost) {
    this.#options = options;
    this.#host = host;
    const history = this.#history;
    const timer = (this.#timer = new Timer(options, () => this.#wake()));
    const store = (this.#store = new TransactionStore<Transaction>(options, timer));
    const own = (this.#own = new OwnRequests(options, (atMs) => timer.noLaterThan(atMs)));
    const peers = (this.#peers = new PeerQueries(options, host, history));
    const ringing = (this.#ringing = new RingingCalls(options.now));
    const track = this.track.bind(this);
    const abandon = this.#abandon.bind(this);
    const yieldIfCopy = (name: string): void => store.named(name)?.yieldIfCopy();
    this.#silentCalls = new SilentCalls(options, {
      ...host,
      history,
      peers,
      abandon,
      yieldIfCopy,
    });
    this.#cancelledCalls = new CancelledCalls({ ...host, options, history, ringing, peers });
    const responded = this.#silentCalls.responded.bind(this.#silentCalls);
    this.#tools = { ...host, options, store, history, own, peers, ringing, track, responded };
    this.diverted = new DivertedInvites(options, { ...host, forget: (name) => this.forget(name) });
    this.strayCancels = new StrayCancels(options, host.searcher);
    this.pausedDialogs = new PausedDialogs(options);
  }

  /** The number of transactions, an estimate of their memory, and the number of INVITEs without a final response. */
  get usage(): { readonly size: number; readonly bytes: number; readonly ringing: number } {
    return { size: this.#store.size, bytes: this.#store.bytes, ringing: this.#ringing.size };
  }

  stop(): void {
    for (const each of [this.#timer, this.diverted, this.#silentCalls, this.#cancelledCalls])
      each.stop();
  }

  /**
   * Begins the last stage of a shutdown; see {@link RingingCalls.close}.
   * @returns a function that counts the ringing calls and the current transactions that the peer still retransmits
   */
  close(rejectsNew: boolean): () => number {
    this.#ringing.close(rejectsNew);
    const current = this.#store.values();
    const isAwaited = (it: Transaction): boolean => this.#store.has(it) && it.isRetransmitting;
    return () => this.#ringing.size + current.filter(isAwaited).length;
  }

  // Lookups

  /** Returns the transaction of a request. That of a CANCEL is its own. */
  of(
    request: SipRequest,
  ): Pick<Transaction, 'isCancelled' | 'hasOvertaken' | 'returnTarget' | 'resume'> | undefined {
    return this.#of(request);
  }

  isSilent(name: string): boolean {
    return this.#store.named(name)?.isSilent === true;
  }

  lastAttemptAt(message: SipMessage): number | undefined {
    return this.#store.named(nameOf(message))?.lastAttemptAtMs;
  }

  ofResponse(response: SipMessage): Pick<Transaction, 'request'> | undefined {
    return this.#store.ofResponse(response);
  }

  /** Returns the destination of the running attempt of a request or of its INVITE. */
  destinationOf(request: SipRequest): Destination | undefined {
    return this.#store.of(request, branchOf(request.message))?.destination;
  }

  /** Whether a request's running attempt goes to this destination and has had no response. */
  isWaitingFor(request: SipRequest, destination: Destination): boolean {
    const transaction = this.#of(request);
    return transaction?.destination === destination && transaction.isSilent;
  }

  /** Whether an INVITE has been admitted and has no final response, even if it needs no other state. */
  isRinging(invite: SipMessage): boolean {
    return this.#ringing.has(invite);
  }

  /** See {@link RingingCalls.watch}. */
  watchRinging(response: SipMessage): () => boolean {
    return this.#ringing.watch(response);
  }

  /** Whether a request without a transaction is a CANCEL, or the ACK that follows {@link cancelledWithoutState}. */
  isForLostInvite(message: SipMessage): boolean {
    if (message.method !== 'ACK') return message.method === 'CANCEL';
    return this.#history.has(branchOf(message), facts.cancelledWithoutState);
  }

  #of(request: SipRequest): Transaction | undefined {
    return this.#store.of(request, nameOf(request.message));
  }

  // Requests, in the order of the stages

  /** Starts the time to a new call's 100 Trying. A CANCEL that follows that response waits for the other peers. */
  arrived(request: SipRequest): Outcome<SipRequest> {
    if (request.message.method === 'CANCEL') this.#cancelledCalls.cancelled(request);
    return this.#silentCalls.request(request);
  }

  /**
   * Passes a retransmission, a CANCEL or an ACK to its transaction.
   * @returns the request if it is still to be routed, with the context of its transaction if there is one
   */
  request(received: SipRequest): SipRequest | undefined {
    if (this.#store.size === 0) return received;
    const { message } = received;
    const transaction = this.#store.of(received, branchOf(message));
    if (transaction === undefined) {
      if (message.method === 'ACK') this.#store.inviteOf(received)?.dialogAcknowledged(message);
      return received;
    }
    // The context of an INVITE that was never forwarded lacks the results of some stages.
    const request = transaction.destination === nowhere ? received : transaction.adopt(received);
    return transaction.absorbs(request) ? undefined : request;
  }

  /** Records an INVITE that is about to be forwarded. Returns a verdict if a shutdown forbids that. */
  admit(request: SipRequest): Verdict | undefined {
    return this.#ringing.admit(request);
  }

  /** Records the instance of a request. @param isHeld whether the request could not be sent, and waits for that instance */
  routed(request: SipMessage, located: Located, isHeld: boolean): void {
    if (request.method === 'INVITE') this.#silentCalls.routed(branchOf(request), located, isHeld);
  }

  /** Records that a request has been forwarded, if it needs state. */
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
    if (this.#store.named(name) !== undefined)
      this.#store.of(request, name)?.forwarded(destination);
    else if (isNeeded) new Transaction(name, request, destination, this.#tools).begin();
  }

  /** Records a request that this peer sends to a trunk for its ingress peer. */
  relayed(request: SipMessage): void {
    this.#ringing.relayed(request);
  }

  /**
   * Records that the peer responds to a request itself.
   * @param isRouted false for the verdict of an earlier stage, which concerns one copy and leaves the transaction alone
   */
  rejected(request: SipRequest, rejection: Rejection, isRouted: boolean): void {
    const { message, arrival } = request;
    if (isRouted) this.#of(request)?.rejected(rejection);
    if (message.method !== 'INVITE') return;
    this.#ringing.rejected(message);
    const repeat = (): void => void sendOwnResponse(request, rejection, this.#options);
    this.#silentCalls.responded(nameOf(message), arrival.transport === 'UDP' ? repeat : undefined);
  }

  dropped({ message }: SipRequest, verdict: Verdict): void {
    if (verdict === overtaken) this.#ringing.rejected(message);
    if (verdict !== waitForInstance) this.#silentCalls.dropped(message);
  }

  /** Gives up a transaction whose responses are no longer forwarded to its sender. */
  forget(name: string): void {
    this.#store.named(name)?.delete();
  }

  /** Rejects a silent INVITE. If it has not been forwarded, an attempt without a destination absorbs its waiting copies. */
  #abandon(request: SipRequest, rejection: Rejection): void {
    if (this.#of(request) === undefined) this.track(request, nowhere);
    const transaction = this.#of(request);
    if (transaction === undefined) this.#host.answer(request, rejection);
    else transaction.abandon(rejection);
  }

  // Responses

  /** Returns true if a response must wait until it is known whether its call may move, and then calls `resume` later. */
  delays(response: SipMessage, resume: () => void): boolean {
    const transaction = this.#store.ofResponse(response);
    if (transaction?.destination.prepareFailover === undefined) return false;
    const mayMove = response.status >= 300 || transaction.returnTarget !== undefined;
    return mayMove && this.#isForUs(response) && transaction.delays(response, resume);
  }

  /** Passes a response to its transaction. Returns false if it is to be forwarded. */
  response(response: SipMessage): boolean {
    const transaction = this.#store.ofResponse(response);
    if (transaction === undefined)
      return !this.#own.isEmpty && this.#own.byeResponse(response, branchOfResponse(response));
    if (transaction.passesThrough(response) || !this.#isForUs(response)) return false;
    if (transaction.endsRepetition(response)) this.#peers.announceResponse(transaction.name);
    return transaction.receive(response);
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
    // This peer may have sent the request to a trunk for its ingress peer.
    if (response.topVia !== undefined) this.#ringing.responded(response.topVia, response);
    const transaction = this.#store.ofResponse(response);
    if (!isRelayed && transaction?.hasAttemptOf(response) === true)
      return transaction.receive(response) ? 'handled' : undefined;
    transaction?.endIfCopy(response);
    return isRelayed || this.#peers.inherits(response) ? undefined : 'abandoned-attempt';
  }

  /** Records that a response to an INVITE will be forwarded; see {@link SilentCalls.responded}. It may still wait for a media engine. */
  responseAccepted(response: SipMessage, repeat: (() => void) | undefined): void {
    this.#silentCalls.responded(branchOfResponse(response), repeat);
  }

  /** Records that a response has left for the sender with this Via, so that a shutdown need not wait for it. */
  responseSent(sender: Via, response: SipMessage): void {
    this.#ringing.responded(sender, response);
  }

  // Other peers

  /**
   * Announces the new instance of an INVITE with `call-moved`, and cancels it if another peer has seen its CANCEL.
   * @param from the instance that has had the INVITE before, if any
   */
  moved(invite: SipMessage, transaction: string, assignment: Assignment, from?: string): void {
    const branch = branchOf(invite);
    this.#peers.moved(invite, transaction, assignment, from, (isCancelled) => {
      if (isCancelled) this.#store.named(branch)?.cancel();
    });
  }

  /** Prepares the delivery of a CANCEL to an instance. `done` receives whether the ingress peer has cancelled its INVITE. */
  cancelRouted(cancel: SipRequest, route: SipRoute, done: (isCancelled: boolean) => void): void {
    const transaction = transactionOf(cancel, this.#options.view().pools !== undefined);
    this.#peers.cancelSeen(cancel.message, transaction, (isCancelled) =>
      this.#host.guard(() => {
        this.strayCancels.delivering(cancel, route);
        done(isCancelled);
      }),
    );
  }

  /** Sends `cancel-forwarded` for a call to the outside. `done` receives false if no live peer has its transaction. */
  cancelAtOtherPeer(cancel: SipMessage, done: (isCancelled: boolean) => void): void {
    this.#peers.cancel(cancel, done);
  }

  /** Records that a CANCEL is sent to all targets, because no live peer has the state of its INVITE. */
  cancelledWithoutState(cancel: SipMessage): void {
    this.#history.add(branchOf(cancel), facts.cancelledWithoutState);
  }

  /** Records that a response has bypassed the ingress peer of its INVITE, which must then not try the next destination. */
  respondedElsewhere(branch: string): void {
    this.#history.add(branch, facts.bypassed);
  }

  /** Replies to another peer's query with yes or no. */
  answerPeer(query: ForwardingQuery): boolean {
    if (query.kind === 'call-moved') return this.#peers.movedElsewhere(query);
    const { branch } = query;
    const transaction = this.#store.named(branch);
    switch (query.kind) {
      case 'cancel-forwarded':
        this.#history.add(branch, facts.cancelledElsewhere);
        return this.#silentCalls.cancel(branch) || transaction?.cancel() === true;
      case 'claim-forwarded':
        return this.#history.barsFailover(branch) || transaction?.retains(query.peer) === true;
      case 'find-response':
        transaction?.keepForCancel();
        return this.#silentCalls.answer(branch);
    }
  }

  /** Must be called when a link to a peer has come up. */
  peerUp(peer: string): void {
    for (const branch of this.#silentCalls.proceeding()) this.#peers.announceTrying(peer, branch);
  }

  /** The branch can be computed from the request, so only the signed return path proves who a response is from. */
  #isForUs(response: SipMessage): boolean {
    const { stamper, names } = this.#options;
    return readReturnPath(response, stamper)?.ingressPeer === names.self;
  }

  #wake(): void {
    const { timers } = this.#store;
    const nowMs = this.#options.now();
    if (this.#own.dueAt <= nowMs) this.#host.guard(() => this.#own.wake());
    for (let due = timers.takeDue(nowMs); due; due = timers.takeDue(nowMs)) {
      const transaction = due;
      this.#host.guard(() => transaction.timeOut(nowMs));
    }
    this.#timer.noLaterThan(Math.min(timers.nextDueAt, this.#own.dueAt));
  }
}
