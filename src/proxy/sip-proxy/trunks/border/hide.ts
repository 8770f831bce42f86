import type { Stamper } from '../../../../cluster/routing/stamp.ts';
import {
  hash64,
  HeaderId,
  parameterTexts,
  parseNameAddress,
  readRouteUri,
  readUri,
  routeValues,
  type Edits,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { withUri } from '../../flows/registered-contact.ts';
import type { PipelineOptions } from '../../ports.ts';
import { routeValue } from '../../rewrite/route-uri.ts';
import { hasDialogStamp } from '../../recognise.ts';
import { contactAddress, type PublicAddress } from '../translation/advertised-contact.ts';
import { publicUser } from './inside-hosts.ts';
import { carrierParameters, seal, sealParameter } from './seals.ts';

/* Seals the inside of a message for a carrier. `border.ts` has the overview, and `restore.ts` reverses these edits. */

/** The number of characters from a hash of the Call-ID that make the Contacts of one server look different. */
const saltCharacters = 3;

/** Leaves only our Via, with the parameters that the carrier needs for its responses (RFC 3261 section 18.2.2). */
export function hideVias(edits: Edits, request: SipMessage, stamper: Stamper): void {
  const { transport, sentBy, parameters } = request.topVia!;
  const { shown = [], hidden = [] } = Object.groupBy(
    parameterTexts(parameters)
      .filter((text) => text !== '')
      .map((text) => `;${text}`),
    (text) => (/^;(?:branch=|rport$)/u.test(text) ? 'shown' : 'hidden'),
  );
  const values = [hidden.join(''), ...valuesOf(request, HeaderId.via).slice(1)];
  const sealed = seal(values, { kind: 'via', callId: request.callId }, stamper);
  const via = `SIP/2.0/${transport} ${sentBy}${shown.join('')};${sealParameter}=${sealed}`;
  replaceLines(edits, request, HeaderId.via, [`Via: ${via}`]);
}

/**
 * Replaces the site's Record-Routes with one. Its seal lists them in the order in which the carrier's requests pass them.
 * @param outsideCount the number of values at the end of a response that have come with the carrier's request
 */
export function hideRecordRoutes(
  edits: Edits,
  message: SipMessage,
  outsideCount: number,
  { advertised: address, transport }: PublicAddress,
  stamper: Stamper,
): void {
  const values = valuesOf(message, HeaderId.recordRoute);
  // A server may respond with the route set of its dialog instead of the request's values.
  const isOfDialog =
    values.length <= outsideCount &&
    values.some((value) => hasDialogStamp(readRouteUri(value), message.callId, stamper));
  const inside = values.splice(0, isOfDialog ? values.length : values.length - outsideCount);
  if (inside.length === 0) return;
  if (!message.isRequest) inside.reverse();
  const scheme = readRouteUri(inside[0]!)?.scheme === 'sips' ? 'sips' : 'sip';
  const sealed = seal(
    inside,
    { kind: 'route', callId: message.callId, hostPort: address },
    stamper,
  );
  const own = routeValue({ scheme, user: '', address, transport }, `;${sealParameter}=${sealed}`);
  const lines = [own, ...values].map((value) => `Record-Route: ${value}`);
  replaceLines(edits, message, HeaderId.recordRoute, lines);
}

/**
 * Replaces what follows the user in Contact. The seal is valid in any call, because a transfer sends a new INVITE to that
 * URI (RFC 5589 section 7.3). A registered Contact has no salt, because its refreshes must match it (RFC 3261 section 10.3).
 */
export function hideContacts(
  edits: Edits,
  message: SipMessage,
  address: PublicAddress,
  { stamper, view }: Pick<PipelineOptions, 'stamper' | 'view'>,
): void {
  const salt = hash64(message.method === 'REGISTER' ? '' : message.callId).slice(-saltCharacters);
  for (const value of routeValues(message, HeaderId.contact)) {
    const uri = readUri(parseNameAddress(value.text)?.uri ?? '');
    if (uri?.scheme.startsWith('sip') !== true) continue;
    const hidden = uri.hostPort + uri.parameters.replaceAll(carrierParameters, '');
    const sealed = seal([hidden, salt], { kind: 'contact', hostPort: address.advertised }, stamper);
    const user = uri.user === '' ? '' : `${publicUser(uri.user, { view })}@`;
    const kept = uri.parameters.match(carrierParameters)?.join('') ?? '';
    const shown = `${uri.scheme}:${user}${contactAddress(address)}${kept};${sealParameter}=${sealed}`;
    const { start, end, text } = withUri(value, uri.uri, shown);
    edits.replace(start, end, text);
  }
}

function valuesOf(message: SipMessage, id: HeaderId): string[] {
  return routeValues(message, id).map(({ text }) => text);
}

function replaceLines(
  edits: Edits,
  message: SipMessage,
  id: HeaderId,
  lines: readonly string[],
): void {
  edits.insert(message.lineStart(message.line(id)), `${lines.join('\r\n')}\r\n`);
  for (let line = message.line(id); line >= 0; line = message.line(id, line + 1))
    edits.remove(message.lineStart(line), message.lineEnd(line));
}
