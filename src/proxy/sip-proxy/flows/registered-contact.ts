import type { ClusterView, InstanceView } from '../../../cluster/view/index.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import {
  Edits,
  HeaderId,
  parseNameAddress,
  readUri,
  routeValues,
  splitHostPort,
  type RouteUri,
  type RouteValue,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { isOwn, type SipNames } from '../arrival.ts';
import type { Readdress, SipRequest } from '../request.ts';
import type { RouteInterface } from '../rewrite/route-uri.ts';
import { isFirstHop, usableVia, withoutBrackets } from './client-address.ts';
import { readRegisteredUri, registeredUri } from './registered-uri.ts';

/*
 * Leads a provider's calls back to the server that registered there. The server's Contact names an address that the
 * provider cannot reach, and most providers ignore Path (RFC 3327). The peer therefore replaces that address with the
 * cluster's, and appends a signed `be` parameter that holds the instance and the original address.
 *
 * The change is undone in the response, because the server looks for its own Contact there (RFC 3261 section 10.2.4),
 * and in the Request-URI of each call. Other parameters, such as Asterisk's `line`, pass unchanged. The user part is not
 * signed, because some providers replace it with the called number.
 */

interface ContactTools {
  readonly names: SipNames;
  readonly stamper: Stamper;
  readonly view: () => ClusterView;
}

/** Returns the replacements for the Contacts with which a server registers itself outside the cluster. */
export function registeredContacts(
  request: SipRequest,
  instance: InstanceView | undefined,
  outer: RouteInterface,
  { names, stamper }: ContactTools,
): Readdress[] {
  const { message, arrival } = request;
  if (message.method !== 'REGISTER' || instance === undefined) return [];
  const via = usableVia(message);
  // A REGISTER that the server only forwards has the Contact of a client.
  if (!isFirstHop(message, via)) return [];
  const ownHosts = [withoutBrackets(via.host), arrival.address];
  const isServers = (uri: RouteUri): boolean =>
    ownHosts.includes(withoutBrackets(splitHostPort(uri.hostPort)?.host ?? '')) ||
    instance.applications.includes(uri.hostPort) ||
    isOwn(names, uri);
  return changeContacts(message, (uri) =>
    isServers(uri) ? registeredUri(uri, instance, outer, stamper) : undefined,
  );
}

/** Restores the servers' own Contacts in a response to a REGISTER. Returns undefined if there are none. */
export function restoreContacts(response: SipMessage, stamper: Stamper): Buffer | undefined {
  const changes = changeContacts(response, ({ uri }) => readRegisteredUri(uri, stamper)?.uri);
  if (changes.length === 0) return undefined;
  const edits = new Edits(response);
  for (const { start, end, text } of changes) edits.replace(start, end, text);
  return edits.toBuffer();
}

function changeContacts(
  message: SipMessage,
  change: (uri: RouteUri) => string | undefined,
): Readdress[] {
  return routeValues(message, HeaderId.contact).flatMap((value) => {
    const uri = readUri(parseNameAddress(value.text)?.uri ?? '');
    const changed = uri?.scheme.startsWith('sip') === true ? change(uri) : undefined;
    return uri && changed !== undefined ? [withUri(value, uri.uri, changed)] : [];
  });
}

/** A URI with parameters needs angle brackets, or they would count as header parameters (RFC 3261 section 20.10). */
export function withUri({ text, start, end }: RouteValue, old: string, uri: string): Readdress {
  const bracketed = text.includes(`<${old}>`) ? `<${old}>` : old;
  return { start, end, text: text.replace(bracketed, () => `<${uri}>`) };
}
