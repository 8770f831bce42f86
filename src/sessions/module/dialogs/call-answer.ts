import type { SipMessage } from '../../../protocol/sip/index.ts';
import { plainAcknowledgement, type Acknowledgement, type Outcome } from './invitation.ts';
import type { CallAnswer, Dialog, SipAnswer } from '../interface.ts';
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
  return withSdp(Buffer.from(rejectingAnswer(body.toString(), origin)));
}

export function isSuccess(response: SipMessage | undefined): boolean {
  return response !== undefined && response.status >= 200 && response.status < 300;
}

/** Returns a locally generated result for a request that got no usable response. */
export function localAnswer(status: number): SipAnswer & { readonly dialog: undefined } {
  return { status, header: () => undefined, body: Buffer.alloc(0), dialog: undefined };
}

export function answerOf(response: SipMessage | undefined): SipAnswer {
  return response ?? localAnswer(408);
}

export function rejectionOf({
  status,
  response,
}: Extract<Outcome, { kind: 'rejected' }>): CallAnswer {
  if (response === undefined) return localAnswer(status);
  const { body } = response;
  return { status, header: (name) => response.header(name), body, dialog: undefined };
}

export function acceptedAnswer(response: SipMessage, dialog: Dialog): CallAnswer {
  const { status, body } = response;
  return { status, header: (name) => response.header(name), body, dialog };
}
