import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool, isPoolName } from '../../base/pool.ts';
import { mayServe, type ClusterView } from '../../cluster/view/index.ts';
import type { LiveSipSubject } from '../../protocol/dcr/index.ts';
import { digestInPool, digestOfPool, tagOfDigest } from '../../protocol/ring/index.ts';
import { digestAt, isPoolKnown } from '../../cluster/routing/instance-pool.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import type { Key, KeyDeriver, PendingKey } from '../../cluster/routing/routing-key.ts';
import type { Rejection } from '../../protocol/sip/index.ts';
import { namedInstance } from './addressed.ts';
import { followsAnother } from './classify.ts';
import type { SipRequest } from './request.ts';
import { RuleSubject } from './rule-subject.ts';

/*
 * Finds the pool of a SIP request that has no stamp.
 *
 * The pool rules, and then the prefix table, decide for an initial request. A CANCEL, an ACK or an in-dialog request
 * may lack the header or body that chose the pool, so it follows its transaction or call. If no peer knows either, the
 * request is routed by the rules only if they must give the same pool as for the INVITE. Otherwise it gets 481, because
 * a guess could reach another tenant.
 */

const unknownPool: Rejection = { status: 404, reason: 'Not Found', cause: 'unknown-pool' };
export const unknownCall: Rejection = {
  status: 481,
  reason: 'Call/Transaction Does Not Exist',
  cause: 'pool-undecided',
};

/** Stands for every text that is not a valid pool name, so that such texts are neither hashed nor cached. */
export const noPool = '?';

/** Returns the name of the pool that a stage or the rules select for a request. */
export function poolOf(subject: RuleSubject, keys: KeyDeriver): string | PendingKey {
  return subject.request.decided?.pool ?? (keys.hasSipPools ? keys.sipPool(subject) : defaultPool);
}

/** Moves a request's routing key into the pool that the rules select, or into that of the server that it addresses. */
export function keyInPool(
  subject: RuleSubject,
  key: Key,
  keys: KeyDeriver,
  view: ClusterView,
): Key | PendingKey {
  const decided = subject.request.decided?.pool;
  if (decided === undefined && !keys.hasSipPools && view.pools === undefined) return key;
  const pool = poolOf(subject, keys);
  if (typeof pool !== 'string') return pool;
  const digest = digestInPool(key.digest, isPoolName(pool) ? pool : noPool);
  const named = decided === undefined ? trustedAddressee(subject.request, pool, view) : undefined;
  return { ...key, digest: named === undefined ? digest : digestAt(view, named, digest) };
}

/**
 * Returns the instance whose address in the Route or Request-URI takes precedence over the pool rules. A server of the
 * cluster may address any pool. A request from outside may not, except for a BYE for which the rules name no pool: a
 * client that ignores Record-Route has only the server's Contact with which to end its call.
 */
function trustedAddressee(
  { message, recognised, sender }: SipRequest,
  pool: string,
  view: ClusterView,
): string | undefined {
  const isBye = message.method === 'BYE' && message.toTag !== undefined;
  const isTrusted =
    sender !== undefined || (isBye && !(isPoolName(pool) && namesPool(digestOfPool(pool), view)));
  return isTrusted ? namedInstance(message, recognised, view) : undefined;
}

/** Whether a digest or tag belongs to an existing pool other than the default pool. */
function namesPool(keyDigest: KeyDigest, view: ClusterView): boolean {
  return tagOfDigest(keyDigest) !== '' && isPoolKnown(view, keyDigest);
}

/**
 * Whether a request may go to the instance at which a search has found a call.
 *
 * @param refersToCall the request belongs to that call or names it, for example in Replaces. The Request-URI of a
 *   transfer is the server's Contact (RFC 5589 section 7.3), for which the rules often name no pool.
 */
export function mayFollowCall(
  { message, sender }: SipRequest,
  found: {
    readonly instance: string;
    readonly keyDigest: KeyDigest;
    readonly refersToCall: boolean;
  },
  view: ClusterView,
): boolean {
  const { instance, keyDigest, refersToCall } = found;
  if (mayServe(view, instance, keyDigest)) return true;
  if (!refersToCall) return false;
  return message.toTag !== undefined || sender !== undefined || !namesPool(keyDigest, view);
}

/** Returns the rejection for a request whose pool does not exist or cannot be determined. */
export function poolRejection(
  request: SipRequest,
  { keyDigest }: Located,
  keys: KeyDeriver,
  view: ClusterView,
): Rejection | undefined {
  const { message, recognised } = request;
  if (recognised.stamp !== undefined) return undefined;
  if (request.decided?.pool !== undefined)
    return isPoolKnown(view, keyDigest) ? undefined : unknownPool;
  if (!keys.hasSipPools) return undefined;
  const isInitial = message.toTag === undefined && !followsAnother(message);
  if (!isPoolKnown(view, keyDigest)) return isInitial ? unknownPool : unknownCall;
  return isInitial ? undefined : followerRejection(request, keys, view);
}

/** A request that follows an INVITE is rejected if the rules have selected its pool by a part in which that INVITE may differ. */
function followerRejection(
  request: SipRequest,
  keys: KeyDeriver,
  view: ClusterView,
): Rejection | undefined {
  const subject = new FollowingRequest(new RuleSubject(request));
  const pool = keys.sipPool(subject);
  if (subject.isLikeInvite || typeof pool !== 'string') return undefined;
  const named = trustedAddressee(request, pool, view);
  return named === undefined ? unknownCall : undefined;
}

/** A CANCEL, ACK or in-dialog request, which records whether the rules read a part in which its INVITE may differ. */
class FollowingRequest implements LiveSipSubject {
  isLikeInvite = true;
  readonly clientHost: string | undefined;
  readonly #subject: RuleSubject;

  constructor(subject: RuleSubject) {
    this.#subject = subject;
    this.clientHost = this.#subject.clientHost;
  }

  get method(): string {
    this.isLikeInvite = false;
    return this.#subject.method;
  }

  /** A CANCEL repeats the Request-URI (RFC 3261 section 9.1), whereas a request in a dialog has the remote target. */
  get requestUri(): string {
    if (this.#subject.method !== 'CANCEL') this.isLikeInvite = false;
    return this.#subject.requestUri;
  }

  /** A CANCEL goes to the address of its INVITE (RFC 3261 section 9.1), whereas a request in a dialog may use another one. */
  get listener(): string | undefined {
    if (this.#subject.method !== 'CANCEL') this.isLikeInvite = false;
    return this.#subject.listener;
  }

  get body(): string | undefined {
    this.isLikeInvite = false;
    return this.#subject.body;
  }

  get isBodyRead(): boolean {
    return this.#subject.isBodyRead;
  }

  header(name: string): string | undefined {
    const value = this.#subject.header(name);
    if (value === undefined) this.isLikeInvite = false;
    return value;
  }

  headers(name: string): readonly string[] {
    const values = this.#subject.headers(name);
    if (values.length === 0) this.isLikeInvite = false;
    return values;
  }
}
