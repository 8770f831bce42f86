import { ownerOf } from '../../cluster/affinity/key-overrides.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import type { Assignment, SipMessage } from '../../protocol/sip/index.ts';
import {
  acceptsNewSessions,
  disputedUntil,
  sessionKeeperIn,
  viewOfPool,
  type ClusterView,
} from '../../cluster/view/index.ts';
import { callName, inviteOf } from '../../cluster/calls/call-names.ts';
import { isServing } from '../../cluster/affinity/holds.ts';
import { locateLeased, type Home } from '../../cluster/affinity/key-overrides.ts';
import type { Directory } from './directory/directory.ts';
import type { KeyMoves } from './failover/key-moves.ts';
import { soleDigest } from './failover/stakes.ts';
import {
  callDigest,
  fallbackKey,
  type Key,
  type KeyDeriver,
  type PendingKey,
} from '../../cluster/routing/routing-key.ts';
import { LeastCalls, RoundRobin } from '../../cluster/routing/selection.ts';
import {
  locateFailover,
  locateBalanced,
  locateKey,
  locateKnown,
  locateNew,
  type Located,
} from '../../cluster/routing/locate.ts';
import type { PipelineOptions } from './ports.ts';
import type { SipRequest } from './request.ts';
import { RuleSubject } from './rule-subject.ts';
import { digestInPool, digestWithTag, tagOfDigest } from '../../protocol/ring/index.ts';
import { isPoolKnown } from '../../cluster/routing/instance-pool.ts';
import { keyInPool, noPool } from './request-pool.ts';
import { OfferedKeys } from './directory/offered-keys.ts';

/**
 * Locates the instance for a SIP request from what this peer knows: the rules, the ring, the affinity leases and
 * `sip.algorithm`. It never waits. `decide.ts` decides whether other peers must confirm the result.
 */
export class Locator {
  readonly offered = new OfferedKeys();
  readonly #options: PipelineOptions;
  readonly #keyMoves: KeyMoves;
  readonly #directory: Directory;
  /** The round-robin position of each pool, by the pool's tag. */
  readonly #roundRobins = new Map<string, RoundRobin>();
  readonly #leastCalls: LeastCalls;

  constructor(options: PipelineOptions, directory: Directory, keyMoves: KeyMoves) {
    this.#keyMoves = keyMoves;
    this.#options = options;
    this.#directory = directory;
    this.#leastCalls = new LeastCalls(
      options.callCounts,
      (name) => options.windows?.hasOverloadedPeer(name) === true,
    );
  }

  /**
   * Chooses an instance as if no peer had seen the transaction before.
   *
   * @param callId the call that the request refers to; unless a rule matches, the request gets that call's routing key
   */
  initial(request: SipRequest, follows: boolean, callId?: string): Located | PendingKey {
    const { message, recognised } = request;
    const view = this.#options.view();
    if (recognised.stamp !== undefined) {
      return this.#withKey(locateFailover(recognised.stamp, view, follows));
    }
    const { toTag } = message;
    const key = request.routingKey ?? this.#keyOf(request, view, callId);
    if (key.kind === 'pending') return key;
    // Requests of an existing transaction or dialog are routed by their routing key. `sip.algorithm` and the
    // availability of instances apply only to new sessions.
    if (follows || toTag !== undefined) return locateKey(key, view);
    const spare = this.#directory.challengingSpareOf(message);
    if (spare?.keyDigest === key.digest) return locateKnown(spare, view);
    const chosen =
      key.reason === 'fallback'
        ? this.#choose(key, message, view)
        : this.#followParted(key, request);
    return chosen ?? this.#atHome(request, key, view);
  }

  /** Locates a new session with the request's routing key. Returns undefined unless a rule yields that key at once. */
  byRules(request: SipRequest): Located | undefined {
    const view = this.#options.view();
    const key = this.#keyOf(request, view, undefined);
    if (key.kind === 'pending' || key.reason === 'fallback') return undefined;
    return this.#atHome(request, key, view);
  }

  #atHome(request: SipRequest, key: Key, view: ClusterView): Located {
    return locateLeased(key, this.homeFor(request, key.digest), view) ?? locateNew(key, view);
  }

  #keyOf(request: SipRequest, view: ClusterView, callId: string | undefined): Key | PendingKey {
    const { config, keys: currentKeys } = this.#options;
    const fallback = fallbackKey(request.message, config.sip.fallbackKey, callId);
    const keys = currentKeys();
    const subject = new RuleSubject(request);
    const key = keyOf(subject, fallback, keys);
    return key.kind === 'key' ? keyInPool(subject, withKind(key, view), keys, view) : key;
  }

  /** Chooses an instance for a request that no rule matches, or returns undefined if the routing key decides. */
  #choose(key: Key, message: SipMessage, view: ClusterView): Located | undefined {
    const challenger = this.#directory.challengerOf(message);
    const tag = tagOfDigest(key.digest);
    if (challenger !== undefined && tagOfDigest(challenger.keyDigest) === tag)
      return locateKnown(challenger, view);
    if (!isPoolKnown(view, key.digest)) return undefined;
    const { method } = message;
    const chosenBy = this.#options.algorithm(view.pools?.get(tag)?.name);
    if (chosenBy === 'consistent-hash') return undefined;
    // Only an INVITE adds a call. A REGISTER, for example, is hashed by its Call-ID.
    if (chosenBy === 'least-calls' && method !== 'INVITE') return undefined;
    if (chosenBy === 'least-calls') {
      return locateBalanced(this.#leastCalls, 'least-calls', key, view);
    }
    const roundRobin = this.roundRobinOf(key.digest);
    roundRobin.skipUnavailable(view, key.digest);
    const located = locateBalanced(roundRobin, 'round-robin', key, view);
    roundRobin.turn++;
    return located;
  }

  /** Routes the answer to a challenge whose call has failed over without its routing key. */
  #followParted({ digest }: Key, request: SipRequest): Located | undefined {
    const { message } = request;
    const challenger = this.#directory.challengerOf(message);
    const view = this.#options.view();
    if (challenger === undefined || challenger.keyDigest !== soleDigest(message, digest, view))
      return undefined;
    const home = challenger.origin ?? this.homeFor(request, digest) ?? ownerOf(digest, view);
    const leftHome = home === challenger.instance ? undefined : home;
    return { ...locateKnown(challenger, view), leftHome };
  }

  /** Each pool has its own position, because two pools that get calls alternately would each skip every other turn. */
  roundRobinOf(keyDigest: KeyDigest): RoundRobin {
    const tag = tagOfDigest(keyDigest);
    const known = this.#roundRobins.get(tag);
    if (known !== undefined) return known;
    const { pools } = this.#options.view();
    for (const each of this.#roundRobins.keys()) {
      if (each !== '' && pools?.has(each) !== true) this.#roundRobins.delete(each);
    }
    const created = new RoundRobin();
    this.#roundRobins.set(tag, created);
    return created;
  }

  /**
   * Returns the instance to which a routing key is leased or pinned. Nearly all routing keys have no lease or pin and
   * follow the ring.
   */
  #homeOf(digest: KeyDigest, request?: SipMessage): string | undefined {
    const { keyOverrides, view } = this.#options;
    return keyOverrides.size === 0 ? undefined : keyOverrides.homeOf(digest, view(), request);
  }

  homeFor(request: SipRequest, digest: KeyDigest): string | undefined {
    const { message, lookedUp } = request;
    return (
      this.offeredAt(request, digest) ??
      (message.method === 'INVITE' ? this.#keyMoves.homeOf(digest) : undefined) ??
      this.#homeOf(digest, message) ??
      lookedUp?.holder
    );
  }

  offeredAt({ message, isStandIn }: SipRequest, digest: KeyDigest): string | undefined {
    const { view, now } = this.#options;
    return isStandIn && this.offered.instanceOf(message, digest, view(), now());
  }

  /** Routes a request of a known transaction. If its instance is gone, a new call joins the other calls of its routing key. */
  locateKnown(known: Assignment, { message }: SipRequest): Located {
    const view = this.#options.view();
    const located = locateKnown(known, view);
    const isNewCall = message.method === 'INVITE' && message.toTag === undefined;
    if (!isNewCall || (located.instance === known.instance && !this.#hasLostKey(known, message)))
      return located;
    const isUsable = ({ instance, rank }: Home): boolean =>
      isServing(instance, view) && (rank !== 'pin' || acceptsNewSessions(view, instance));
    const home = this.#options.keyOverrides.find(known.keyDigest, view, isUsable, message);
    // Other peers would choose the failover target, so all of them must get the new directory entry.
    return home ? { ...located, instance: home.instance, disputedUntilMs: Infinity } : located;
  }

  /** Whether an INVITE has waited for an instance without reaching it, while its routing key has become active elsewhere. */
  #hasLostKey({ instance, keyDigest }: Assignment, invite: SipMessage): boolean {
    const { keyOverrides, tracked, presence, view, now } = this.#options;
    if (disputedUntil(view(), instance) <= now()) return false;
    if (presence.ofLink(instance) !== 'down' && this.#mayHaveArrived(instance, keyDigest))
      return false;
    return (
      (keyOverrides.heldAt(keyDigest, view()) ?? instance) !== instance &&
      tracked.instancesWithInvite(callName(invite.callId), inviteOf(invite)).length === 0
    );
  }

  /**
   * Whether an INVITE may reach an instance although the call table lacks it. A slow peer can still deliver it, and only
   * keepers have that table. After a move of the routing key, the INVITE's transaction makes the call follow it.
   */
  #mayHaveArrived(instance: string, digest: KeyDigest): boolean {
    const { tracked, view } = this.#options;
    if (!acceptsNewSessions(view(), instance)) return true;
    const isKeeper = tracked.keepersOf(instance).includes(view().self);
    return !isKeeper && this.#keyMoves.homeOf(digest) !== undefined;
  }

  /** Redirects a failed-over request to the instance that holds its routing key by lease or pin, if there is one. */
  #withKey(failover: Located): Located {
    const home = failover.reason === 'stamp-key' ? this.#homeOf(failover.keyDigest) : undefined;
    return home === undefined ? failover : { ...failover, instance: home };
  }

  /**
   * Returns the digest by which failover targets are ordered for a request whose Route or Request-URI names an
   * instance. This method never waits for an ENUM lookup.
   */
  digestOf(request: SipRequest): KeyDigest {
    const keys = this.#options.keys();
    const view = this.#options.view();
    const subject = new RuleSubject(request);
    const digest = this.#digestWithoutPool(subject, view);
    const pooled = keyInPool(subject, { kind: 'key', digest, reason: 'fallback' }, keys, view);
    // While the pool depends on an ENUM lookup, the request may address no instance and takes the usual way.
    return pooled.kind === 'key' ? pooled.digest : digestInPool(digest, noPool);
  }

  /**
   * Lets a stamp select only the instance, unless the request belongs to the stamp's dialog. The stamp of a Path or of a
   * registered Contact is valid for any request, which must not open the session of that registration.
   */
  withOwnKey(request: SipRequest): SipRequest {
    const { message, recognised } = request;
    const { stamp, isStampOfDialog } = recognised;
    if (stamp === undefined || (isStampOfDialog && message.toTag !== undefined)) return request;
    const view = this.#options.view();
    const tag = tagOfDigest(stamp.bekey);
    if (!mayReachSessions(stamp.beroute, tag, view)) return request;
    const subject = new RuleSubject(request);
    const bekey = digestWithTag(this.#digestWithoutPool(subject, view), tag);
    return { ...request, recognised: { ...recognised, stamp: { ...stamp, bekey } } };
  }

  #digestWithoutPool(subject: RuleSubject, view: ClusterView): KeyDigest {
    const { config, keys } = this.#options;
    const fallback = fallbackKey(subject.request.message, config.sip.fallbackKey);
    const key = keyOf(subject, fallback, keys());
    if (key.kind === 'key') return withKind(key, view).digest;
    return callDigest(keys().fallbackDigest(fallback), view);
  }
}

function keyOf(subject: RuleSubject, fallback: string, keys: KeyDeriver): Key | PendingKey {
  const decided = subject.request.decided?.key;
  return decided === undefined ? keys.sip(subject, fallback) : keys.affinity(decided);
}

/** Whether a stamp may lead to an instance that keeps sessions. The stamped instance may have left the default pool since. */
function mayReachSessions(stamped: string, tag: string, view: ClusterView): boolean {
  if (view.instances.get(stamped)?.sessions !== undefined) return true;
  const ofPool = viewOfPool(view, view.pools?.get(tag)?.name ?? defaultPool);
  return ofPool !== undefined && sessionKeeperIn(ofPool) !== 'none';
}

function withKind(key: Key, view: ClusterView): Key {
  const digest = key.reason === 'fallback' ? callDigest(key.digest, view) : key.digest;
  return digest === key.digest ? key : { ...key, digest };
}
