import { noDigest } from '../../../base/key-digest.ts';
import { decimal, Edits, HeaderId, type SipMessage } from '../../../protocol/sip/index.ts';
import type { InstanceView } from '../../../cluster/view/index.ts';
import type { SipTransport } from '../arrival.ts';
import { branchOf } from './branch.ts';
import { callingServerText } from './calling-server.ts';
import { answeredAt, usableVia } from '../flows/client-address.ts';
import { farEndParameterIn } from '../flows/far-end.ts';
import { registeredContacts } from '../flows/registered-contact.ts';
import { editRouting } from './edit-routing.ts';
import { innerInterface, routeValue, type RouteInterface } from './route-uri.ts';
import { callDigest, digestOf } from '../../../cluster/routing/routing-key.ts';
import { anchorParameterIn } from '../media/anchor.ts';
import { moduleFlow, sessionKeyOf } from '../module-flow.ts';
import { recordSource } from './received-parameter.ts';
import type { LaterRoute } from '../recognise.ts';
import { routeBack, routeOut, type RecordTools } from './record-route.ts';
import type { OutsideReceiver, Readdress, SipRequest } from '../request.ts';
import { stampParameters, type Stamp } from '../../../cluster/routing/stamp.ts';
import { shortReturnPath, returnPathParameters } from './return-path.ts';
import { sourceParameter } from './source-parameter.ts';
import type { SipTarget } from '../sip-target.ts';
import { translationParameterIn } from '../trunks/translation/parameters.ts';
import { tagOfDigest } from '../../../protocol/ring/index.ts';
import { digestAt } from '../../../cluster/routing/instance-pool.ts';
import { borderParameters, hiddenRequest } from '../trunks/border/border.ts';
import { timedTrunkOf } from '../trunks/limits/timed-trunk.ts';
import { hiddenReceiver } from '../trunks/border/receiver.ts';

/** The Max-Forwards value for a request that has none (RFC 3261 section 16.6 step 3). */
const maxForwardsDefault = 70;

/**
 * Builds the bytes that one instance receives, following RFC 3261 section 16.6. It records the source in the client's
 * Via, decrements Max-Forwards, removes our Routes, adds a stamped Record-Route or Path, and puts our Via on top.
 *
 * The ingress peer does all rewriting; a peer that relays the request does not change it. The result depends only on
 * the message and the instance, so a retransmission through another peer differs only in the peer and flow that it
 * names.
 */
export function rewriteRequest(
  request: SipRequest,
  stamp: Stamp,
  instance: InstanceView,
  tools: RecordTools,
): Buffer {
  const { sipTransport: transport } = instance;
  const home = homeStamp(request, tools) ?? stamp;
  const recorded = routeBack(request, stamp, home, instance, tools);
  const changes = [
    request.readdress,
    laterRouteChange(request.recognised.laterRoute, instance, tools),
  ];
  const source = instance.applications.length === 0 ? sourceParameter(request) : '';
  const leg = { transport, sentBy: sentByOf(instance), source };
  return rewrite(request, home, leg, recorded, tools, changes);
}

/**
 * Returns the sent-by address of our Via. If several peers share that address, `rport` is added, so that UDP responses
 * return to the peer that sent the request (RFC 3581). Over TCP it is omitted, because after a connection has closed,
 * Kamailio would connect to its source port instead of the port in the Via. Over TLS, `alias` invites the server
 * to send its own requests on the same connection (RFC 5923 section 5).
 */
function sentByOf({ sipTransport, sipInternal, sentBy }: InstanceView): string {
  if (sipTransport === 'TLS') return `${sentBy ?? sipInternal};alias`;
  if (sentBy === undefined) return sipInternal;
  return sipTransport === 'UDP' ? `${sentBy};rport` : sentBy;
}

/**
 * Rewrites the cluster's Route that follows the application's Route, so that the application forwards the request to
 * its own peer.
 */
function laterRouteChange(
  laterRoute: LaterRoute | undefined,
  instance: InstanceView,
  { config }: RecordTools,
): Readdress | undefined {
  const routeInterface = innerInterface(instance, laterRoute?.uri.user ?? '', config);
  if (laterRoute === undefined || routeInterface === undefined) return undefined;
  const { value, uri } = laterRoute;
  if (uri.hostPort === routeInterface.address) return undefined;
  const { bekey = noDigest, beroute = '', besig } = uri;
  const stamp = besig === undefined ? '' : stampParameters({ bekey, beroute }, besig);
  const kept =
    farEndParameterIn(uri.parameters) +
    anchorParameterIn(uri.parameters) +
    translationParameterIn(uri.parameters);
  const text = routeValue(routeInterface, stamp + kept);
  return { start: value.start, end: value.end, text };
}

/**
 * Returns the stamp of the sending instance for a request between two applications. The stamp routes the callee's
 * in-dialog requests. It also routes the responses if the sender's peer fails.
 */
function homeStamp(request: SipRequest, { view }: RecordTools): Stamp | undefined {
  const { message, sender } = request;
  if (sender === undefined) return undefined;
  const bekey =
    sessionKeyOf(request) ?? digestAt(view(), sender, callDigest(digestOf(message.callId), view()));
  return { bekey, beroute: sender };
}

/** The hop on which a request reaches an instance. */
interface InstanceLeg extends Pick<OutgoingLeg, 'transport' | 'sentBy'> {
  /** The Via parameter that gives an embedded module the request's source, or an empty string. */
  readonly source: string;
}

/** The hop on which a request leaves the cluster. */
export interface OutgoingLeg extends OutsideReceiver {
  readonly transport: SipTransport;
  /** The `host:port` in our Via, followed by `;rport` if the response must go to the datagram's source. */
  readonly sentBy: string;
  /** The cluster's interface towards the receiver, with the receiver's flow token if there is one. */
  readonly routeInterface: RouteInterface;
  /** The resolved next hop. A request on a client's flow has only the trunk, if any. */
  readonly target?: Partial<SipTarget> | undefined;
}

/**
 * Builds the bytes of a request that leaves the cluster.
 *
 * @param instance the instance whose application sent it; undefined if the sender is outside the cluster too
 */
export function rewriteOutgoing(
  request: SipRequest,
  stamp: Stamp,
  instance: InstanceView | undefined,
  leg: OutgoingLeg,
  tools: RecordTools,
): Buffer {
  const hidden = hiddenReceiver(leg, request, tools);
  const border =
    hidden?.border ??
    (leg.target?.address === undefined ? undefined : timedTrunkOf(request, tools));
  const recorded = routeOut(request, stamp, instance, { ...leg, border }, tools);
  const contacts = registeredContacts(request, instance, leg.routeInterface, tools);
  const bytes = rewrite(request, stamp, hidden ?? leg, recorded, tools, contacts);
  return hidden === undefined ? bytes : hiddenRequest(bytes, hidden, tools);
}

/** Applies the edits that incoming and outgoing requests share. */
function rewrite(
  request: SipRequest,
  stamp: Stamp,
  leg: OutgoingLeg | InstanceLeg,
  recorded: string,
  tools: RecordTools,
  changes: readonly (Readdress | undefined)[],
): Buffer {
  const { message, arrival, recognised } = request;
  const { transport, sentBy } = leg;
  const outside = 'source' in leg ? undefined : leg;
  const source = 'source' in leg ? leg.source : '';
  const via = usableVia(message);
  const edits = new Edits(message);
  const branch = branchOf(message) + request.attempt;
  const back = returnPath(request, stamp, tools) + borderParameters(request, outside?.trunk, tools);
  edits.insert(
    message.headersStart,
    `Via: SIP/2.0/${transport} ${sentBy};branch=${branch}${source}${back}\r\n${recorded}`,
  );
  editRouting(edits, message, recognised);
  for (const change of changes) {
    if (change !== undefined) edits.replace(change.start, change.end, change.text);
  }
  recordSource(edits, via, arrival);
  for (const edit of request.editors) edit(edits, request, outside);
  countHop(edits, message);
  if (transport !== 'UDP') stateLength(edits, message);
  const edited = edits.toBuffer();
  const bytes = request.media?.finish(edited, message) ?? edited;
  return request.translation?.finish(bytes, request, outside) ?? bytes;
}

/**
 * Builds the return path parameters of our Via. For an application's request they include a stamp, so that the
 * responses can fail over. For a UDP client's request they include the address to respond to.
 */
function returnPath(request: SipRequest, stamp: Stamp, tools: RecordTools): string {
  const { message, arrival, sender } = request;
  const { names, stamper, config } = tools;
  // If our Via names the sprayer, the response may reach any peer, even one that was downgraded while the call rang.
  // Only the long form of the return path is readable by all releases.
  const isForAnyPeer = config.sip.useIpLoadBalancerAddressInViaHeaders && sender !== undefined;
  const isShort = !isForAnyPeer;
  const write = isShort ? shortReturnPath : returnPathParameters;
  const back = {
    ingressPeer: names.self,
    flow: arrival.flow,
    stamp: returnStamp(request, stamp, isShort, tools),
  };
  return write(back, message.callId, stamper);
}

/** Returns the part of the return path that identifies the sender of a request. */
function returnStamp(
  { message, arrival, sender }: SipRequest,
  stamp: Stamp,
  isShort: boolean,
  { names, stamper }: RecordTools,
): Stamp {
  const via = usableVia(message);
  if (sender === undefined) return { bekey: noDigest, beroute: answeredAt(via, arrival) };
  // The stamp of an embedded module carries the routing key of its session.
  if (arrival.flow === moduleFlow) return stamper.concealed(stamp);
  // Outside a dialog the Via can omit the routing key, because it can be derived from the Call-ID. Its pool cannot be derived once the sender is gone.
  const isKeyImplied = isShort && message.toTag === undefined && tagOfDigest(stamp.bekey) === '';
  const instance = sender === names.self ? '' : stamper.opaqueNames.conceal(sender);
  const beroute = callingServerText(instance, via, arrival);
  return { bekey: isKeyImplied ? noDigest : stamp.bekey, beroute };
}

/**
 * Adds a missing Content-Length, which is mandatory on a stream (RFC 3261 section 20.14). Without it the receiver would
 * parse the body as the next message, so a client could smuggle a request.
 */
export function stateLength(edits: Edits, message: SipMessage): void {
  if (message.line(HeaderId.contentLength) >= 0) return;
  edits.insert(message.bodyStart - 2, `Content-Length: ${message.body.length}\r\n`);
}

function countHop(edits: Edits, message: SipMessage): void {
  const line = message.line(HeaderId.maxForwards);
  if (line < 0) {
    edits.insert(message.headersStart, `Max-Forwards: ${maxForwardsDefault}\r\n`);
    return;
  }
  const hops = decimal(message.latin1(line), 10);
  edits.replace(message.valueStart(line), message.valueEnd(line), String(hops - 1));
}
