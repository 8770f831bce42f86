import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { lastingKey } from '../../cluster/routing/envelope.ts';
import { routingReasonOf, type HttpChoice } from './choice.ts';
import type { HeldStamps } from './stamp-cookies.ts';

/*
 * Selects the replicated session of an HTTP request, in a pool whose instances keep sessions.
 *
 * A stamp only selects an instance. Its digest may be that of a room, of an address or of any text that a client has
 * sent as a session ID, so many clients can hold it. A request opens the session of its own routing key. Without one, it
 * opens a session that is private to its client: that of the cookie `SAILRING` at a module, and that of the sticky
 * cookie's visitor at a server with `proxyKeep`.
 */

/** Returns the stamps by which a request with the cookie `SAILRING` is routed. Those of another key would miss its session. */
export function stampsForCookie(held: HeldStamps, session: KeyDigest): HeldStamps {
  if (session === noDigest || session === held.bekey) return held;
  return { ...held, bekey: session, beroute: undefined };
}

/**
 * Gives a request without a routing key the digest of its session at a module, whatever has selected the instance.
 * @param session empty if the request lacks the cookie
 */
export function withModuleSession(choice: HttpChoice, session: KeyDigest): HttpChoice {
  const opened = lastingKey({ keyDigest: choice.keyDigest, reason: routingReasonOf(choice.basis) });
  return opened === session ? choice : { ...choice, keyDigest: session };
}

/**
 * Returns the visitor of the sticky cookie that a client has or will get with a digest. A cookie that was issued without
 * a visitor stays so, because its server's values are stored under the digest alone.
 */
export function visitorFor(
  digest: KeyDigest,
  held: HeldStamps,
  newVisitor: () => string,
): string | undefined {
  return held.visitor ?? (held.bekey === digest ? undefined : newVisitor());
}
