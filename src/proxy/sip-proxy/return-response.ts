import {
  Edits,
  HeaderId,
  isBadResponse,
  parameterTexts,
  type SipMessage,
  type Via,
} from '../../protocol/sip/index.ts';
import { readAnsweredAt } from './flows/client-address.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import type { PipelineOptions } from './ports.ts';
import { unwantedBranch } from './rewrite/branch.ts';
import { withoutRetryAfter } from './rewrite/retry-after.ts';
import { stateLength } from './rewrite/rewrite.ts';
import type { Stamp } from '../../cluster/routing/stamp.ts';
import { readUnverified, readReturnPath, type ReturnPath } from './rewrite/return-path.ts';
import type { Transactions } from './transactions/index.ts';
import { isChallengeForPeer } from './trunks/account/challenged-requests.ts';
import { isApplicationFlow, isWebSocketFlow } from './flows/flow-id.ts';
import { readCallingServer } from './rewrite/calling-server.ts';
import { locateFailover, successorsOf } from '../../cluster/routing/locate.ts';
import type { InstanceView } from '../../cluster/view/index.ts';
import { leavingResponse } from './trunks/border/border.ts';

/**
 * Forwards a response along the return path in our Via: to the peer that holds the flow, or out on the flow. The
 * response leaves the cluster only if this cluster signed that Via, regardless of its source (RFC 3261 section 16.11).
 *
 * @param transactions see the responses of other peers' requests, because this peer may have forwarded a copy
 * @param isFromApplication whether an application that this peer serves has sent the response
 * @returns the reason if the response was dropped
 */
export function returnResponse(
  response: SipMessage,
  options: PipelineOptions,
  transactions?: Transactions,
  isFromApplication = false,
): string | undefined {
  const message = withoutRetryAfter(response);
  const peer = isFromApplication ? verifyingPeer(message, options, transactions) : undefined;
  if (peer !== undefined && relay(peer, message.bytes, options)) return undefined;
  if (isBadResponse(message)) return 'bad-response';
  const path = readReturnPath(message, options.stamper);
  if (path === undefined) return passUnread(message, options) ? undefined : 'response-not-ours';
  if (path.ingressPeer === options.names.self) return leave(message, path, options, transactions);
  const relayed = isFromApplication ? message : response;
  const isRelayed = peer === undefined && relayVerified(relayed, path, options);
  return returnForOtherPeer(message, isRelayed ? undefined : path, options, transactions);
}

/**
 * Returns the other peer to which an application's response can be relayed unchecked. The ingress peer validates and
 * verifies every response, so this peer needs to do that only if the response may change its own state or bytes.
 */
function verifyingPeer(
  message: SipMessage,
  { names }: PipelineOptions,
  transactions: Transactions | undefined,
): string | undefined {
  const peer = message.topVia === undefined ? '' : readUnverified(message.topVia).ingressPeer;
  if (peer === '' || peer === names.self) {
    return undefined;
  }
  return transactions?.ofResponse(message) === undefined ? peer : undefined;
}

/** Sends a response to the sender of its request, after a media engine has seen its SDP. */
function leave(
  message: SipMessage,
  path: ReturnPath,
  options: PipelineOptions,
  transactions: Transactions | undefined,
): string | undefined {
  const { cseqMethod, status, secondVia } = message;
  if (cseqMethod === 'INVITE' && secondVia !== undefined) {
    const mayBeLost = status >= 300 && secondVia.transport === 'UDP';
    const repeat = mayBeLost ? () => leave(message, path, options, undefined) : undefined;
    transactions?.responseAccepted(message, repeat);
  }
  if (options.media === undefined) return popAndSend(message, path, options, transactions);
  options.media.response(message, (anchored) => {
    const reason = popAndSend(anchored, path, options, transactions);
    if (reason !== undefined) options.counters.count('sip_drops', reason);
  });
  return undefined;
}

function popAndSend(
  message: SipMessage,
  path: ReturnPath,
  options: PipelineOptions,
  transactions: Transactions | undefined,
): string | undefined {
  const popped = popOwnVia(message);
  if (popped === undefined) return 'response-without-via';
  if (path.ingressPeer !== options.names.self) {
    const reason = answerForLostPeer(popped, path, options);
    // A media engine may have rewritten the body, which it must not see again.
    if (reason !== undefined && message.body.length === 0)
      options.ports.keepResponse(path.ingressPeer, message.bytes);
    return reason;
  }
  transactions?.responseSent(popped.next, message);
  answerHere(popped, path, options);
  return undefined;
}

/** @param lost the return path if the response could not be relayed to its ingress peer */
function returnForOtherPeer(
  message: SipMessage,
  lost: ReturnPath | undefined,
  options: PipelineOptions,
  transactions: Transactions | undefined,
): string | undefined {
  // A paused peer has lost its links, but the ingress peer may be alive and have moved the call.
  if (lost && isRepeatedFailure(message) && options.peer.isResuming()) return 'stood-still';
  const fate = transactions?.responseOfOtherPeer(message, lost === undefined);
  if (fate === 'handled' || lost === undefined) return undefined;
  const reason = fate ?? reasonToWithhold(message);
  if (reason === undefined) return leave(message, lost, options, transactions);
  if (mayArriveLate(message, options)) options.ports.keepResponse(lost.ingressPeer, message.bytes);
  return reason;
}

/**
 * While the ingress peer pauses, a UDP sender may make or cancel a further attempt through another peer, and only a 487
 * causes none. That cannot happen if it is this peer that has paused.
 */
function mayArriveLate({ status, secondVia }: SipMessage, { peer }: PipelineOptions): boolean {
  return status === 487 || secondVia?.transport !== 'UDP' || peer.isCatchingUp();
}

function reasonToWithhold(message: SipMessage): string | undefined {
  if (isChallengeForPeer(message)) return 'unanswered-challenge';
  return isOfUnwantedDialog(message) ? 'abandoned-attempt' : undefined;
}

/** The sender of the INVITE has seen neither such a dialog nor the BYE with which a peer ends it. */
function isOfUnwantedDialog({ secondVia }: SipMessage): boolean {
  return secondVia?.branch?.startsWith(unwantedBranch) === true;
}

/** Over UDP, the failure of an INVITE is retransmitted until its ACK arrives (RFC 3261 section 17.2.1). */
function isRepeatedFailure({ status, cseqMethod, topVia }: SipMessage): boolean {
  return status >= 300 && cseqMethod === 'INVITE' && topVia?.transport === 'UDP';
}

/** Forwards the response to a request that entered the cluster at this peer. */
function answerHere(popped: Popped, path: ReturnPath, options: PipelineOptions): void {
  const { counters, events } = options;
  counters.count('sip_responses', 'answered');
  events.responded(popped.response, popped.next, path.flow, leadsToServer(path));
  if (!failsOver(popped, path, options)) answerClient(path, popped, options);
}

/**
 * Relays a response unverified to its ingress peer, if that peer signs with a stamp key that this peer lacks. Only the
 * ingress peer can then verify the Via. Without this, no request that entered at that peer would get a response.
 */
function passUnread(message: SipMessage, options: PipelineOptions): boolean {
  const peer = message.topVia && readUnverified(message.topVia).ingressPeer;
  if (peer === undefined || !options.peer.signsWithOtherKey(peer)) return false;
  return relay(peer, message.bytes, options);
}

function relayVerified(message: SipMessage, path: ReturnPath, options: PipelineOptions): boolean {
  const bytes = message.bytes;
  return relay(path.ingressPeer, bytes, options);
}

function relay(peer: string, bytes: Buffer, { ports, counters }: PipelineOptions): boolean {
  const isRelayed = ports.relayResponse(peer, bytes);
  if (isRelayed) counters.count('sip_responses', 'relayed');
  return isRelayed;
}

/**
 * Forwards a response whose ingress peer is gone. Any peer can send it to a UDP client, or on a new connection to a TCP
 * or TLS client (RFC 3261 section 18.2.2). A WebSocket client accepts no connections. A response for an application goes
 * to that application or to its failover target.
 */
function answerForLostPeer(
  popped: Popped,
  path: ReturnPath,
  options: PipelineOptions,
): string | undefined {
  const { counters } = options;
  const view = options.view();
  options.events.responded(popped.response, popped.next, path.flow, leadsToServer(path));
  const sentBy = popped.next.sentBy.toLowerCase();
  // A phone behind NAT may have the same private address as an application.
  const isClient = readAnsweredAt(path.stamp.beroute, popped.next) !== undefined;
  const isForApplication =
    leadsToServer(path) ||
    (!isClient && (view.applications.has(sentBy) || view.departed.has(sentBy)));
  if (isForApplication) {
    const isTaken = giveToApplication(popped, senderStamp(path, popped.response), options);
    return isTaken ? undefined : 'application-lost';
  }
  if (isWebSocketFlow(path.flow)) return 'flow-lost';
  counters.count('sip_responses', 'answered-for-lost-peer');
  answerClient(path, popped, options);
  return undefined;
}

/**
 * Returns the stamp of the instance that sent the request. The Via of an out-of-dialog request omits what can be derived
 * from the ingress peer and the Call-ID.
 */
function senderStamp({ stamp, ingressPeer }: ReturnPath, { callId }: SipMessage): Stamp {
  const beroute = readCallingServer(stamp.beroute, ingressPeer)?.instance ?? stamp.beroute;
  return { beroute: beroute || ingressPeer, bekey: stamp.bekey || digestOf(callId) };
}

/**
 * Delivers a response to the failover target if the SIP server that sent the request through this peer has died since.
 *
 * @returns false if the server lives, or if no other instance accepts the response
 */
function failsOver(popped: Popped, path: ReturnPath, options: PipelineOptions): boolean {
  const server = readCallingServer(path.stamp.beroute, path.ingressPeer);
  if (server === undefined || !isServerGone(server.instance, options)) return false;
  return giveToFailoverTarget(popped, senderStamp(path, popped.response), options);
}

function leadsToServer({ flow, stamp, ingressPeer }: ReturnPath): boolean {
  return isApplicationFlow(flow) || readCallingServer(stamp.beroute, ingressPeer) !== undefined;
}

function isServerGone(name: string, { view, peer }: PipelineOptions): boolean {
  const instance = view().instances.get(name);
  if (instance === undefined) return true;
  // The health in the view also covers the instance's HTTP server, whose failure does not end the calls.
  return instance.health === 'gone' && instance.applications.length > 0 && !peer.acceptsCalls(name);
}

/** Delivers a response to the instance that sent the request or, if that fails, to its failover target. */
function giveToApplication(popped: Popped, stamp: Stamp, options: PipelineOptions): boolean {
  const { counters, ports } = options;
  const { beroute } = stamp;
  if (
    isServerGone(beroute, options) ||
    !ports.deliverResponse(beroute, edited(popped), popped.response)
  ) {
    return giveToFailoverTarget(popped, stamp, options);
  }
  counters.count('sip_responses', 'answered-for-lost-peer');
  return true;
}

/** Delivers a response to the instance that will also get the callee's later requests, or else to a ring successor. */
function giveToFailoverTarget(popped: Popped, stamp: Stamp, options: PipelineOptions): boolean {
  const { counters, ports } = options;
  const view = options.view();
  const located = locateFailover(stamp, view, false);
  return [located.instance ?? '', ...successorsOf(located, view)].some((name) => {
    const instance = view.instances.get(name);
    if (instance === undefined || name === stamp.beroute) return false;
    if (!ports.deliverResponse(name, renamed(popped, instance), popped.response, true))
      return false;
    counters.count('sip_responses', 'failed-over');
    return true;
  });
}

/** A response with the edit that removes our Via. */
interface Popped {
  readonly response: SipMessage;
  /** The byte range of our Via. */
  readonly removal: { readonly start: number; readonly end: number };
  /** The Via below ours, which becomes the top one. */
  readonly next: Via;
}

/** @returns undefined if there is no well-formed Via below ours, so that the response cannot be forwarded */
function popOwnVia(response: SipMessage): Popped | undefined {
  const { topVia: own, secondVia: next } = response;
  if (own === undefined || next === undefined) return undefined;
  const line = response.line(HeaderId.via);
  const removal =
    next.start < response.valueEnd(line)
      ? { start: own.start, end: next.start }
      : { start: response.lineStart(line), end: response.lineEnd(line) };
  return { response, removal, next };
}

/**
 * Sends a response to the sender of the request. The address of a UDP client or of a SIP server comes from our signed
 * Via, because some responders overwrite `received` and `rport`. Otherwise the sender's own Via is used
 * (RFC 3261 section 18.2.2, RFC 3581). `maddr` is ignored, because it would let the sender direct responses to a third
 * party.
 */
function answerClient(
  { flow, stamp, ingressPeer }: ReturnPath,
  popped: Popped,
  options: PipelineOptions,
): void {
  const { next, response } = popped;
  const answeredAt = readCallingServer(stamp.beroute, ingressPeer)?.answeredAt ?? stamp.beroute;
  const { address, port } = readAnsweredAt(answeredAt, next) ?? {
    address: (next.received ?? next.host).replace(/^\[|\]$/g, ''),
    port: portOf(next),
  };
  const { transport } = next;
  const message = leavingResponse(edited(popped), response, flow, options);
  const target = { message, transport, address, port };
  // A carrier's certificate contains the host name in its Via rather than its IP address.
  const hasName = transport === 'TLS' && /\.[a-z][^.:]*$/i.test(next.host);
  options.ports.answer(flow, hasName ? { ...target, serverName: next.host } : target, response);
}

function edited(
  { response, next, removal }: Popped,
  via?: string,
  transport: string = next.transport,
): Buffer {
  const edits = new Edits(response);
  edits.remove(removal.start, removal.end);
  if (via !== undefined) edits.replace(next.start, next.end, via);
  if (isStream(transport)) stateLength(edits, response);
  return edits.toBuffer();
}

/**
 * Rewrites a response for a failover target. The next Via must name that server, which would otherwise discard the
 * response (RFC 3261 section 18.1.2).
 */
function renamed(popped: Popped, { applications: [sentBy], sipTransport }: InstanceView): Buffer {
  if (sentBy === undefined) return edited(popped);
  const { next } = popped;
  const kept = parameterTexts(next.parameters)
    .filter((parameter) => !/^\s*(received|rport)\s*(=|$)/i.test(parameter))
    .join(';');
  return edited(popped, `SIP/2.0/${sipTransport} ${sentBy}${kept}`, sipTransport);
}

/**
 * Returns the response port. `rport` applies only to UDP (RFC 3581 section 4); a new connection uses the sent-by port.
 */
function portOf(via: Via): number {
  const rport = isStream(via.transport) ? 0 : Number(via.rport);
  return rport > 0 && rport <= 65_535 ? rport : (via.port ?? defaultPort(via.transport));
}

function isStream(transport: string): boolean {
  return transport !== 'UDP';
}

function defaultPort(transport: string): number {
  return transport === 'TLS' || transport === 'WSS' ? 5061 : 5060;
}
