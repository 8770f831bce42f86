import type { KeyDigest } from '../../base/key-digest.ts';
import type { ResetCode } from '../../http/index.ts';
import type { SipTransport } from '../../sip-proxy/arrival.ts';
import type { RoutingReason } from '../../routing/envelope.ts';

/**
 * The action that the ingress peer took on a request.
 *
 * - `given`: the peer delivered the request to an instance.
 * - `answered`: the peer responded itself.
 * - `dropped`: the peer discarded the request without a response.
 * - `sent`: the request came from an application and went to a client or another host.
 */
export type HopKind = 'given' | 'answered' | 'dropped' | 'sent';

/** A response and its delay after the request. */
export interface HopAnswer {
  readonly status: number;
  readonly afterMs: number;
}

/**
 * Why an attempt to deliver an HTTP request failed: the exchange was reset, the instance was unreachable, or the client
 * disconnected.
 */
export type HopFailure = ResetCode | 'unreached' | 'client-gone';

/** One request as its ingress peer recorded it. Truncated texts end in `…`. */
export interface Hop {
  /** The ID of this trace record, which is unique within the peer. */
  readonly id: string;
  /** The Unix time in ms at which the request arrived, by the peer's clock. */
  readonly atMs: number;
  readonly kind: HopKind;
  readonly protocol: 'sip' | 'http';
  readonly method: string;
  /** The Call-ID, or the path of an HTTP request without its query. */
  readonly name: string;
  /** The user parts of From and To. They are empty for HTTP. */
  readonly from: string;
  readonly to: string;
  /** The request's source as `host:port`, and its transport. */
  readonly source: string;
  readonly transport: SipTransport | 'HTTP' | 'HTTPS';
  /** The instance, peer or `host:port` that received the request, or empty if it was not forwarded. */
  readonly taker: string;
  /** The reason why the instance was chosen. `issuer` means that it issued the request's HTTP session ID. */
  readonly reason?: RoutingReason | 'issuer';
  /** The digest of the routing key, or empty if none was needed. */
  readonly keyDigest: KeyDigest;
  /** The pool of the request. It is omitted in a cluster without pools, and if it is not known. */
  readonly pool?: string;
  /** The media engine of a request that negotiates anchored media. */
  readonly engine?: string;
  /** The purpose of a request that the peer has sent itself, to repair or hang up a call. Its `source` is empty. */
  readonly repair?: string;
  /** The trunk of an initial request and its `borderSummary`, unless that is empty. */
  readonly border?: string;
  /**
   * If the request failed over, the instance that was the first choice. If the request was not forwarded, the cause.
   */
  readonly instead: string;
  /** The number of retransmissions of the request. */
  readonly repeats: number;
  /** The last provisional response. */
  readonly ringing?: HopAnswer;
  /** The final response. */
  readonly answer?: HopAnswer;
  readonly failure?: HopFailure;
}

/** A request as the admin API shows it. */
export interface ShownHop extends Hop {
  /** The routing key, if the search has named it. A trace buffer has only its digest. */
  readonly key?: string;
}
