import type { KeyDigest } from '../../base/key-digest.ts';
import { keyStateAnswer, type MessageDispatcher, type Messenger } from '../messages/index.ts';
import type { ClusterView } from '../view/index.ts';
import { preferredRingVersions } from '../routing/instance-pool.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { isServing } from './holds.ts';
import { KeyLookups } from './key-lookups.ts';
import { KeysInUse } from './keys-in-use.ts';
import { KeyOverrides, leasesApplyTo, type Home, type PinTable } from './key-overrides.ts';
import { OpenConnections, type OpenConnectionsParts } from './open-connections.ts';
import { RegistrationObserver } from './registration-observer.ts';
import { Registrations } from './registrations.ts';
import { SharedKeys, type SharedKeysParts } from './shared-keys.ts';

/*
 * Keeps the users of one routing key, such as a conference or a document, at one instance.
 *
 * The invariant: a few seconds after the last change in the cluster, all open connections and calls of a routing key
 * are at one instance. A connection is a WebSocket, an event stream or a gRPC stream. Calls cannot be moved, so calls
 * that began at two instances during a failure stay there, and the connections join the older ones.
 *
 * 1. The calls, connections and registrations of an instance are in its shard of the shared tables (`calls/`,
 *    instance-keys.ts). A peer keeps the recent uses that it has seen to itself (keys-in-use.ts).
 * 2. The shard's owner publishes those routing keys that the ring would send elsewhere (key-publisher.ts).
 * 3. Every peer routes by what is published, in the precedence that `KeyOverrides.find` states. If the ring's choice is
 *    silent, it queries that instance's keepers for whether the routing key is in use there.
 * 4. If a routing key is active at two instances, each ingress peer closes its connections to the loser. It also closes
 *    the connections to a draining instance, room by room, and those to a server that is down (open-connections.ts).
 *
 * In the source, a "hold" is the fact that calls or connections are active. `test/chaos/` checks the invariant.
 */

export interface AffinityOptions extends Pick<
  SharedKeysParts,
  | 'self'
  | 'tables'
  | 'clock'
  | 'counters'
  | 'view'
  | 'isAlive'
  | 'returnedUnixMs'
  | 'isUnverified'
  | 'haveClocksDiffered'
> {
  readonly config: OpenConnectionsParts['config'];
  /** Returns the other living peers. */
  readonly peers: () => readonly string[];
  readonly messenger: Messenger;
  readonly dispatcher: Pick<MessageDispatcher, 'on' | 'answer'>;
  readonly followsRegistrations: () => boolean;
  readonly isShuttingDown: () => boolean;
  readonly isRetiring: (instance: string) => boolean;
  readonly mayServeHttp: OpenConnectionsParts['mayServeHttp'];
}

/** A peer's affinity state: the routing keys in use, its clients' connections, and the exceptions to the ring. */
export class Affinity {
  readonly keyOverrides: KeyOverrides;
  readonly registrations: RegistrationObserver;
  readonly connections: OpenConnections;
  readonly shared: SharedKeys;
  readonly lookups: KeyLookups;
  /** The routing keys that this peer knows to be in use, by instance. */
  readonly keys: Map<string, KeysInUse> = new Map<string, KeysInUse>();
  readonly #options: AffinityOptions;
  #seen = '';

  constructor(options: AffinityOptions) {
    const { self, clock, view, messenger, dispatcher, peers } = options;
    const keyOverrides = new KeyOverrides(new Registrations(clock.now));
    this.#options = options;
    this.keyOverrides = keyOverrides;
    const connections = (this.connections = new OpenConnections({
      ...options,
      keyOverrides,
      roomChanged: (...room) => this.shared.roomChanged(...room),
      roomEmptied: (instance, digest) => {
        this.keysOf(instance).linger(digest, clock.now());
        this.shared.review(instance, digest);
      },
      // The other peers close their connections of the room as well, so that all its clients move together.
      roomMoving: (instance, digest) => {
        const hold = { reporter: hash64(self.name), digest, instance, sinceMs: 0 };
        for (const peer of peers())
          messenger.notify(peer, { kind: 'hold', state: 'moving', ...hold });
      },
    }));
    const { keys } = this;
    this.shared = new SharedKeys({ ...options, keyOverrides, keys, connections });
    this.lookups = new KeyLookups({
      ...{ keyOverrides, clock, messenger },
      stateAt: (instance, digest) => this.shared.stateAt(instance, digest),
      keepersOf: (instance) => options.tables.keepersOf(instance).filter((it) => it !== self.name),
    });
    this.registrations = new RegistrationObserver({
      registrations: keyOverrides.registrations,
      view,
      unixMs: clock.unixMs,
      isEnabled: options.followsRegistrations,
      onRegistration: (registration) => this.shared.instanceKeys.setRegistration(registration),
    });
    dispatcher.on('hold', ({ instance, digest }) => connections.follow(instance, digest));
    dispatcher.answer('find-use', ({ instance, digest }) =>
      keyStateAnswer(instance, this.shared.stateAt(instance, digest)),
    );
  }

  keysOf(instance: string): KeysInUse {
    const known = this.keys.get(instance);
    if (known !== undefined) return known;
    const keys: KeysInUse = new KeysInUse(
      instance,
      (digest) => {
        if (keys.get(digest, this.#options.clock.now())?.calls === 0)
          this.shared.review(instance, digest);
      },
      () => this.#options.counters.count('claims', 'keys-full'),
      (digest) => this.shared.review(instance, digest),
    );
    this.keys.set(instance, keys);
    return keys;
  }

  viewChanged(): void {
    const view = this.#options.view();
    const seen = stateOf(view);
    if (seen === this.#seen) return;
    this.#seen = seen;
    for (const [instance, keys] of this.keys) {
      const known = view.instances.get(instance);
      if (known?.health === 'gone' || (known === undefined && instance !== view.instance))
        keys.clear();
      if (known === undefined && keys.size === 0 && instance !== view.instance)
        this.keys.delete(instance);
    }
    this.shared.rescan();
  }

  /** Returns the instance that has a routing key in use, as far as this peer knows. A pin proves no use. */
  holderOf(digest: KeyDigest): string | undefined {
    const { clock, tables } = this.#options;
    const view = this.#options.view();
    const isUse = ({ rank }: Home): boolean => rank !== 'pin';
    const published = this.keyOverrides.find(digest, view, isUse);
    if (published !== undefined) return published.instance;
    const local = [...new Set([...this.keys.keys(), ...tables.keptInstances()])];
    const { instanceKeys } = this.shared;
    const isActive = (instance: string): boolean =>
      isServing(instance, view) && this.shared.stateAt(instance, digest) === 'active';
    const isIdle = (instance: string): boolean =>
      leasesApplyTo(instance, view) &&
      (this.keys.get(instance)?.get(digest, clock.now()) ??
        instanceKeys.registrationOf(instance, digest)) !== undefined;
    return local.find(isActive) ?? local.find(isIdle);
  }

  /** Replaces the operators' pins. */
  pin(pins: PinTable): void {
    this.keyOverrides.pin(pins);
    this.shared.rescan();
  }

  stop(): void {
    this.shared.stop();
    this.connections.stop();
  }
}

/** Returns a fingerprint of those parts of a view that decide where routing keys belong. */
function stateOf(view: ClusterView): string {
  const states = [...view.instances.values()].map(({ name, status }) => {
    const { health, extent } = view.unavailable.get(name) ?? {};
    return `${name} ${status} ${health} ${extent}`;
  });
  return [view.ring.version, ...preferredRingVersions(view), ...states].join(' ');
}
