import type { HeaderList } from './field.ts';
import type { HeaderBlock } from './header-block.ts';

/**
 * The streaming contract for one HTTP request and its response. The listener, the link, the upstream pool and embedded
 * applications all use these two interfaces, so a request is wired in the same way whether it is served locally or at
 * another peer.
 *
 * Calls are synchronous and ordered. No call follows `end` in the same direction, and `reset` ends both directions.
 * `pause` and `resume` apply backpressure to the body that flows in the opposite direction. The sender stops soon after
 * `pause`, but a bounded amount of data already in flight still arrives.
 */

/** How the body is delimited. Each hop regenerates the framing headers from this value and never copies them. */
export type BodyFraming =
  | { readonly kind: 'none' }
  | { readonly kind: 'length'; readonly bytes: number }
  | { readonly kind: 'chunked' }
  /**
   * On a request, `tunnel` asks to switch to the protocol in Upgrade. Data follows only after a 101, and `end` follows
   * any other response. On a 101, both directions become byte streams that end independently.
   */
  | { readonly kind: 'tunnel' };

/** A request whose head is final: routed, stamped, stripped of hop-by-hop and framing headers. */
export interface RequestHead {
  readonly method: string;
  /** The origin-form target as sent by the client (RFC 9112 section 3.2.1). */
  readonly target: string;
  /**
   * The end-to-end headers, including Host but not Content-Length or Transfer-Encoding. Upgrade stays if the framing is
   * `tunnel`, and `TE: trailers` stays if the client accepts trailers.
   */
  readonly headers: HeaderBlock;
  readonly framing: BodyFraming;
}

/** The application's response status and end-to-end headers, with the framing held separately. */
export interface ResponseHead {
  /** The status code. 1xx responses may precede the final one, but 101 is final. */
  readonly status: number;
  /** The reason phrase, which is empty for an HTTP/2 response. */
  readonly reason: string;
  readonly headers: HeaderBlock;
  /** The body framing. A 304 or a response to HEAD may declare a `length` although no body follows. */
  readonly framing: BodyFraming;
}

/** The reason why a request was aborted. */
export type ResetCode =
  /** The instance could not be reached and processed no part of the request, so a retry elsewhere is safe. */
  | 'refused'
  /** The connection failed, or the remote end violated the protocol, after bytes had been sent. */
  | 'broken'
  | 'timeout'
  /** The client disconnected, or the requester gave up. */
  | 'cancelled'
  /** A limit was reached (body size, buffered bytes). */
  | 'limit'
  /** The third peer of a detour could not pass the request on. Unlike `refused`, this says nothing about the instance. */
  | 'unrelayed';

/** The handle through which the serving component sends the response to the requester. */
export interface ResponseReceiver {
  head(head: ResponseHead): void;
  data(chunk: Uint8Array): void;
  end(trailers: HeaderList): void;
  reset(code: ResetCode): void;
  /** Stop sending the request body. */
  pause(): void;
  /** Resume sending the request body. */
  resume(): void;
}

/** The handle through which the requester sends the request body to the serving component. */
export interface RequestReceiver {
  /**
   * Whether the body may still be waiting for a connection to the server. The requester must then retain it for a
   * retry. The receiver bounds that amount with `pause`.
   */
  readonly isBuffering?: boolean;
  data(chunk: Uint8Array): void;
  end(trailers: HeaderList): void;
  reset(code: ResetCode): void;
  /** Stop sending the response body. */
  pause(): void;
  /** Resume sending the response body. */
  resume(): void;
}
