import {
  Edits,
  HeaderId,
  parameterTexts,
  parseNameAddress,
  readRouteUri,
  readUri,
  routesOf,
  routeValues,
  uriParameter,
  viaParameter,
  type RouteUri,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { isOwn } from '../../arrival.ts';
import { withUri } from '../../flows/registered-contact.ts';
import type { PipelineOptions } from '../../ports.ts';
import { edited } from '../translation/edited.ts';
import { carrierParameters, open, sealParameter, type SealPlace } from './seals.ts';

/*
 * Opens the seals of `hide.ts`. That depends on the message alone, so a reload does not affect a running call. A seal that
 * is missing or invalid is no error: the message is routed like that of a party which has ignored our headers.
 */

type Tools = Pick<PipelineOptions, 'stamper' | 'names' | 'counters' | 'trunks'>;

/** Returns a received message as it would be without topology hiding. */
export function restored(message: SipMessage, tools: Tools): SipMessage {
  if (!maybeSealed(message, tools)) return message;
  const edits = new Edits(message);
  if (message.isRequest) restoreRouting(edits, message, tools);
  else if (restoreVias(edits, message, tools)) restoreEchoes(edits, message, tools);
  return edited(message, edits);
}

/** Returns a request that another peer has written for a carrier, with its Vias. */
export function withRestoredVias(request: SipMessage, tools: Tools): SipMessage {
  const edits = new Edits(request);
  if (maybeSealed(request, tools)) restoreVias(edits, request, tools);
  return edited(request, edits);
}

function maybeSealed(message: SipMessage, { trunks }: Tools): boolean {
  if (trunks?.hasBeenUsed !== true) return false;
  return /;\s*th\s*=/u.test(message.isRequest ? message.text : (message.topVia?.parameters ?? ''));
}

/** Returns whether the top Via had a seal. */
function restoreVias(edits: Edits, { topVia, callId }: SipMessage, tools: Tools): boolean {
  const sealed = topVia && viaParameter(topVia.parameters, sealParameter);
  const values = opened(sealed, { kind: 'via', callId }, tools);
  if (topVia === undefined || values === undefined) return false;
  const shown = parameterTexts(topVia.parameters).filter((text) =>
    /^\s*(?:branch|rport|received)\s*(?:=|$)/iu.test(text),
  );
  edits.replace(
    topVia.parametersStart,
    topVia.end,
    `;${shown.join(';')}${values.join('\r\nVia: ')}`,
  );
  return true;
}

/**
 * Restores what a response has copied from our request. If the carrier has routed the call back into the cluster, further
 * seals lie above the last Record-Route. They must stay, because later requests carry them through the carrier.
 */
function restoreEchoes(edits: Edits, response: SipMessage, tools: Tools): void {
  const last = routeValues(response, HeaderId.recordRoute).at(-1);
  const routes = last && routesIn(readRouteUri(last.text), response, tools);
  if (routes) edits.replace(last.start, last.end, routes.join('\r\nRecord-Route: '));
  if (response.cseqMethod !== 'REGISTER') return;
  for (const value of routeValues(response, HeaderId.contact)) {
    const uri = readUri(parseNameAddress(value.text)?.uri ?? '');
    const contact = contactIn(uri, tools);
    if (contact !== undefined)
      edits.replace(value.start, value.end, withUri(value, uri!.uri, contact).text);
  }
}

/** Restores the Routes and the target, unless the request has to pass another proxy first. */
function restoreRouting(edits: Edits, request: SipMessage, tools: Tools): void {
  const target = readUri(request.text.slice(request.uriStart, request.uriEnd));
  if (target?.isLoose === true) return restoreAfterStrictRouter(edits, request, target, tools);
  const next = routesOf(request).find(({ uri }) => !isPlainOwn(uri, tools));
  if (next !== undefined) {
    const routes = routesIn(next.uri, request, tools);
    if (routes === undefined) return;
    edits.replace(next.start, next.end, routes.join('\r\nRoute: '));
    if (next.start !== routesOf(request).at(-1)!.start) return;
  }
  // A server that follows a carrier's REFER or redirection may dial a sealed Contact through the trunk.
  if (next === undefined && routesOf(request).some(({ text }) => /;trunk=/iu.test(text))) return;
  const contact = contactIn(target, tools);
  if (contact !== undefined) edits.replace(request.uriStart, request.uriEnd, contact);
}

/** A strict router has our Record-Route in the Request-URI, and the Contact in the last Route (RFC 3261 section 12.2.1.1). */
function restoreAfterStrictRouter(
  edits: Edits,
  request: SipMessage,
  own: RouteUri,
  tools: Tools,
): void {
  const [routes, last] = [routesIn(own, request, tools), routesOf(request).at(-1)];
  const contact = contactIn(last?.uri, tools) ?? last?.uri?.uri ?? '';
  if (routes === undefined || last === undefined || !/^\S+$/u.test(contact)) return;
  edits.replace(request.uriStart, request.uriEnd, contact);
  edits.replace(last.start, last.end, routes.join('\r\nRoute: '));
}

function isPlainOwn(uri: RouteUri | undefined, { names }: Tools): boolean {
  if (uri === undefined || uriParameter(uri.parameters, sealParameter) !== undefined) return false;
  return uri.besig !== undefined || isOwn(names, uri);
}

function routesIn(
  uri: RouteUri | undefined,
  { callId }: SipMessage,
  tools: Tools,
): string[] | undefined {
  if (uri === undefined) return undefined;
  const place = { kind: 'route', callId, hostPort: uri.hostPort } as const;
  return opened(uriParameter(uri.parameters, sealParameter), place, tools);
}

function contactIn(uri: RouteUri | undefined, tools: Tools): string | undefined {
  if (uri === undefined) return undefined;
  const { scheme, user, hostPort, parameters } = uri;
  const sealed = uriParameter(parameters, sealParameter);
  const [hidden] = opened(sealed, { kind: 'contact', hostPort }, tools) ?? [];
  const kept = parameters.match(carrierParameters)?.join('') ?? '';
  return hidden && `${scheme}:${user === '' ? '' : `${user}@`}${hidden}${kept}`;
}

function opened(sealed: string | undefined, place: SealPlace, tools: Tools): string[] | undefined {
  if (sealed === undefined) return undefined;
  const values = open(sealed, place, tools.stamper);
  if (values === undefined) tools.counters.count('stamps_invalid', 'seal');
  return values;
}
