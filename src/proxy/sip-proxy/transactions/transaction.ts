import { own } from '../../../base/bounded-cache.ts';
import type { Reservation } from '../../../base/source-quota.ts';
import {
  attemptParameter,
  buildResponse,
  isChallenge,
  messageOf,
  routesOf,
  viaParameter,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { sipTimers, transactionLimits } from '../../../protocol/sip/limits.ts';
import { noInstance } from '../deliver.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import { forwardingLimits } from '../limits.ts';
import { cancelAccepted, noProgressTag, terminated, timedOut } from '../own-response.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipRequest } from '../request.ts';
import {
  hasNextTarget,
  mayBeLeft,
  mayLeaveOn,
  withoutFailover,
  type Destination,
  type FailoverCause,
} from './destination.ts';
import { facts, type InviteHistory } from './history.ts';
import type { OwnRequests } from './own-requests.ts';
import type { PeerQueries } from './peers/queries.ts';
import type { RingingCalls } from './ringing-calls.ts';
import type { Stored, TransactionStore } from './store.ts';
import { fromText, StoredRequest, textOf } from './stored-request.ts';

/**
 * The states of a forwarded request, as its sender sees it (RFC 3261 sections 16.7 to 16.10). The responses and timeouts
 * in this table are those of the running attempt.
 *
 * | event                       | calling              | proceeding                 | completed                    |
 * |-----------------------------|----------------------|----------------------------|------------------------------|
 * | request again               | forward until CANCEL | forward until CANCEL       | repeat a stored response     |
 * | 1xx                         | forward → proceeding | forward                    | absorb                       |
 * | failover status             | ACK, next attempt    | ACK, next attempt          | ACK, absorb                  |
 * | other final response        | forward → completed  | forward → completed        | forward only an INVITE's 2xx |
 * | silent for `silenceMs`      | claim, next attempt  | claim, next attempt        |                              |
 * | only 100 for `progressMs`   |                      | claim, CANCEL, next or 408 |                              |
 * | the peer's own rejection    | → completed          | → completed                |                              |
 * | CANCEL                      | no further attempt   | no further attempt         | forward, or respond 200      |
 * | another peer's claim        | yield, unless ahead  | retain                     | retain                       |
 * | ACK                         | forward              | forward                    | stop repeating the response  |
 * | 32 s, or Timer C after 1xx  | delete               | delete                     | delete                       |
 *
 * - After a CANCEL, or without a next destination, a failover status counts as any other final response.
 * - Once the sender has cancelled or has a final response, its INVITE is never sent again, because that could start the
 *   call. The silent attempts over UDP get a CANCEL instead.
 * - If a call has failed over to an instance that has failed too, the peer sends the final response.
 * - An earlier attempt gets a CANCEL when it rings, and an ACK and a BYE when it answers. However, a target outside the
 *   cluster that was only slow becomes the running attempt again if it responds before its successor. So does the silent
 *   instance of a routing key if it responds before its successor rings, or if the other instances reject the call.
 * - To claim is to ask the other peers whether one of them has a copy of the request and is further ahead with it. If so,
 *   this peer yields: it begins no further attempt, and only ends its own. A silent copy with a routing key yields as soon
 *   as `silent-calls.ts` finds a response at another peer.
 * - A transaction with nothing left to repeat, acknowledge or cancel is deleted early, as an ordinary call's is at its 180 or after 32 s.
 */
type State = 'calling' | 'proceeding' | 'completed';

/** One try to deliver a request: a branch in the words of RFC 3261 section 16.6. */
interface Attempt {
  /** The ID with which the attempt began. It gets a second ID when the call returns, and a response may have either one. */
  readonly firstId: string;
  destination: Destination;
  /** `ringing` means that a provisional response other than 100 Trying has been forwarded. */
  state: 'silent' | 'responded' | 'ringing';
  /** Whether the peer has ended the attempt itself. Its responses are then not meant for the sender. */
  isGivenUp: boolean;
  /** A late 100 Trying that takes effect once the spare trunk has rung or failed. */
  deferredText?: string;
}

/** The steps of the pipeline that a transaction calls. */
export interface TransactionHost {
  /** Routes a request as if its sender had retransmitted it. */
  readonly route: (request: SipRequest) => void;
  /** Sends a response along its return path. */
  readonly respond: (response: SipMessage) => void;
  /** Sends a response of the peer itself. */
  readonly answer: (request: SipRequest, rejection: Rejection) => void;
}

/** The parts that all transactions of a peer share. */
export interface TransactionTools extends TransactionHost {
  readonly options: PipelineOptions;
  readonly store: TransactionStore<Transaction>;
  readonly history: InviteHistory;
  readonly own: OwnRequests;
  readonly peers: PeerQueries;
  readonly ringing: RingingCalls;
  readonly track: (request: SipRequest, destination: Destination) => void;
  /** Ends the peer's own 100 Trying and 408 for an INVITE. `repeat` sends its failure response again. */
  readonly responded: (name: string, repeat: (() => void) | undefined) => void;
}

const noProgress = { status: 408, reason: 'No Progress After Trying', toTag: noProgressTag };

const { t1Ms, t2Ms } = sipTimers;
const { timeoutMs, inviteTimeoutMs } = transactionLimits;

/** The state machine of one forwarded request. Times are on the pipeline's clock. */
export class Transaction extends StoredRequest implements Stored {
  room: Reservation | undefined;
  dueAt = Infinity;
  queueIndex = -1;
  readonly #tools: TransactionTools;
  #state: State = 'calling';
  readonly #attempts: Attempt[];
  /** The attempt whose responses are forwarded to the sender. */
  #running: Attempt;

  #isCancelled = false;
  /** Whether another peer may end the INVITE with 487, and then relies on this one to cancel it. */
  #mayBeEndedElsewhere = false;
  /** The To tag of a 2xx that has bypassed this peer, and that the sender has acknowledged. */
  #acknowledgedTag: string | undefined;
  /** Whether this peer's claim for a silent attempt is open. It may yield to another claim meanwhile. */
  #isClaiming = false;
  #hasYielded = false;
  /** The responses that wait, in their order, until it is known whether the call may return. */
  #delayed: (() => void)[] | undefined;

  #finalStatus = 0;
  /** The final response as it was received, if the peer may have to repeat it. */
  #finalText = '';
  /** The final response, if the peer has created it. */
  #rejection: Rejection | undefined;
  /** The 408 that the sender gets if the last attempt exceeds `progressMs`, with our Via on top. */
  #timeoutText = '';
  /** The latest rejection after which the request has failed over. The sender gets it if the last attempt is hopeless. */
  #withheldText = '';

  #intervalMs = 0;
  #retransmitAtMs = Infinity;
  #failOverAtMs = Infinity;
  #progressAtMs = Infinity;
  /** The time at which a silent UDP target was last given up, and the time of the next retransmission to it. */
  #abandonedAtMs = 0;
  #probeAtMs = Infinity;
  #endAtMs = Infinity;
  /** The time at which the running attempt timed out, if its call is still to get 408. */
  #timedOutAtMs: number | undefined;
  /** Whether its instance has been reported as silent or down since then. */
  #hasFailedInstance = false;

  constructor(name: string, request: SipRequest, to: Destination, tools: TransactionTools) {
    super(name, request, tools.options);
    this.#tools = tools;
    this.#running = attemptAt(to);
    this.#attempts = [this.#running];
  }

  get destination(): Destination {
    return this.#running.destination;
  }

  get isCancelled(): boolean {
    return this.#isCancelled;
  }

  /** Whether the running attempt has had no response, and the sender still waits for one. */
  get isSilent(): boolean {
    return this.#isOpen && this.#running.state === 'silent';
  }

  get isRetransmitting(): boolean {
    return Math.min(this.#retransmitAtMs, this.#failOverAtMs) < Infinity;
  }

  /** The first destination, if the call has left it and it is still silent. A call returns at most once. */
  get returnTarget(): Destination | undefined {
    const first = this.#attempts[0]!;
    const isUnchanged = first.state === 'silent' && first.destination.id === first.firstId;
    return isUnchanged && first !== this.#running ? first.destination : undefined;
  }

  /** The time at which the request was sent to its last destination, or the current time if others are left to try. */
  get lastAttemptAtMs(): number {
    const mayFailOver = this.#failOverAtMs < Infinity && hasNextTarget(this.destination);
    if (mayFailOver || this.#isClaiming) return this.#nowMs;
    return Math.min(this.#endAtMs - timeoutMs, this.#nowMs);
  }

  /** Whether the INVITE has been moved, cancelled, answered or rejected since a copy of it was made. */
  hasOvertaken(copy: SipRequest): boolean {
    const { id } = this.destination;
    return this.#isEnded || (id !== '' && id !== copy.attempt);
  }

  /** The ID of the running attempt. A CANCEL repeats that of its INVITE (RFC 3261 section 9.1). */
  protected override get attemptId(): string {
    return this.destination.id || this.context.attempt;
  }

  get #nowMs(): number {
    return this.#tools.options.now();
  }

  get #isOpen(): boolean {
    return this.#state !== 'completed';
  }

  get #isAnswered(): boolean {
    return this.#acknowledgedTag !== undefined;
  }

  /** Whether the sender has cancelled its INVITE or has had a final response to it. */
  get #isEnded(): boolean {
    return this.isInvite && (this.#isCancelled || this.#isAnswered || !this.#isOpen);
  }

  get #hasFailedOver(): boolean {
    return this.#attempts.length > 1;
  }

  /**
   * Whether a request waits at a silent instance after a failover, and the peer owes its sender a response. An earlier provisional
   * response has stopped a caller's Timer B. Any other sender is owed only the rejection that the peer has withheld.
   */
  get #isStranded(): boolean {
    const isOurs = !this.#hasYielded && !this.#isAnswered && !this.destination.isPinned;
    const isOwed = this.isInvite || this.#isRetriedNonInvite;
    return isOwed && this.#hasFailedOver && this.isSilent && isOurs;
  }

  get #isRetriedNonInvite(): boolean {
    return !this.isInvite && this.#withheldText !== '';
  }

  /** Whether the peer retransmits the request. A UDP sender does so too, but its intervals grow during earlier attempts. */
  get #needsRetransmissions(): boolean {
    return !this.destination.isReliable && (this.isSenderReliable || this.#hasFailedOver);
  }

  /**
   * Whether the peer has to do the work of a stateful proxy. Otherwise the sender and the destination retransmit and
   * acknowledge end to end, and the state exists only in case the destination rejects the request.
   */
  get #isHopByHop(): boolean {
    const { isPinned, isReliable } = this.destination;
    const mayCancel = this.#hasFailedOver || this.#running.isGivenUp || this.#mayBeEndedElsewhere;
    return isPinned || isReliable !== this.isSenderReliable || mayCancel;
  }

  /** Whether another peer has taken the call to the next instance. */
  get #wasMovedByOtherPeer(): boolean {
    return this.#hasYielded && this.destination.hasMoved?.() === true;
  }

  /** Whether the call waits at a spare trunk, from which an earlier one can still take it back. */
  get #isAtSpare(): boolean {
    const { destination, state } = this.#running;
    const isWaiting = state !== 'ringing' && this.#isOpen && !this.#isCancelled;
    return destination.isSpare === true && isWaiting;
  }

  /**
   * Whether another peer may have forwarded a cancelled INVITE first, and gets its responses. A sender that cancels has
   * had a provisional response, which this peer has not seen.
   */
  get #mayBeCopy(): boolean {
    return this.destination.id !== '' && !this.isSenderReliable && this.#state === 'calling';
  }

  // Events of the routing stages

  begin(): void {
    if (this.#tools.store.add(this)) this.#startTimers();
  }

  /** Records a further transmission. A destination with a new ID begins a new attempt. */
  forwarded(destination: Destination): void {
    if (!this.#isOpen) return;
    if (destination.isReturn === true && this.returnTarget !== undefined) {
      this.#probeIfSilent();
      this.#running = this.#attempts[0]!;
      this.#running.destination = destination;
    } else if (this.destination.id === destination.id) {
      if (this.#hasYielded) return;
      const isSameKind = this.destination.isReliable === destination.isReliable;
      this.#running.destination = destination;
      if (isSameKind || this.#running.state !== 'silent') return;
    } else {
      this.#probeIfSilent();
      this.#hasYielded = false;
      this.#running = attemptAt(destination);
      this.#attempts.push(this.#running);
    }
    this.#startTimers();
  }

  /** Makes a silent attempt the running one again, without a further failover. Returns false if it has responded since. */
  resume(destination: Destination | undefined): boolean {
    const attempt = this.#attempts.find((it) => it.destination === destination);
    if (attempt?.state !== 'silent') return false;
    this.#running = attempt;
    this.#startTimers();
    this.#failOverAtMs = Infinity;
    return true;
  }

  /** Ends the work on a request that could not be forwarded. Earlier attempts may still have to be cancelled. */
  rejected(rejection: Rejection): void {
    if (!this.#hasFailedOver) return this.delete();
    // A paused destination may still answer its copy, although the sender has had a final response by then.
    if (this.isSilent) this.#running.isGivenUp = true;
    this.#complete(rejection.status);
    this.#rejection = rejection;
  }

  /** Rejects an INVITE that has had no response, and cancels it at its destination. */
  abandon(rejection: Rejection): void {
    const deferred = this.#attempts.find(isDeferred);
    // If only the spare has stayed silent, the call goes on at the trunk that has sent 100 Trying.
    if (deferred && rejection.status === 408 && this.#isAtSpare) this.#revive(deferred);
    else {
      this.#isCancelled = this.#running.isGivenUp = true;
      this.#rejection = rejection;
      this.#tools.own.cancel(this, this.#running);
      this.#probeIfSilent(t1Ms);
      this.#complete(rejection.status);
      this.#tools.answer(this.request(), rejection);
    }
    this.#receiveDeferred();
  }

  delete(): void {
    this.#tools.store.delete(this);
  }

  // Requests of the sender

  /** Handles a retransmission, a CANCEL or the ACK of a failure. Returns false if it is still to be routed. */
  absorbs(request: SipRequest): boolean {
    const { method } = request.message;
    if (method === 'ACK') return this.#absorbsAck(request);
    if (method === 'CANCEL') return this.#absorbsCancel(request);
    if (this.#isOpen && this.#isEnded) {
      this.#cancelInsteadOfInvite();
      return true;
    }
    if (this.#hasYielded && this.#isOpen) {
      // The caller has had no response, so the other peer may be lost. This copy begins a transaction of its own.
      this.delete();
      return false;
    }
    if (this.#isOpen) return this.#sendIfPinned(request);
    if (this.#rejection === undefined) this.#repeatFinal();
    else this.#tools.answer(request, this.#rejection);
    return true;
  }

  #absorbsAck(ack: SipRequest): boolean {
    if (this.#isOpen) return this.#sendIfPinned(ack);
    // An RFC 2543 client uses the INVITE's branch for the ACK of a 2xx too, and that ACK must reach the callee.
    if (this.#finalStatus < 300) return false;
    this.#retransmitAtMs = Infinity;
    this.#schedule();
    return this.#tools.own.has(this.#running) || this.#sendIfPinned(ack);
  }

  #absorbsCancel(cancel: SipRequest): boolean {
    const running = this.#running;
    this.#isCancelled = true;
    if (this.#mayBeCopy || this.#wasMovedByOtherPeer) {
      // The CANCEL is routed like any request, and may overtake the INVITE of this attempt.
      if (!running.destination.isPinned) this.cancel();
      return false;
    }
    const mayOvertake = this.#hasFailedOver && running.state === 'silent';
    if (mayOvertake || this.#tools.own.has(running)) {
      this.cancel();
      this.#tools.answer(cancel, cancelAccepted);
      if (this.#isStranded && this.#timedOutAtMs !== undefined) {
        // After so long, a CANCEL cannot overtake its INVITE, and the server may never send a provisional response.
        this.#tools.own.cancelSilent(this, running);
        this.#endStranded(terminated);
      }
      return true;
    }
    if (running.destination.isPinned) this.#tools.track(cancel, withoutFailover(this.destination));
    return this.#sendIfPinned(cancel);
  }

  /** Handles the ACK of a 2xx. During a partition, other peers may have forwarded all responses, so only it shows the answer. */
  dialogAcknowledged(ack: SipMessage): void {
    if (!this.#isOpen) return;
    // The ACK of another fork's failure has only the Routes of its INVITE (RFC 3261 section 17.1.1.3).
    const { stamper } = this.#tools.options;
    if (!routesOf(ack).some(({ uri }) => hasDialogStamp(uri, ack.callId, stamper))) return;
    const { fromTag, cseqNumber } = this.request().message;
    if (ack.fromTag !== fromTag || ack.cseqNumber !== cseqNumber) return;
    this.#acknowledgedTag ??= own(ack.toTag ?? '');
    this.#tools.history.add(this.name, facts.bypassed);
    // An attempt that seemed silent may have answered. If it was the running one, the CANCEL has no effect (RFC 3261 section 9.2).
    const hasSilent = this.#attempts.some((it) => it !== this.#running && it.state === 'silent');
    if (!this.#isCancelled && hasSilent) this.cancel();
  }

  #sendIfPinned(request: SipRequest): boolean {
    const { destination } = this;
    if (destination.isPinned) destination.send(request);
    return destination.isPinned;
  }

  // Messages of other peers

  /** Cancels an INVITE with the peer's own CANCEL. Returns false if another peer may be getting its responses. */
  cancel(): boolean {
    if (!this.isInvite) return false;
    const running = this.#running;
    this.#isCancelled = true;
    if (this.#isOpen) this.#tools.own.cancel(this, running);
    return running.destination.isPinned ? !this.#mayBeCopy : running.state !== 'silent';
  }

  /** Keeps a silent INVITE until its final response, because its first response may cross another peer's {@link cancel}. */
  keepForCancel(): void {
    this.#mayBeEndedElsewhere ||= this.isSilent;
  }

  /** Yields to another peer's claim, unless this peer is further ahead. If both claim at once, the lower name wins. */
  retains(otherPeer: string): boolean {
    const { state, isGivenUp } = this.#running;
    const isAhead = state !== 'silent' || isGivenUp || this.#hasFailedOver;
    if (isAhead || (this.#isClaiming && this.#tools.options.names.self < otherPeer)) return true;
    this.#yield();
    return false;
  }

  /**
   * Keeps a silent copy with a routing key at its instance once a response has passed another peer, until the caller
   * retransmits. A later claim may miss that peer, and a failover would then take the routing key away from a live call.
   */
  yieldIfCopy(): void {
    if (this.destination.hadKey === true && this.isSilent && !this.#hasFailedOver) this.#yield();
  }

  /** Ends a mere copy after a response to another peer. If that peer has moved the call, the first instance may still respond here. */
  endIfCopy(response: SipMessage): void {
    // A destination that rejects a CANCEL has had no copy of the INVITE yet, so the one of this peer may still be the first.
    if (response.cseqMethod === 'CANCEL' && response.status === 481) return;
    if (!this.#hasFailedOver && (!this.#hasYielded || this.hasAttemptOf(response))) this.delete();
  }

  /** Leaves the failover to another peer. An instance responds to the peer that sent the first copy, which may be this one. */
  #yield(): void {
    if (this.destination.hasMoved === undefined) return this.delete();
    this.#hasYielded = true;
    this.#failOverAtMs = Infinity;
    this.#schedule();
  }

  // Responses

  /** Handles a response that is simply forwarded, as nearly all to incoming calls are. Returns false for any other. */
  passesThrough(response: SipMessage): boolean {
    const { status, cseqMethod } = response;
    const { destination } = this;
    if (cseqMethod === 'CANCEL' && this.isInvite)
      return !this.#attempts.some((it) => this.#tools.own.hasCancelled(it));
    if (this.#isHopByHop || this.#wasMovedByOtherPeer || mayLeaveOn(destination, status))
      return false;
    destination.responded?.(response);
    markResponded(this.#running);
    if (this.#isOpen) this.#state = 'proceeding';
    this.#failOverAtMs = Infinity;
    if (status > 100) this.#settle();
    return true;
  }

  /** See {@link Destination.prepareFailover} and {@link Destination.prepareReturn}. */
  delays(response: SipMessage, resume: () => void): boolean {
    const attempt = this.#attemptOf(response);
    if (response.cseqMethod !== 'INVITE' || attempt === undefined) return false;
    // The successor must not ring while the peers decide whether its routing key returns.
    if (this.#delayed?.push(resume) !== undefined) return true;
    if (!this.#invitesBack(attempt, response.status))
      return attempt === this.#running && this.#preparesFailover(response.status, resume);
    const delayed = [resume];
    const done = (): void => {
      this.#delayed = undefined;
      for (const each of delayed) each();
    };
    if (this.destination.prepareReturn?.(this.request(), done) === true) this.#delayed = delayed;
    return this.#delayed !== undefined;
  }

  /**
   * Whether a response brings a call back to its silent first destination. Its successor has not rung, and may stall. Even
   * 100 Trying does so, because the routing key would be in use at both instances if both attempts went on.
   */
  #invitesBack(attempt: Attempt, status: number): boolean {
    if (attempt.destination !== this.returnTarget || this.#isEnded) return false;
    const mayRingElsewhere = this.#hasYielded || this.#tools.history.barsFailover(this.name);
    const isPromising = status < 300 || isChallenge(status);
    return isPromising && this.#running.state !== 'ringing' && !mayRingElsewhere;
  }

  #goBack(): void {
    const successor = this.#running;
    if (this.destination.goBack?.(this.request()) === true) this.#giveUp(successor);
  }

  #preparesFailover(cause: number | FailoverCause, done: () => void): boolean {
    if (!this.#isOpen || this.#isCancelled) return false;
    return this.destination.prepareFailover?.(() => this.request(), cause, done) === true;
  }

  /** Moves a call whose instance is about to accept it after the other calls of its routing key have left. */
  #followKey({ status }: SipMessage): void {
    const { destination, state } = this.#running;
    if (status >= 300 || state === 'ringing' || !this.#isOpen || this.#isCancelled) return;
    if (destination.hasLostKey?.() === true && !this.#wasMovedByOtherPeer)
      destination.failOver(this.request(), 'key-moved');
  }

  hasAttemptOf(response: SipMessage): boolean {
    return this.#attemptOf(response) !== undefined;
  }

  /**
   * Whether a response must be announced to the peers that still wait for one with a copy of the cancelled INVITE. Its instance
   * responds to one copy, and at most 482 to the others.
   */
  endsRepetition(response: SipMessage): boolean {
    if (this.#finalStatus !== 487 || response.status === 482) return false;
    return this.#attemptOf(response) === this.#running && this.#running.state === 'silent';
  }

  /** Handles a verified response. Returns false if it is to be forwarded. */
  receive(response: SipMessage): boolean {
    const attempt = this.#attemptOf(response);
    if (attempt === undefined) return false;
    if (response.cseqMethod !== 'CANCEL' || !this.isInvite) return this.#receive(attempt, response);
    const isOwn = this.#tools.own.hasCancelled(attempt);
    if (isOwn) this.#tools.own.response(this, attempt, response);
    return isOwn;
  }

  #attemptOf({ topVia }: SipMessage): Attempt | undefined {
    const { branch = '', parameters = '' } = topVia ?? {};
    const dot = branch.indexOf('.');
    const mayHaveNumber = this.#hasFailedOver || this.#hasYielded;
    const number = mayHaveNumber ? viaParameter(parameters, attemptParameter) : undefined;
    const ofNumber = number === undefined ? '' : `;${attemptParameter}=${number}`;
    const id = dot < 0 ? ofNumber : branch.slice(dot);
    return this.#attempts.find((it) => it.destination.id === id || it.firstId === id);
  }

  #receive(attempt: Attempt, response: SipMessage): boolean {
    if (this.#invitesBack(attempt, response.status)) this.#goBack();
    if (attempt === this.#running) this.#followKey(response);
    attempt.destination.responded?.(response);
    if (this.#defersTrying(attempt, response)) return true;
    if (this.#isRevived(attempt, response.status)) this.#revive(attempt);
    const isWanted = attempt === this.#running && !attempt.isGivenUp && !this.#wasMovedByOtherPeer;
    const isHandled = isWanted ? this.#ofRunning(response) : this.#ofUnwanted(attempt, response);
    markResponded(attempt);
    if (!this.#isAtSpare) this.#receiveDeferred();
    return isHandled;
  }

  /** Puts a trunk's late 100 Trying aside. The trunk may still fail, so it and its spare both go on until one rings. */
  #defersTrying(attempt: Attempt, response: SipMessage): boolean {
    if (response.status !== 100 || attempt === this.#running || !this.#isAtSpare) return false;
    if (attempt.deferredText === undefined && this.#tools.store.grow(this, response.bytes))
      attempt.deferredText = textOf(response);
    return true;
  }

  #receiveDeferred(): void {
    const attempt = this.#attempts.find(isDeferred);
    if (attempt !== undefined) this.#receive(attempt, fromText(attempt.deferredText!));
  }

  /**
   * Whether a destination that was given up for its silence has responded before its successor. It was only slow, and the
   * successor may be down, so the transaction returns to it.
   */
  #isRevived({ destination, state, isGivenUp }: Attempt, status: number): boolean {
    if (!this.#isOpen || this.#isCancelled || state !== 'silent' || isGivenUp) return false;
    if (this.#running.state !== 'silent' && !this.#isAtSpare) return false;
    const hasSpare = destination.isSpare === true || this.destination.isSpare === true;
    const isPromising = hasSpare ? status < 300 || isChallenge(status) : status < 500;
    // Other peers have been told the new instance of a call, so a return to an instance needs `goBack`.
    return destination.isPinned && isPromising;
  }

  #revive(attempt: Attempt): void {
    if (this.#running.state !== 'silent') this.#tools.own.cancel(this, this.#running);
    this.#running = attempt;
    attempt.destination.revived?.(this.request());
  }

  /** Makes sure that an attempt which is no longer wanted neither rings nor becomes a call. */
  #ofUnwanted(attempt: Attempt, response: SipMessage): true {
    if (!this.isInvite) return true;
    this.#tools.own.response(this, attempt, response);
    if (response.status < 200) this.#tools.own.cancel(this, attempt);
    else if (response.status < 300 && response.toTag !== this.#acknowledgedTag)
      this.#tools.own.hangUp(this, attempt, response);
    return true;
  }

  #ofRunning(response: SipMessage): boolean {
    const running = this.#running;
    const { status } = response;
    const wasOpen = this.#isOpen;
    const isFailedOver = wasOpen && this.#failsOverOn(response);
    if (this.isInvite && (status >= 300 || this.#tools.own.has(running)))
      this.#tools.own.response(this, running, response);
    if (isFailedOver) return true;
    // A 2xx is forwarded in any state, because only the sender can acknowledge it (RFC 3261 section 16.7 step 5).
    if (!wasOpen) return !this.isInvite || status < 200 || status >= 300;
    if (status >= 200) return this.#ofFinal(response);
    this.#proceed(response);
    return false;
  }

  #failsOverOn(response: SipMessage): boolean {
    const { destination } = this;
    if (this.#isCancelled || !destination.failoverStatuses.includes(response.status)) return false;
    const request = this.request();
    // A challenge that the peer answers is a step of the same attempt.
    const events = isChallenge(response.status) ? undefined : this.#tools.options.events;
    events?.attemptRejected(request, response);
    if (!destination.failOver(request, 'status', response)) return false;
    events?.failedOver(request, response, destination.name);
    const mayBeNeeded = this.destination.isHopeless !== undefined && this.#tools.store.has(this);
    if (mayBeNeeded && this.#tools.store.grow(this, response.bytes))
      this.#withheldText = textOf(response);
    if (this.#isRetriedNonInvite) this.#checkHope(this.#nowMs);
    return true;
  }

  #proceed(response: SipMessage): void {
    this.#watchProgress(response);
    if (this.#isOpen) this.#state = 'proceeding';
    this.#failOverAtMs = Infinity;
    if (this.isInvite) {
      this.#retransmitAtMs = Infinity;
      this.#endAtMs = this.#nowMs + inviteTimeoutMs;
    } else this.#intervalMs = t2Ms;
    this.#schedule();
  }

  /** Starts the wait of `progressMs` if an attempt's first response is 100 Trying, and ends it on any higher status. */
  #watchProgress(response: SipMessage): void {
    const { destination } = this;
    if (response.status !== 100) this.#running.state = 'ringing';
    else if (this.#running.state !== 'silent') return;
    this.#progressAtMs = Infinity;
    const mayFailOver = this.isInvite && destination.isPinned && mayBeLeft(destination);
    if (destination.progressMs === Infinity && !mayFailOver) return;
    if (this.#timeoutText === '') {
      const timeout = buildResponse(response, noProgress);
      if (!this.#tools.store.grow(this, timeout)) return;
      this.#timeoutText = timeout.toString('latin1');
    }
    if (response.status === 100) this.#progressAtMs = this.#nowMs + destination.progressMs;
  }

  /**
   * Handles the final response. A challenge that the peer would have answered, but for a CANCEL, becomes a 487 (RFC 3261
   * section 9.2), because the sender has no credentials and would report a failed login.
   */
  #ofFinal(response: SipMessage): boolean {
    const { status } = response;
    const isForPeer = isChallenge(status) && this.destination.failoverStatuses.includes(status);
    const isReplaced = this.#isCancelled && isForPeer;
    const final = isReplaced ? messageOf(buildResponse(response, { status: 487 })) : response;
    this.#finish(final);
    if (isReplaced) this.#tools.respond(final);
    return isReplaced;
  }

  #finish(response: SipMessage): void {
    const { isInvite, isSenderReliable, destination } = this;
    const isAccepted = isInvite && response.status < 300;
    const hasOthers = this.#hasFailedOver || hasNextTarget(destination);
    // The destination does not repeat this response if it uses a connection, if the peer has sent the ACK, or if the peer
    // keeps the transaction and so absorbs the retransmissions (RFC 3261 section 17.2.2).
    const mustRepeat =
      !isSenderReliable && !isAccepted && (isInvite || destination.isReliable || hasOthers);
    if (mustRepeat) this.#complete(response.status, response);
    else if (hasOthers || (isInvite && !isAccepted)) this.#complete(response.status);
    else this.#settle();
  }

  /**
   * Keeps the transaction for the retransmissions of its sender and the late responses of its attempts.
   * @param repeated the final response, if the peer has to repeat it
   */
  #complete(status: number, repeated?: SipMessage): void {
    const wasCalling = this.#state === 'calling';
    this.#state = 'completed';
    this.#finalStatus = status;
    this.#retransmitAtMs = this.#failOverAtMs = this.#progressAtMs = Infinity;
    this.#endAtMs = this.#nowMs + timeoutMs;
    this.#schedule();
    if (repeated === undefined || !this.#tools.store.grow(this, repeated.bytes)) return;
    this.#finalText = textOf(repeated);
    // Timer G is needed only if the sender has stopped retransmitting. A forged source address therefore gets a
    // challenge only once (RFC 3261 section 26.3.2.4).
    if (!this.isInvite || wasCalling) return;
    this.#intervalMs = t1Ms;
    this.#retransmitAtMs = this.#nowMs + t1Ms;
    this.#schedule();
  }

  /** Deletes the transaction after its response. Another peer may still wait with a lost copy, and must not fail it over. */
  #settle(): void {
    if (this.isInvite && !this.isSenderReliable)
      this.#tools.history.add(this.name, facts.settled, true);
    this.delete();
  }

  // Timers

  /** Acts on the timer that is due. */
  timeOut(nowMs: number): void {
    if (nowMs >= this.#progressAtMs) return this.#checkProgress(nowMs);
    if (nowMs >= this.#endAtMs) return this.#expire(nowMs);
    if (nowMs >= this.#probeAtMs) return this.#probeAbandoned(nowMs);
    if (nowMs >= this.#failOverAtMs) {
      const isLast = this.destination.isReturn === true || this.#isRetriedNonInvite;
      return isLast ? this.#checkHope(nowMs) : this.#checkSilence(nowMs);
    }
    // `passesThrough` stops a timer without rescheduling the transaction.
    if (nowMs < this.#retransmitAtMs) return this.#schedule();
    this.#intervalMs = this.#nextIntervalMs();
    this.#retransmitAtMs = nowMs + this.#intervalMs;
    this.#schedule();
    if (this.#isOpen) this.#retransmit();
    else this.#repeatFinal();
  }

  /**
   * Deletes the transaction. A stranded call first gets 408 (RFC 3261 section 16.8), whereas any
   * other sender has its own timeout (RFC 4320 section 4.1).
   */
  #expire(nowMs: number): void {
    if (!this.isInvite || !this.#isStranded) return this.delete();
    this.#timedOutAtMs ??= nowMs;
    this.#hasFailedInstance ||= this.destination.isSuspect?.() === true;
    const wasPaused = nowMs - this.#endAtMs > t1Ms;
    // A call that may be ringing gets the time of Timer C. Some healthy servers send no provisional response, and a peer
    // that is out of reach sends responses directly to a UDP caller.
    const mayBeBypassed = !this.isSenderReliable && this.#tools.options.peer.hasAwayPeers();
    const mayRing = !this.#hasFailedInstance || mayBeBypassed;
    const isOverdue = nowMs - this.#timedOutAtMs >= inviteTimeoutMs - timeoutMs;
    const waits = wasPaused || (mayRing && !this.#isCancelled && !isOverdue);
    this.#retransmitAtMs = this.#failOverAtMs = Infinity;
    this.#endAtMs = nowMs + t2Ms;
    this.#schedule();
    if (!waits) this.#endStranded(timedOut);
  }

  /** Rejects a stranded request, preferably with a stored response, unless another peer is further ahead with it. */
  #endStranded(rejection: Rejection, responseText = ''): void {
    this.#claim((isOurs) => {
      if (!isOurs) return this.#yield();
      if (!this.#isStranded) return;
      if (this.#isCancelled) return this.abandon(terminated);
      if (responseText === '') return this.abandon(rejection);
      this.#giveUp(this.#running);
      this.#endWith(responseText, t1Ms);
    });
  }

  #giveUp(attempt: Attempt): void {
    attempt.isGivenUp = true;
    if (this.isInvite) this.#tools.own.cancel(this, attempt);
  }

  /** Sends a stored failure response as if the running attempt had sent it. */
  #endWith(responseText: string, probeDelayMs: number): void {
    const response = fromText(responseText);
    this.#probeIfSilent(probeDelayMs);
    this.#complete(response.status, this.isSenderReliable ? undefined : response);
    this.#tools.ringing.rejected(this.request().message);
    this.#tools.responded(this.name, this.isSenderReliable ? undefined : () => this.#repeatFinal());
    this.#tools.respond(response);
  }

  /** Starts Timers A and B, or E and F, of the running attempt (RFC 3261 section 17.1). */
  #startTimers(): void {
    const nowMs = this.#nowMs;
    const { needsResend, silenceMs, progressMs } = this.destination;
    const retransmits = needsResend !== undefined || this.#needsRetransmissions;
    this.#intervalMs = t1Ms;
    this.#retransmitAtMs = retransmits ? nowMs + t1Ms : Infinity;
    this.#failOverAtMs = nowMs + silenceMs;
    this.#endAtMs = nowMs + timeoutMs;
    this.#timedOutAtMs = undefined;
    this.#hasFailedInstance = false;
    // A provisional response of an earlier attempt has stopped the sender's Timer B, so the peer must end a silent one.
    const isTimed = this.#timeoutText !== '' && this.destination.isReturn !== true;
    const waitMs = progressMs + (silenceMs < Infinity ? silenceMs : 0);
    this.#progressAtMs = isTimed ? nowMs + Math.min(waitMs, timeoutMs - t2Ms) : Infinity;
    this.#schedule();
  }

  #schedule(): void {
    const sendAtMs = Math.min(this.#retransmitAtMs, this.#probeAtMs);
    const giveUpAtMs = Math.min(this.#failOverAtMs, this.#progressAtMs, this.#endAtMs);
    this.#tools.store.schedule(this, Math.min(sendAtMs, giveUpAtMs));
  }

  /** Doubles the interval of Timer A, E or G, unless the request is being held back or waits for a new connection. */
  #nextIntervalMs(): number {
    if (this.#isOpen && this.destination.isHeld?.() === true) return t1Ms;
    if (this.#isStranded && !this.#needsRetransmissions) return t1Ms;
    // A call that has gone back to its first instance is repeated every T2, because a paused sidecar peer discards its old copies.
    const isTimerA = this.isInvite && this.#isOpen && this.destination.isReturn !== true;
    return Math.min(2 * this.#intervalMs, isTimerA ? Infinity : t2Ms);
  }

  #retransmit(): void {
    const { destination, state } = this.#running;
    const isWatched = destination.needsResend !== undefined && !this.#needsRetransmissions;
    const isOver = (isWatched && this.#isCancelled) || destination.isHopeless?.() === true;
    if (isOver && this.#isStranded) return this.#endStranded(noInstance, this.#withheldText);
    if (isWatched && (state !== 'silent' || !destination.needsResend())) return;
    if (this.#isEnded) return this.#cancelInsteadOfInvite();
    this.#tools.options.counters.count('sip_transactions', 'request-retransmitted');
    const request = this.request();
    if (!this.#sendIfPinned(request)) this.#tools.route(request);
  }

  /**
   * Replaces the retransmission of an ended INVITE. A destination that never got the INVITE sends no 487, so the peer
   * does, unless the responses may be passing another peer.
   */
  #cancelInsteadOfInvite(): void {
    if (!this.#isCancelled || !this.isSilent) return;
    const getsResponses = this.#state === 'proceeding' && !this.#hasYielded && !this.#isAnswered;
    if (getsResponses) this.abandon(terminated);
    else this.#tools.own.cancelSilent(this, this.#running);
  }

  #repeatFinal(): void {
    if (this.#finalText === '') return;
    this.#tools.options.counters.count('sip_transactions', 'response-retransmitted');
    this.#tools.respond(fromText(this.#finalText));
  }

  /** A stranded call that has timed out is followed up on a connection too, because a broken link loses its first CANCEL. */
  #needsProbes(attempt: Attempt): boolean {
    const hasTimedOut = attempt === this.#running && this.#timedOutAtMs !== undefined;
    return attempt.state === 'silent' && (!attempt.destination.isReliable || hasTimedOut);
  }

  /** Schedules the further retransmissions for a running attempt that is being given up. */
  #probeIfSilent(delayMs: number = t2Ms): void {
    if (!this.isInvite || !this.#needsProbes(this.#running)) return;
    this.#abandonedAtMs = this.#nowMs;
    this.#probeAtMs = this.#abandonedAtMs + delayMs;
  }

  /**
   * Follows up the attempts that were given up for their silence, which may be ringing although their provisional
   * response was lost. While the sender waits, a target gets the INVITE again, because it can still take the call.
   */
  #probeAbandoned(nowMs: number): void {
    const abandoned = this.#attempts.filter((it) => it !== this.#running || it.isGivenUp);
    const silent = abandoned.filter((it) => this.#needsProbes(it));
    const goesOn = silent.length > 0 && nowMs + t2Ms < this.#abandonedAtMs + timeoutMs;
    this.#probeAtMs = goesOn ? nowMs + t2Ms : Infinity;
    this.#schedule();
    for (const attempt of silent) {
      if (this.#isEnded) this.#tools.own.cancelSilent(this, attempt);
      // A further copy could undo the failover from an instance.
      else if (attempt.destination.isPinned) attempt.destination.send(this.request());
    }
  }

  /** Claims the request once its silence is confirmed. The responses may be going to a peer that got an earlier copy. */
  #checkSilence(nowMs: number): void {
    const { options } = this.#tools;
    const running = this.#running;
    const isConfirmed = running.destination.isUnresponsive?.() ?? true;
    // A much later hang does not explain the silence. This copy was probably lost, and another peer has forwarded the next.
    const overdueMs = nowMs - (this.#endAtMs - timeoutMs) - running.destination.silenceMs;
    const patienceMs = forwardingLimits.hangCheckMs + (options.config.health?.silentMs ?? 0);
    if (isConfirmed) this.#preparesFailover('silence', () => this.#checkSilenceNow(running));
    const isOver = isConfirmed
      ? running.destination.isBound !== true
      : !this.isSenderReliable && overdueMs >= patienceMs;
    this.#failOverAtMs = isOver ? Infinity : nowMs + forwardingLimits.silenceCheckMs;
    this.#schedule();
    if (isConfirmed && isOver) this.#claim((...result) => this.#leaveSilent(...result));
  }

  /** Rejects a request that cannot leave its silent instance, once {@link Destination.isHopeless} ends the wait. */
  #checkHope(nowMs: number): void {
    const isOver = this.destination.isHopeless?.() === true;
    this.#failOverAtMs = isOver ? Infinity : nowMs + forwardingLimits.silenceCheckMs;
    this.#schedule();
    if (isOver) this.#endStranded(noInstance, this.#withheldText);
  }

  /** Lets a call follow its routing key at once, because further calls already do and the next instance may stop accepting calls. */
  #checkSilenceNow(attempt: Attempt): void {
    const isWaiting = this.#running === attempt && this.#failOverAtMs < Infinity;
    if (!isWaiting || !this.#tools.store.has(this)) return;
    this.#failOverAtMs = this.#nowMs;
    this.#schedule();
  }

  /** Claims the running attempt, and calls back only if it is still silent. */
  #claim(done: (isOurs: boolean, silentPeers?: readonly string[]) => void): void {
    const { peers, store } = this.#tools;
    const running = this.#running;
    this.#isClaiming = true;
    peers.claim(this.name, (isOurs, silentPeers) => {
      this.#isClaiming = false;
      const isUnchanged = store.has(this) && this.#running === running && this.isSilent;
      if (isUnchanged) done(isOurs, silentPeers);
    });
  }

  /** Tries the next destination, yields or keeps waiting, as the result of a claim requires. */
  #leaveSilent(isOurs: boolean, silentPeers?: readonly string[]): void {
    const { destination } = this;
    if (this.#isCancelled || this.#hasYielded || this.#isAnswered) return;
    if (!isOurs) return this.#yield();
    // If the relaying peer has missed the query, the target may never have received the request.
    const isUnconfirmed =
      destination.isPinned && destination.isUnresponsive?.(silentPeers) === false;
    // A retransmission during the claim has replaced the destination, which may be bound again.
    if (isUnconfirmed || destination.isBound === true) this.#checkSilence(this.#nowMs);
    else destination.failOver(this.request(), 'silence');
  }

  /**
   * Confirms that an attempt has exceeded `progressMs`. While this peer is paused or cut off, other peers forward the
   * responses in its place, so the call may be ringing or over. In doubt, the call keeps waiting.
   */
  #checkProgress(nowMs: number): void {
    const running = this.#running;
    const wasPaused = nowMs - this.#progressAtMs > t1Ms;
    this.#progressAtMs = Infinity;
    this.#schedule();
    if (wasPaused) return;
    const leave = (): void => {
      const isUnchanged = this.#tools.store.has(this) && this.#running === running;
      const isWaiting = this.#isOpen && this.#progressAtMs === Infinity;
      if (!isUnchanged || !isWaiting || running.state === 'ringing') return;
      if (!this.#preparesFailover('no-progress', leave)) this.#leaveStalled();
    };
    this.#tools.peers.claim(this.name, (isOurs) => isOurs && leave());
  }

  /** Cancels an attempt that has exceeded `progressMs`, and tries the next destination. Without one, an emergency call waits on. */
  #leaveStalled(): void {
    const { counters } = this.#tools.options;
    const running = this.#running;
    if (this.#isAnswered || (this.#isCancelled && running.state !== 'silent')) return;
    const request = this.request();
    const hasMoved =
      this.#wasMovedByOtherPeer ||
      (!this.#isCancelled && running.destination.failOver(request, 'no-progress'));
    if (!hasMoved && isEmergencyCall(request) && this.#waitsToTheEnd()) return;
    this.#giveUp(running);
    counters.count('sip_progress_timeouts', hasMoved ? 'failed-over' : 'rejected');
    // The peer acts as if it had received a 408 (RFC 3261 section 16.8).
    if (!hasMoved) this.#endWith(this.#timeoutText, t2Ms);
  }

  /** Puts the 408 off until the transaction is about to expire. Returns false if that time has come. */
  #waitsToTheEnd(): boolean {
    if (this.#nowMs + t2Ms + t1Ms >= this.#endAtMs) return false;
    this.#progressAtMs = this.#endAtMs - t2Ms;
    this.#schedule();
    return true;
  }
}

function attemptAt(destination: Destination): Attempt {
  return { firstId: destination.id, destination, state: 'silent', isGivenUp: false };
}

function markResponded(attempt: Attempt): void {
  if (attempt.state === 'silent') attempt.state = 'responded';
}

function isDeferred({ deferredText, state }: Attempt): boolean {
  return deferredText !== undefined && state === 'silent';
}
