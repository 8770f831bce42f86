import type { KeyDigest } from '../../base/key-digest.ts';
import type { ReceivedRequest } from '../../protocol/http/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import { servesItsSessions } from '../../cluster/routing/candidates.ts';
import { isSessionName } from './issuers/id-rules.ts';
import type { IssuedIds } from './issuers/issued-ids.ts';
import { type SessionId, SessionIds } from './session-id.ts';
import type { HeldStamps } from './stamp-cookies.ts';
import type { HttpChooserParts, SessionHome } from './choice.ts';

/** The cookies of a request, and the valid stamps among them. */
export interface RequestCookies {
  /** The values of the Cookie headers. */
  readonly cookies: readonly string[];
  readonly held: HeldStamps;
}

/** The evidence of an existing session in a request. */
export interface RequestSession {
  /** The instance named in the `BEROUTE` cookie, if that instance still serves its sessions. */
  readonly stamped: string | undefined;
  readonly bekey: KeyDigest | undefined;
  /** Whether the request has any valid stamp, even one of an instance that is gone. */
  readonly isStamped: boolean;
  /**
   * The session ID from which the session's instance (`home`) was found. If no ID identifies an instance, this is the
   * first session ID in the request.
   */
  readonly id: SessionId | undefined;
  readonly home: SessionHome | undefined;
  /** The instance named in the hint cookie. */
  readonly hint?: string | undefined;
}

export const noSession: RequestSession = {
  stamped: undefined,
  bekey: undefined,
  isStamped: false,
  id: undefined,
  home: undefined,
};

export const noIds: readonly SessionId[] = [];

/** Finds the session of an HTTP request, and its instance, from the stamp cookies and the session IDs. */
export class RequestSessions {
  readonly sessionIds: SessionIds;
  /** Whether `http.affinityKeys` lists a session ID parameter such as `sid`. */
  readonly hasIdParameters: boolean;
  readonly #pool: string;
  readonly #issuedIds: IssuedIds;

  constructor({ pool, routing, counters, issuedIds }: HttpChooserParts) {
    const sessionNames = routing.affinityKeys.filter(isSessionName);
    this.sessionIds = new SessionIds(counters, sessionNames);
    this.hasIdParameters = sessionNames.length > 0;
    this.#pool = pool;
    this.#issuedIds = issuedIds;
  }

  sessionOf(
    { target }: ReceivedRequest,
    { cookies, held: { beroute, bekey, hint } }: RequestCookies,
    view: ClusterView,
  ): RequestSession {
    const stamped = beroute !== undefined && servesItsSessions(view, beroute) ? beroute : undefined;
    const isStamped = beroute !== undefined || bekey !== undefined;
    // If no instance has a jvmRoute, no session ID can override the stamp.
    const ids =
      stamped !== undefined && view.jvmRoutes.size === 0
        ? noIds
        : this.sessionIds.of(target, cookies);
    const named = ids.length === 0 ? undefined : firstUsable(ids, view);
    const id = named ?? ids[0];
    return { stamped, bekey, isStamped, id, hint, home: this.#homeOf(named, stamped, id, view) };
  }

  #homeOf(
    named: SessionId | undefined,
    stamped: string | undefined,
    id: SessionId | undefined,
    view: ClusterView,
  ): SessionHome | undefined {
    if (named !== undefined) {
      return { instance: view.jvmRoutes.get(named.route)!, by: 'jvm-route' };
    }
    if (stamped !== undefined) return { instance: stamped, by: 'stamp' };
    if (id === undefined || !this.hasIdParameters) return undefined;
    const issuer = this.#issuedIds.use(this.digestOfId(id));
    const isThere = issuer !== undefined && servesItsSessions(view, issuer);
    return isThere ? { instance: issuer, by: 'issuer' } : undefined;
  }

  /**
   * Returns the session ID digest with which to query other peers for the instance that issued the ID. Returns
   * undefined if that instance is known or no other peer could know it.
   */
  questionOf(
    issued: KeyDigest | undefined,
    { id, home }: RequestSession,
    view: ClusterView,
  ): KeyDigest | undefined {
    const needsIssuer = id !== undefined && home === undefined && this.hasIdParameters;
    const question = issued ?? (needsIssuer ? this.digestOfId(id) : undefined);
    if (question === undefined) return undefined;
    if (view.instances.size < 2) return undefined;
    return this.#issuedIds.issuerOf(question) === undefined ? question : undefined;
  }

  digestOfId({ id }: SessionId): KeyDigest {
    return digestInPool(digestOf(id), this.#pool);
  }
}

/** Returns the first session ID whose jvmRoute names an instance that serves its sessions. */
function firstUsable(ids: readonly SessionId[], view: ClusterView): SessionId | undefined {
  for (const id of ids) if (view.jvmRoutes.has(id.route)) return id;
  return undefined;
}
