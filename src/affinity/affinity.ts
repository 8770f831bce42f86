import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import type { MessageDispatcher, Messenger, Notification } from '../cluster/messages/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';
import { HoldAnnouncer } from './hold-announcer.ts';
import { followsHolds } from './holds.ts';
import { KeysInUse } from './keys-in-use.ts';
import { LeaseAnnouncer } from './lease-announcer.ts';
import { KeyOverrides, type PinTable } from './key-overrides.ts';
import { OpenConnections, type OpenConnectionsParts } from './open-connections.ts';
import { RegistrationAnnouncer } from './registration-announcer.ts';
import { Registrations } from './registrations.ts';
import { RemoteCalls } from './remote-calls.ts';

/*
 * Keeps the users of one routing key, such as a conference or a document, at one instance.
 *
 * The invariant: a few seconds after the last change in the cluster, all open connections and calls of a routing key
 * are at one instance. A connection is a WebSocket, an event stream or a gRPC stream. Calls cannot be moved, so calls
 * that began at two instances during a failure stay there, and the connections join the older ones.
 *
 * A routing key goes to the first of these that applies:
 *
 * 1. An operator's pin.
 * 2. A hold, which lasts exactly as long as calls or connections are active (holds.ts, hold-announcer.ts). The ingress
 *    peer reports its clients' connections, and an instance's peer reports its calls. All peers report the calls of a
 *    remote server (remote-calls.ts).
 * 3. A registration, at the server that last accepted a REGISTER (registrations.ts, registration-announcer.ts).
 * 4. A lease, which outlasts the use, so that callers and HTTP sessions can return (leases.ts, lease-announcer.ts). The
 *    leases of a draining instance are ignored.
 * 5. The ring.
 *
 * If two instances hold one routing key, all peers select the same winner, and each ingress peer closes its connections
 * to the loser. It also closes the connections to a draining instance, room by room (open-connections.ts).
 * `test/sim/held-keys.test.ts` checks the invariant on random histories.
 */

export interface AffinityOptions {
  readonly config: OpenConnectionsParts['config'] & { readonly name: string };
  /** The name of the local instance. */
  readonly instance: string;
  /** `originMs` is the Unix time at which `now()` was 0. */
  readonly clock: Clock & { readonly originMs: number };
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly links: () => { isUp(peer: string): boolean };
  readonly messenger: Pick<Messenger, 'notify'>;
  readonly dispatcher: Pick<MessageDispatcher, 'on'>;
  readonly hasRules: () => boolean;
  readonly hasRegistrationAffinity: () => boolean;
  readonly isShuttingDown: () => boolean;
  readonly mayServeHttp: OpenConnectionsParts['mayServeHttp'];
}

/** A peer's affinity state: its routing keys in use, its clients' connections, and all peers' holds and leases. */
export class Affinity {
  readonly keyOverrides: KeyOverrides;
  readonly registrations: RegistrationAnnouncer;
  readonly announcer: LeaseAnnouncer;
  readonly holds: HoldAnnouncer;
  readonly connections: OpenConnections;
  readonly remoteCalls: RemoteCalls;
  readonly #options: AffinityOptions;
  /** The routing keys that this peer knows to be in use, by instance. */
  readonly #keys = new Map<string, KeysInUse>();
  readonly #registered: Registrations;
  readonly #timer: Timer;

  constructor(options: AffinityOptions) {
    const { config, clock, counters, view, links, messenger, dispatcher, hasRules } = options;
    this.#options = options;
    // A peer without a link receives all holds and leases when its link comes up.
    const notify = (peer: string, message: Notification): void => {
      if (links().isUp(peer)) messenger.notify(peer, message);
    };
    const registrations = (this.#registered = new Registrations(clock.now));
    this.keyOverrides = new KeyOverrides(registrations);
    const common = { keyOverrides: this.keyOverrides, view, counters, clock, notify };
    this.registrations = new RegistrationAnnouncer({
      ...common,
      registrations,
      isEnabled: () => hasRules() && options.hasRegistrationAffinity(),
      peers: () => this.holds.peers,
    });
    this.announcer = new LeaseAnnouncer({
      ...common,
      keys: () => this.#keys.values(),
      now: clock.now,
      originMs: clock.originMs,
    });
    const connections = (this.connections = new OpenConnections({
      ...common,
      config,
      isShuttingDown: options.isShuttingDown,
      mayServeHttp: options.mayServeHttp,
      roomChanged: (...room) => this.holds.connectionsChanged(...room),
      roomEmptied: (instance, digest) => this.keysOf(instance).linger(digest, clock.now()),
      roomMoving: (instance, digest) => this.holds.moving(instance, digest),
    }));
    this.holds = new HoldAnnouncer(config.name, { ...common, keys: this.#keys, connections });
    this.remoteCalls = new RemoteCalls({
      keysOf: (instance) => this.keysOf(instance),
      now: clock.now,
      isEnabled: () => hasRules() && followsHolds(view()),
      broadcast: (message) => {
        for (const peer of this.holds.peers) notify(peer, message);
      },
      full: () => counters.count('claims', 'keys-full'),
    });
    dispatcher.on('lease', (lease) => {
      this.announcer.receive(lease);
      // Calls at another instance respond to a lease with a hold.
      this.holds.review(lease.digest);
    });
    dispatcher.on('hold', (hold) => this.holds.receive(hold));
    dispatcher.on('holds-reset', (reset) => this.holds.receive(reset));
    dispatcher.on('keyed-call', (call) => this.remoteCalls.receive(call));
    dispatcher.on('registration', (report) => this.registrations.receive(report));
    this.#timer = new Timer(clock, () => {
      this.remoteCalls.sweep();
      this.announcer.step();
      this.#schedule();
    });
    this.#schedule();
  }

  keysOf(instance: string): KeysInUse {
    const known = this.#keys.get(instance);
    if (known !== undefined) return known;
    const keys: KeysInUse = new KeysInUse(
      instance,
      (digest) => this.announcer.useBegan(keys, digest),
      () => this.#options.counters.count('claims', 'keys-full'),
      (digest) => this.holds.callsChanged(keys, digest),
    );
    this.#keys.set(instance, keys);
    return keys;
  }

  viewChanged(): void {
    const { instance: own, view } = this.#options;
    for (const instance of this.#keys.keys()) {
      const known = view().instances.get(instance);
      if (instance === own || (known !== undefined && known.health !== 'gone')) continue;
      this.remoteCalls.forget(instance);
      this.#keys.delete(instance);
    }
    this.announcer.viewChanged();
    this.holds.viewChanged();
    this.#schedule();
  }

  /** Lists the digests that this peer knows to be in use, except registrations that expire within the given time. */
  *digestsInUse(registrationMsMin: number): Generator<KeyDigest> {
    const { now } = this.#options.clock;
    yield* this.keyOverrides.holds.digests();
    for (const { digest } of this.keyOverrides.all(now)) yield digest;
    for (const keys of this.#keys.values()) for (const [digest] of keys.all(now)) yield digest;
    for (const digest of this.#registered.digests()) {
      const seconds = this.#registered.reportOf(digest)?.expiresSeconds ?? 0;
      if (seconds * 1_000 > registrationMsMin) yield digest;
    }
  }

  /** Replaces the operators' pins. */
  pin(pins: PinTable): void {
    this.keyOverrides.pin(pins);
    this.announcer.ownersChanged();
    this.holds.rescan();
    this.#schedule();
  }

  peerUp(peer: string): void {
    this.announcer.peerUp(peer);
    this.holds.peerUp(peer);
    this.registrations.peerUp(peer);
    this.#schedule();
  }

  stop(): void {
    for (const each of [this.#timer, this.holds, this.connections, this.registrations]) each.stop();
  }

  #schedule(): void {
    this.#timer.set(this.announcer.dueMs);
  }
}
