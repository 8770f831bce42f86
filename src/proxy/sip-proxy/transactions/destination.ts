import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';

/** A place to which a request is forwarded: an instance, a client's flow or a resolved target. */
export interface Destination {
  /** The text that follows our branch in the Via ({@link SipRequest.attempt}). It identifies the attempt's responses. */
  readonly id: string;
  readonly isReliable: boolean;
  /**
   * Whether only this peer knows the destination. The later requests of the transaction are then sent to it directly.
   * Otherwise they are routed like any request.
   */
  readonly isPinned: boolean;
  /** The instance or the `host:port`, for the logs. */
  readonly name?: string;
  /** The flow token, if the destination is a flow and is pinned. */
  readonly pinnedFlow?: string;
  /** Whether an earlier destination that was only slow gets the call back until this one rings. */
  readonly isSpare?: boolean;
  /** Whether this is the silent destination of the first attempt again, which that attempt then continues. */
  readonly isReturn?: boolean;
  /** The time without any response after which the next destination is tried; `Infinity` for never. */
  readonly silenceMs: number;
  /** The time after 100 Trying without a further response after which an INVITE is given up; `Infinity` for never. */
  readonly progressMs: number;
  /** The final responses that make the peer try the next destination; empty if there is no other one. */
  readonly failoverStatuses: readonly number[];
  /** Rewrites a request of the transaction and sends it to this destination. */
  send(request: SipRequest): void;
  /**
   * Forwards the request to the next destination, and has the table track that attempt.
   * @param rejection the response that is the cause, if there is one
   * @returns false if no destination is left
   */
  failOver(request: SipRequest, cause: FailoverCause, rejection?: SipMessage): boolean;
  /** Whether the health checks or gossip report this destination as silent or down. */
  isSuspect?(): boolean;
  /** Whether a request should end instead of waiting for this silent destination, which is its last one. */
  isHopeless?(): boolean;
  /**
   * Finds a way to the next destination, and tries to end {@link isBound}. Returns true if that waits for other peers, and
   * then calls `done` later.
   * @param cause the status of a rejection, or the timeout that has passed
   */
  prepareFailover?(
    request: () => SipRequest,
    cause: number | FailoverCause,
    done: () => void,
  ): boolean;
  /**
   * Tries to bring the routing key back to the first destination, which has responded after all. Returns true if that waits
   * for other peers, and then calls `done` later.
   */
  prepareReturn?(request: SipRequest, done: () => void): boolean;
  /** Moves the call back to its first destination. Returns false if its routing key has to stay here. */
  goBack?(request: SipRequest): boolean;
  /** Whether another call has taken the routing key elsewhere, so that this one must follow it. */
  hasLostKey?(): boolean;
  /** Whether a routing key from a rule has decided the instance of this or an earlier attempt. */
  readonly hadKey?: boolean;
  /** Whether its routing key keeps the request from failing over at the moment. */
  readonly isBound?: boolean;
  /**
   * Whether the silence is confirmed, for a destination that may be silent although it is healthy.
   * @param silentPeers the peers that have just missed a query
   */
  isUnresponsive?(silentPeers?: readonly string[]): boolean;
  /**
   * Set if another peer may send the request. Returns true if that peer or the link to it has changed since the latest
   * transmission.
   */
  readonly needsResend?: (() => boolean) | undefined;
  /** Returns this destination with the credentials for a challenge to the peer's own BYE, if its trunk has them. */
  answering?(request: SipRequest, challenge: SipMessage): Destination | undefined;
  /** Whether `send` holds the request back at the moment. */
  isHeld?(): boolean;
  /** Whether another peer has moved the request to another instance. */
  hasMoved?(): boolean;
  /** Observes a response of the destination. */
  responded?(response: SipMessage): void;
  /** Observes that the destination is the running one again, because it has responded before its successor. */
  revived?(request: SipRequest): void;
}

export type FailoverCause = 'silence' | 'no-progress' | 'status' | 'transport' | 'key-moved';

/** Describes a destination that has no alternative. */
export function soleDestination(isReliable: boolean, send: Destination['send']): Destination {
  const noFailover = {
    silenceMs: Infinity,
    progressMs: Infinity,
    failoverStatuses: [],
    failOver: () => false,
  };
  return { ...noFailover, id: '', isReliable, isPinned: false, send };
}

/** A CANCEL goes only where its INVITE went (RFC 3261 section 9.1). */
export function withoutFailover(destination: Destination): Destination {
  const send = (request: SipRequest): void => destination.send(request);
  return { ...soleDestination(destination.isReliable, send), id: destination.id, isPinned: true };
}

/** Whether a failover policy may make the peer give up a destination. */
export function mayBeLeft({ failoverStatuses, progressMs, silenceMs }: Destination): boolean {
  return failoverStatuses.length > 0 || progressMs < Infinity || silenceMs < Infinity;
}

/** Whether a response may cause a failover, or starts the time to one. */
export function mayLeaveOn(destination: Destination, status: number): boolean {
  if (status === 100 && destination.progressMs < Infinity) return true;
  return destination.failoverStatuses.includes(status) || destination.hasLostKey?.() === true;
}

/** Whether a destination is a target outside the cluster that is given up for the next one if it stays silent. */
export function hasNextTarget({ isPinned, silenceMs }: Destination): boolean {
  return isPinned && silenceMs < Infinity;
}

/** Whether the way to an instance is reliable. A module counts like the sender, so that the peer retransmits nothing. */
export function isReliableTo(name: string, request: SipRequest, options: PipelineOptions): boolean {
  const instance = options.view().instances.get(name);
  const isServer = instance !== undefined && instance.applications.length > 0;
  return (isServer ? instance.sipTransport : request.arrival.transport) !== 'UDP';
}
