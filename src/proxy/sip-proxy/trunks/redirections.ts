import { brief, type Stamper } from '../../../cluster/routing/stamp.ts';
import {
  Edits,
  HeaderId,
  parseNameAddress,
  readUri,
  routeValues,
  uriParameter,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { withUri } from '../flows/registered-contact.ts';
import type { SipResponse } from '../stage.ts';
import { edited } from './translation/edited.ts';
import type { Trunks } from './trunks.ts';

/*
 * A server follows a carrier's 3xx with a request that still names the trunk in its Route, and the gateways would redirect
 * it again. The peer therefore signs each new host in the Contact, which becomes that request's Request-URI (RFC 3261
 * section 8.1.3.4). Such a request tries that host before the gateways.
 */

export function markRedirections(
  response: SipResponse,
  trunks: Trunks,
  stamper: Stamper,
): SipResponse {
  const { message, arrival } = response;
  const isRedirection =
    message.status >= 300 && message.status <= 302 && message.cseqMethod === 'INVITE';
  if (!isRedirection || arrival === undefined || !isCarrier(arrival, trunks)) return response;
  const edits = new Edits(message);
  for (const value of routeValues(message, HeaderId.contact)) {
    const uri = readUri(parseNameAddress(value.text)?.uri ?? '');
    if (uri?.scheme.startsWith('sip') !== true || isUsual(uri.hostPort, arrival, trunks)) continue;
    const signature = brief(stamper.sign('redirection', uri.hostPort.toLowerCase()));
    const { start, end, text } = withUri(
      value,
      uri.uri,
      uri.uri.replace(/(?=\?|$)/u, `;rd=${signature}`),
    );
    edits.replace(start, end, text);
  }
  return { ...response, message: edited(message, edits) };
}

/** Whether a carrier has named the host of a request's Request-URI in a redirection. */
export function isRedirected({ requestUri }: SipMessage, stamper: Stamper): boolean {
  const { hostPort = '', parameters = '' } = readUri(requestUri) ?? {};
  const signature = uriParameter(parameters, 'rd');
  return (
    signature !== undefined && stamper.verifyBrief('redirection', hostPort.toLowerCase(), signature)
  );
}

function isCarrier(arrival: Arrival, trunks: Trunks): boolean {
  return (
    trunks.at(arrival.address).length > 0 || namesOf(arrival).some((it) => trunks.isGateway(it))
  );
}

function namesOf({ address, port }: Arrival): string[] {
  return [address, `${address}:${port}`, `[${address}]:${port}`];
}

/** A new number at the carrier's domain, or at the gateway that has responded, takes the usual way. */
function isUsual(hostPort: string, sender: Arrival, trunks: Trunks): boolean {
  const host = hostPort.toLowerCase().replace(/:506[01]$/u, '');
  return (
    namesOf(sender).includes(hostPort) ||
    trunks.all.some(({ domain }) => domain?.toLowerCase() === host)
  );
}
