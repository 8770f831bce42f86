import { noDigest } from '../../base/key-digest.ts';
import { sdpOf } from '../../proxy/media/sdp-body.ts';
import type { OpaqueNames } from '../../cluster/routing/opaque-names.ts';
import type { Stamp } from '../../cluster/routing/stamp.ts';
import { readRouteUri, type SipMessage } from '../../protocol/sip/index.ts';
import { contactOf, savedSdp } from './messages.ts';
import { isPoint, nextDigestOf, resumePointOf } from './resume-points.ts';
import type { Answer, Call, Facts } from './saved-calls.ts';

/* Decides whether a lost call can get a leg at a new server, and what that leg begins with. */

export function canBeOffered(call: Call): boolean {
  const point = resumePointOf(call);
  const isRepeatable = point === 'none' && call.invite?.offer?.proof === call.answer.proof;
  return (isPoint(point) || isRepeatable) && hasSdp(call);
}

/** Whether the party's SDP is known, or the call has none at all. */
function hasSdp({ partySdp, serverSdp }: Call): boolean {
  return partySdp !== '' && (partySdp !== undefined || serverSdp === undefined);
}

/** A new server would answer `actpass` with `active` (RFC 5763 section 5), and Chromium rejects a change of its DTLS role. */
export function withDtlsRole(call: Call): Call {
  const { partySdp, serverSdp = '' } = call;
  if (partySdp === undefined || !/^a=setup:passive/mu.test(serverSdp)) return call;
  return { ...call, partySdp: partySdp.replaceAll(/^a=setup:actpass/gmu, 'a=setup:active') };
}

interface NewAnswer extends Pick<Answer, 'routes' | 'serverTag'> {
  readonly stamp: Stamp;
  readonly contact: string;
  readonly sdp: string | undefined;
}

/** Reads the 2xx of a new server. Returns undefined if that is a proxy, or has not answered the offer. */
export function readAnswer(
  response: SipMessage,
  { answer, partySdp }: Call,
  opaqueNames: OpaqueNames,
): NewAnswer | undefined {
  const routes = response.headers('record-route');
  const { beroute, bekey = noDigest } = readRouteUri(routes[0] ?? '') ?? {};
  const [serverTag, contact, sdp] = [response.toTag, contactOf(response), sdpOf(response)];
  const isAnswered = Boolean(savedSdp(sdp ?? '')) === Boolean(partySdp);
  if (routes.length !== answer.routes.length || !isAnswered) return undefined;
  if (beroute === undefined || contact === undefined || serverTag === undefined) return undefined;
  return {
    stamp: { bekey, beroute: opaqueNames.reveal(beroute) },
    routes,
    serverTag,
    contact,
    sdp,
  };
}

/** Returns the facts that stay true when a call changes its server. Its flow is part of the new route set. */
export function inherited(call: Call): Partial<Facts> {
  const { invite, answer, partyContact, partySdp, hasUriHeaders } = call;
  return {
    invite: invite ?? { digest: nextDigestOf(call), routeCount: answer.routes.length },
    ...(hasUriHeaders && { hasUriHeaders }),
    ...(partyContact !== undefined && { partyContact }),
    ...(partySdp !== undefined && { partySdp }),
  };
}
