import { sdpOf, withSdp } from '../../media/sdp-body.ts';
import { type Session } from '../../media/session.ts';
import { parseSipMessage, type SipMessage, type Via } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { mayBeSprayer, scopeOf } from '../flows/hidden-client.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipResponse } from '../stage.ts';
import { readAnchors, sideOf } from './anchor.ts';
import { keysOf } from './plan.ts';

/*
 * A party behind NAT writes its private address into its SDP. The engine learns the public one from the party's first
 * packet, but a party that waits for ringback or only forwards media sends none. Until then, the engine uses the address
 * that the party's SIP comes from.
 */

/** Returns an SDP with the source of its message in place of each private address. ICE finds the address by itself. */
export function withSource(
  sdp: string,
  message: SipMessage,
  { address }: Pick<Arrival, 'address'>,
  session: Session,
  options: PipelineOptions,
): string {
  if (sideOf(message, session) === 'inside' || /^a=ice-ufrag:/mu.test(sdp)) return sdp;
  const isTrusted = keysOf(session, options).mediaOptions?.flags?.includes('trust-address');
  if (isTrusted === true || mayBeSprayer(address, options.names)) return sdp;
  const family = address.includes(':') ? 'IP6' : 'IP4';
  return sdp.replaceAll(/(?<=^(?:c=|a=rtcp:\d+ )IN (IP[46]) )\S+/gmu, (written, itsFamily) =>
    itsFamily === family && scopeOf(written) === 'private' ? address : written,
  );
}

/** Changes a response at the peer that has received it, because the peer that anchors it does not know its source. */
export function responseWithSource(response: SipResponse, options: PipelineOptions): SipResponse {
  const { message, arrival, sender } = response;
  if (arrival === undefined || sender !== undefined) return response;
  const changed = messageWithSource(message, message.topVia, arrival, options);
  return changed === message ? response : { ...response, message: changed };
}

/** Returns a message with the SDP that the engine in our Via gets. */
export function messageWithSource(
  message: SipMessage,
  ourVia: Via | undefined,
  source: Pick<Arrival, 'address'>,
  options: PipelineOptions,
): SipMessage {
  const sdp = sdpOf(message);
  if (sdp === undefined) return message;
  const anchor = readAnchors([ourVia?.parameters ?? ''], message.callId, options.stamper).at(-1);
  const changed = anchor ? withSource(sdp, message, source, anchor.session, options) : sdp;
  const parsed = changed === sdp ? undefined : parseSipMessage(withSdp(message, changed));
  return parsed?.ok === true ? parsed.message : message;
}
