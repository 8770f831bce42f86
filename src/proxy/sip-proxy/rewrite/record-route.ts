import { noDigest } from '../../../base/key-digest.ts';
import {
  HeaderId,
  readRouteUri,
  routeValues,
  type Edits,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { ClusterView, InstanceView } from '../../../cluster/view/index.ts';
import { addressOf } from '../addressed.ts';
import type { SipNames } from '../arrival.ts';
import { flowOf, isFirstHop, isNamedElsewhere, usableVia } from '../flows/client-address.ts';
import {
  callerInterface,
  innerInterface,
  outerInterface,
  routeValue,
  type RouteInterface,
} from './route-uri.ts';
import { callerFarEnd } from '../flows/caller-far-end.ts';
import { farEndParameter } from '../flows/far-end.ts';
import { dialogToken, pathToken } from '../flows/flow-token.ts';
import type { SipRequest } from '../request.ts';
import type { PipelineConfig } from '../settings.ts';
import type { SipTarget } from '../sip-target.ts';
import {
  stampParameters,
  stampText,
  type Stamp,
  type Stamper,
} from '../../../cluster/routing/stamp.ts';
import type { Trunks } from '../trunks/trunks.ts';

/** The names, signing keys and settings needed to write Record-Route and Path. */
export interface RecordTools {
  readonly names: SipNames;
  readonly stamper: Stamper;
  readonly view: () => ClusterView;
  readonly config: PipelineConfig;
  readonly trunks?: Trunks | undefined;
}

/** The methods that never create a dialog (RFC 3261 section 16.6 step 4). An unknown method may create one. */
const dialogless: ReadonlySet<string> = new Set([
  'ACK',
  'BYE',
  'CANCEL',
  'INFO',
  'MESSAGE',
  'OPTIONS',
  'PRACK',
  'PUBLISH',
  'REGISTER',
  'UPDATE',
]);

/**
 * The in-dialog methods that are record-routed too. A subscriber learns its route set from the NOTIFY (RFC 6665 section
 * 4.3), and some clients relearn it from the response to a re-INVITE or a refreshing SUBSCRIBE.
 */
const refreshing: ReadonlySet<string> = new Set(['INVITE', 'NOTIFY', 'SUBSCRIBE']);

/** Whether a user agent may take its route set from this request or its response. */
function isRecorded({ method, toTag }: SipMessage): boolean {
  return toTag === undefined ? !dialogless.has(method) : refreshing.has(method);
}

/**
 * Builds one Record-Route line. If the cluster's inner and outer interfaces differ, each gets a line, the one facing
 * the receiver first (RFC 5658). An application that uses plain UDP then needs no knowledge of how to reach a browser.
 *
 * @param parameters the signed stamp, or empty if the other line carries it
 */
function recordRoute(routeInterface: RouteInterface, parameters: string): string {
  return `Record-Route: ${routeValue(routeInterface, parameters)}\r\n`;
}

/**
 * Adds a parameter to each Record-Route that the peer has just added, because some servers keep only one of them.
 *
 * @param received the request before the peer has added its headers
 */
export function addToOwnRecordRoutes(
  edits: Edits,
  message: SipMessage,
  received: SipMessage,
  parameter: string,
): void {
  const values = routeValues(message, HeaderId.recordRoute);
  const added = values.length - routeValues(received, HeaderId.recordRoute).length;
  for (const { end } of values.slice(0, added)) edits.insert(end - 1, parameter);
}

/** Returns the Record-Route lines for a request to an instance, or the Path for a REGISTER (RFC 3327 section 5.2). */
export function routeBack(
  request: SipRequest,
  stamp: Stamp,
  home: Stamp,
  instance: InstanceView,
  tools: RecordTools,
): string {
  const { message } = request;
  if (message.method === 'REGISTER') return path(request, stamp, tools);
  if (!isRecorded(message)) return '';
  const user = clientToken(request, tools);
  const outer = outerInterface(request, user);
  const inner = innerInterface(instance, user, tools.config);
  const signed = signedDialog(stamp, message, tools);
  // Each Record-Route line carries the stamp of the application that it faces. A call between two applications therefore
  // has two lines even if the receiver is an embedded module, whose BYE would otherwise be routed back to itself.
  const facingInstance = signed + callerParameter(request, tools);
  const first = recordRoute(inner ?? outer, facingInstance);
  if (home !== stamp)
    return (
      first +
      recordRoute(callerInterface(request, tools.config), signedDialog(home, message, tools))
    );
  if (inner === undefined) return first;
  const isBare = isKnownToAll(outer, tools);
  return first + (isBare ? recordRoute({ ...outer, user: '' }, '') : recordRoute(outer, signed));
}

/**
 * Returns the Record-Route lines for a request that leaves the cluster. For an application's request, they name the
 * cluster's outer address and then the internal address of the application's peer. For an in-dialog request between two
 * clients, they name the flows of both clients. For an initial request between two clients, they name only the
 * receiver's flow, which is known from the Path of its registration.
 */
export function routeOut(
  request: SipRequest,
  stamp: Stamp,
  instance: InstanceView | undefined,
  {
    routeInterface,
    target,
    border,
  }: {
    routeInterface: RouteInterface;
    border?: { name: string } | undefined;
    target?: Partial<SipTarget> | undefined;
  },
  tools: RecordTools,
): string {
  const { message } = request;
  if (!isRecorded(message)) return '';
  const signed = signedDialog(stamp, message, tools);
  if (instance === undefined) {
    if (message.toTag === undefined) return recordRoute(routeInterface, signed);
    const sender = outerInterface(request, clientToken(request, tools));
    return recordRoute(routeInterface, signed) + recordRoute(sender, signed);
  }
  const inner = innerInterface(instance, '', tools.config);
  const callee = calleeParameter(target, border, message, tools);
  if (inner === undefined) return recordRoute(routeInterface, signed + callee);
  // Without a trunk in the `fe` parameter, the stamp can prove the dialog; see `trunks/trunk-dialogs.ts`.
  const isBare = isKnownToAll(routeInterface, tools) && target?.isCarrier !== true;
  const outer = recordRoute(routeInterface, (isBare ? '' : signed) + callee);
  return isBare && isPassedOn(message, instance, tools)
    ? outer
    : outer + recordRoute(inner, signed);
}

/**
 * Whether an application forwards a request that it got from the cluster, and has added its own Record-Route above our
 * stamped one. That route set already leads back to the instance, and `rewriteRequest` inserts the internal address
 * into later requests, so no further inner Record-Route is needed.
 */
function isPassedOn(
  message: SipMessage,
  { name, applications }: InstanceView,
  { stamper }: RecordTools,
): boolean {
  const uris = routeValues(message, HeaderId.recordRoute).map(({ text }) => readRouteUri(text));
  const ours = uris.findIndex((uri) => uri === undefined || !applications.includes(addressOf(uri)));
  const { bekey = noDigest, beroute = '', besig = '' } = uris[ours] ?? {};
  if (ours < 1 || stamper.opaqueNames.reveal(beroute) !== name) return false;
  return stamper.verifyDialog({ bekey, beroute }, message.callId, besig);
}

/** Whether every peer recognises this Record-Route address as the cluster's own even without a stamp. */
function isKnownToAll({ scheme, address }: RouteInterface, { names }: RecordTools): boolean {
  return scheme === 'sip' && names.isPublicShared && address === names.publicAddress;
}

/** Returns the `fe` parameter that leads in-dialog requests back to the sender of an incoming request. */
function callerParameter(request: SipRequest, { names, stamper }: RecordTools): string {
  const farEnd = callerFarEnd(request, names);
  if (farEnd === undefined) return '';
  const { callId, fromTag = '' } = request.message;
  return farEndParameter(farEnd, { callId, tag: fromTag }, stamper);
}

/**
 * Returns the `fe` parameter with the facts about an outgoing request's target that its responses do not show.
 * `learnFarEnd` completes the parameter in each response.
 */
function calleeParameter(
  target: Partial<SipTarget> | undefined,
  borderTrunk: { name: string } | undefined,
  { callId }: SipMessage,
  { stamper }: RecordTools,
): string {
  const { transport, address, trunk, isCarrier, serverName: name } = target ?? {};
  const isNamed = transport === 'TLS' && name !== address;
  const serverName = isNamed ? name : undefined;
  const border = trunk === undefined ? borderTrunk?.name : undefined;
  if ((serverName ?? trunk ?? isCarrier ?? border) === undefined) return '';
  return farEndParameter({ serverName, trunk, isCarrier, border }, { callId, tag: '' }, stamper);
}

function signedDialog(stamp: Stamp, { callId }: SipMessage, { stamper }: RecordTools): string {
  const written = stamper.concealed(stamp);
  return stampParameters(written, stamper.signDialog(written, callId));
}

/** Whether the sender of a request is reachable only on its flow, because it uses a connection, is behind NAT or gives no address of its own. */
function needsFlow({ message, arrival, sender }: SipRequest, names: SipNames): boolean {
  if (sender !== undefined) return false;
  return (
    arrival.transport !== 'UDP' || isNamedElsewhere(message, usableVia(message), arrival, names)
  );
}

/** Returns the flow token for the user part of our Record-Routes, or an empty string if the sender needs none. */
function clientToken(request: SipRequest, { names, stamper }: RecordTools): string {
  if (!needsFlow(request, names)) return '';
  const { message, arrival } = request;
  return dialogToken(names.self, flowOf(usableVia(message), arrival), message.callId, stamper);
}

/** Builds the Path of a REGISTER. It carries a flow token if the client needs one or supports outbound (RFC 5626). */
function path(request: SipRequest, stamp: Stamp, tools: RecordTools): string {
  const { message, arrival, sender } = request;
  const { names, stamper, config } = tools;
  const supported = message.headers('supported').map((tag) => tag.toLowerCase());
  const isAsked = supported.includes('path');
  if (!isAsked && !config.sip.pathUnasked) return '';
  const via = usableVia(message);
  const isOutbound = supported.includes('outbound');
  const isNamed = needsFlow(request, names) || (isOutbound && sender === undefined);
  const user = isNamed ? pathToken(names.self, flowOf(via, arrival), stamper) : '';
  // RFC 5626 section 5.1: only the client's first hop may add `ob`.
  const outbound = isOutbound && isFirstHop(message, via) ? ';ob' : '';
  const written = stamper.concealed(stamp);
  const signed = stampParameters(written, stamper.sign('path', stampText(written)));
  // A flow token does not show whose flow it is.
  const border = request.trunk?.hideTopology === true ? `;bi=${request.trunk.name}` : '';
  const value = routeValue(outerInterface(request, user), `${outbound}${signed}${border}`);
  // RFC 3327 section 5.3: registrars reject or ignore a Path unless Supported lists `path`.
  return `Path: ${value}\r\n${isAsked ? '' : 'Supported: path\r\n'}`;
}
