import type { KeyDigest } from '../../base/key-digest.ts';
import { HeaderBlock, type ResponseHead } from '../../protocol/http/index.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { featureLevels } from '../../cluster/features.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import {
  type CookieReach,
  ownReach,
  parseReach,
  reachOf,
  reachText,
  speaksHttps,
  widerReach,
} from './cookie-reach.ts';
import { poolCookieLimits } from './limits.ts';
import {
  isModuleCookie,
  moduleCookieOf,
  moduleSessionOf,
  type ModuleCookie,
} from './module-cookie.ts';
import { hostOf } from './redirect.ts';
import { reserveSuffix } from './reserve-cookie.ts';
import type { HttpRouting } from './routing.ts';
import { type CandidateCookie, isPreference, SessionCookies } from './session-cookies.ts';
import { type SessionId, sessionIdSetBy } from './session-id.ts';
import { visitorFor } from './session-selection.ts';
import { suitsSharedCache } from './shared-cache.ts';
import {
  type ClientCookies,
  type NewStamps,
  noCookies,
  type StampCookies,
} from './stamp-cookies.ts';
import { needsHint } from './unstamped-sessions.ts';
import type { HttpRoute } from './route.ts';

/** The facts about the client's session that a response reveals. */
interface ResponseSession {
  /** The cookies that the response sets, the most likely session cookie first. */
  readonly cookies: readonly CandidateCookie[];
  readonly sessionId: SessionId | undefined;
  /** The cookie of the session that an embedded module has started with this response. */
  readonly moduleCookie: ModuleCookie | undefined;
  /**
   * The instance that has the session after this response. It is the instance named by the session ID that the response
   * sets. If no such ID names an instance, it is the instance that responded.
   */
  readonly instance: string;
}

/** The state of a client's stamps when a response is due to have them. */
interface StampNeed {
  /** Whether the client already has both stamps. Their scope may still need to be widened. */
  readonly isRight: boolean;
  /** Whether this response sets the stamps of a cluster behind this one. */
  readonly isSetBehind: boolean;
  readonly client: ClientCookies;
}

/**
 * Decides which stamp cookies a response carries. Peers keep no session table, so only the client stores the location.
 */
export class SessionStamps {
  readonly #routing: HttpRouting;
  readonly #isAlways: boolean;
  readonly #stamps: StampCookies;
  readonly #cookies: SessionCookies;
  readonly #newVisitor: () => string;

  constructor(routing: HttpRouting, stamps: StampCookies, newVisitor: () => string) {
    this.#newVisitor = newVisitor;
    this.#routing = routing;
    this.#isAlways = routing.stampMode === 'always';
    this.#stamps = stamps;
    this.#cookies = new SessionCookies(routing);
  }

  /**
   * Returns the Set-Cookie headers for both stamps. Returns none if the client already has the correct stamps and their
   * scope covers the cookies that the response sets.
   *
   * @param answering the instance that responded
   * @param epochSeconds returns the seconds since 1970
   * @param returned the response after the configured changes of its headers
   */
  of(
    route: HttpRoute,
    answering: string,
    { headers }: ResponseHead,
    epochSeconds: () => number,
    returned: ResponseHead,
  ): HeaderBlock {
    const isDueAnyway = this.#isDueAnyway(route, answering);
    // A shared cache could serve the renewed stamps to other clients.
    const isRenewed = route.held.hasFormerKey === true && !suitsSharedCache(route.head, returned);
    if (!isDueAnyway && !isRenewed && !headers.has('set-cookie'))
      return this.#hint(route, answering, returned, epochSeconds);
    const now = epochSeconds();
    const session = sessionIn(this.#cookies.setBy(headers, now), answering, route);
    if (isLeftAlone(session, route)) return HeaderBlock.empty;
    const isRight = holdsRight(session, answering, route);
    const client = {
      sent: route.head.headers.all('cookie'),
      set: headers.all('set-cookie').map((line) => line.split(';', 1)[0]!),
    };
    const isSetBehind = mayReserve(route) && this.#stamps.isSetBehind(client, route.view.instances);
    const isDue =
      isSetBehind || (isRight ? isRenewed : isDueAnyway) || mayConcernSession(session, route);
    if (!isDue) return this.#hint(route, answering, returned, epochSeconds);
    return this.#written(session, { isRight, isSetBehind, client }, route, now);
  }

  /** Returns the digest of the routing key of the session that a response starts, or undefined if it starts none. */
  keyBegunBy({ headers }: ResponseHead, pool: string, now: number): KeyDigest | undefined {
    const cookies = this.#cookies.setBy(headers, now);
    const digest = cookies.length === 0 ? undefined : ownDigest(cookies, idAmong(cookies));
    return digest === undefined ? undefined : digestInPool(digest, pool);
  }

  #placeOf(
    session: ResponseSession,
    { isSetBehind, client }: StampNeed,
    route: HttpRoute,
  ): Pick<NewStamps, 'isReserved' | 'isTentative'> {
    if (!mayReserve(route)) return { isReserved: false, isTentative: false };
    const isDisplaced = isSetBehind || this.#stamps.isDisplaced(route.held, client);
    const isTentative = !isDisplaced && !this.#isAlways && mayRaceLogin(session, route);
    return { isReserved: isDisplaced || isTentative, isTentative };
  }

  /** Builds the Set-Cookie headers for a session's two stamps, unless the client's copies need no change. */
  #written(session: ResponseSession, need: StampNeed, route: HttpRoute, now: number): HeaderBlock {
    const { isRight, isSetBehind, client } = need;
    const { held, keyDigest, pool } = route;
    const isHttps = speaksHttps(route.head.headers);
    const reach = reachFor(session.cookies, route, isHttps, now);
    const { isReserved, isTentative } = this.#placeOf(session, need, route);
    const isInPlace = !isSetBehind && isReserved === (held.isReserved ?? false);
    const isCurrent = reachText(reach) === held.reach && held.hasFormerKey !== true;
    if (isRight && isInPlace && isCurrent) return HeaderBlock.empty;
    const bekey = isRight
      ? held.bekey!
      : moduleSessionOf(session.moduleCookie?.secret, pool) ||
        digestInPool(keyDigest || digestFor(session, route), pool);
    const visitor = visitorFor(bekey, held, () => route.visitor ?? this.#newVisitor());
    const moduleCookie = session.moduleCookie ?? moduleCookieOf(bekey, client.sent, pool);
    return this.#stamps.write(
      {
        bekey,
        beroute: session.instance,
        visitor,
        moduleCookie,
        isHttps,
        reach,
        isReserved,
        isTentative,
      },
      held,
      client,
      now,
    );
  }

  /**
   * Whether the stamp cookies may have to be set even on a response in which the application sets no cookie. Most
   * responses set none.
   */
  #isDueAnyway({ held, isRestamped }: HttpRoute, answering: string): boolean {
    const isHalf = held.beroute === answering && held.bekey === undefined;
    return this.#isAlways || isRestamped || isHalf;
  }

  #hint(
    route: HttpRoute,
    answering: string,
    returned: ResponseHead,
    epochSeconds: () => number,
  ): HeaderBlock {
    if (!this.#isHintDue(route, answering, returned)) return HeaderBlock.empty;
    const { headers } = route.head;
    return this.#stamps.writeHint(
      answering,
      headers.all('cookie'),
      speaksHttps(headers),
      epochSeconds(),
    );
  }

  #isHintDue(route: HttpRoute, answering: string, returned: ResponseHead): boolean {
    const { held } = route;
    if (held === noCookies || (held.beroute ?? held.bekey) !== undefined) return false;
    if (held.hint === answering || this.#routing.stampMode !== 'auto') return false;
    return needsHint(route, returned, this.#routing);
  }
}

function mayReserve({ view }: HttpRoute): boolean {
  return view.level >= featureLevels.reservedStamps;
}

function sessionIn(
  cookies: readonly CandidateCookie[],
  answering: string,
  { view }: HttpRoute,
): ResponseSession {
  const sessionId = idAmong(cookies);
  const named = sessionId && view.jvmRoutes.get(sessionId.route);
  const issued = cookies.find(({ name }) => isModuleCookie(name));
  const moduleCookie = issued && { name: issued.name, secret: issued.value };
  return { cookies, sessionId, moduleCookie, instance: named ?? answering };
}

/** A preference gives a client no first stamps, because they would replace those of a login that runs in parallel. */
function mayConcernSession({ cookies }: ResponseSession, { held }: HttpRoute): boolean {
  return cookies.some(
    (cookie) => (held.beroute ?? held.bekey) !== undefined || !isPreference(cookie),
  );
}

/**
 * Whether a page's request gets cookies without any sign of a session. A parallel request of that page may be a login, so
 * the stamps go into the reserve cookie, over which those of the login take precedence.
 */
function mayRaceLogin({ cookies }: ResponseSession, { held, head }: HttpRoute): boolean {
  if (!cookies.every((cookie) => cookie.likeness === 'any' || isPreference(cookie))) return false;
  if ((held.beroute ?? held.bekey) !== undefined) return held.isReserved === true;
  const reserveCount = head.headers.all('cookie').join().split(`${reserveSuffix}=`).length - 1;
  if (reserveCount >= poolCookieLimits.reservesMax) return false;
  return cookies.length > 0 && head.method === 'GET' && head.headers.has('referer');
}

function idAmong(cookies: readonly CandidateCookie[]): SessionId | undefined {
  for (const { name, value } of cookies) {
    const sessionId = sessionIdSetBy(name, value);
    if (sessionId !== undefined) return sessionId;
  }
  return undefined;
}

/**
 * Whether the client keeps its current stamp cookies although the response came from an instance that does not have its
 * session. Such a response occurs when a routing key sent the request elsewhere, or when the session's instance was
 * unreachable. The stamps then change only if the response gives the client a new session.
 */
function isLeftAlone(
  { cookies, sessionId, instance }: ResponseSession,
  { home }: HttpRoute,
): boolean {
  if (home === undefined || home.instance === instance) return false;
  const [likeliest] = cookies;
  const isReplaced =
    home.by === 'jvm-route'
      ? sessionId !== undefined
      : likeliest !== undefined && likeliest.likeness !== 'any';
  return !isReplaced;
}

/** Whether the client already has both stamps with the correct values. */
function holdsRight(
  { instance, moduleCookie }: ResponseSession,
  answering: string,
  { held, keyDigest }: HttpRoute,
): boolean {
  if (held.beroute !== instance || held.bekey === undefined || moduleCookie !== undefined)
    return false;
  // If the session ID names an instance other than the one that responded, `BEKEY` must contain the request's routing
  // key. Otherwise that key would keep routing the client to the responding instance.
  return instance === answering || keyDigest === '' || held.bekey === keyDigest;
}

/**
 * Returns the scope (SameSite, Secure, Domain, expiry) for the stamp cookies. It covers the application's cookies and
 * is never narrower than the previous scope of the stamps.
 */
function reachFor(
  cookies: readonly CandidateCookie[],
  { held, head }: HttpRoute,
  isHttps: boolean,
  now: number,
): CookieReach {
  const host = hostOf(head.headers.get('x-forwarded-host') ?? head.headers.get('host') ?? '');
  const isStamped = held.bekey !== undefined || held.beroute !== undefined;
  let reach = isStamped ? (parseReach(held.reach) ?? ownReach(isHttps)) : undefined;
  for (const cookie of deciding(cookies, isHttps)) {
    const asked = reachOf(cookie, host ?? '', now);
    reach = reach === undefined ? asked : widerReach(reach, asked, now);
  }
  return reach ?? ownReach(isHttps);
}

/**
 * Selects the application's cookies that determine the scope of the stamp cookies. It first omits cookies that do not
 * look like session cookies. Over cleartext HTTP it then omits Secure cookies, which a browser would reject. Each of
 * the two steps is skipped if it would leave no cookie.
 */
function deciding(
  cookies: readonly CandidateCookie[],
  isHttps: boolean,
): readonly CandidateCookie[] {
  const sure = cookies.filter(({ likeness }) => likeness !== 'any');
  const kept = sure.length === 0 ? cookies : sure;
  const clear = isHttps ? kept : kept.filter(({ isSecure }) => !isSecure);
  return clear.length === 0 ? kept : clear;
}

/**
 * Returns the digest to store in `BEKEY` for a session that has no routing key. It hashes the session ID or the session
 * cookie, so that a later request without stamps gets the same digest. If the response sets neither, it hashes the
 * client's address and port.
 */
function digestFor({ cookies, sessionId }: ResponseSession, { remote }: HttpRoute): KeyDigest {
  return ownDigest(cookies, sessionId) ?? digestOf(`${remote.address}\n${remote.port}`);
}

/** Returns the digest of the session's ID or cookie, or undefined if no cookie of the response identifies a session. */
function ownDigest(
  [likeliest]: readonly CandidateCookie[],
  sessionId: SessionId | undefined,
): KeyDigest | undefined {
  if (sessionId !== undefined) return digestOf(sessionId.id);
  const isItsOwn = likeliest?.likeness === 'named' || likeliest?.likeness === 'secret';
  return isItsOwn ? digestOf(`${likeliest.name}=${likeliest.value}`) : undefined;
}
