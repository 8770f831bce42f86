import type { SipMessage } from '../../../protocol/sip/index.ts';
import { plainAcknowledgement, type Acknowledgement, type Outcome } from './invitation.ts';
import type { CallAnswer, Dialog, SipAnswer } from '../interface.ts';
import { addressesIn } from '../messages/parsed-address.ts';
import { rejectingAnswer, sdpField, type Origin } from '../supervision/silent-media.ts';

/** @param source the message that the body came from, whose Content-Type may be multipart */
export function withSdp(body: Uint8Array, source?: SipMessage): Acknowledgement {
  return { headers: [[sdpField[0], source?.header('Content-Type') ?? sdpField[1]]], body };
}

/**
 * Returns the content for the ACK to a 2xx whose call will not be used. If the 2xx carried the offer, the ACK must still
 * have an answer (RFC 3261 section 13.2.2.4).
 *
 * @param sent the body of the INVITE
 */
export function decliningAck(
  sent: Uint8Array,
  { body }: SipMessage,
  origin: Origin,
): Acknowledgement {
  if (sent.length > 0 || body.length === 0) return plainAcknowledgement;
  return { ...withSdp(Buffer.from(rejectingAnswer(body.toString(), origin))), isDeclining: true };
}

export function isSuccess(response: SipMessage | undefined): boolean {
  return response !== undefined && response.status >= 200 && response.status < 300;
}

/** Returns a locally generated result for a request that got no usable response. */
export function localAnswer(status: number): SipAnswer & { readonly dialog: undefined } {
  const empty = { status, header: () => undefined, headers: () => [], body: Buffer.alloc(0) };
  return { ...viewOf(empty), dialog: undefined };
}

export function answerOf(response: SipMessage | undefined): SipAnswer {
  return response === undefined ? localAnswer(408) : viewOf(response);
}

function viewOf(response: Omit<SipAnswer, 'addresses'>): SipAnswer {
  return {
    status: response.status,
    header: (name) => response.header(name),
    headers: (name) => response.headers(name),
    addresses: (name) => addressesIn(response.headers(name)),
    body: response.body,
  };
}

export function rejectionOf({
  status,
  response,
}: Extract<Outcome, { kind: 'rejected' }>): CallAnswer {
  if (response === undefined) return localAnswer(status);
  return { ...viewOf(response), dialog: undefined };
}

export function acceptedAnswer(response: SipMessage, dialog: Dialog): CallAnswer {
  return { ...viewOf(response), dialog };
}
