import { admits, openGate, precedenceAt, type Gate } from '../../cluster/gate.ts';
import { windowLimits } from './limits.ts';
import { competingKeyOf, countedKeyOf, precedenceOf } from './precedence.ts';
import { RequestSlots } from './request-slots.ts';
import { SharedWindow } from './shared-window.ts';
import { place, type InstanceLoads } from './sip-placement.ts';
import type { Clock } from '../../base/clock.ts';
import { fnv1aText } from '../../base/fnv1a.ts';
import type { WindowSize } from '../../base/counters.ts';
import type { WindowGate, WindowReport } from '../../cluster/messages/index.ts';
import { peersOf, type ClusterView } from '../../cluster/view/index.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import {
  isCalleeFailure,
  isChallenge,
  type Rejection,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import type { SipRequest } from '../sip-proxy/request.ts';

/*
 * Keeps the overload window of each instance (sip-window.ts) for SIP. An initial request that finds no room
 * (sip-placement.ts) waits, or gets 503 if the overload is lasting. In-dialog requests and known transactions are never
 * held back. While an instance is late, all peers share one window for it (shared-window.ts).
 */

/** A request that has been sent to an instance. */
interface Sent {
  id: number;
  instance: string;
  shared: SharedWindow;
  ticket: number;
  atMs: number;
  isInitial: boolean;
  /** The Via parameter that marks this attempt after a failover, or ''. */
  attempt: string;
  /** Whether another peer sent the request, and will report its responses. */
  isReported: boolean;
  /**
   * Whether this peer has reported the request to the coordinator. Otherwise the coordinator may know only a later copy
   * from another peer, and would take the response for a fast one.
   */
  isAtCoordinator: boolean;
  /** The time until the first response; negative before it. */
  delayMs: number;
  /** The part of that time that was provably spent in a queue. */
  queuedMs: number;
  /** Whether it has had a response other than 100 Trying. */
  isSettled: boolean;
  /** Announces that a call did not go to the owner of its routing key, which matters only if the call is challenged. */
  onChallenge: (() => void) | undefined;
}

type Outcome = Extract<WindowReport['event'], { type: 'responded' }>['outcome'];

/** What a window needs from the rest of the peer. */
export interface InstanceWindowOptions {
  readonly view: () => ClusterView;
  readonly clock: Clock;
  readonly notify: (peer: string, message: WindowGate | WindowReport) => void;
  /** Whether this peer reads its messages late, so that it would misjudge the reports of other peers. */
  readonly isCongested: () => boolean;
  readonly hasOverloadedPeer?: InstanceLoads['hasOverloadedPeer'];
  /** Returns for how long the message that is read now may have waited for this peer. */
  readonly ownLagMs?: () => number;
  /** The value of `sip.overload.windows`. */
  readonly isEnabled: () => boolean;
  /** Returns the statuses with which an instance's server says that it accepts no new sessions. */
  readonly statuses: (instance: string) => readonly number[];
  /** Whether a response has a Via that this cluster signed. */
  readonly isAuthentic: (response: SipMessage) => boolean;
  /** Whether the top Via of a response names this peer as the ingress peer. */
  readonly isForThisPeer: (response: SipMessage) => boolean;
  /** Receives the time until the first response to each initial INVITE. */
  readonly onInviteDelay?: (instance: string, delayMs: number) => void;
}

/** The part of the windows that the pipeline uses. */
export type PipelineWindows = Pick<
  InstanceWindows,
  | 'place'
  | 'hasOverloadedPeer'
  | 'mayWait'
  | 'sizeOf'
  | 'mayHaveRejected'
  | 'hasRoom'
  | 'turnedAway'
  | 'sent'
  | 'undelivered'
  | 'onChallenge'
  | 'responded'
>;

/** The windows that this peer keeps for the SIP requests that enter the cluster here. */
export class InstanceWindows {
  readonly #options: InstanceWindowOptions;
  readonly #loads: InstanceLoads;
  readonly #windows = new Map<string, SharedWindow>();
  /** A request that loses its slot is cleared by the response to a later request. */
  #sent: RequestSlots<Sent> | undefined;

  constructor(options: InstanceWindowOptions) {
    this.#options = options;
    const { view, hasOverloadedPeer, isEnabled } = options;
    this.#loads = {
      view,
      gateOf: (instance) => this.#gateOf(instance),
      hasOverloadedPeer: (instance) => hasOverloadedPeer?.(instance) === true && isEnabled(),
    };
  }

  stop(): void {
    for (const shared of this.#windows.values()) shared.stop();
  }

  /** Returns where a request goes in view of the windows, or undefined if there is no room. It enters nothing. */
  place(request: SipRequest, located: Located): Located | undefined {
    return place(request, located, this.#loads);
  }

  hasOverloadedPeer(instance: string): boolean {
    return this.#loads.hasOverloadedPeer(instance);
  }

  /** Whether a request without room should wait: the excess may be a burst, or other requests are its cause. */
  mayWait(request: SipRequest, located: Located): boolean {
    const { unavailable } = this.#options.view();
    const { instance = '' } = located;
    const isDown = unavailable.get(instance)?.health === 'gone';
    if (isDown) return false;
    const precedence = precedenceOf(request);
    // An overloaded peer rejects new sessions anyway, and would only add to its load by keeping them.
    if (this.#options.isCongested()) return precedence === 'urgent';
    const gate = this.#gateOf(instance);
    if (gate.isBurst === true || gate.size === Infinity) return true;
    const key = competingKeyOf(request.message, located);
    const isBystander = precedenceAt(gate, precedence, key) !== precedence;
    return isBystander || precedence === 'urgent';
  }

  /** Returns the size of an instance's window; Infinity while it is open. */
  sizeOf(instance: string): number {
    return this.#gateOf(instance).size;
  }

  /**
   * Whether another peer may lately have rejected a session for lack of room at an instance. A window remains shared
   * for some seconds after it has opened, which covers the rejections that are still on their way.
   */
  mayHaveRejected(instance: string): boolean {
    const isShared = this.#windows.get(instance)?.isShared(this.#options.clock.now()) === true;
    return isShared || this.sizeOf(instance) < Infinity;
  }

  /**
   * Whether an instance has room for a call that another one has rejected. A burst is no reason to lose that call, unless
   * this instance rejects calls too, and a longer queue would only make it reject more.
   */
  hasRoom(instance: string, request: SipRequest): boolean {
    const gate = this.#gateOf(instance);
    if (gate.isRejectingAll || admits(gate, precedenceOf(request))) return true;
    const hasRejected = this.#windows.get(instance)?.window.hasRejected(this.#options.clock.now());
    return gate.isBurst === true && hasRejected !== true;
  }

  /** Records that a request found the window of its first instance full. */
  turnedAway({ spilledFrom, instance = '' }: Located): void {
    // Calls that only avoid an overloaded peer would keep its window tight for the calls that cannot.
    if (spilledFrom !== undefined && this.hasOverloadedPeer(spilledFrom)) return;
    this.#windows.get(spilledFrom ?? instance)?.turnedAway(this.#options.clock.now());
  }

  /**
   * Enters a request in an instance's window. Call it before delivery, because a module may respond synchronously.
   * @returns whether it is a retransmission whose original is still queued at a late instance
   */
  sent(
    request: Pick<SipRequest, 'message' | 'attempt' | 'queuedSinceMs'>,
    instance: string,
    located: Located,
  ): boolean {
    const { message, attempt } = request;
    const { method } = message;
    if (method === 'ACK') return false;
    const id = idOf(message);
    const isInitial = message.toTag === undefined && method !== 'CANCEL';
    const sent = this.#enter(id, instance, isInitial);
    if (sent === undefined) return this.#isQueued(this.#find(id)!);
    sent.attempt = attempt;
    const { shared, atMs } = sent;
    if (isInitial && request.queuedSinceMs !== undefined) shared.released(atMs);
    if (!shared.isShared(atMs) && !shared.window.isLate(atMs)) return false;
    const key = isInitial ? countedKeyOf(request, located, shared.gate(atMs)) : undefined;
    if (shared.mustReport(atMs)) {
      sent.isAtCoordinator = true;
      this.#report(instance, { type: 'sent', id, key });
    } else if (key !== undefined) shared.window.admitted(key, atMs);
    shared.changed(atMs);
    return false;
  }

  /** Clears a request that has not reached its instance, and would otherwise look like one that is queued there. */
  undelivered(request: SipMessage, instance: string): void {
    const sent = this.#find(idOf(request));
    if (sent?.instance !== instance || sent.delayMs >= 0 || request.method === 'ACK') return;
    // The time until a transport error must not become the instance's usual delay.
    sent.isInitial = false;
    this.#record(sent, false, 'pending', this.#options.clock.now());
  }

  /** Calls back if the instance responds to a request that was just sent with 401 or 407. */
  onChallenge(request: SipMessage, callback: () => void): void {
    const sent = this.#find(idOf(request));
    if (sent !== undefined) sent.onChallenge = callback;
  }

  /** Records a response, if it belongs to a request that entered at this peer. */
  responded(response: SipMessage): void {
    const sent = this.#sent && this.#find(idOf(response));
    if (sent === undefined || sent.isSettled || !this.#isCredible(response, sent)) return;
    const { status, cseqMethod } = response;
    const { onChallenge } = sent;
    const outcome = sent.isInitial ? this.#outcomeOf(sent, response) : 'pending';
    const isPrompt = needsNoWork(response);
    const nowMs = this.#options.clock.now();
    if (cseqMethod === 'INVITE') this.#timeInvite(sent, nowMs);
    this.#record(sent, isPrompt, outcome, nowMs);
    if (status === 100) return;
    sent.isSettled = true;
    sent.onChallenge = undefined;
    if (isChallenge(status)) onChallenge?.();
  }

  /** Returns the instance to which this peer has sent the request of a response, if it still knows that request. */
  responderOf(response: SipMessage): string | undefined {
    const sent = this.#find(idOf(response));
    return sent && this.#isCredible(response, sent) ? sent.instance : undefined;
  }

  /** Handles a notification with which another peer shares a window. */
  receive(message: WindowGate | WindowReport): void {
    const { instance } = message;
    if (!this.#options.view().instances.has(instance)) return;
    const shared = this.#windowOf(instance);
    const nowMs = this.#options.clock.now();
    if (message.kind === 'window-gate') return shared.follow(message.gate, nowMs);
    const { event } = message;
    if (event.type === 'late') return shared.coordinate(event.usualMs, nowMs);
    if (event.type === 'responded') {
      const sent = this.#find(event.id);
      if (sent?.shared === shared) this.#record(sent, event.isPrompt, event.outcome, nowMs);
      return;
    }
    if (event.type === 'turned-away') return shared.window.turnedAway(event.count, nowMs);
    const sent = this.#enter(event.id, instance, event.key !== undefined);
    if (sent === undefined) return;
    sent.isReported = true;
    if (event.key !== undefined) shared.window.admitted(event.key, nowMs);
    shared.changed(nowMs);
  }

  /** Returns the state of each instance's window, for the metrics. */
  sizes(): readonly WindowSize[] {
    const nowMs = this.#options.clock.now();
    return [...this.#options.view().instances.keys()].map((instance) => {
      const waiting = this.#windows.get(instance)?.window.waiting(nowMs) ?? 0;
      return { instance, size: this.#gateOf(instance).size, waiting };
    });
  }

  /**
   * Whether a window may limit an instance. A module has no queue in which one request waits for another, so a late
   * response only shows a slow handler. Its load is that of its peer, which has an overload control of its own.
   */
  #isLimited(instance: string): boolean {
    const { isEnabled, view } = this.#options;
    return isEnabled() && view().instances.get(instance)?.sessions !== 'module';
  }

  #gateOf(instance: string): Gate {
    if (!this.#isLimited(instance)) return openGate;
    return this.#windows.get(instance)?.gate(this.#options.clock.now()) ?? openGate;
  }

  /** Returns undefined for a retransmission, which is not entered. */
  #enter(id: number, instance: string, isInitial: boolean): Sent | undefined {
    const table = (this.#sent ??= new RequestSlots());
    const atMs = this.#options.clock.now();
    const shared = this.#windowOf(instance);
    const old = table.find(id);
    if (old?.shared === shared && atMs - old.atMs < transactionLimits.timeoutMs) return undefined;
    const slot = old ?? table.take(id);
    slot.id = id;
    slot.instance = instance;
    slot.shared = shared;
    slot.ticket = shared.window.sent(atMs);
    slot.atMs = atMs;
    slot.isInitial = isInitial;
    slot.attempt = '';
    slot.isReported = slot.isAtCoordinator = false;
    slot.delayMs = -1;
    slot.queuedMs = 0;
    slot.isSettled = false;
    slot.onChallenge = undefined;
    return slot;
  }

  #isQueued({ instance, shared, ticket, atMs }: Sent): boolean {
    const nowMs = this.#options.clock.now();
    const ageMs = nowMs - atMs;
    if (ageMs < windowLimits.absorbedAgeMsMin || ageMs > windowLimits.absorbedAgeMsMax)
      return false;
    return shared.window.isWaiting(ticket) && this.sizeOf(instance) < Infinity;
  }

  #isCredible(response: SipMessage, sent: Sent): boolean {
    // A server responds to the peer that sent the first copy. That response says nothing about the wait of a
    // retransmission that entered here, although it passes through this peer if the server is its sidecar.
    if (sent.isReported || (sent.delayMs < 0 && !this.#options.isForThisPeer(response)))
      return false;
    // After a failover, responses from the previous instance may still arrive.
    if (sent.attempt !== '' && response.topVia?.parameters.includes(sent.attempt) !== true)
      return false;
    // A caller could otherwise close a window by forging rejections of its own requests.
    return this.#outcomeOf(sent, response) !== 'rejected' || this.#options.isAuthentic(response);
  }

  #outcomeOf({ instance }: Sent, response: SipMessage): Outcome {
    const { status } = response;
    const isListed = status >= 300 && this.#options.statuses(instance).includes(status);
    if (isListed && !isCalleeFailure(response)) return 'rejected';
    return status === 100 || isChallenge(status) ? 'pending' : 'accepted';
  }

  #timeInvite({ instance, isInitial, delayMs, atMs }: Sent, nowMs: number): void {
    if (isInitial && delayMs < 0) this.#options.onInviteDelay?.(instance, nowMs - atMs);
  }

  #record(sent: Sent, isPrompt: boolean, outcome: Outcome, nowMs: number): void {
    const { id, shared, isInitial } = sent;
    const { window } = shared;
    if (sent.isAtCoordinator && shared.mustReport(nowMs))
      this.#report(sent.instance, { type: 'responded', id, isPrompt, outcome });
    if (sent.delayMs < 0) {
      sent.delayMs = nowMs - sent.atMs;
      const kind = { isInitial, isPrompt, isRejection: outcome === 'rejected' };
      sent.queuedMs = window.queuedMs(sent.ticket, sent.delayMs, kind);
      window.responded(sent.ticket, sent.atMs, nowMs, kind);
    }
    if (outcome === 'accepted') window.accepted(nowMs);
    if (outcome === 'rejected') window.rejected(sent.queuedMs, nowMs);
    // A peer that sends the instance few sessions cannot tell an occasional rejection from many.
    shared.changed(nowMs, outcome === 'rejected' && !window.hasAccepted(nowMs));
  }

  #find(id: number): Sent | undefined {
    return this.#sent?.find(id);
  }

  #report(instance: string, event: WindowReport['event']): void {
    const view = this.#options.view();
    const coordinator = coordinatorOf(instance, view);
    const report = { kind: 'window-report', instance, event } as const;
    if (coordinator === undefined || !this.#isLimited(instance)) return;
    if (coordinator !== view.self) this.#options.notify(coordinator, report);
    else if (event.type === 'late') this.receive(report);
  }

  #windowOf(instance: string): SharedWindow {
    const known = this.#windows.get(instance);
    if (known !== undefined) return known;
    const { view, clock, notify, isCongested } = this.#options;
    for (const [name, window] of this.#windows) {
      if (view().instances.has(name)) continue;
      window.stop();
      this.#windows.delete(name);
    }
    const shared = new SharedWindow({
      clock,
      isCoordinator: () => coordinatorOf(instance, view()) === view().self && !isCongested(),
      ownLagMs: this.#options.ownLagMs,
      peerCount: () => peersOf(view()).length,
      reportLate: (usualMs) => this.#report(instance, { type: 'late', usualMs }),
      reportTurnedAway: (count) => this.#report(instance, { type: 'turned-away', count }),
      broadcast: (gate) => {
        const others = peersOf(view()).filter((peer) => peer !== view().self);
        for (const peer of others) notify(peer, { kind: 'window-gate', instance, gate });
      },
    });
    this.#windows.set(instance, shared);
    return shared;
  }
}

/** Returns the peer that keeps an instance's shared window, or undefined if the peers do not share windows. */
function coordinatorOf(instance: string, view: ClusterView): string | undefined {
  const ring = view.peers ?? view.ring;
  if (ring.members.length < 2) return undefined;
  return ring.successors(digestOf(instance), 1)[0];
}

/**
 * Returns the response to a request that found no room. A trunk would apply Retry-After to the whole cluster (RFC 3261
 * section 21.5.4), so only a REGISTER gets one. Its value is spread, so that phones do not all return in one second.
 */
export function windowFull({ method, callId, cseqNumber }: SipMessage): Rejection {
  const rejection = { status: 503, reason: 'Service Unavailable', cause: 'window-full' };
  if (method !== 'REGISTER') return rejection;
  const hash = fnv1aText(callId, cseqNumber) >>> 8;
  const seconds = 1 + (hash % windowLimits.retryAfterSecondsMax);
  return { ...rejection, headers: [['Retry-After', String(seconds)]] };
}

/** Whether a server sends a response without lengthy work. Other responses may wait for a user or a distant device. */
function needsNoWork({ status, cseqMethod: method }: SipMessage): boolean {
  return status === 100 || method === 'BYE' || method === 'CANCEL' || method === 'REGISTER';
}

/** Returns a hash that a request shares with its retransmissions and responses, whichever Via is on top. */
function idOf({ callIdHash, cseqNumber, cseqMethod }: SipMessage): number {
  const seed = Math.imul(cseqNumber, 0x9e3779b1) ^ cseqMethod.charCodeAt(0);
  const hash = Math.imul(callIdHash ^ seed, 0x85ebca6b);
  return hash ^ (hash >>> 15);
}
