import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { leaseLimits } from '../affinity/limits.ts';
import { mayServe, type ClusterView } from '../cluster/view/index.ts';
import { isServing } from '../affinity/holds.ts';
import {
  followsLeases,
  leasesApplyTo,
  precedes,
  type Lease,
  type KeyOverrides,
} from '../affinity/key-overrides.ts';
import type { KeysInUse, KeyUse } from '../affinity/keys-in-use.ts';
import type { LeaseAnnouncement } from '../cluster/messages/index.ts';
import { preferredRingVersions } from '../routing/instance-pool.ts';

/*
 * Affinity leases keep a routing key at its instance while the key is in use.
 *
 * When an instance joins, consistent hashing moves some routing keys to it. New callers of a running conference would
 * then reach another instance than the callers who are already in it. To prevent this, each peer tracks the routing
 * keys that its instances use (`keys-in-use.ts`). If the ring maps such a key to another instance, the peer announces a
 * lease to all peers, which then route the key by their lease table (`key-overrides.ts`) instead of the ring.
 *
 * A lease is announced when a use begins away from the key's owner, in batches after the ring has changed, and again
 * periodically. It is never revoked. It expires when it is no longer repeated, so a lost message does no lasting harm.
 * If two instances hold a lease on one routing key, all peers choose the older use.
 *
 * The leases of an instance that is gone or disabled are ignored. A restarted peer gets its instance's leases back from
 * the other peers, because its application may have kept running.
 */

export interface LeaseAnnouncerParts {
  readonly keyOverrides: KeyOverrides;
  /** Returns the routing keys in use of each instance to which this peer delivers directly. */
  readonly keys: () => Iterable<KeysInUse>;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** The Unix time in ms at which `now` was 0. */
  readonly originMs: number;
  readonly notify: (peer: string, message: LeaseAnnouncement) => void;
}

/** One scan over all routing keys in use, which announces their leases to other peers. */
interface Round {
  readonly steps: Iterator<undefined>;
  /** The peers that connected to this peer since the previous scan of the routing keys. */
  readonly newcomers: ReadonlySet<string>;
  readonly isForAll: boolean;
}

/** Announces the leases of this peer's instances and receives those of other peers. */
export class LeaseAnnouncer {
  readonly #parts: LeaseAnnouncerParts;
  readonly #startedMs: number;
  /** The peers that connected to this peer since the last scan of the routing keys began. */
  readonly #newcomers = new Set<string>();
  #round: Round | undefined;
  /** The time at which the current scan of the routing keys continues with its next batch. */
  #pausedUntilMs = 0;
  /** The time at which all leases are announced to all peers again. */
  #allDueMs: number;
  /** Whether the owners of routing keys have changed so recently that some peers may still have the old view. */
  #isSettling = false;
  /** The fingerprint ({@link stateOf}) of the latest cluster view, kept to detect changes that affect leases. */
  #seen = '';

  constructor(parts: LeaseAnnouncerParts) {
    this.#parts = parts;
    this.#startedMs = parts.now();
    this.#allDueMs = this.#startedMs + leaseLimits.repeatMs;
  }

  /** The time at which {@link step} must be called next. */
  get dueMs(): number {
    if (this.#round !== undefined) return this.#pausedUntilMs;
    return this.#newcomers.size > 0 ? 0 : this.#allDueMs;
  }

  /** Handles a new view, in which routing keys may have other owners and instances may have lost their state. */
  viewChanged(): void {
    const view = this.#parts.view();
    const seen = stateOf(view);
    if (seen === this.#seen) return;
    this.#seen = seen;
    this.ownersChanged();
  }

  /** Starts a new scan of the routing keys in use, because they may have other owners on the ring now. */
  ownersChanged(): void {
    for (const name of this.#round?.newcomers ?? []) this.#newcomers.add(name);
    this.#round = undefined;
    this.#allDueMs = this.#parts.now();
    this.#isSettling = true;
  }

  /**
   * Schedules announcements to a newly connected peer. After a restart it knows no leases, not even its own instance's.
   */
  peerUp(name: string): void {
    this.#newcomers.add(name);
  }

  /** Announces a lease if a routing key that just came into use needs one. */
  useBegan(keys: KeysInUse, digest: KeyDigest): void {
    const { keyOverrides, view, now } = this.#parts;
    const use = keys.get(digest, now());
    if (use === undefined || view().instances.size < 2) return;
    // Every peer counts the calls of a remote server, but the lease from the call's ingress peer is enough.
    const isReported = use.calls > 0 && !isCertain(keys.instance, view());
    if (isReported && keyOverrides.leaseOf(digest, view())?.instance === keys.instance) return;
    const lease = this.#leaseOf(digest, use, keys);
    if (lease !== undefined) this.#broadcast(lease);
  }

  /** Handles a lease that another peer announced. */
  receive(lease: Lease): void {
    const { now, keys } = this.#parts;
    const { digest, instance, sinceMs } = lease;
    const isRestarted = now() - this.#startedMs < leaseLimits.restartMs;
    for (const own of keys()) {
      if (own.instance !== instance) this.#contest(lease, own);
      else if (isRestarted) own.restore(digest, sinceMs - this.#parts.originMs, now());
    }
    this.#store(lease);
  }

  /** Scans the next batch of routing keys. Call it at {@link dueMs}. */
  step(): void {
    const nowMs = this.#parts.now();
    this.#round ??= this.#begin(nowMs);
    const { steps, isForAll } = this.#round;
    for (let scanned = 0; scanned < leaseLimits.batchKeys; scanned++) {
      if (steps.next().done !== true) continue;
      this.#round = undefined;
      if (isForAll) this.#scheduleRepeat(nowMs);
      return;
    }
    this.#pausedUntilMs = nowMs + leaseLimits.batchPauseMs;
  }

  #begin(nowMs: number): Round {
    const newcomers = new Set(this.#newcomers);
    const isForAll = nowMs >= this.#allDueMs;
    this.#newcomers.clear();
    return { steps: this.#steps(newcomers, isForAll), newcomers, isForAll };
  }

  #scheduleRepeat(nowMs: number): void {
    this.#allDueMs = nowMs + (this.#isSettling ? leaseLimits.settleMs : leaseLimits.repeatMs);
    this.#isSettling = false;
  }

  *#steps(newcomers: ReadonlySet<string>, isForAll: boolean): Generator<undefined> {
    const { keys, keyOverrides, now } = this.#parts;
    for (const own of keys()) {
      for (const [digest, use] of own.all(now)) {
        const lease = this.#leaseOf(digest, use, own);
        if (lease !== undefined && isForAll) this.#broadcast(lease);
        else if (lease !== undefined) for (const name of newcomers) this.#send(name, lease);
        yield undefined;
      }
    }
    for (const lease of keyOverrides.all(now)) {
      for (const name of newcomers)
        if (isProcessOf(name, lease.instance) && this.#restoresLease(lease))
          this.#send(name, lease);
      yield undefined;
    }
  }

  /**
   * Returns whether this peer is responsible for sending a lease back to the leasing instance's peer after that peer
   * has restarted. The responsible peer is that of the first instance on the ring for the routing key, not counting the
   * leasing instance.
   */
  #restoresLease({ digest, instance }: Lease): boolean {
    const { instance: own, ring } = this.#parts.view();
    return ring.successors(digest, 2).find((name) => name !== instance) === own;
  }

  /**
   * Returns the lease to announce for a routing key in use. There is none if the instance owns the key on the ring, or
   * if another instance's lease wins.
   */
  #leaseOf(digest: KeyDigest, use: KeyUse, { instance }: KeysInUse): Lease | undefined {
    const { keyOverrides } = this.#parts;
    const view = this.#parts.view();
    if (!followsLeases(view) || !isServing(instance, view)) return undefined;
    if (!mayServe(view, instance, digest)) return undefined;
    const lease = this.#asLease(digest, use, instance);
    const known = keyOverrides.leaseOf(digest, view);
    const isLeased = known !== undefined && known.instance !== instance;
    const isHeld = isLeased
      ? isCertain(instance, view) && precedes(lease, known)
      : keyOverrides.ownerOf(digest, view) !== instance;
    return isHeld ? lease : undefined;
  }

  /**
   * Announces a competing lease if a local instance has used the routing key for longer than the instance in the
   * received lease. Otherwise the local instance would lose the routing key.
   */
  #contest(lease: Lease, keys: KeysInUse): void {
    const { view, now } = this.#parts;
    const use = keys.get(lease.digest, now());
    if (use === undefined || !leasesApplyTo(keys.instance, view())) return;
    if (!isCertain(keys.instance, view())) return;
    const older = this.#asLease(lease.digest, use, keys.instance);
    if (precedes(older, lease)) this.#broadcast(older);
  }

  #asLease(digest: KeyDigest, { sinceMs }: KeyUse, instance: string): Lease {
    return { digest, instance, sinceMs: Math.round(this.#parts.originMs + sinceMs) };
  }

  #broadcast(lease: Lease): void {
    const { self, instances } = this.#parts.view();
    this.#store(lease);
    this.#parts.counters.count('claims', 'told');
    for (const { name, isServer } of instances.values()) {
      if (name !== self && isServer !== true) this.#send(name, lease);
    }
  }

  #send(peer: string, lease: Lease): void {
    this.#parts.notify(peer, { kind: 'lease', ...lease });
  }

  #store(lease: Lease): void {
    const { keyOverrides, view, counters, now } = this.#parts;
    if (!keyOverrides.take(lease, view(), now())) counters.count('claims', 'full');
  }
}

/** Returns whether a peer is a worker process of an instance. Workers are named like `peer-1.2`. */
function isProcessOf(peer: string, instance: string): boolean {
  return peer.startsWith(instance) && /^(?:\.\d+)?$/.test(peer.slice(instance.length));
}

/** Returns a fingerprint of the view. It changes when routing keys get other owners or when an instance is gone. */
function stateOf(view: ClusterView): string {
  const { ring, instances } = view;
  const gone = [...instances.values()].filter(({ health }) => health === 'gone');
  return [ring.version, ...preferredRingVersions(view), ...gone.map(({ name }) => name)].join(' ');
}

/**
 * Returns whether this peer knows for certain which routing keys an instance has in use. It does not for a remote
 * server, which may have rejected or ended calls without this peer seeing it.
 */
function isCertain(instance: string, { instances }: ClusterView): boolean {
  return instances.get(instance)?.isServer !== true;
}
