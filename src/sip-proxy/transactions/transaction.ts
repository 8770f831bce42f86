import type { Reservation } from '../../base/source-quota.ts';
import { callOf } from '../../calls/call-names.ts';
import {
  parseSipMessage,
  type ClientTransaction,
  type Rejection,
  type SipMessage,
} from '../../sip/index.ts';
import type { Timed } from '../../sip/transaction-timers.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { withMessage, type RequestContext, type SipRequest } from '../request.ts';
import type { Destination } from './destination.ts';

/** One try to deliver a request: a branch in the words of RFC 3261 section 16.6. */
export interface Attempt {
  destination: Destination;
  hasResponded: boolean;
  /** Whether the peer has cancelled the attempt itself. Responses to a CANCEL are then not meant for the sender. */
  isCancelled: boolean;
  /** Whether the destination has sent a provisional response other than 100 Trying. */
  hasProgressed: boolean;
  /** Whether the attempt has exceeded `progressMs`. Its responses are then not meant for the sender. */
  hasTimedOut: boolean;
  /** The client transaction that cancels or acknowledges the attempt, once the peer has to do that itself. */
  client: ClientTransaction | undefined;
  /** The To tags of the unwanted dialogs that have been ended with a BYE. */
  endedTags: string[] | undefined;
  /** A late 100 Trying that takes effect once the spare trunk has rung or failed. */
  deferredText?: string;
}

/** The state of one forwarded request. Times are in ms on the pipeline's clock. */
export class Transaction implements Timed {
  readonly name: string;
  readonly isInvite: boolean;
  /** The name of the call that an initial INVITE begins; empty for other requests. */
  readonly call: string;
  readonly context: RequestContext;
  readonly attempts: Attempt[];
  /** The attempt whose responses are forwarded to the sender. */
  running: Attempt;
  /**
   * The request as it was received. It is stored as latin1 text, because a slice of a receive buffer would keep that
   * whole buffer alive.
   */
  readonly #text: string;
  /** The room that the transaction has in the table. */
  room: Reservation | undefined;
  /** The final response as it was received, if the peer may have to repeat it. */
  finalText = '';
  /** The 408 that the sender gets if the last attempt exceeds `progressMs`, with our Via on top. */
  timeoutText = '';
  /** The final response, if the peer has created it. */
  rejection: Rejection | undefined;
  /** The time at which a silent UDP target was last given up, and the time of the next retransmission to it. */
  abandonedAt = 0;
  probeAt = Infinity;
  /** The status of the final response; 0 until there is one. */
  status = 0;
  /** Whether the sender has had a provisional response, after which it stops retransmitting an INVITE. */
  isProceeding = false;
  isCancelled = false;
  /** Whether another peer may end the INVITE with 487, and then relies on this one to cancel it. */
  mayBeEndedElsewhere = false;
  /** The To tag of a 2xx that has bypassed this peer, and that the sender has acknowledged. */
  acknowledgedTag: string | undefined;
  /** Whether the peer is waiting for other peers to confirm that none of them forwards the same request. */
  isTakingOver = false;
  /** Whether this peer has left the failover to another one, and only ends its own attempt. */
  hasYielded = false;
  intervalMs = 0;
  retransmitAt = Infinity;
  failOverAt = Infinity;
  progressAt = Infinity;
  endAt = Infinity;
  dueAt = Infinity;
  queueIndex = -1;

  constructor(name: string, request: SipRequest, destination: Destination) {
    const { message } = request;
    this.name = name;
    this.isInvite = message.method === 'INVITE';
    this.call = this.isInvite && message.toTag === undefined ? callOf(message) : '';
    // The members that belong to one copy of a request would keep its receive buffer alive.
    const context = {
      ...request,
      message: undefined,
      recognised: undefined,
      lookedUp: undefined,
      heldSinceMs: undefined,
      queuedSinceMs: undefined,
    };
    this.context = context;
    this.running = attemptAt(destination);
    this.attempts = [this.running];
    this.#text = textOf(message);
  }

  /** An estimate of the memory that the transaction occupies without its final response. */
  get bytes(): number {
    return this.#text.length + forwardingLimits.overheadBytes;
  }

  get isAnswered(): boolean {
    return this.acknowledgedTag !== undefined;
  }

  /** Whether the sender uses a connection, and so neither retransmits requests nor loses responses. */
  get isSenderReliable(): boolean {
    return this.context.arrival.transport !== 'UDP';
  }

  /** A UDP sender retransmits by itself, but its intervals have grown during any earlier attempts. */
  get needsRetransmissions(): boolean {
    return (
      !this.running.destination.isReliable && (this.isSenderReliable || this.attempts.length > 1)
    );
  }

  /**
   * Whether the peer has to do the work of a stateful proxy. Otherwise the sender and the destination retransmit and
   * acknowledge end to end, and the state exists only in case the destination rejects the request.
   */
  get isHopByHop(): boolean {
    const { isPinned, isReliable } = this.running.destination;
    const hasLeftAttempt = this.attempts.length > 1 || this.running.hasTimedOut;
    const mayCancel = hasLeftAttempt || this.mayBeEndedElsewhere;
    return isPinned || isReliable !== this.isSenderReliable || mayCancel;
  }

  /** Returns the stored request, or another one that is to be forwarded as if it came from the same sender. */
  request(options: PipelineOptions, bytes?: Buffer): SipRequest {
    const message = messageOf(bytes ?? Buffer.from(this.#text, 'latin1'));
    return withMessage({ ...this.context, attempt: this.#attempt }, message, options);
  }

  /** Gives a retransmission, CANCEL or ACK the context of the transaction. Its responses return on its own flow. */
  adopt(request: SipRequest): SipRequest {
    const { message, recognised, arrival } = request;
    // A callee sees the Via that names the transaction, and must not gain the caller's trunk by copying it.
    const context = arrival.address === this.context.arrival.address ? this.context : request;
    const adopted = { ...context, message, recognised, arrival, attempt: this.#attempt };
    // An RFC 2543 client gives the ACK of a 2xx the branch of its INVITE, and that ACK may have an SDP of its own.
    return message.method === 'ACK' && request.media
      ? { ...adopted, media: request.media }
      : adopted;
  }

  /** A CANCEL has only one attempt, which repeats the Via of its INVITE (RFC 3261 section 9.1). */
  get #attempt(): string {
    return this.running.destination.id || this.context.attempt;
  }
}

/** Whether another peer has taken a call to the next instance, so that this peer only has to end its own attempt. */
export function wasMovedByOtherPeer({ hasYielded, running }: Transaction): boolean {
  return hasYielded && running.destination.hasMoved?.() === true;
}

export function isAtSpare({ running, status, isCancelled }: Transaction): boolean {
  return (
    running.destination.isSpare === true && !running.hasProgressed && status === 0 && !isCancelled
  );
}

export function sendIfPinned(
  { running: { destination } }: Transaction,
  request: SipRequest,
): boolean {
  if (destination.isPinned) destination.send(request);
  return destination.isPinned;
}

export function attemptAt(destination: Destination): Attempt {
  return {
    destination,
    hasResponded: false,
    isCancelled: false,
    hasProgressed: false,
    hasTimedOut: false,
    client: undefined,
    endedTags: undefined,
  };
}

export function textOf({ text, bytes }: SipMessage): string {
  return text.length === bytes.length ? text : bytes.toString('latin1');
}

/** Copies a request that is kept, because a slice of a receive buffer would keep that whole buffer alive. */
export function detached(request: SipRequest): SipRequest {
  return { ...request, message: messageOf(Buffer.from(request.message.bytes)) };
}

/** Parses bytes that have been parsed before, or that the peer built itself. */
export function messageOf(bytes: Buffer): SipMessage {
  const parsed = parseSipMessage(bytes);
  if (!parsed.ok) throw new Error(`a stored SIP message cannot be parsed: ${parsed.fault}`);
  return parsed.message;
}
