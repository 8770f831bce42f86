import { featureLevels } from '../../../cluster/features.ts';
import {
  Edits,
  HeaderId,
  parseSipMessage,
  routeValues,
  viaParameter,
  withCompactNames,
  type SipMessage,
} from '../../../sip/index.ts';
import type { Arrival } from '../../arrival.ts';
import type { FlowId } from '../../flows/flow-id.ts';
import { pipelineLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipTarget } from '../../sip-target.ts';
import { hostOf } from '../addressed-trunk.ts';
import { advertising } from '../advertised-names.ts';
import { dialledTrunk, trunkInTo } from '../dialled-trunk.ts';
import { namesOf } from '../gateways.ts';
import { nameIn, rangeOf } from '../translation/user-parts.ts';
import { trunkOfDialog } from '../trunk-dialogs.ts';
import { filtersResponses, withoutHeaders } from '../trunk-headers.ts';
import type { Trunk } from '../trunks.ts';
import { hideContacts, hideRecordRoutes, hideVias, type PublicAddress } from './hide.ts';
import { hideHosts, isInside, listsDestinations, publicUser } from './inside-hosts.ts';
import { restored } from './restore.ts';

/*
 * Topology hiding (RFC 5853 section 3.1) without state, and the removal of headers from responses.
 *
 * The last edit of a message for a trunk with `hideTopology` encrypts the inside of Via, Record-Route and Contact into a
 * parameter of the same header (hide.ts). The carrier returns these seals, and the first edit of its message opens them
 * (restore.ts). Everything in between sees the usual messages, and any peer can handle any packet. The routes stay in a
 * Record-Route, because a route set never changes, whereas each refresh replaces the Contact (RFC 3261 section 12.2).
 *
 * A response does not show its trunk, so our Via in the request names it: `bi` the sending trunk with the number of its
 * Record-Routes, and `bo` the receiving one.
 */

type Tools = Pick<PipelineOptions, 'stamper' | 'names' | 'view' | 'trunks'>;

/** What the border needs to know about the receiver of an outgoing request. */
interface Receiver {
  readonly trunk: Trunk | undefined;
  readonly target?: Partial<SipTarget> | undefined;
  readonly sentBy: string;
  readonly routeInterface: {
    readonly address: string;
    readonly transport: PublicAddress['transport'];
  };
}

export function hidesTopology(trunk: Trunk | undefined, { view }: Pick<Tools, 'view'>): boolean {
  return trunk?.hideTopology === true && view().level >= featureLevels.hiddenTopology;
}

/** Replaces only the host of a sent-by, because responses go to the source address at its port (RFC 3261 section 18.2.2). */
export function withPublicHost(sentBy: string, publicAddress: string): string {
  return sentBy.replace(/^(?:\[.*?\]|[^:;]*)/u, () => hostOf(publicAddress));
}

/**
 * Returns the receiver for which a hidden request is written, or undefined if the inside may show. From comes back in
 * later messages, so the trunk's translation replaces its host.
 */
export function hiddenReceiver<T extends Receiver>(
  receiver: T,
  request: SipRequest,
  tools: Tools,
): T | undefined {
  const { trunk, target, routeInterface } = receiver;
  const candidates = trunk === undefined ? possibleTrunks(request, target, tools) : [trunk];
  if (!candidates.some((it) => hidesTopology(it, tools))) return undefined;
  const sentBy = withPublicHost(receiver.sentBy, routeInterface.address);
  const { user, host } = nameIn(request.message, rangeOf(request.message, HeaderId.from));
  const shownUser = publicUser(user, tools);
  const from = {
    ...(shownUser !== user && { user: shownUser }),
    ...(isInside(host, tools) && { host: hostOf(routeInterface.address) }),
  };
  if (trunk === undefined || Object.keys(from).length === 0) return { ...receiver, sentBy };
  return { ...receiver, sentBy, trunk: { ...trunk, from: { ...from, ...trunk.from } } };
}

/** A host to which a carrier has redirected a call, or an address of several trunks, gets no other setting of a trunk. */
function possibleTrunks(
  request: SipRequest,
  target: Receiver['target'],
  { trunks }: Tools,
): readonly (Trunk | undefined)[] {
  if (trunks === undefined || trunks.all.length === 0 || target?.address === undefined) return [];
  if (target.isCarrier !== true) return [trunks.named(dialledTrunk(request) ?? trunkInTo(request))];
  const names = namesOf(target as SipTarget);
  const hasGateway = (trunk: Trunk): boolean =>
    trunks
      .healthOf(trunk)
      .some((it) => names.includes(it.gateway) || names.includes(it.address ?? ''));
  return [
    ...trunks.at(target.address),
    ...trunks.all.filter((it) => it.hideTopology === true && hasGateway(it)),
  ];
}

/** Returns the `bi` and `bo` parameters for our Via, if the responses to a request need them. */
export function borderParameters(
  request: SipRequest,
  receiver: Trunk | undefined,
  tools: Tools,
): string {
  if (tools.trunks?.hasBeenUsed !== true) return '';
  const isFiltered = receiver !== undefined && filtersResponses(receiver, 'incomingHeaders');
  const outgoing = isFiltered ? `;bo=${receiver.name}` : '';
  const trunk = request.isStandIn ? undefined : (request.trunk ?? trunkOfDialog(request, tools));
  if (trunk === undefined) return outgoing;
  if (trunk.hideTopology !== true && !filtersResponses(trunk, 'outgoingHeaders')) return outgoing;
  const { length } = routeValues(request.message, HeaderId.recordRoute);
  return `${outgoing};bi=${trunk.name}~${length}`;
}

/** Makes the last edit of a request for a {@link hiddenReceiver}. */
export function hiddenRequest(bytes: Buffer, { routeInterface }: Receiver, tools: Tools): Buffer {
  const { address: advertised, transport } = routeInterface;
  const sealed = withParsed(bytes, (it) => hidden(it, { advertised, transport }, 0, tools));
  const { datagramBytesMax } = pipelineLimits;
  if (transport !== 'UDP' || sealed.length <= datagramBytesMax) return sealed;
  // A long public name in From and Contact can outweigh what the seals save.
  const compact = withParsed(sealed, withCompactNames);
  return compact.length <= datagramBytesMax ? compact : sealed;
}

/**
 * Makes the last edit of a response.
 * @param bytes the response without our Via
 * @param received the response with our Via
 */
export function leavingResponse(
  bytes: Buffer,
  received: SipMessage,
  flow: FlowId,
  tools: Tools,
): Buffer {
  const { trunks, names } = tools;
  const mark = trunks?.hasBeenUsed === true ? markOf(received, 'bi') : undefined;
  const [name, count] = mark?.split('~') ?? [];
  const trunk = trunks?.named(name);
  if (trunk === undefined) return bytes;
  return withParsed(bytes, (whole) => {
    const response = withoutHeaders(whole, trunk, 'outgoingHeaders');
    if (!hidesTopology(trunk, tools)) return response.bytes;
    const listener = names.listeners.find((it) => it.flow === flow.split('-')[0]);
    return hidden(
      response,
      advertising(listener ?? names.listeners[0]!, trunk),
      Number(count) || 0,
      tools,
    );
  });
}

/** Makes the first edit of a message from a socket. */
export function arrivingMessage(
  received: SipMessage,
  { address }: Arrival,
  options: PipelineOptions,
): SipMessage {
  const { trunks } = options;
  if (trunks?.hasBeenUsed !== true) return received;
  const message = restored(received, options);
  if (message.isRequest) return message;
  // A carrier must not evade the removal by dropping the parameter.
  const [sole, other] = trunks.at(address);
  const trunk = trunks.named(markOf(message, 'bo')) ?? (other === undefined ? sole : undefined);
  return trunk === undefined ? message : withoutHeaders(message, trunk, 'incomingHeaders');
}

function markOf({ topVia }: SipMessage, name: string): string | undefined {
  return topVia?.parameters.includes(name) === true
    ? viaParameter(topVia.parameters, name)
    : undefined;
}

function hidden(
  message: SipMessage,
  address: PublicAddress,
  outsideRouteCount: number,
  tools: Tools,
): Buffer {
  const { stamper } = tools;
  const edits = new Edits(message);
  if (message.isRequest) hideVias(edits, message, stamper);
  hideRecordRoutes(edits, message, outsideRouteCount, address, stamper);
  if (!listsDestinations(message)) hideContacts(edits, message, address, tools);
  hideHosts(edits, message, address.advertised, tools);
  return edits.toBuffer();
}

/** The parser has ample room for our headers (`sipLimits`). If it still fails, nothing is sent rather than the inside. */
function withParsed(bytes: Buffer, change: (message: SipMessage) => Buffer): Buffer {
  const parsed = parseSipMessage(bytes);
  return parsed.ok ? change(parsed.message) : Buffer.alloc(0);
}
