import type { Gate, Precedence } from '../../cluster/gate.ts';
import { hashOfDigest } from '../../protocol/ring/index.ts';
import { isFreeChoice } from '../../cluster/routing/envelope.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import { hasCredentials, type SipMessage } from '../../protocol/sip/index.ts';
import { isEmergencyCall } from '../sip-proxy/emergency-call.ts';
import type { SipRequest } from '../sip-proxy/request.ts';

/* Classifies the new sessions that compete for the places in an overload window. */

/** Routing keys are abbreviated, so that a gate with all hot keys fits in one notification. */
const keyCharacters = 4;
/** Background requests compete with calls like one routing key. */
const backgroundKey = '_'.repeat(keyCharacters);

/** A server has already spent work on a request that it forwards or that answers its challenge. */
export function precedenceOf(request: SipRequest): Precedence {
  const { message, sender } = request;
  if (isEmergencyCall(request)) return 'urgent';
  if (sender !== undefined) return 'favoured';
  if (message.method === 'INVITE') return hasCredentials(message) ? 'favoured' : 'normal';
  return hasCredentials(message) ? 'normal' : 'background';
}

/** Credentials are valid only at the instance that sent the challenge (RFC 3261 section 22.2). */
export function maySpill({ message }: SipRequest, located: Located): boolean {
  return message.method === 'INVITE' && keyOf(located) === '' && !hasCredentials(message);
}

/** Returns the abbreviated routing key if it binds the request to its instance, and '' otherwise. */
function keyOf({ reason, keyDigest }: Located): string {
  return reason === 'fallback' || isFreeChoice(reason)
    ? ''
    : hashOfDigest(keyDigest).slice(0, keyCharacters);
}

/** Returns the key that decides whether a new session is a cause of the overload or a bystander. */
export function competingKeyOf({ method }: SipMessage, located: Located): string {
  return method === 'INVITE' ? keyOf(located) : backgroundKey;
}

/**
 * Returns the key under which an admitted session counts in the search for hot keys. A call that has waited for a
 * registration storm counts for that storm, or the backlog of such calls would be rejected as an excess of calls.
 */
export function countedKeyOf(
  { message, queuedSinceMs }: Pick<SipRequest, 'message' | 'queuedSinceMs'>,
  located: Located,
  { hotKeys }: Gate,
): string {
  const isBacklog = queuedSinceMs !== undefined && hotKeys.includes(backgroundKey);
  return isBacklog ? backgroundKey : competingKeyOf(message, located);
}
