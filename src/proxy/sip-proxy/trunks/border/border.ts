import {
  Edits,
  HeaderId,
  parseSipMessage,
  routeValues,
  viaParameter,
  withCompactNames,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { Arrival } from '../../arrival.ts';
import type { FlowId } from '../../flows/flow-id.ts';
import { pipelineLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import { advertising } from '../advertised-names.ts';
import { senderFarEnd } from '../trunk-dialogs.ts';
import { withoutHeaders } from '../trunk-headers.ts';
import { filtersResponses, type Trunk } from '../trunks.ts';
import type { PublicAddress } from '../translation/advertised-contact.ts';
import { hideContacts, hideRecordRoutes, hideVias } from './hide.ts';
import { hideHosts, listsDestinations } from './inside-hosts.ts';
import { hidesTopology, type BorderTools, type HiddenReceiver } from './receiver.ts';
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

/** Returns the `bi` and `bo` parameters for our Via, if the responses to a request need them. */
export function borderParameters(
  request: SipRequest,
  receiver: Trunk | undefined,
  tools: BorderTools,
): string {
  if (tools.trunks?.hasBorder !== true) return '';
  const isFiltered = receiver !== undefined && filtersResponses(receiver, 'incomingHeaders');
  const outgoing = isFiltered ? `;bo=${receiver.name}` : '';
  const trunk = sendingTrunk(request, tools);
  if (trunk === undefined) return outgoing;
  if (trunk.hideTopology !== true && !filtersResponses(trunk, 'outgoingHeaders')) return outgoing;
  const { length } = routeValues(request.message, HeaderId.recordRoute);
  return `${outgoing};bi=${trunk.name}~${length}`;
}

/** A carrier may send in-dialog requests from a machine that it has not listed. */
function sendingTrunk(request: SipRequest, { trunks, stamper }: BorderTools): Trunk | undefined {
  if (request.isStandIn) return undefined;
  if (request.trunk !== undefined) return request.trunk;
  const farEnd = senderFarEnd(request, stamper);
  return trunks?.named(farEnd?.trunk ?? farEnd?.border);
}

/** Makes the last edit of a request. */
export function hiddenRequest(
  bytes: Buffer,
  { routeInterface, border }: HiddenReceiver,
  tools: BorderTools,
): Buffer {
  const { address: advertised, transport } = routeInterface;
  const sealed = withParsed(bytes, (it) => hidden(it, { advertised, transport }, 0, border, tools));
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
  tools: BorderTools,
): Buffer {
  const { trunks, names } = tools;
  const mark = trunks?.hasBorder === true ? markOf(received, 'bi') : undefined;
  const [name, count] = mark?.split('~') ?? [];
  const trunk = trunks?.named(name);
  if (trunk === undefined) return bytes;
  return withParsed(bytes, (whole) => {
    const response = withoutHeaders(whole, trunk, 'outgoingHeaders');
    if (!hidesTopology(trunk)) return response.bytes;
    const listener = names.listeners.find((it) => it.flow === flow.split('-')[0]);
    return hidden(
      response,
      advertising(listener ?? names.listeners[0]!, trunk),
      Number(count) || 0,
      trunk,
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
  if (message.isRequest || !trunks.hasBorder) return message;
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
  trunk: Trunk,
  tools: BorderTools,
): Buffer {
  const { stamper } = tools;
  const edits = new Edits(message);
  if (message.isRequest) hideVias(edits, message, stamper);
  hideRecordRoutes(edits, message, outsideRouteCount, address, stamper);
  if (!listsDestinations(message)) hideContacts(edits, message, address, tools);
  hideHosts(edits, message, address, trunk, tools);
  return edits.toBuffer();
}

/** The parser has ample room for our headers (`sipLimits`). If it still fails, nothing is sent rather than the inside. */
function withParsed(bytes: Buffer, change: (message: SipMessage) => Buffer): Buffer {
  const parsed = parseSipMessage(bytes);
  return parsed.ok ? change(parsed.message) : Buffer.alloc(0);
}
