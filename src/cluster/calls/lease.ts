import { own } from '../../base/own-text.ts';
import type { OpaqueNames } from '../routing/opaque-names.ts';
import {
  HeaderId,
  parseNameAddress,
  probeUri,
  readRouteUri,
  routeValues,
  type ProbedDialog,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { dialogOf } from './call-names.ts';
import { dialogLimits } from './limits.ts';

/*
 * The part of a tracked call that says how to ask its server about it, and when its session timer expires. Like the
 * rest of the call, it is merged from messages that different peers see in any order.
 */

/** The way by which a request in one dialog reaches the party behind the server, or the server itself. */
type Path = readonly [
  serverTag: string,
  /** Empty in the path of an outgoing INVITE, which serves all dialogs that the INVITE creates. */
  otherTag: string,
  /** The server's Contact. The 2xx of an outgoing call does not show it, and leaves it empty. */
  contact: string,
  /** The route set on the server's side of the cluster, which shows that it is a proxy. */
  routes: string,
  /** The Call-ID if the call has only a truncated one, or else an empty string. */
  longCallId: string,
];

/**
 * The latest successful INVITE or UPDATE of one party, with the Session-Expires of its 2xx, or 0 (RFC 4028 section 7.2).
 * The CSeq number orders them, so that the clocks of the peers need not agree.
 */
type Refresh = readonly [sequence: number, sessionSeconds: number];

/** The party with the lower tag comes first. */
export type Lease = readonly [paths: readonly Path[], first: Refresh, second: Refresh];

const noRefresh: Refresh = [-1, 0];

/** Returns what an INVITE from a server contributes. */
export function leaseOfInvite(invite: SipMessage): Lease {
  const routes = recordRoutesOf(invite).join(', ');
  const paths = pathsOf(invite, invite.fromTag, '', invite.first(HeaderId.contact), routes);
  return [paths, noRefresh, noRefresh];
}

/**
 * Returns what the 2xx to an INVITE or UPDATE contributes.
 *
 * @param sender the instance that sent the response, or undefined if it goes to the instance
 */
export function leaseOfResponse(
  response: SipMessage,
  sender: string | undefined,
  names: OpaqueNames,
): Lease {
  const { fromTag = '', toTag = '', cseqNumber, cseqMethod } = response;
  const expires = response.header('session-expires');
  const seconds = expires === undefined ? 0 : Number.parseInt(expires, 10);
  const refresh: Refresh = [cseqNumber, seconds > 0 ? Math.min(seconds, 2 ** 31) : 0];
  const paths = cseqMethod === 'INVITE' ? pathsOfAnswer(response, sender, names) : [];
  return fromTag < toTag ? [paths, refresh, noRefresh] : [paths, noRefresh, refresh];
}

/** Returns `known` itself if `other` adds nothing. */
export function mergeLeases(known: Lease | undefined, other: Lease | undefined): Lease | undefined {
  if (known === undefined || other === undefined || known === other) return known ?? other;
  const paths = [...known[0], ...other[0]]
    .sort(bestFirst)
    .filter((path, at, all) => at === all.findIndex((it) => it[0] === path[0] && it[1] === path[1]))
    .slice(0, dialogLimits.forksMax);
  const merged: Lease = [paths, laterOf(known[1], other[1]), laterOf(known[2], other[2])];
  return JSON.stringify(merged) === JSON.stringify(known) ? known : merged;
}

/**
 * Returns the session interval of a call, or Infinity if it has no session timer. It is unknown which party has sent
 * the latest refresh, so the longer interval counts.
 */
export function sessionMsOf([, ...refreshes]: Lease): number {
  const sent = refreshes.filter(([sequence]) => sequence >= 0);
  return 1_000 * Math.max(0, ...sent.map(([, seconds]) => seconds || Infinity)) || Infinity;
}

/** Returns the role of the server in a call, or undefined if the call has no path. */
export function serverRoleOf(lease: Lease | undefined): 'user-agent' | 'proxy' | undefined {
  if (lease === undefined || lease[0].length === 0) return undefined;
  return lease[0].every(([, , , routes]) => routes === '') ? 'user-agent' : 'proxy';
}

/**
 * Returns the parts of a probe for one dialog, or undefined if the dialog has no path. A server that calls itself has
 * both ends. The callee is preferred, because a caller that has received no request accepts any CSeq.
 */
export function probeFor([paths]: Lease, dialog: string, callId: string): ProbedDialog | undefined {
  const probes = paths.flatMap(([toTag, fromTag, , , longCallId]) => {
    const [, , contact] = paths.find(([tag]) => tag === toTag)!;
    if (dialogOf({ fromTag, toTag }) !== dialog) return [];
    const written = parseNameAddress(contact)?.uri ?? '';
    // A user agent finds the dialog by its tags, so it can be asked even if no peer has seen a usable Contact.
    const uri = /^sips?:\S+$/iu.test(written) ? written : probeUri;
    // Only the 2xx of a party that has received an INVITE shows its Contact together with both tags.
    const isCaller = !paths.some((path) => path[0] === toTag && path[1] !== '' && path[2] !== '');
    return { callId: longCallId || callId, toTag, fromTag, uri, isCaller };
  });
  return probes.find(({ isCaller }) => !isCaller) ?? probes[0];
}

function pathsOfAnswer(answer: SipMessage, sender: string | undefined, names: OpaqueNames): Path[] {
  if (sender === undefined) return pathsOf(answer, answer.fromTag, answer.toTag, '', '');
  const routes = serverRoutesOf(recordRoutesOf(answer), sender, names);
  return pathsOf(answer, answer.toTag, answer.fromTag, answer.first(HeaderId.contact), routes);
}

/** The server's side of the route set is above the last Record-Routes that carry the stamp of its instance. */
function serverRoutesOf(routes: readonly string[], instance: string, names: OpaqueNames): string {
  // Most answers have only our pair, which need not be parsed.
  if (routes.length <= 2 && routes[0]?.includes(`;beroute=${names.conceal(instance)};`) === true)
    return '';
  const stamped = routes.map(
    (route) => names.reveal(readRouteUri(route)?.beroute ?? '') === instance,
  );
  let end = stamped.lastIndexOf(true);
  while (stamped[end - 1] === true) end--;
  return end > 0 ? routes.slice(0, end).reverse().join(', ') : '';
}

function recordRoutesOf(message: SipMessage): string[] {
  return routeValues(message, HeaderId.recordRoute).map(({ text }) => text);
}

/** Returns no path if it would be too large to share. */
function pathsOf(
  { callId }: SipMessage,
  serverTag = '',
  otherTag = '',
  contact: string,
  routes: string,
): Path[] {
  const longCallId = callId.length > dialogLimits.callIdCharactersMax ? callId : '';
  const size = serverTag.length + otherTag.length + contact.length + routes.length;
  if (size + longCallId.length > dialogLimits.pathCharactersMax) return [];
  return [[own(serverTag), own(otherTag), own(contact), own(routes), own(longCallId)]];
}

/** A proxy need not record-route a re-INVITE (RFC 3261 section 16.6), so the longest route set is that of the dialog. */
function bestFirst(one: Path, other: Path): number {
  const rank = ([, , contact, routes]: Path): number => (contact === '' ? -1 : routes.length);
  return rank(other) - rank(one) || (one.join() < other.join() ? -1 : 1);
}

function laterOf(one: Refresh, other: Refresh): Refresh {
  return (other[0] - one[0] || other[1] - one[1]) > 0 ? other : one;
}
