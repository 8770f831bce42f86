import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { callName, inviteOf } from '../calls/call-names.ts';
import { callCountLimits } from '../calls/limits.ts';
import { hash64, type SipMessage } from '../sip/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';
import { exchangesCallCounts, type CallCounts } from '../calls/call-counts.ts';
import { ServerCalls } from './server-calls.ts';
import type { CallCount, CallEvent, CallEventReport } from '../cluster/messages/index.ts';

/*
 * Call counts give every peer the number of calls of each instance, for the `least-calls` algorithm and for `callsMax`.
 *
 * A peer counts the calls of its own instance, because it sees all of their messages (`dialogs.ts`). A remote server
 * has no such peer: its INVITE can pass one peer and its BYE another. Each of its calls is therefore tracked by one
 * peer, which the Call-ID selects on the ring of peers, and the other peers report call events to that peer
 * (`server-calls.ts`). Every peer broadcasts its counts when they change, and repeats them periodically. The count of
 * an instance is the sum over all reporters (`call-counts.ts`).
 *
 * Reports carry totals and never differences, so the next report corrects a lost one. The reports of a failed peer
 * expire, and the calls that it tracked are missing from the counts until a later event restores them or they end. When
 * the ring of peers changes, each peer hands over the calls that now belong to another one.
 */

export interface CallCountExchangeParts {
  /** The name of this peer. */
  readonly name: string;
  /** The name of this peer's own instance. */
  readonly instance: string;
  /** Returns the number of calls of the own instance, or undefined if this peer has no application. */
  readonly ownCalls: () => number | undefined;
  /**
   * Returns whether the load-balancing algorithm or a `callsMax` limit needs call counts. Otherwise none are kept or
   * sent.
   */
  readonly isNeeded: () => boolean;
  readonly counts: CallCounts;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  readonly notify: (peer: string, message: CallCount | CallEventReport) => void;
}

/** Tracks the calls of remote servers and exchanges call counts with the other peers. */
export class CallCountExchange {
  readonly counts: CallCounts;
  readonly #parts: CallCountExchangeParts;
  readonly #calls = new ServerCalls();
  /** The hash that identifies this peer in the call counts that it reports to other peers. */
  readonly #reporter: string;
  /** The call counts that this peer last reported to other peers, by instance. */
  #reported: ReadonlyMap<string, number> = new Map();
  #repeatMs = 0;

  constructor(parts: CallCountExchangeParts) {
    this.#parts = parts;
    this.counts = parts.counts;
    this.#reporter = hash64(parts.name);
  }

  /** Makes the next {@link step} report all call counts, because a newly connected peer may have none. */
  peerUp(): void {
    this.#repeatMs = 0;
  }

  /** Observes a message that was sent to a remote server. */
  sentTo(instance: string, message: SipMessage): void {
    if (this.isEnabled) this.#report(callEventOf(message), instance);
  }

  /** Observes a message from a remote server. A call that the server originates counts only once it is answered. */
  receivedFrom(instance: string, message: SipMessage): void {
    const event = this.isEnabled ? callEventOf(message) : undefined;
    if (event?.type !== 'began') this.#report(event, instance);
  }

  /** Observes that a request could not be delivered to a remote server after all. */
  undelivered(instance: string, message: SipMessage): void {
    const event = this.isEnabled ? callEventOf(message) : undefined;
    if (event?.type === 'began') this.#report({ ...event, type: 'rejected' }, instance);
  }

  /** Records the number of calls that another peer reported for an instance. */
  receiveCount({ reporter, instance, calls }: CallCount): void {
    this.counts.record(reporter, instance, calls, this.#parts.now());
  }

  /** Expires old calls and reports counts. Call it every {@link callCountLimits.reportIntervalMs}. */
  step(): void {
    const { view, now } = this.#parts;
    const { instances } = view();
    const peers = [...instances.values()].filter(({ isServer }) => isServer !== true);
    this.#calls.sweep(now(), (event, instance) => this.#handOver(event, instance));
    if (this.isEnabled) this.#reportCounts(peers.map(({ name }) => name));
  }

  /** The number of calls of each remote server that this peer tracks. */
  get trackedCalls(): ReadonlyMap<string, number> {
    return this.#calls.sizes;
  }

  /** Lists the running calls that this peer tracks. */
  running(): Iterable<readonly [instance: string, event: CallEvent]> {
    return this.#calls.running();
  }

  /** Adds a call that this peer has tracked in another way. */
  adopt(instance: string, event: CallEvent): void {
    if (this.isEnabled) this.#report(event, instance);
  }

  get isEnabled(): boolean {
    return this.#parts.isNeeded() && exchangesCallCounts(this.#parts.view());
  }

  #reportCounts(peers: readonly string[]): void {
    const { name: self, instance: ownInstance, now, notify, ownCalls } = this.#parts;
    const reporter = this.#reporter;
    const sizes = new Map(this.#calls.sizes);
    const own = ownCalls();
    if (own !== undefined) sizes.set(ownInstance, own);
    const isRepeat = now() >= this.#repeatMs;
    if (isRepeat) this.#repeatMs = now() + callCountLimits.repeatMs;
    for (const [instance, calls] of sizes) {
      this.counts.record(reporter, instance, calls, now());
      if (!isRepeat && this.#reported.get(instance) === calls) continue;
      const count = { kind: 'call-count', reporter, instance, calls } as const;
      for (const peer of peers) if (peer !== self) notify(peer, count);
    }
    this.#reported = sizes;
    this.#calls.forgetEmpty();
  }

  #report(event: CallEvent | undefined, instance: string): void {
    if (event !== undefined && !this.#handOver(event, instance)) this.receiveEvent(event, instance);
  }

  /**
   * Sends a call event to the peer that tracks the call. Returns false, and sends nothing, if this peer tracks the call
   * itself.
   */
  #handOver(event: CallEvent, instance: string): boolean {
    const { name: self, view, notify } = this.#parts;
    // The ring of the peers has no pools, so the ID of a call can take the place of a digest.
    const tracker = view().peers?.owner(event.call as KeyDigest) ?? self;
    if (tracker === self) return false;
    notify(tracker, { kind: 'call-event', instance, event });
    return true;
  }

  receiveEvent(event: CallEvent, instance: string): void {
    const { now, counters } = this.#parts;
    if (!this.#calls.take(event, instance, now())) counters.count('census', 'full');
    const calls = this.#calls.sizes.get(instance);
    if (calls !== undefined) this.counts.record(this.#reporter, instance, calls, now());
  }
}

/** Returns the call event that a SIP message implies, or undefined if it implies none. */
function callEventOf(message: SipMessage): CallEvent | undefined {
  const { method, status, cseqMethod } = message;
  if (method === 'INVITE') return eventOf('began', message);
  if (method === 'BYE') return eventOf('ended', message);
  if (status < 200 || cseqMethod !== 'INVITE') return undefined;
  return eventOf(status < 300 ? 'answered' : 'rejected', message);
}

function eventOf(type: CallEvent['type'], message: SipMessage): CallEvent {
  const invite = type === 'ended' ? '' : inviteOf(message);
  return { type, call: callName(message.callId), invite };
}
