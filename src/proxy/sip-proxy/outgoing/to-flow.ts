import {
  readRouteUri,
  readUri,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { ListenerNames, SipNames } from '../arrival.ts';
import { followsAnother } from '../classify.ts';
import { flowOf, withoutLocalAddress } from '../flows/client-address.ts';
import { farEndParameter, readFarEnd, scopeOfTo } from '../flows/far-end.ts';
import { isApplicationFlow, listenerOfConnection } from '../flows/flow-id.ts';
import { dialogTokenOf, type FlowToken } from '../flows/flow-token.ts';
import { isPlausibleContact, mayBeSprayer } from '../flows/hidden-client.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { readUnverified } from '../rewrite/return-path.ts';
import { rewriteOutgoing } from '../rewrite/rewrite.ts';
import { isForSips, schemeOf } from '../rewrite/route-uri.ts';
import { staysInside } from '../sender.ts';
import type { SipTarget } from '../sip-target.ts';
import { nameOf, soleDestination, type Destination } from '../transactions/index.ts';
import { dialogTargets, farEndOf } from './dialog-targets.ts';
import { destinationOf, hostPortOf, listenerFor, looseRoute, nextHopOf } from './next-hop.ts';
import {
  answersChallenges,
  attemptId,
  challengeStatuses,
  nextChallenges,
} from '../trunks/account/challenged-requests.ts';
import type { Challenges } from '../trunks/account/challenges.ts';
import { advertising } from '../trunks/advertised-names.ts';
import { isForeign } from '../trunks/trunk-dialogs.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { senderView, sentByOf, stampOf } from './leg.ts';
import type { Returnable } from './returnable-requests.ts';
import { sendOut, type Outgoing } from './to-target.ts';

/** The rejection of a request for a flow that no longer exists (RFC 5626 section 5.3). */
export const flowGone: Rejection = { status: 430, reason: 'Flow Failed', cause: 'flow-gone' };
const flowCutOff: Rejection = { ...flowGone, status: 480, reason: 'Temporarily Unavailable' };

/** Whether a request arrived on the given flow. A UDP client has the same flow at every peer. */
export function isFlowOf(
  { peer, flowText, target }: FlowToken,
  { message, arrival }: SipRequest,
  { names }: PipelineOptions,
): boolean {
  const { topVia } = message;
  const isHeldHere = peer === names.self || target !== undefined;
  if (!isHeldHere || topVia === undefined) return false;
  // Behind a sprayer, the same client reaches each peer at a different local address.
  return withoutLocalAddress(flowText) === withoutLocalAddress(flowOf(topVia, arrival));
}

/** Sends a request to the client whose flow one of our Routes names (RFC 5626 section 5.3). */
export function sendToFlow(
  request: SipRequest,
  token: FlowToken,
  options: PipelineOptions,
  outgoing: Outgoing,
  tried: readonly FlowToken[] = [],
): void {
  const final = writeForFlow(token, request, options);
  if (!sendFinal(token, final, options)) {
    const reject = (hasRedialled: boolean): void =>
      waitOrReject(request, token, options, outgoing, hasRedialled);
    if (!mayLeaveFlow(request, token)) return reject(false);
    // A connection at a peer that is only out of reach has not failed.
    const isClosed = options.presence.ofFlows(token.peer) === 'gone';
    if (isClosed && sendToSuccessor(request, [...tried, token], options, outgoing)) return;
    return sendOut(request, options, { ...outgoing, reject: () => reject(true) });
  }
  options.counters.count('sip_outgoing', 'flow');
  outgoing.transactions.track(request, flowDestination(request, token, options, outgoing));
  if (token.peer !== options.names.self && mayLeaveFlow(request, token))
    outgoing.returnable.keep({ request, token, tried });
  const receiver = token.target === undefined ? token.peer : hostPortOf(token.target);
  options.events.sent(request, receiver, trunkOf(request, options)?.name);
  if (request.sender !== undefined) copyToContact(request, token, final, options);
}

/** A request from outside the cluster is never sent to a host that it names. */
function mayLeaveFlow({ message, sender }: SipRequest, { transport }: FlowToken): boolean {
  return sender !== undefined && mayReconnect(message, transport);
}

/** Sends a request on the connection on which its receiver has registered again. Returns false if there is none. */
function sendToSuccessor(
  request: SipRequest,
  failed: readonly FlowToken[],
  options: PipelineOptions,
  outgoing: Outgoing,
): boolean {
  const token = outgoing.phoneFlows.successorOf(request.message, failed);
  if (token !== undefined) sendToFlow(request, token, options, outgoing, failed);
  return token !== undefined;
}

/** Sends a request whose connection has closed at another peer, as if it had closed at this one. */
export function resendReturned(
  { request, token, tried }: Returnable,
  options: PipelineOptions,
  outgoing: Outgoing,
): void {
  const { transactions, reject } = outgoing;
  // A transaction that answers a trunk's challenges would send the request to the closed connection again.
  const running = transactions.destinationOf(request);
  if (running?.pinnedFlow === token.text && !followsAnother(request.message))
    transactions.forget(nameOf(request.message));
  if (sendToSuccessor(request, [...tried, token], options, outgoing)) return;
  options.counters.count('sip_outgoing', 'redialled');
  sendOut(request, options, { ...outgoing, reject: () => reject(request, flowGone) });
}

/** @param challenges the challenges of a trunk that the attempt answers */
function flowDestination(
  request: SipRequest,
  token: FlowToken,
  options: PipelineOptions,
  outgoing: Outgoing,
  challenges?: Challenges,
): Destination {
  const id = challenges === undefined ? '' : attemptId('', challenges);
  const send = (own: SipRequest): void => {
    const { message } = own;
    if (sendFinal(token, writeForFlow(token, own, options, challenges), options)) return;
    if (followsAnother(message) || !mayReconnect(message, token.transport)) return;
    // The connection was lost after the first copy. Without its transaction, the request can take a new one.
    outgoing.transactions.forget(nameOf(message));
    sendToFlow({ ...own, attempt: '' }, token, options, outgoing);
  };
  const needsResend = watchWay(request, token, options);
  const sole = { ...soleDestination(token.transport !== 'UDP', send), needsResend };
  const trunk = trunkOf(request, options);
  if (!answersChallenges(request, trunk)) return sole;
  return {
    ...sole,
    ...{ id, isPinned: true, pinnedFlow: token.text, failoverStatuses: challengeStatuses },
    send: (own) => send({ ...own, attempt: id }),
    failOver: (stored, _cause, response) => {
      const next = response && nextChallenges(challenges, response, trunk, options);
      if (next === undefined) return false;
      const answering = flowDestination(stored, token, options, outgoing, next);
      outgoing.transactions.track(stored, answering);
      answering.send(stored);
      return true;
    },
  };
}

/**
 * Returns the `needsResend` of a request that nobody retransmits. It waits for a new way, because a paused peer may still
 * deliver the first copy. Other methods are not repeated, because a client could act on them twice (RFC 3261 timer J).
 */
function watchWay(
  { arrival, message }: SipRequest,
  { peer, transport }: FlowToken,
  { presence, names }: PipelineOptions,
): (() => boolean) | undefined {
  if (peer === names.self || [arrival.transport, transport].includes('UDP')) return undefined;
  if (!['INVITE', 'CANCEL', 'BYE', 'UPDATE'].includes(message.method)) return undefined;
  let way = presence.wayTo(peer);
  return () => {
    const former = way;
    way = presence.wayTo(peer);
    return way !== undefined && way !== former;
  };
}

/**
 * Handles a request that has no way to its flow. While the flow's peer may be alive, a 430 would make a registrar delete a good
 * binding, and a client would never learn that its call has ended. The request is therefore left to retransmissions, or gets 480
 * if it is new and the link has long been down. A CANCEL waits even for a peer that was declared dead, because no response
 * to it would end its sender's wait for the INVITE (RFC 3261 section 9.1).
 *
 * @param hasRedialled whether a new connection has failed. Each further one restarts the table's timers, so the table
 *   retransmits only while the flows are awaited.
 */
function waitOrReject(
  request: SipRequest,
  { peer }: FlowToken,
  { presence, names, counters }: PipelineOptions,
  { transactions, reject }: Outgoing,
  hasRedialled: boolean,
): void {
  const { message, arrival } = request;
  if (message.method !== 'CANCEL' || peer === names.self || hasRedialled) {
    const flows = presence.ofFlows(peer);
    if (flows === 'gone') return reject(request, flowGone);
    const isHopeless = message.toTag === undefined || (hasRedialled && arrival.transport !== 'UDP');
    if (flows === 'cut-off' && isHopeless) return reject(request, flowCutOff);
  }
  counters.count('sip_drops', 'instance-silent');
  // The failed connection must not attract the sender's retransmissions.
  if (hasRedialled && !followsAnother(message)) transactions.forget(nameOf(message));
  // With an unreliable destination, the table retransmits for a sender on a connection.
  const unreliable = soleDestination(false, () => undefined);
  if (arrival.transport !== 'UDP') transactions.track(request, unreliable);
}

function writeForFlow(
  token: FlowToken,
  request: SipRequest,
  options: PipelineOptions,
  challenges?: Challenges,
): Buffer {
  const { names } = options;
  const trunk = trunkOf(request, options);
  const { transport, target } = token;
  const own = listenerOfFlow(token, names);
  const listener = own && advertising(own, trunk);
  const address = listener?.advertised ?? names.publicAddress;
  // The client matches a CANCEL by the sent-by of our Via (RFC 3261 section 17.2.3), so every peer must write the same
  // one. Over UDP, the port also decides where the responses go.
  const advertised = addressInPath(request, token) ?? address;
  const sentBy =
    target === undefined
      ? advertised + farEndForReconnect(request, options)
      : sentByOf({ advertised, own: listener?.own ?? address }, transport, options);
  // If the request comes from outside the cluster, our Record-Route repeats its flow token unchanged. If it comes from
  // an application, our Record-Route gets a flow token that is valid for this dialog only.
  const isOutside = request.sender === undefined;
  const user = isOutside
    ? token.text
    : dialogTokenOf(token, request.message.callId, options.stamper);
  const routeInterface = { scheme: schemeOf(request), user, address, transport };
  const leg = {
    transport,
    sentBy,
    routeInterface,
    trunk,
    challenges,
    target: trunk && { trunk: trunk.name },
  };
  return rewriteOutgoing(
    request,
    stampOf(request, options.view()),
    senderView(request, options),
    leg,
    options,
  );
}

/** Returns the address at which a client has registered. It is the same at every peer, even without a public address. */
function addressInPath({ recognised }: SipRequest, token: FlowToken): string | undefined {
  const uris = token.isPath ? recognised.removed.map((route) => readRouteUri(route.text)) : [];
  return uris.find((uri) => uri?.user === token.text)?.hostPort;
}

/** Returns the trunk that a dialog remembers for the receiver of a request, whose settings then apply. */
function trunkOf(request: SipRequest, { trunks, stamper }: PipelineOptions): Trunk | undefined {
  if (trunks === undefined || trunks.all.length === 0) return undefined;
  const trunk = trunks.named(farEndOf(request, stamper)?.trunk);
  return trunk;
}

/**
 * Returns the `fe` parameter for the Via of a request on a connection. The peer that held the connection may have to
 * open a new one, and it receives the request without our Routes.
 */
function farEndForReconnect(request: SipRequest, { stamper }: PipelineOptions): string {
  const farEnd = farEndOf(request, stamper);
  const scope = scopeOfTo(request.message);
  return farEnd && scope ? farEndParameter(farEnd, scope, stamper) : '';
}

/** Sends a second copy of a request straight to a UDP client that a sprayer may hide (see `hidden-client.ts`). */
function copyToContact(
  request: SipRequest,
  { flow, target: source }: FlowToken,
  final: Buffer,
  options: PipelineOptions,
): void {
  const { names, ports, counters } = options;
  if (source === undefined || !mayBeSprayer(source.address, names)) return;
  const listener = withoutLocalAddress(flow);
  const hop = nextHopOf(request);
  if (hop === undefined || staysInside(hop, names, options.view())) return;
  const destination = destinationOf(hop, isForSips(request));
  if (destination === undefined) return;
  ports.resolve(destination, request.message.callId, (targets) => {
    const contact = targets.find(({ transport }) => transport === 'UDP');
    if (contact === undefined || !isPlausibleContact(source.address, contact.address)) return;
    if (request.isStandIn && isForeign(request, contact, options)) return;
    counters.count('sip_outgoing', 'copy-to-contact');
    // The request that was sent on the client's flow may still arrive, so a failure to send this second copy is no
    // reason to reject it.
    ports.send({ ...contact, listener }, final, () => undefined);
  });
}

/**
 * Sends a rewritten request through the peer that holds the client's flow. If that peer is gone and the flow uses UDP,
 * this peer sends the request itself. It cannot do so if the flow is a connection.
 */
function sendFinal(
  { peer, flow, target }: FlowToken,
  message: Buffer,
  { names, ports }: PipelineOptions,
): boolean {
  const isHere = peer === names.self;
  if (!isHere && ports.relayToFlow(peer, flow, target, message)) return true;
  return (isHere || target !== undefined) && ports.sendOnFlow(flow, target, message);
}

/**
 * Whether an in-dialog request may use a new connection when its flow's connection is gone. Servers close idle
 * connections and accept new ones; a WebSocket client cannot accept any (RFC 7118 section 5.2.4).
 */
export function mayReconnect({ toTag }: SipMessage, transport: string): boolean {
  return toTag !== undefined && (transport === 'TCP' || transport === 'TLS');
}

/** Returns the listener of a flow, or else a local listener with the same transport. */
export function listenerOfFlow(
  { flow, transport, target }: FlowToken,
  { listeners }: SipNames,
): ListenerNames | undefined {
  if (target !== undefined)
    return listenerFor({ ...target, listener: withoutLocalAddress(flow) }, { listeners });
  const name = listenerOfConnection(flow);
  return (
    listeners.find((each) => each.flow === name) ??
    listeners.find((each) => each.transport === transport)
  );
}

/**
 * Sends a rewritten request on a new connection, because the connection that it was meant for has closed. This is the
 * fallback for {@link resendReturned} if the ingress peer is out of reach or no longer has the original.
 * The request must come from an application: a request from outside the cluster is never sent to a host
 * that it names.
 *
 * @param bytes the request as it is sent, in which the Vias may be sealed
 * @param failed called once if no target is reachable
 * @returns false if the request may not be sent on a new connection
 */
export function sendOnNewConnection(
  message: SipMessage,
  bytes: Buffer,
  { ports, counters, stamper }: PipelineOptions,
  failed: () => void,
): boolean {
  const via = message.topVia;
  const isOfApplication = via !== undefined && isApplicationFlow(readUnverified(via).flow);
  if (!isOfApplication || !mayReconnect(message, via.transport)) return false;
  const requestUri = readUri(message.text.slice(message.uriStart, message.uriEnd));
  const destination = destinationOf(
    looseRoute(message) ?? requestUri,
    requestUri?.scheme === 'sips',
  );
  if (destination === undefined) return false;
  const sendToFirst = ([target, ...others]: readonly SipTarget[]): void => {
    if (target === undefined) return failed();
    counters.count('sip_outgoing', 'redialled');
    ports.send(target, bytes, () => sendToFirst(others));
  };
  // Only targets with the transport of the lost connection qualify, because our Via in the request already names that
  // transport.
  ports.resolve(destination, message.callId, (resolved) => {
    const scope = scopeOfTo(message);
    const farEnd = scope && readFarEnd(via.parameters, scope, stamper);
    const targets = farEnd ? dialogTargets(farEnd, destination, resolved) : resolved;
    sendToFirst(targets.filter(({ transport }) => transport === via.transport));
  });
  return true;
}
