import {
  HeaderId,
  parseNameAddress,
  readUri,
  routeValues,
  uriParameter,
  type Edits,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { ListenerNames } from '../../arrival.ts';
import { withUri } from '../../flows/registered-contact.ts';

/*
 * Some carriers identify the customer by the host in the Contact, and reject an IP address there. On a trunk with
 * `advertise`, the server's Contact therefore gets the trunk's name. The `tc` parameter keeps the server's own address,
 * and brings it back in the Request-URI of the carrier's in-dialog requests.
 */

/** The address under which a carrier knows the cluster. */
export type PublicAddress = Pick<ListenerNames, 'advertised' | 'transport'>;

/** Returns the text that follows the user in an advertised Contact. */
export function contactAddress({ advertised, transport }: PublicAddress): string {
  return transport === 'UDP' ? advertised : `${advertised};transport=${transport.toLowerCase()}`;
}

/** @param address the result of {@link contactAddress}, or an empty string to leave the Contact as it is */
export function advertiseContact(edits: Edits, message: SipMessage, address: string): void {
  // In a REGISTER and in a redirection, the Contact is not the sender's address in a dialog.
  if (address === '' || message.cseqMethod === 'REGISTER' || message.status >= 300) return;
  const [value] = routeValues(message, HeaderId.contact);
  if (value === undefined) return;
  const uri = readUri(parseNameAddress(value.text)?.uri ?? '');
  if (uri?.scheme.startsWith('sip') !== true) return;
  if (uriParameter(uri.parameters, 'tc') !== undefined) return;
  const own = Buffer.from(uri.hostPort + uri.parameters, 'latin1').toString('base64url');
  const user = uri.user === '' ? '' : `${uri.user}@`;
  const { start, end, text } = withUri(value, uri.uri, `${uri.scheme}:${user}${address};tc=${own}`);
  edits.replace(start, end, text);
}

/**
 * Puts the server's own address back into the target of an in-dialog request. The target is the Request-URI, or the last
 * Route after a strict router (RFC 3261 section 12.2.1.1).
 */
export function restoreTarget(edits: Edits, message: SipMessage): void {
  const last = routeValues(message, HeaderId.route).at(-1);
  const text = last && parseNameAddress(last.text)?.uri;
  restoreAddress(edits, message.uriStart, message.text.slice(message.uriStart, message.uriEnd));
  if (last !== undefined && text !== undefined && last.text.includes(text))
    restoreAddress(edits, last.start + last.text.indexOf(text), text);
}

/** Edits only the text that follows the user, because the user may be converted as a number. */
function restoreAddress(edits: Edits, start: number, text: string): void {
  const uri = readUri(text);
  const encoded = uri && uriParameter(uri.parameters, 'tc');
  if (encoded === undefined) return;
  const own = Buffer.from(encoded, 'base64url').toString('latin1');
  if (!/^[\x21\x23-\x3b\x3d\x41-\x7e]+$/u.test(own)) return;
  const hostStart = Math.max(text.lastIndexOf('@'), text.indexOf(':')) + 1;
  edits.replace(start + hostStart, start + text.length, own);
}
