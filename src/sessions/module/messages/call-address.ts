import { parseNameAddress, parseUri, type NameAddress } from '../../../protocol/sip/index.ts';
import type { Field } from './content.ts';

/** @throws {TypeError} if the text is not a URI that can be used as a Request-URI */
export function checkUri(uri: string): void {
  if (/[\s<>"]/.test(uri) || parseUri(uri) === undefined)
    throw new TypeError(`${uri} is not a valid URI`);
}

/**
 * Returns a name-addr without header parameters, for use in a From or To header.
 *
 * @param text a name-addr or a URI
 * @throws {TypeError} if the text is neither
 */
export function senderOf(text: string, header: 'From' | 'To' = 'From'): string {
  const parsed = parseNameAddress(text);
  if (parsed === undefined)
    throw new TypeError(`The ${header} address ${text} is not a valid URI or name-addr`);
  checkUri(parsed.uri);
  return addressText(parsed);
}

/** Formats an address as a name-addr, without validating it. */
export function addressText({
  displayName,
  uri,
}: Pick<NameAddress, 'displayName' | 'uri'>): string {
  if (displayName === undefined) return `<${uri}>`;
  return `"${displayName.replace(/["\\]/g, '\\$&')}" <${uri}>`;
}

/**
 * Returns a Contact with the cluster's public address, so that any peer can receive in-dialog requests.
 * @param local our name-addr in the dialog, which supplies the user part
 */
export function contactField(local: string, isSecured: boolean, publicAddress: string): Field {
  const user = parseNameAddress(local)?.uri.match(/^sips?:([^@;?]*)@/i)?.[1];
  const at = user === undefined ? '' : `${user}@`;
  return ['Contact', `<${isSecured ? 'sips' : 'sip'}:${at}${publicAddress}>`];
}
