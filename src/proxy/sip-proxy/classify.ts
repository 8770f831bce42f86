import type { Stamper } from '../../cluster/routing/stamp.ts';
import {
  isAnswerable,
  validateRequest,
  type Rejection,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { pipelineLimits } from './limits.ts';
import { acknowledgesOwnAnswer, answerLastHop, answerOptions } from './local-response.ts';
import { isOwn } from './arrival.ts';
import { looseRoute } from './outgoing/next-hop.ts';
import type { PipelineOptions } from './ports.ts';
import { recognise } from './recognise.ts';
import type { SipRequest } from './request.ts';
import { readReturnPath } from './rewrite/return-path.ts';
import type { SipStage, Verdict } from './stage.ts';
import { ownBranch } from '../../cluster/routing/own-branch.ts';

const badStamp: Rejection = { status: 403, reason: 'Forbidden', cause: 'stamp' };
const badToken: Rejection = { status: 403, reason: 'Forbidden', cause: 'flow-token' };

/**
 * A subscription keeps its route set for as long as it is refreshed, so it outlives a stamp key. Unlike 403, 481 ends it,
 * and lets the phone subscribe again (RFC 6665 sections 4.1.2.2 and 4.2.2).
 */
function rejectionFor({ message }: SipRequest, rejection: Rejection): Rejection {
  const isOfSubscription = message.method === 'SUBSCRIBE' || message.method === 'NOTIFY';
  if (!isOfSubscription || message.toTag === undefined) return rejection;
  return { ...rejection, status: 481, reason: 'Call/Transaction Does Not Exist' };
}

/** The rejection of a request that reached an internal listener from a source that is not a known application. */
export const unknownSource: Rejection = {
  status: 403,
  reason: 'Forbidden',
  cause: 'not-the-application',
};

/** Reports a request to the observers, and ends it if it is malformed, loops, or acknowledges the peer's own response. */
export function validationStage(options: PipelineOptions): SipStage {
  return {
    name: 'validation',
    request: (request) => {
      options.events.received(request);
      return classify(request, options) ?? request;
    },
  };
}

/** Reads our stamps and flow tokens in the Routes of a request, and rejects forged ones. */
export function routeStage(options: PipelineOptions): SipStage {
  const { names, stamper, counters, config } = options;
  return {
    name: 'routes',
    request: (request) => {
      const recognised = recognise(request.message, names, stamper);
      if (recognised === request.recognised) return request;
      if (recognised.isFlowForged)
        return { kind: 'answer', answer: rejectionFor(request, badToken) };
      if (recognised.isForged) {
        counters.count('stamps_invalid', 'route');
        if (config.stamps.onInvalid === 'reject')
          return { kind: 'answer', answer: rejectionFor(request, badStamp) };
      }
      return { ...request, recognised };
    },
  };
}

/**
 * Admits only known applications on an internal listener. An OPTIONS ping is still served, because a load balancer in
 * front of that listener needs it for health checks.
 */
export function internalListenerStage(options: PipelineOptions): SipStage {
  return {
    name: 'internal-listener',
    request: (request) =>
      request.sender === undefined && request.arrival.listener.type === 'internal'
        ? { kind: 'answer', answer: answerOptions(request, options) ?? unknownSource }
        : request,
  };
}

function classify(request: SipRequest, options: PipelineOptions): Verdict | undefined {
  const { message } = request;
  if (!isAnswerable(message)) return { kind: 'drop', reason: 'unanswerable' };
  const rejection = validateRequest(message, options.config.sip.bodyBytesMax);
  if (rejection !== undefined) {
    const answer = rejection.status === 483 ? answerLastHop(request, options) : undefined;
    return { kind: 'answer', answer: answer ?? rejection };
  }
  if (isLooping(message, options)) return { kind: 'answer', answer: loopDetected };
  const isOwnAck = message.method === 'ACK' && acknowledgesOwnAnswer(message);
  return isOwnAck ? { kind: 'drop', reason: 'own-ack' } : undefined;
}

/** Whether a request is a CANCEL or ACK, which must go where its INVITE went (RFC 3261 sections 9.1 and 17.1.1.3). */
export function followsAnother({ method }: SipMessage): boolean {
  return method === 'CANCEL' || method === 'ACK';
}

/** The rejection of a looping request (RFC 3261 section 21.4.20). */
export const loopDetected: Rejection = { status: 482, reason: 'Loop Detected', cause: 'loop' };

/**
 * Detects a request that an application keeps sending to an address that leads straight back to the cluster, so that it
 * arrives with our Via on top. A few passes are allowed, because an application may send to its own domain and serve
 * the request that comes back.
 * An unknown name in a Route is reported at the first pass, because a server that is not a proxy ends the loop there.
 */
function isLooping(message: SipMessage, options: PipelineOptions): boolean {
  const name = returnedBy(message, options.stamper);
  if (name === undefined) return false;
  const ours = message.headers('via').filter((via) => via.includes(ownBranch));
  const isTooOften = ours.length > pipelineLimits.ownViasMax;
  const route = looseRoute(message);
  if (isTooOften || (route !== undefined && !isOwn(options.names, route)))
    options.events.loopDetectedAt(name);
  return isTooOften;
}

/** Returns the `host` or `host:port` by which the cluster has sent a request to itself; undefined for other requests. */
export function returnedBy(message: SipMessage, stamper: Stamper): string | undefined {
  if (message.topVia?.branch?.startsWith(ownBranch) !== true) return undefined;
  if (readReturnPath(message, stamper) === undefined) return undefined;
  return (looseRoute(message) ?? message.target)?.hostPort;
}
