import type { Affinity, OlderPeers } from '../affinity/affinity.ts';
import { followsHolds } from '../affinity/holds.ts';
import type { KeysInUse } from '../affinity/keys-in-use.ts';
import type { Registration } from '../affinity/registrations.ts';
import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import type { CallLimits } from '../calls/call-limits.ts';
import { callName, dialogOf } from '../calls/call-names.ts';
import type { CallTracker } from '../calls/call-tracker.ts';
import { callCountLimits } from '../calls/limits.ts';
import type { HoldAnnouncement, Messenger, Notification } from '../cluster/messages/index.ts';
import { processesOf, type ClusterView } from '../cluster/view/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import type { SipMessage } from '../sip/index.ts';
import { CallCountExchange } from './call-count-exchange.ts';
import { HoldAnnouncer } from './hold-announcer.ts';
import { LeaseAnnouncer } from './lease-announcer.ts';
import { RegistrationAnnouncer } from './registration-announcer.ts';
import { RemoteCalls } from './remote-calls.ts';

export interface AnnouncersParts {
  /** The name of this peer, and that of the local instance. */
  readonly name: string;
  readonly instance: string;
  readonly hasApplication: boolean;
  /** `originMs` is the Unix time at which `now()` was 0. */
  readonly clock: Clock & { readonly originMs: number };
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly links: () => { isUp(peer: string): boolean };
  readonly messenger: Pick<Messenger, 'notify'>;
  readonly affinity: Affinity;
  readonly tracker: CallTracker;
  readonly calls: CallLimits;
  readonly hasRules: () => boolean;
  /** Whether `instances.countCalls` is set, or several worker processes must add up their calls for `callsMax`. */
  readonly wantsCounts: () => boolean;
  /** Returns the other worker processes that deliver to the local instance. */
  readonly otherWorkers: () => readonly string[];
}

/** Exchanges calls and affinity in the notifications of cluster protocol levels 2 to 4. */
export class Announcers implements OlderPeers {
  readonly leases: LeaseAnnouncer;
  readonly holds: HoldAnnouncer;
  readonly registrations: RegistrationAnnouncer;
  readonly remoteCalls: RemoteCalls;
  readonly countExchange: CallCountExchange;
  readonly #parts: AnnouncersParts;
  readonly #leaseTimer: Timer;
  readonly #countTimer: Timer;

  constructor(parts: AnnouncersParts) {
    const { name, instance, clock, counters, view, affinity, tracker, calls, hasRules } = parts;
    const { keyOverrides, keys, connections } = affinity;
    const { notify } = this;
    const common = { keyOverrides, view, counters, clock, notify, now: clock.now };
    this.#parts = parts;
    this.leases = new LeaseAnnouncer({
      ...common,
      keys: () => keys.values(),
      originMs: clock.originMs,
    });
    this.holds = new HoldAnnouncer(name, { ...common, keys, connections });
    this.registrations = new RegistrationAnnouncer({
      ...common,
      registrations: keyOverrides.registrations,
      peers: () => this.holds.peers,
    });
    this.remoteCalls = new RemoteCalls({
      keysOf: (server) => affinity.keysOf(server),
      now: clock.now,
      isEnabled: () => hasRules() && followsHolds(view()),
      broadcast: (message) => this.broadcast(message),
      full: () => counters.count('claims', 'keys-full'),
    });
    this.countExchange = new CallCountExchange({
      ...{ ...common, name, instance, counts: calls.counts },
      ownCalls: () => (parts.hasApplication ? tracker.own.size : undefined),
      isNeeded: () => calls.areCountsNeeded || parts.wantsCounts(),
    });
    this.#leaseTimer = new Timer(clock, () => {
      this.remoteCalls.sweep();
      this.leases.step();
      this.#schedule();
    });
    this.#countTimer = new Timer(clock, () => {
      this.countExchange.step();
      this.#countTimer.set(clock.now() + callCountLimits.reportIntervalMs);
    });
    this.#countTimer.set(clock.now() + callCountLimits.reportIntervalMs);
  }

  /** A peer without a link receives everything when its link comes up. */
  readonly notify = (peer: string, message: Notification): void => {
    const { links, messenger } = this.#parts;
    if (links().isUp(peer)) messenger.notify(peer, message);
  };

  broadcast(message: Notification): void {
    for (const peer of this.holds.peers) this.notify(peer, message);
  }

  useBegan(keys: KeysInUse, digest: KeyDigest): void {
    this.leases.useBegan(keys, digest);
  }

  callsChanged(keys: KeysInUse, digest: KeyDigest): void {
    this.holds.callsChanged(keys, digest);
  }

  roomChanged(instance: string, digest: KeyDigest, sinceMs: number | undefined): void {
    this.holds.connectionsChanged(instance, digest, sinceMs);
  }

  registered(registration: Registration): void {
    this.registrations.announce(registration);
  }

  receiveHold(hold: HoldAnnouncement): void {
    this.holds.receive(hold);
  }

  pinsChanged(): void {
    this.leases.ownersChanged();
    this.holds.rescan();
    this.#schedule();
  }

  /** Observes a message that was sent to a remote server. A request has an envelope. */
  sentTo(instance: string, message: SipMessage, envelope?: Envelope): void {
    const { affinity, clock } = this.#parts;
    if (envelope !== undefined) {
      affinity.keysOf(instance).sipRequest(message, envelope, clock.now());
      this.remoteCalls.sentTo(instance, message, envelope);
    }
    this.countExchange.sentTo(instance, message);
  }

  /** Observes a message from another server than the local one. */
  receivedFrom(instance: string, message: SipMessage): void {
    this.countExchange.receivedFrom(instance, message);
    this.remoteCalls.receivedFrom(instance, message);
  }

  undelivered(instance: string, request: SipMessage): void {
    this.countExchange.undelivered(instance, request);
    this.remoteCalls.undelivered(instance, request);
  }

  /** Reports a BYE of the local instance to the other worker processes, if its call may have passed one of them. */
  ownBye(bye: SipMessage): void {
    const { tracker, instance, otherWorkers } = this.#parts;
    if (!tracker.own.has(callName(bye.callId))) this.#dialogEnded(otherWorkers(), instance, bye);
  }

  /** Ends a call at the peer that counts it, although the BYE has not reached the call's server. */
  missedBye(instance: string, bye: SipMessage): void {
    const seen = this.#parts.view().instances.get(instance);
    if (seen?.isServer === true) return this.countExchange.sentTo(instance, bye);
    const processes = seen === undefined ? [] : processesOf(this.#parts.view(), instance);
    this.#dialogEnded(processes, instance, bye);
  }

  viewChanged(): void {
    const { instances } = this.#parts.view();
    this.remoteCalls.forget(
      (name) => !instances.has(name) || instances.get(name)?.health === 'gone',
    );
    this.leases.viewChanged();
    this.holds.viewChanged();
    this.#schedule();
  }

  peerUp(peer: string): void {
    for (const each of [this.leases, this.holds, this.registrations]) each.peerUp(peer);
    this.countExchange.peerUp();
    this.#schedule();
  }

  stop(): void {
    for (const each of [this.#leaseTimer, this.#countTimer, this.holds, this.registrations])
      each.stop();
  }

  #dialogEnded(peers: readonly string[], instance: string, bye: SipMessage): void {
    const ended = { instance, call: callName(bye.callId), dialog: dialogOf(bye) };
    for (const peer of peers)
      this.#parts.messenger.notify(peer, { kind: 'dialog-ended', ...ended });
  }

  #schedule(): void {
    this.#leaseTimer.set(this.leases.dueMs);
  }
}
