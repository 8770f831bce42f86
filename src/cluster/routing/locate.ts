import type { KeyDigest } from '../../base/key-digest.ts';
import type { Assignment } from '../../protocol/sip/index.ts';
import { disputedUntil, mayServe, ringsFor, type ClusterView } from '../view/index.ts';
import type { RoutingReason } from './envelope.ts';
import type { Key } from './routing-key.ts';
import type { Stamp } from './stamp.ts';
import { consistentHash, selectInstances, type SelectionPolicy } from './selection.ts';
import { tagOfDigest } from '../../protocol/ring/index.ts';
import { digestAt, poolOfInstance } from './instance-pool.ts';
import { candidateLimits } from './limits.ts';

/*
 * Finds the instance for a SIP request, with one function for each kind of evidence. `sip-proxy/decide.ts` determines
 * which one applies.
 *
 * A request of an existing session or transaction stays with its instance, even if that is draining or gets no new
 * sessions. It fails over only when the instance is gone or disabled, and then every peer picks the same target. A new
 * session goes to an available instance; see `selection.ts`.
 */

/** The instance that should serve a request, and the reason. */
export interface Located {
  readonly kind: 'located';
  readonly keyDigest: KeyDigest;
  readonly reason: RoutingReason;
  /** Undefined if the cluster has no instance to serve the request. */
  readonly instance: string | undefined;
  /** Whether the request starts a new session, so that unavailable instances are its last choice. */
  readonly isNew: boolean;
  /**
   * The time until which other peers may route the request differently ({@link disputedUntil} of the routing key's
   * owner). `Infinity` means that the owner is unavailable and was skipped if possible; 0 means that all peers agree.
   */
  readonly disputedUntilMs: number;
  /** The instance that would have got the new session if its overload window had had room. */
  readonly spilledFrom?: string;
  /** The instance of an emergency call's routing key, which that call has avoided. It goes there if the others refuse it. */
  readonly leftHome?: string | undefined;
}

/**
 * Routes an in-dialog request or a retransmission. The request stays with its instance even while that instance gets no
 * new sessions.
 */
export function locatedBy(
  reason: RoutingReason,
  keyDigest: KeyDigest,
  instance: string | undefined,
): Located {
  return { kind: 'located', keyDigest, reason, instance, isNew: false, disputedUntilMs: 0 };
}

/**
 * Routes a request by its stamp. The stamp takes precedence over the ring, so an instance keeps its sessions even if
 * their routing keys now have another owner.
 *
 * @returns undefined if the stamped instance is gone or disabled
 */
export function locateStamped(stamp: Stamp, view: ClusterView): Located | undefined {
  const instance = view.instances.get(stamp.beroute);
  if (instance === undefined || instance.status === 'disabled') return undefined;
  if (instance.health === 'gone') return undefined;
  return locatedBy('stamp', stamp.bekey, stamp.beroute);
}

/**
 * Routes a request whose stamped instance is gone or disabled. `bekey` selects the same failover target at every peer.
 *
 * @param follows the request is an ACK or CANCEL, which stays with its instance even if that has just been disabled
 */
export function locateFailover(stamp: Stamp, view: ClusterView, follows: boolean): Located {
  const { bekey: keyDigest, beroute } = stamp;
  if (follows && view.instances.has(beroute)) return locatedBy('stamp', keyDigest, beroute);
  return locatedBy('stamp-key', keyDigest, failoverTargetsOf(keyDigest, beroute, view)[0]);
}

/**
 * Ranks the failover targets of a lost instance: its configured `heir`, then the members of its group, then all other
 * instances, each in ring order. Instances of a fallback pool follow those of the session's own pool. Instances whose server is gone come last.
 */
function failoverTargetsOf(
  keyDigest: KeyDigest,
  lost: string,
  view: ClusterView,
): readonly string[] {
  const { ring, failover } = view;
  const disputed = view.unavailable.size + view.recovered.size;
  const preference = failover?.get(lost);
  if (disputed === 0 && preference === undefined) return nextOnRing(keyDigest, lost, 1, view);
  const fallbacks = view.pools?.get(tagOfDigest(keyDigest))?.fallbacks ?? [];
  const rankOf = (name: string): number => {
    if (view.instances.get(name)?.health === 'gone') return Number.MAX_SAFE_INTEGER;
    return 3 * (fallbacks.indexOf(poolOfInstance(view, name)) + 1) + preferenceOf(name);
  };
  const preferenceOf = (name: string): number => {
    if (name === preference?.heir) return 0;
    const isAlike =
      preference?.group !== undefined && failover?.get(name)?.group === preference.group;
    return isAlike ? 1 : 2;
  };
  const count = preference === undefined ? disputed + 2 : ring.members.length;
  const inOrder = nextOnRing(keyDigest, lost, count, view).filter((name) => name !== lost);
  return inOrder.toSorted((one, other) => rankOf(one) - rankOf(other));
}

/** Returns the ring successors that may take over an existing session from the instance `lost`. */
function nextOnRing(
  keyDigest: KeyDigest,
  lost: string,
  count: number,
  view: ClusterView,
): readonly string[] {
  const { ring, pools, instances } = view;
  if (pools === undefined) return ring.successors(keyDigest, count);
  // The ring is rebuilt with a delay, so it may still list an instance that has moved to another pool.
  const own = ring
    .successors(keyDigest, count)
    .filter((name) => !instances.has(name) || mayServe(view, name, keyDigest));
  if (own.length > 0 || tagOfDigest(keyDigest) !== '') return own;
  // The session is older than its instance's pool, and all instances have since left the default pool.
  return ring.successors(digestAt(view, lost, keyDigest), count);
}

/**
 * Routes a request of a known transaction to its assigned instance, whatever its status, unless that instance is gone.
 */
export function locateKnown({ instance, keyDigest }: Assignment, view: ClusterView): Located {
  const health = view.instances.get(instance)?.health;
  const isThere = view.instances.has(instance) && health !== 'gone';
  return locatedBy(
    'memory',
    keyDigest,
    isThere ? instance : failoverTargetsOf(keyDigest, instance, view)[0],
  );
}

/** Routes a request to the owner of its routing key on the ring, skipping instances that are gone. */
export function locateKey(key: Key, view: ClusterView): Located {
  return locatedBy(key.reason, key.digest, failoverTargetsOf(key.digest, '', view)[0]);
}

/** Routes a new session by consistent hashing: to the owner of its routing key, or to the first available successor. */
export function locateNew({ digest, reason }: Key, view: ClusterView): Located {
  const owner = ringsFor(view, digest)[0]?.owner(digest);
  const disputedUntilMs = owner === undefined ? 0 : disputedUntil(view, owner);
  const instance =
    disputedUntilMs === Infinity ? selectInstances(consistentHash, view, digest, 1)[0] : owner;
  return { kind: 'located', keyDigest: digest, reason, instance, isNew: true, disputedUntilMs };
}

/**
 * Routes a new session by a load-balancing policy that ignores the routing key. The digest of the routing key still
 * orders the failover targets. It also selects the instance if the policy finds none.
 */
export function locateBalanced(
  policy: SelectionPolicy,
  reason: 'round-robin' | 'least-calls',
  key: Key,
  view: ClusterView,
): Located {
  const { digest: keyDigest } = key;
  const instance = selectInstances(policy, view, keyDigest, 1)[0];
  if (instance === undefined && reason === 'least-calls') return locateNew(key, view);
  return { kind: 'located', keyDigest, reason, instance, isNew: true, disputedUntilMs: 0 };
}

/**
 * Returns the instances to try if the chosen one is unreachable: the next ones on the ring. For a new session, the last
 * resort is the peer's own instance. An existing session has no such last resort, because that instance lacks the
 * session's state.
 *
 * @param rejecters the instances that have rejected the request, and so take no place among the successors
 */
export function successorsOf(
  located: Located,
  view: ClusterView,
  rejecters: readonly string[] = [],
): readonly string[] {
  const { keyDigest, instance, isNew } = located;
  const count = candidateLimits.candidatesMax + rejecters.length;
  const successors = isNew
    ? selectInstances(consistentHash, view, keyDigest, count)
    : nextOnRing(keyDigest, instance ?? '', count, view);
  // An instance that has just returned a request is still on the ring, and would return this one too.
  const goneRank = (name: string): number => Number(view.instances.get(name)?.health === 'gone');
  const others = successors
    .filter((name) => name !== instance && !rejecters.includes(name))
    .sort((one, other) => goneRank(one) - goneRank(other))
    .slice(0, candidateLimits.candidatesMax - 1);
  const { instance: own } = view;
  const isOwnLeft = isNew && ![instance, ...others, ...rejecters].includes(own);
  const isOwnReady = view.instances.get(own)?.status === 'ready' && mayServe(view, own, keyDigest);
  return isOwnLeft && isOwnReady ? [...others, own] : others;
}
