import type {
  BodyFraming,
  HeaderList,
  RequestHead,
  ResetCode,
  ResponseHead,
} from '../../../protocol/http/index.ts';
import type { SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import type { Envelope, RoutingReason } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';

/**
 * The protocol version in a hello. It must not change, because released peers close a link with any other value.
 * Extensions are added as fields and frames that older peers skip.
 */
export const protocolVersion = 3;

/** The traffic that a lane carries. The lanes are separate so that a large HTTP body never delays a SIP message. */
export type LaneKind = 'sip' | 'http';

/** The first frame of a lane in each direction, which identifies the sender. */
export interface HelloFrame {
  readonly kind: 'hello';
  readonly cluster: string;
  readonly peer: string;
  readonly epoch: number;
  readonly protocol: number;
  /** The kind of lane, or undefined for a kind that only a newer version knows. */
  readonly lane: LaneKind | undefined;
  /**
   * The initial flow-control window: the body bytes per exchange that the sender accepts before it grants more credit.
   */
  readonly windowBytes: number;
  /** The sender's clock in Unix ms, or 0 if the sender does not report it. */
  readonly clockMs: number;
  /** Shows that the sender knows the members' secret, if they have one. */
  readonly proof?: string;
}

/** Announces that the sender is leaving the cluster. */
export interface GoodbyeFrame {
  readonly kind: 'goodbye';
}

/** Reports that an HTTP client's connection that used NTLM or Negotiate has closed; see {@link Envelope.client}. */
export interface ClientGoneFrame {
  readonly kind: 'client-gone';
  readonly client: string;
}

/** The control frames, which carry neither SIP messages nor HTTP exchanges. */
export type NoticeFrame = HelloFrame | GoodbyeFrame | ClientGoneFrame;

/**
 * A chunk of an HTTP body, with the end flag and trailers. While the frame is still queued, the sender may append more
 * data and set the end flag.
 */
export interface BodyPart {
  readonly exchange: number;
  data: Uint8Array;
  end: boolean;
  trailers: HeaderList;
}

export interface HttpOpenFrame extends BodyPart {
  readonly kind: 'open';
  readonly request: RequestHead;
  readonly envelope: Envelope;
}

export interface HttpHeadFrame extends BodyPart {
  readonly kind: 'head';
  readonly response: ResponseHead;
}

export interface HttpDataFrame extends BodyPart {
  readonly kind: 'data';
}

export interface HttpResetFrame {
  readonly kind: 'reset';
  readonly exchange: number;
  readonly code: ResetCode;
}

export interface HttpCreditFrame {
  readonly kind: 'credit';
  readonly exchange: number;
  /** The number of body bytes by which the receiver of this frame may extend its send window. */
  bytes: number;
}

/**
 * Stands for a request or response whose body framing only a newer release knows. Only that exchange fails, not the
 * lane.
 */
export interface HttpUnknownFrame {
  readonly kind: 'unknown';
  readonly exchange: number;
}

export type HttpBodyFrame = HttpOpenFrame | HttpHeadFrame | HttpDataFrame;
export type HttpFrame = HttpBodyFrame | HttpResetFrame | HttpCreditFrame;
export type ReceivedHttpFrame = HttpFrame | HttpUnknownFrame;

/**
 * Receives the frames of a SIP lane. Each kind has its own method, so that this hot path allocates no frame objects.
 */
export interface SipFrameSink {
  /** `message` is a view into the batch, so retaining it keeps the whole batch in memory. */
  sipRequest(message: Buffer, envelope: Envelope): void;
  sipResponse(message: Buffer): void;
  toApplication(message: Buffer): void;
  toFlow(message: Buffer, flow: string, target: SipTarget | undefined): void;
  note(transaction: string, assignment: Assignment): void;
  tables(json: Buffer): void;
  ask(id: number, transaction: string, proposal: Assignment | undefined): void;
  answer(id: number, assignment: Assignment | undefined): void;
  /** Called when the decoder has skipped a kind of frame that only a newer release knows. */
  unknown(): void;
}

/** Receives all frames that a lane decodes. */
export interface FrameSink extends SipFrameSink {
  http(frame: ReceivedHttpFrame): void;
  hello(frame: HelloFrame): void;
  goodbye(): void;
  clientGone(client: string): void;
}

/**
 * The values of the routing `Reason` in link.proto. The receiver uses them only for statistics. A reason without a value of
 * its own has that of the most similar reason.
 */
export const reasonNumbers: Readonly<Record<RoutingReason, number>> = {
  flow: 1,
  stamp: 2,
  'stamp-key': 3,
  addressed: 4,
  memory: 5,
  claim: 5,
  rule: 6,
  plugin: 7,
  fallback: 8,
  'round-robin': 9,
  'least-calls': 9,
};

const reasons = new Map<number, RoutingReason>();
for (const [reason, number] of Object.entries(reasonNumbers)) {
  if (!reasons.has(number)) reasons.set(number, reason as RoutingReason);
}

/**
 * Decodes the routing `Reason` of link.proto. An unknown number becomes `addressed`, because that reason does not claim
 * that the ring chose the instance.
 */
export function reasonOf(number: number): RoutingReason {
  return reasons.get(number) ?? 'addressed';
}

/** The values of `ResetCode` in link.proto, numbered from 1. */
export const resetCodes: readonly ResetCode[] = [
  'refused',
  'broken',
  'timeout',
  'cancelled',
  'limit',
  'unrelayed',
];

/** The values of `FramingKind` in link.proto, numbered from 1. */
export const framingKinds: readonly BodyFraming['kind'][] = ['length', 'chunked', 'tunnel'];

/** The values of `LaneKind` in link.proto, numbered from 1. */
export const laneKinds: readonly LaneKind[] = ['sip', 'http'];

/** The transport names that a `ToFlow` frame can contain. */
export const transports: readonly SipTransport[] = ['UDP', 'TCP', 'TLS', 'WS', 'WSS'];

/** Returns the 1-based position of `value` in `table`, or 0 if it is not there. */
export function numberOf<T>(table: readonly T[], value: T): number {
  return table.indexOf(value) + 1;
}
