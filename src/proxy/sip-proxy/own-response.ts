import type { Rejection, SipMessage } from '../../protocol/sip/index.ts';

/** The prefix of the To tag in a peer's own responses, by which the peer recognises their ACKs. */
export const ownTagPrefix = 'sr-';
export const noProgressTag = 'no-progress';
export const noInstanceReason = 'No instance available';
/** The response to a peer's own request in a dialog whose server is out of service, if no other one can take it. */
export const serverAway: Rejection = {
  status: 500,
  reason: `${noInstanceReason} for this dialog`,
  cause: 'no-instance',
};
export const timedOut: Rejection = { status: 408, reason: 'Request Timeout', cause: 'no-response' };
/** The response to a CANCEL that the peer takes responsibility for (RFC 3261 section 16.10). */
export const cancelAccepted: Rejection = { status: 200, reason: 'OK', cause: 'cancel' };
export const terminated: Rejection = { status: 487, reason: 'Request Terminated', cause: 'cancel' };
export const noEngine: Rejection = {
  status: 500,
  reason: 'No media engine available',
  cause: 'no-media-engine',
};

export function isServerAway(response: SipMessage | undefined): boolean {
  return response?.text.startsWith(`SIP/2.0 ${serverAway.status} ${serverAway.reason}`) === true;
}

/**
 * Recognises an error that a peer has generated, although it returns like the response of a server. A response in a
 * dialog has the To tag of that dialog, so only its reason phrase shows its origin.
 *
 * @returns the cause, which is empty if it is unknown, or undefined for any other response
 */
export function ownCauseOf(response: SipMessage): string | undefined {
  if (response.status < 400) return undefined;
  if (response.text.startsWith(noInstanceReason, 'SIP/2.0 500 '.length)) return 'no-instance';
  const { toTag = '' } = response;
  if (toTag === noProgressTag) return 'no-progress';
  return toTag.startsWith(ownTagPrefix) ? '' : undefined;
}
