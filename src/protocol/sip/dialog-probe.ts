/*
 * A dialog probe asks a user agent whether it still has a dialog, without using up a CSeq number. A user agent responds
 * with 481 if the dialog is unknown, and rejects a number that is too low with 500 and does not act on the request
 * (RFC 3261 section 12.2.2). A proxy that tracks dialogs would store that number, so `Max-Forwards: 0` makes it respond
 * itself instead of routing the probe (RFC 3261 section 16.3).
 */

/** The dialog that a probe asks about. All members are latin1 text. */
export interface ProbedDialog {
  readonly callId: string;
  /** The tag of the user agent that receives the probe, and that of the other party. */
  readonly toTag: string;
  readonly fromTag: string;
  readonly uri: string;
  /** Whether the receiver has sent the INVITE. It may then have received no request yet, and accept any CSeq number. */
  readonly isCaller: boolean;
}

/** Dialogs are matched by their tags alone (RFC 3261 section 12.2.2), so From and To can show what the request is. */
export const probeUri = 'sip:dialog-probe@sailring.invalid';
const party = `<${probeUri}>`;

export function buildDialogProbe(dialog: ProbedDialog, via: string): Buffer {
  const { callId, toTag, fromTag, uri } = dialog;
  const tagged = (tag: string): string => (tag === '' ? party : `${party};tag=${tag}`);
  const lines = [
    `OPTIONS ${uri} SIP/2.0`,
    `Via: ${via}`,
    'Max-Forwards: 0',
    `From: ${tagged(fromTag)}`,
    `To: ${tagged(toTag)}`,
    `Call-ID: ${callId}`,
    'CSeq: 0 OPTIONS',
    'Content-Length: 0',
  ];
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1');
}
