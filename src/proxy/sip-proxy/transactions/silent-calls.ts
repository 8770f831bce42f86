import { SourceQuota, type Reservation } from '../../../base/source-quota.ts';
import { Timer } from '../../../base/timer.ts';
import { TransientMap } from '../../../base/transient-map.ts';
import type { Silence } from '../../../cluster/presence/index.ts';
import type { Located } from '../../../cluster/routing/locate.ts';
import type { Rejection, SipMessage } from '../../../protocol/sip/index.ts';
import { sipTimers, transactionLimits } from '../../../protocol/sip/limits.ts';
import { TransactionTimers, type Timed } from '../../../protocol/sip/transaction-timers.ts';
import { noInstance } from '../deliver.ts';
import { isWholePool } from '../failover/stakes.ts';
import { forwardingLimits } from '../limits.ts';
import { sendTrying } from '../local-response.ts';
import { moduleFlow } from '../module-flow.ts';
import { cancelAccepted, terminated, timedOut } from '../own-response.ts';
import type { PipelineOptions } from '../ports.ts';
import { chargedAddress, detached, type SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import type { Outcome, StageWaitKind } from '../stage.ts';
import { facts, type InviteHistory } from './history.ts';
import type { PeerQueries } from './peers/queries.ts';
import { failsFast } from '../failover/fail-fast.ts';

/*
 * Sends 100 Trying for a new call that has had no response for a second, because carriers give up a silent destination.
 * It is not sent earlier, since the caller's retransmission carries a call past a crashed peer.
 *
 * After a provisional response, the caller stops its Timers A and B, and may cancel (RFC 3261 sections 9.1 and 17.1.1.2).
 * Until a real response arrives, this peer therefore retransmits the INVITE into the later stages, and ends it with 487
 * or 408. That response may pass another peer, which has had a copy of the INVITE, so each step begins with a query.
 * If a peer misses the first query, only the caller's next retransmission proves that it has had no response.
 *
 * 100 Trying is a promise. With `sip.failover.failFast`, none is sent while no server of the call's pool responds, so that
 * a carrier can try its next site. If it has been sent already, a trunk's call ends with 500 after `forwardingLimits.promiseMs`,
 * but only if all those servers seem dead, because the carrier may have no second site. A phone never has one, so its call
 * keeps the chance that a server returns.
 */

export interface SilentCallTools {
  readonly history: InviteHistory;
  readonly peers: PeerQueries;
  /** Rejects a call, and cancels it if its destination responds later. */
  readonly abandon: (request: SipRequest, rejection: Rejection) => void;
  /** Reports to the transaction of an INVITE that a response to it, or its CANCEL, has passed another peer. */
  readonly yieldIfCopy: (name: string) => void;
  /** Runs a request through the stages again, beginning with {@link SilentCalls.request}. */
  readonly retransmit: (request: SipRequest) => void;
  readonly guard: (step: () => void) => void;
}

interface SilentCall extends Timed {
  /** The branch of our Via. */
  readonly name: string;
  readonly sinceMs: number;
  readonly room: Reservation;
  request: SipRequest;
  hasSentTrying: boolean;
  /** The time of the next query. Before it, the call only checks its instance and its pool. */
  stepAtMs: number;
  /** Undefined until the call is routed to an instance. Only `failFast` watches that instance. */
  located: Located | undefined;
  /** The state of that instance, if the call could not be sent to it. */
  heldIn: Silence | undefined;
}

/** A CANCEL waits for the peers that may have sent 100 Trying. */
export const cancelWait: StageWaitKind = {
  appliesTo: ({ message }) => message.method === 'CANCEL',
  dropReason: 'retransmitted-while-asking',
  messagesMax: transactionLimits.asksMax,
};

const { timeoutMs, inviteTimeoutMs } = transactionLimits;
/** The times of Timers A and G, counted from the first transmission. */
const retransmissionsMs = [1, 3, 7, 15, 31, 63].map((factor) => factor * sipTimers.t1Ms);
const stepsMs = [...retransmissionsMs, timeoutMs, inviteTimeoutMs];

/** The initial INVITEs that have entered the cluster at this peer, until their first response. */
export class SilentCalls {
  readonly #options: PipelineOptions;
  readonly #tools: SilentCallTools;
  readonly #calls = new TransientMap<SilentCall>();
  readonly #history: InviteHistory;
  /** The INVITEs whose failure response is being retransmitted. */
  readonly #unacknowledged = new Set<string>();
  readonly #quota = new SourceQuota(forwardingLimits.transactionsMax, forwardingLimits.bytesMax);
  readonly #timers = new TransactionTimers<SilentCall>();
  readonly #timer: Timer;

  constructor(options: PipelineOptions, tools: SilentCallTools) {
    this.#options = options;
    this.#tools = tools;
    this.#history = tools.history;
    this.#timer = new Timer(options, () => this.#wake());
  }

  stop(): void {
    this.#timer.stop();
    this.#unacknowledged.clear();
  }

  request(request: SipRequest): Outcome<SipRequest> {
    const { message, arrival } = request;
    if (message.method === 'ACK') this.#acknowledged(message);
    if (message.toTag !== undefined || arrival.flow === moduleFlow) return request;
    if (message.method === 'CANCEL') return this.#cancelRequest(request);
    if (message.method !== 'INVITE') return request;
    const call = this.#calls.get(branchOf(message));
    if (call === undefined) this.#begin(request);
    else if (call.request !== request && this.#history.hasOnlyTrying(call.name))
      this.#sendTrying(call, request);
    return request;
  }

  routed(name: string, located: Located, isHeld: boolean): void {
    const call = this.#calls.get(name);
    if (call === undefined || !failsFast(this.#options)) return;
    call.located = located;
    call.heldIn = isHeld ? this.#silenceOf(call) : undefined;
  }

  /**
   * Records that the sender of an INVITE gets a response other than the peer's own 100 Trying.
   * @param repeat sends a failure over UDP again. Its origin may rely on the retransmissions that the caller has stopped.
   */
  responded(name: string, repeat?: () => void): void {
    if (this.#history.has(name, facts.responded)) return;
    this.#settle(name);
    if (repeat === undefined || !this.#history.has(name, facts.trying)) return;
    const { now, schedule } = this.#options;
    const delaysMs = retransmissionsMs.slice(0, forwardingLimits.failureRepeats);
    this.#unacknowledged.add(name);
    for (const delayMs of delaysMs)
      schedule(now() + delayMs, () => {
        if (this.#unacknowledged.has(name)) this.#tools.guard(repeat);
        if (delayMs === delaysMs.at(-1)) this.#unacknowledged.delete(name);
      });
  }

  /**
   * Leaves a dropped INVITE to its sender's retransmissions, which may reach a peer that can serve it. An earlier stage
   * also drops the ACK of the peer's own response.
   */
  dropped(message: SipMessage): void {
    if (message.topVia === undefined) return;
    if (message.method === 'ACK') return this.#acknowledged(message);
    const call = this.#calls.get(branchOf(message));
    if (call?.hasSentTrying === false) this.#delete(call);
  }

  /** Answers a peer that is about to act for a caller. Returns true if that caller has had a response. */
  answer(name: string): boolean {
    // One peer is enough to retransmit. This one keeps the call only because its copy may have to be cancelled.
    const call = this.#calls.get(name);
    if (call?.hasSentTrying === false) this.#schedule(call, call.sinceMs + timeoutMs);
    return this.#hasResponded(name);
  }

  /** Returns the names of the calls for which this peer has sent 100 Trying. */
  proceeding(): string[] {
    return this.#calls
      .values()
      .filter((it) => it.hasSentTrying)
      .map(({ name }) => name);
  }

  #hasResponded(name: string): boolean {
    if (this.#history.barsOwnResponse(name)) return true;
    this.#history.add(name, facts.trying);
    return false;
  }

  /** Ends a call with 487. Returns false unless this peer has it, and the caller has only had a peer's 100 Trying. */
  cancel(name: string): boolean {
    const call = this.#history.hasOnlyTrying(name) ? this.#calls.get(name) : undefined;
    if (call !== undefined) this.#tools.abandon(call.request, terminated);
    return call !== undefined;
  }

  #begin(request: SipRequest): void {
    const { now, counters } = this.#options;
    const name = branchOf(request.message);
    const isTrying = this.#history.has(name, facts.trying);
    if (this.#history.has(name, facts.responded)) return;
    const room = this.#quota.reserve(chargedAddress(request), request.message.bytes.length);
    if (room === undefined) return counters.count('sip_transactions', 'table-full');
    // A copy that follows a query is the caller's second retransmission.
    const sinceMs = now() - (isTrying ? retransmissionsMs[1]! : 0);
    const call = {
      name,
      sinceMs,
      room,
      request,
      hasSentTrying: false,
      stepAtMs: 0,
      located: undefined,
      heldIn: undefined,
      dueAt: 0,
      queueIndex: -1,
    };
    this.#calls.set(name, call);
    this.#schedule(call, sinceMs + forwardingLimits.tryingMs);
    if (isTrying) this.#sendTrying(call, request);
  }

  #sendTrying(call: SilentCall, copy: SipRequest): void {
    if (!call.hasSentTrying && this.#isHopeless(call)) return this.#schedule(call, call.stepAtMs);
    if (!call.hasSentTrying) call.request = detached(call.request);
    call.hasSentTrying = true;
    this.#scheduleStep(call);
    sendTrying(copy, this.#options);
  }

  #acknowledged(ack: SipMessage): void {
    if (this.#unacknowledged.size > 0) this.#unacknowledged.delete(branchOf(ack));
  }

  #cancelRequest(request: SipRequest): Outcome<SipRequest> {
    const name = branchOf(request.message);
    const forward = (): SipRequest => {
      this.#settle(name);
      return request;
    };
    if (!this.#history.hasOnlyTrying(name)) return forward();
    // A client on a connection sends no copies to other peers.
    const isOnlyHere = request.arrival.transport !== 'UDP' && request.sender === undefined;
    return {
      kind: 'wait',
      otherwise: forward,
      start: (resume) =>
        this.#query(name, (hasResponded, isCertain) => {
          if (hasResponded) return resume(forward());
          // The call may be ringing through a peer that has missed the query.
          if (!isCertain && !isOnlyHere) resume(request);
          // The 200 precedes the 487 if this peer has the call, because simple callers expect that order.
          else if (this.#calls.has(name)) resume({ kind: 'answer', answer: cancelAccepted });
          this.cancel(name);
          this.#tools.peers.cancel(request.message, (isCancelled) =>
            resume(isCancelled ? { kind: 'answer', answer: cancelAccepted } : forward()),
          );
        }),
    };
  }

  #wake(): void {
    const { now, peer } = this.#options;
    for (let due = this.#timers.takeDue(now()); due; due = this.#timers.takeDue(now())) {
      const call = due;
      // After a pause, the responses may be in the sockets, and the other peers have closed their links.
      if (peer.isResuming() || peer.isCatchingUp()) {
        this.#schedule(call, call.stepAtMs);
        if (call.request.arrival.transport === 'UDP') this.dropped(call.request.message);
      } else if (!call.hasSentTrying && this.#ageOf(call) >= timeoutMs) this.#delete(call);
      else if (this.#needsStep(call))
        this.#query(call.name, (...reply) => this.#step(call, ...reply));
      else this.#schedule(call, call.stepAtMs);
    }
    this.#timer.noLaterThan(this.#timers.nextDueAt);
  }

  #needsStep(call: SilentCall): boolean {
    const isDue = this.#options.now() >= call.stepAtMs;
    if (!call.hasSentTrying) return isDue && !this.#isHopeless(call);
    if (isDue || this.#isReleased(call)) return true;
    return this.#isPromiseBroken(call) && !this.#options.peer.hasAwayPeers();
  }

  /** Whether a held call is routed again before its next retransmission, because the state of its instance has changed. */
  #isReleased(call: SilentCall): boolean {
    return call.heldIn !== undefined && this.#silenceOf(call) !== call.heldIn;
  }

  #silenceOf({ located }: SilentCall): Silence {
    return this.#options.presence.silenceOf(located?.instance ?? '');
  }

  #isHopeless({ located }: SilentCall): boolean {
    const { presence, view } = this.#options;
    const isSilent = (name: string): boolean => presence.silenceOf(name) !== 'none';
    return located !== undefined && isWholePool(located, view(), isSilent);
  }

  #isPromiseBroken(call: SilentCall): boolean {
    const { presence, view } = this.#options;
    const { request, located } = call;
    if (request.trunk === undefined || located === undefined) return false;
    if (this.#ageOf(call) < forwardingLimits.promiseMs) return false;
    return isWholePool(located, view(), (name) => presence.seemsDead(name));
  }

  #query(name: string, done: (hasResponded: boolean, isCertain: boolean) => void): void {
    const { peers, guard } = this.#tools;
    peers.findResponse(name, (isFound, isCertain) =>
      guard(() => done(isFound || this.#hasResponded(name), isCertain)),
    );
  }

  #step(call: SilentCall, hasResponded: boolean, isCertain: boolean): void {
    if (this.#calls.get(call.name) !== call) return;
    if (hasResponded) {
      this.#tools.yieldIfCopy(call.name);
      return this.#settle(call.name);
    }
    const isUdp = call.request.arrival.transport === 'UDP';
    if (!call.hasSentTrying)
      return isCertain || !isUdp ? this.#sendTrying(call, call.request) : this.#delete(call);
    const ageMs = this.#ageOf(call);
    // The call may be ringing through a peer that is out of reach, so it then gets the time of Timer C.
    if (ageMs >= (isCertain ? timeoutMs : inviteTimeoutMs))
      return this.#tools.abandon(call.request, timedOut);
    if ((isCertain || !isUdp) && this.#isPromiseBroken(call))
      return this.#tools.abandon(call.request, noInstance);
    this.#retransmit(call);
  }

  #retransmit(call: SilentCall): void {
    const mayRepeat = call.heldIn !== undefined || this.#ageOf(call) < timeoutMs;
    call.heldIn = undefined;
    this.#scheduleStep(call);
    if (call.request.arrival.transport !== 'UDP' || !mayRepeat) return;
    this.#options.counters.count('sip_transactions', 'request-retransmitted');
    this.#tools.retransmit(call.request);
  }

  #ageOf({ sinceMs }: SilentCall): number {
    return Math.round(this.#options.now() - sinceMs);
  }

  #scheduleStep(call: SilentCall): void {
    const stepMs = stepsMs.find((it) => it > this.#ageOf(call)) ?? inviteTimeoutMs;
    this.#schedule(call, call.sinceMs + stepMs);
  }

  #schedule(call: SilentCall, stepAtMs: number): void {
    const nowMs = this.#options.now();
    const checkAtMs = nowMs + forwardingLimits.silenceCheckMs;
    const isWatched = call.hasSentTrying && call.located !== undefined;
    const atMs = stepAtMs <= nowMs || (isWatched && checkAtMs < stepAtMs) ? checkAtMs : stepAtMs;
    call.stepAtMs = stepAtMs;
    this.#timers.schedule(call, atMs);
    this.#timer.noLaterThan(atMs);
  }

  #settle(name: string): void {
    const call = this.#calls.get(name);
    if (call === undefined) return this.#history.add(name, facts.responded);
    this.#history.add(call.name, facts.responded, true);
    this.#delete(call);
  }

  #delete(call: SilentCall): void {
    this.#calls.delete(call.name);
    this.#timers.remove(call);
    this.#quota.release(call.room);
  }
}
