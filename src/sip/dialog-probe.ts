import { HeaderId } from './header-names.ts';
import type { SipMessage } from './message.ts';

/*
 * A dialog probe asks a user agent whether it still has a dialog, without using up a CSeq number. A user agent responds
 * with 481 if the dialog is unknown, and rejects a number that is too low with 500 and does not act on the request
 * (RFC 3261 section 12.2.2). The method is INFO, because some user agents accept every OPTIONS.
 */

/** The dialog that a probe asks about. All members are latin1 text. */
export interface ProbedDialog {
  readonly callId: string;
  /** The tag of the user agent that receives the probe, and that of the other party. */
  readonly toTag: string;
  readonly fromTag: string;
  readonly uri: string;
  /** The value of the Route header, or an empty string if the server is the user agent itself. */
  readonly routes: string;
  /** Whether the receiver has sent the INVITE. It may then have received no request yet, and accept any CSeq number. */
  readonly isCaller: boolean;
}

/** Dialogs are matched by their tags alone (RFC 3261 section 12.2.2), so From and To can show what the request is. */
export const probeUri = 'sip:dialog-probe@sailring.invalid';
const party = `<${probeUri}>`;

export function buildDialogProbe(
  method: 'INFO' | 'ACK',
  dialog: ProbedDialog,
  via: string,
  maxForwards: number,
): Buffer {
  const { callId, toTag, fromTag, uri, routes } = dialog;
  const tagged = (tag: string): string => (tag === '' ? party : `${party};tag=${tag}`);
  const lines = [
    `${method} ${uri} SIP/2.0`,
    `Via: ${via}`,
    ...(routes === '' ? [] : [`Route: ${routes}`]),
    `Max-Forwards: ${maxForwards}`,
    `From: ${tagged(fromTag)}`,
    `To: ${tagged(toTag)}`,
    `Call-ID: ${callId}`,
    `CSeq: 0 ${method}`,
    'Content-Length: 0',
  ];
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1');
}

/** Whether a message is a dialog probe or its response. A server that is a proxy sends both through the cluster. */
export function isDialogProbe(message: SipMessage): boolean {
  return message.cseqNumber === 0 && message.first(HeaderId.from).startsWith(party);
}

/** Whether a server is SIPp, which counts any probe as a failed call. */
export function isTagOfSipp(serverTag: string): boolean {
  return serverTag.includes('SIPpTag');
}
