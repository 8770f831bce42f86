import type { KeyDigest } from '../../base/key-digest.ts';
import { Holds, isServing } from './holds.ts';
import { Registrations, type RoutedRequest } from './registrations.ts';
import {
  acceptsNewSessions,
  disputedUntil,
  mayServe,
  ringsFor,
  type ClusterView,
} from '../view/index.ts';
import { placeOfDigest } from '../../protocol/ring/index.ts';
import type { Key } from '../routing/routing-key.ts';
import { locateNew, type Located } from '../routing/locate.ts';
import type { HoldBasis } from '../messages/index.ts';

/** States that an instance uses a routing key that the ring maps, or may soon map, to another instance. */
export interface Lease {
  readonly digest: KeyDigest;
  readonly instance: string;
  /**
   * The Unix time in ms at which the instance began to use the routing key. Of two leases on one key, the older one
   * wins.
   */
  readonly sinceMs: number;
}

/** Maps the digest of each pinned routing key to its instance. */
export type PinTable = Pick<ReadonlyMap<KeyDigest, string>, 'get' | 'size'>;

/** A lease in the lease table. It is updated in place, because peers announce their leases again periodically. */
interface StoredLease {
  instance: string;
  sinceMs: number;
  receivedMs: number;
}

/** The reasons for which a routing key goes to an instance, other than the ring. */
export type Rank = 'pin' | HoldBasis | 'registration' | 'lease';

/** The instance to which a routing key goes, and why. */
export interface Home {
  readonly instance: string;
  readonly rank: Rank;
}

/** Whether a rank stands for calls or connections, which a new caller or client must join. */
export function isActive(rank: Rank): boolean {
  return rank === 'calls' || rank === 'connections' || rank === 'yielding';
}

/**
 * The exceptions to the ring, as routing reads them: routing keys that are active, registered or leased at an instance,
 * or that an operator has pinned. All peers route alike, except while a change is in transit.
 */
export class KeyOverrides {
  readonly holds: Holds;
  readonly registrations: Registrations;
  readonly #leases: Map<KeyDigest, StoredLease>;
  #pins: PinTable = new Map();

  constructor(
    registrations = new Registrations(() => 0),
    holds = new Holds(),
    leases = new Map<KeyDigest, StoredLease>(),
  ) {
    this.holds = holds;
    this.#leases = leases;
    this.registrations = registrations;
  }

  /** The number of holds, registrations, leases and pins. If it is 0, the ring alone decides where every routing key goes. */
  get size(): number {
    return this.holds.size + this.#leases.size + this.#pins.size + this.registrations.size;
  }

  pin(pins: PinTable): void {
    this.#pins = pins;
  }

  /** Returns a view of the same holds, registrations and leases with other pins. */
  withPins(pins: PinTable): KeyOverrides {
    const overrides = new KeyOverrides(this.registrations, this.holds, this.#leases);
    overrides.pin(pins);
    return overrides;
  }

  /** Returns the instance that owns a routing key according to pins and the ring, regardless of its use. */
  ownerOf(digest: KeyDigest, view: ClusterView): string | undefined {
    return this.pinnedTo(digest, view) ?? ownerOf(digest, view);
  }

  /**
   * States the precedence: a routing key goes to its pin, its calls, its connections, its registration or its lease, and
   * otherwise follows the ring. An instance that is gone or disabled is skipped, but a suspect one is not.
   *
   * @param accepts lets a caller skip what does not apply to it
   * @param request the initial SIP request that is being routed, if any
   */
  find(
    digest: KeyDigest,
    view: ClusterView,
    accepts: (home: Home) => boolean,
    request?: RoutedRequest,
  ): Home | undefined {
    if (this.size === 0) return undefined;
    const at = (rank: Rank, instance: string | undefined): Home | undefined =>
      instance !== undefined && accepts({ instance, rank }) ? { instance, rank } : undefined;
    const active = this.holds.winnerOf(digest, view, (it) => !!at(it.basis, it.instance));
    const registered = this.registrations.find(digest, view, request);
    const leased = this.leaseOf(digest, view)?.instance;
    // A lease from a short outage must not move a phone away from its mailbox.
    const isLeaseBarred = registered !== undefined && barsLease(registered.instance, leased, view);
    return (
      at('pin', this.pinnedTo(digest, view)) ??
      (active && at(active.basis, active.instance)) ??
      at('registration', registered?.mayLeave === false ? registered.instance : undefined) ??
      at('lease', isLeaseBarred ? undefined : leased)
    );
  }

  /** Returns the instance to which a new session of a routing key goes, or undefined if the ring decides. */
  homeOf(digest: KeyDigest, view: ClusterView, request?: RoutedRequest): string | undefined {
    return this.find(placeOfDigest(digest), view, always, request)?.instance;
  }

  /**
   * Returns the instance that a request must join because calls or connections with its routing key are active, or
   * undefined if none are. A pin moves the connections, so it takes precedence.
   *
   * @param rejectedBy an instance that has just rejected a connection. Its pin or calls do not count, because the client
   *   would otherwise reconnect in a tight loop.
   */
  heldAt(digest: KeyDigest, view: ClusterView, rejectedBy?: string): string | undefined {
    if (this.holds.winnerOf(digest, view) === undefined) return undefined;
    const accepts = ({ instance, rank }: Home): boolean => {
      if (rank !== 'pin') return isActive(rank) && (rank !== 'calls' || instance !== rejectedBy);
      return instance !== rejectedBy && acceptsNewSessions(view, instance);
    };
    return this.find(digest, view, accepts)?.instance;
  }

  /** Whether any use of a routing key at another instance is known. */
  pointsElsewhere(digest: KeyDigest, instance: string): boolean {
    const others = [this.#leases.get(digest), this.registrations.reportOf(digest)];
    return [...this.holds.of(digest), ...others].some((it) => it && it.instance !== instance);
  }

  /** Replaces the lease on a routing key with the one that the shared tables have settled on. */
  setLease(digest: KeyDigest, lease: Omit<Lease, 'digest'> | undefined, nowMs: number): void {
    if (lease === undefined) this.#leases.delete(digest);
    else this.#leases.set(digest, { ...lease, receivedMs: nowMs });
  }

  /** Returns the lease on a routing key, or undefined if there is none or it does not apply. */
  leaseOf(digest: KeyDigest, view: ClusterView): Omit<Lease, 'digest'> | undefined {
    const known = this.#leases.get(digest);
    if (known === undefined || !leasesApplyTo(known.instance, view)) return undefined;
    return mayServe(view, known.instance, digest) ? known : undefined;
  }

  /**
   * Returns the instance to which a routing key is pinned, if that instance is ready and serves the key's pool. A pin to a draining instance is
   * ignored, because the drain would otherwise never end.
   */
  pinnedTo(digest: KeyDigest, view: ClusterView): string | undefined {
    const pinned = this.#pins.size === 0 ? undefined : this.#pins.get(digest);
    if (pinned === undefined || view.instances.get(pinned)?.status !== 'ready') return undefined;
    return mayServe(view, pinned, digest) ? pinned : undefined;
  }
}

const always = (): boolean => true;

function barsLease(registered: string, leased: string | undefined, view: ClusterView): boolean {
  return leased !== registered && leasesApplyTo(registered, view);
}

/**
 * Returns whether lease `one` wins against lease `other` on the same routing key. The result is the same on all peers,
 * in any order of arrival.
 */
export function precedes(one: Omit<Lease, 'digest'>, other: Omit<Lease, 'digest'>): boolean {
  if (one.sinceMs !== other.sinceMs) return one.sinceMs < other.sinceMs;
  return one.instance < other.instance;
}

/**
 * Locates an initial request whose routing key is leased or pinned. It goes to that instance or, while the instance
 * accepts no new sessions, to the ring's choice. Returns undefined if the ring alone decides.
 *
 * @param home The result of {@link KeyOverrides.homeOf} for the routing key.
 */
export function locateLeased(
  key: Key,
  home: string | undefined,
  view: ClusterView,
): Located | undefined {
  if (home === undefined || home === ownerOf(key.digest, view)) return undefined;
  if (!mayServe(view, home, key.digest)) return undefined;
  // Peers may disagree on whether the leased or pinned instance is available, just as they may for a suspect owner.
  const disputedUntilMs = disputedUntil(view, home);
  if (!acceptsNewSessions(view, home)) return { ...locateNew(key, view), disputedUntilMs };
  const { digest: keyDigest } = key;
  return {
    kind: 'located',
    keyDigest,
    reason: 'claim',
    instance: home,
    isNew: true,
    disputedUntilMs,
  };
}

/** Returns the owner of a routing key on the ring of the highest priority, regardless of health, pins and leases. */
export function ownerOf(digest: KeyDigest, view: ClusterView): string | undefined {
  return ringsFor(view, digest)[0]?.owner(digest);
}

/** Returns whether the leases of an instance apply. A draining instance keeps only the routing keys that it holds. */
export function leasesApplyTo(instance: string, view: ClusterView): boolean {
  const isDraining = view.instances.get(instance)?.status === 'draining';
  return isServing(instance, view) && !isDraining;
}
