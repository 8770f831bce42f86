import { admissionLimits, pipelineLimits } from './limits.ts';
import { isOptionalHttpServer } from '../../cluster/view/index.ts';
import type { RingMember } from '../../protocol/ring/index.ts';
import {
  buildResponse,
  Edits,
  parseSipMessage,
  readUri,
  type Rejection,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { isOwn, type Arrival, type SipNames } from './arrival.ts';
import { listeningPort } from './flows/client-address.ts';
import { isApplicationFlow } from './flows/flow-id.ts';
import type { PipelineOptions } from './ports.ts';
import { asReceived, type SipRequest } from './request.ts';
import { recordSource } from './rewrite/received-parameter.ts';
import { sha256Of16 } from '../../cluster/routing/sha256.ts';
import type { ResponseTarget } from './sip-target.ts';
import { ownTagPrefix, timedOut } from './own-response.ts';

/** The number of digest characters in the To tag. It is small, so that a short request gets a short response. */
const tagCharacters = 11;

/**
 * Builds a stateless response of the peer itself (RFC 3261 section 8.2.7). Every retransmission gets the same bytes.
 */
export function answerRequest(
  request: SipMessage,
  arrival: Arrival | undefined,
  rejection: Rejection,
): Buffer {
  return buildResponse(arrival === undefined ? request : withSource(request, arrival), {
    status: rejection.status,
    reason: rejection.reason,
    ...(rejection.status > 100 && { toTag: ownTag(request) }),
    ...(rejection.headers === undefined ? {} : { headers: rejection.headers }),
  });
}

/**
 * Sends a stateless response of the peer itself. An ACK gets none.
 *
 * @returns the reason if no response was sent
 */
export function sendOwnResponse(
  request: SipRequest,
  rejection: Rejection,
  { counters, events, ports }: PipelineOptions,
): string | undefined {
  const { message, arrival } = request;
  if (message.method === 'ACK') return `ack-${rejection.cause}`;
  counters.count('sip_refusals', rejection.cause);
  // Records and metrics show a timeout as the silence of the destination.
  if (rejection !== timedOut) events.rejected(request, rejection);
  const answer = answerTarget(asReceived(request), arrival, rejection);
  if (answer === undefined) return 'unanswerable';
  // A UDP source address may be forged, so the response may not be much larger than the request.
  const isUnverified = arrival.transport === 'UDP' && !isApplicationFlow(arrival.flow);
  if (isUnverified && isAmplifying(message.bytes.length, answer.response.bytes.length)) {
    events.withheld(request, 'amplification');
    return 'amplification';
  }
  ports.answer(arrival.flow, answer.target, answer.response);
  return undefined;
}

export function sendTrying(
  { message, arrival }: SipRequest,
  { counters, ports }: PipelineOptions,
): void {
  const answer = answerTarget(message, arrival, { status: 100, reason: 'Trying', cause: 'trying' });
  if (answer === undefined) return;
  counters.count('sip_transactions', 'own-trying');
  ports.answer(arrival.flow, answer.target, answer.response);
}

/**
 * Builds the response of {@link answerRequest} and finds its destination (RFC 3261 section 18.2.2, RFC 3581 section 4).
 *
 * @returns undefined if the request has no usable Via
 */
export function answerTarget(
  request: SipMessage,
  arrival: Arrival,
  rejection: Rejection,
): { readonly target: ResponseTarget; readonly response: SipMessage } | undefined {
  const parsed = parseSipMessage(answerRequest(request, arrival, rejection));
  const via = parsed.ok ? parsed.message.topVia : undefined;
  if (!parsed.ok || via === undefined) return undefined;
  const response = parsed.message;
  const { transport, address } = arrival;
  const port = transport === 'UDP' ? listeningPort(via, arrival) : (via.port ?? 5060);
  return { target: { message: response.bytes, transport, address, port }, response };
}

/**
 * Whether the peer's own response is too large for an unverified UDP source. An attacker who forges the source address
 * could otherwise turn small requests into a larger flood against a third party.
 */
export function isAmplifying(requestBytes: number, responseBytes: number): boolean {
  return responseBytes > requestBytes * admissionLimits.amplificationMax;
}

/**
 * Returns the peer's own response to an OPTIONS ping that addresses the cluster itself (RFC 3261 section 11.2).
 *
 * @returns undefined for any other request
 */
export function answerOptions(
  request: SipRequest,
  options: PipelineOptions,
): Rejection | undefined {
  const { message, sender } = request;
  if (message.method !== 'OPTIONS' || !isForPeer(request, options.names)) return undefined;
  return readiness(sender, options);
}

/**
 * Returns the peer's own response to an OPTIONS with `Max-Forwards: 0`, regardless of its Request-URI (RFC 3261 section
 * 11). PBXs monitor their trunks in this way.
 *
 * @returns undefined for other methods and for an in-dialog OPTIONS
 */
export function answerLastHop(
  { message, sender }: SipRequest,
  options: PipelineOptions,
): Rejection | undefined {
  if (message.method !== 'OPTIONS' || message.toTag !== undefined) return undefined;
  return readiness(sender, options);
}

/**
 * Answers 200 if a new call that enters at this peer can be served, and 503 otherwise. The cluster's own servers always
 * get 200, because the peer remains their outbound proxy for as long as it runs.
 */
function readiness(sender: string | undefined, options: PipelineOptions): Rejection {
  const { instances, ring } = options.view();
  const isUnready = options.peer.isUnready();
  const takesCalls = ({ name }: RingMember): boolean =>
    !isOptionalHttpServer(options.view(), name) &&
    (instances.get(name)?.health === undefined || options.peer.acceptsCalls(name));
  const isReady = !isUnready && ring.members.some(takesCalls);
  if (isReady || sender !== undefined) {
    return { status: 200, reason: 'OK', cause: 'options' };
  }
  return {
    status: 503,
    reason: 'Service Unavailable',
    cause: 'options-not-ready',
    headers: [['Retry-After', String(pipelineLimits.retryAfterSeconds)]],
  };
}

/** Whether an out-of-dialog request addresses the cluster itself, with no user part and no further Route. */
function isForPeer({ message, recognised }: SipRequest, names: SipNames): boolean {
  const { nextRoute, appendedRoute, requestUri, stamp } = recognised;
  const goesOn = nextRoute !== undefined || appendedRoute !== undefined || stamp !== undefined;
  if (goesOn || message.toTag !== undefined) return false;
  const text = requestUri ?? message.text.slice(message.uriStart, message.uriEnd);
  const uri = text.includes('@') ? undefined : readUri(text);
  return uri !== undefined && isOwn(names, uri);
}

/** Whether an ACK acknowledges a response built by {@link answerRequest}. Such an ACK is not forwarded. */
export function acknowledgesOwnAnswer(ack: SipMessage): boolean {
  const { toTag } = ack;
  return toTag?.startsWith(ownTagPrefix) === true && toTag === ownTag(ack);
}

function ownTag(request: SipMessage): string {
  return ownTagPrefix + sha256Of16(request.callId).slice(0, tagCharacters);
}

/** Returns a request with its source in the top Via. */
export function withSource(request: SipMessage, arrival: Arrival): SipMessage {
  const via = request.topVia;
  if (via === undefined) return request;
  const edits = new Edits(request);
  recordSource(edits, via, arrival);
  const withReceived = parseSipMessage(edits.toBuffer());
  // A header at its size limit has no room for `received`. The response can still be sent on the request's flow.
  return withReceived.ok ? withReceived.message : request;
}
