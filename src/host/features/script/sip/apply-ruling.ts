import { tagOfDigest, tagOfPool } from '../../../../protocol/ring/index.ts';
import { Edits, type Rejection, type SipMessage } from '../../../../protocol/sip/index.ts';
import { followsAnother } from '../../../../proxy/sip-proxy/classify.ts';
import type { PipelineOptions } from '../../../../proxy/sip-proxy/ports.ts';
import {
  asReceived,
  withMessage,
  type Decided,
  type SipRequest,
} from '../../../../proxy/sip-proxy/request.ts';
import type { Verdict } from '../../../../proxy/sip-proxy/stage.ts';
import { routeOf, routeThrough } from '../../../../proxy/sip-proxy/trunks/outbound-routes.ts';
import { edited } from '../../../../proxy/sip-proxy/trunks/translation/edited.ts';
import { removeHeaders } from '../../../../proxy/sip-proxy/trunks/trunk-headers.ts';
import type { HeaderLine } from '../decision.ts';
import type { Forwarding, Ruling } from './ruling.ts';

declare module '../../../../proxy/sip-proxy/request.ts' {
  interface Decided {
    /** The header lines that the routing script adds. */
    readonly lines?: readonly HeaderLine[];
  }
}

const uriTooLong: Rejection = {
  status: 414,
  reason: 'Request-URI Too Long',
  cause: 'uri-too-long',
};

/** What the peer knows about the other copies of a request. */
export type Certainty = Pick<Decided, 'mayHaveRival' | 'isCancelled'>;

/** Returns a request as the later stages must see it, or the response that ends it. */
export function applyRuling(
  request: SipRequest,
  ruling: Ruling,
  options: PipelineOptions,
  { mayHaveRival, isCancelled }: Certainty = {},
): SipRequest | Verdict {
  if ('answer' in ruling) return { kind: 'answer', answer: ruling.answer };
  const { message } = request;
  const { uri, pool, key, trunks, removed: headerNames, lines, hasFailed } = ruling;
  const received = uri === undefined ? undefined : asReceived(request).bytes;
  const reroute = reroutingOf(request, ruling);
  const decided = {
    pool,
    key,
    trunks,
    headerNames,
    lines,
    hasFailed,
    received,
    reroute,
    mayHaveRival,
    isCancelled,
  };
  const changed = uri === undefined ? message : withUri(message, uri);
  if (changed === undefined) return { kind: 'answer', answer: uriTooLong };
  const next = { ...request, decided };
  const isSame = changed === message && reroute === undefined;
  return withRoute(isSame ? next : withMessage(next, changed, options), ruling, options);
}

/** Returns undefined if the request would become too large. */
function withUri(message: SipMessage, uri: string): SipMessage | undefined {
  if (uri === message.requestUri) return message;
  const edits = new Edits(message);
  edits.replace(message.uriStart, message.uriEnd, uri);
  const changed = edited(message, edits);
  return changed === message ? undefined : changed;
}

/**
 * The stamp in a Path or a registered Contact names an instance. It survives a new Request-URI, but must not lead out of
 * the script's pool. A client's strict Route must not replace the script's Request-URI (RFC 3261 section 16.6).
 */
function reroutingOf(
  { message, recognised, sender }: SipRequest,
  { uri, pool }: Forwarding,
): Decided['reroute'] {
  const { stamp: found, requestUri: ofRoutes } = recognised;
  if ((uri ?? pool) === undefined || (found ?? ofRoutes) === undefined) return undefined;
  const isInPool = pool === undefined || (found && tagOfDigest(found.bekey) === tagOfPool(pool));
  const isUriFinal = uri !== undefined && sender === undefined;
  const corrections = {
    stamp: isInPool ? found : undefined,
    ...(isUriFinal && { requestUri: undefined, appendedRoute: undefined }),
  };
  const decidedUri = uri ?? message.requestUri;
  // The peer's own requests in a dialog share the context of their INVITE, but have another Request-URI.
  return (read, { requestUri }) => (requestUri === decidedUri ? { ...read, ...corrections } : read);
}

/** Chooses the trunks of a server's request again, because the earlier choice rests on the request as it arrived. */
function withRoute(
  request: SipRequest,
  { trunks: names, pool }: Forwarding,
  options: PipelineOptions,
): SipRequest {
  const { trunks, config } = options;
  if (request.sender === undefined || trunks === undefined) return request;
  if (pool !== undefined) return { ...request, route: undefined };
  const route = names
    ? routeThrough(names, 'the routing script', trunks, config.sip.country)
    : routeOf({ ...request, route: undefined }, options);
  return { ...request, route };
}

/** Changes the headers of each copy of a request. Its CANCEL and ACK have headers of their own. */
export function editHeaders(edits: Edits, { message, decided, isOwn }: SipRequest): void {
  if (decided === undefined || isOwn || followsAnother(message)) return;
  removeHeaders(edits, message, decided.headerNames);
  let text = '';
  for (const [name, value] of decided.lines ?? []) text += `${name}: ${value}\r\n`;
  if (text !== '') edits.insert(message.bodyStart - 2, Buffer.from(text).toString('latin1'));
}
