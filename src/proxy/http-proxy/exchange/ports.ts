import type { Counters } from '../../../base/counters.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { Log } from '../../../base/log.ts';
import type { httpTimeouts } from '../../../protocol/http/limits.ts';
import type {
  HeaderBlock,
  HeaderList,
  ReceivedRequest,
  RequestHead,
  RequestReceiver,
  ResponseHead,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { HttpRemote } from '../forward.ts';
import type { ListenerRules } from '../listener-rules.ts';
import type { HttpPipeline } from '../pipeline.ts';
import type { RetryBudget } from '../retry.ts';

/* The interfaces through which an exchange reaches its client and the instances, in a real or a simulated peer. */

/** A request without affinity, which may move to another instance while it waits for a connection. */
export interface MovableRequest {
  readonly pool: string;
  /** Returns the instances that may serve the request at present; see `../takers.ts`. */
  takers(isUrgent?: boolean): ReadonlySet<string>;
  /** Returns whether the request has already gone to an instance, or would probably get an error there. */
  excludes(instance: string): boolean;
  /** Records that the current attempt has moved, and returns its new envelope. */
  movedTo(instance: string): Envelope;
}

/**
 * Sends a request to an instance, either to the local application or over the link to the instance's peer. Returns
 * undefined if the instance is unreachable and the request was not sent. The response may begin before this returns.
 *
 * @param isBound the request has affinity, so it may take a detour through a third peer
 */
export type ServeHttp = (
  instance: string,
  request: RequestHead,
  envelope: Envelope,
  response: ResponseReceiver,
  isBound?: boolean,
  movable?: MovableRequest,
) => RequestReceiver | undefined;

/**
 * Notifies an instance that a client connection that used NTLM or Negotiate has closed; see {@link Envelope.client}.
 */
export type ClientGone = (instance: string, client: string) => void;

/** Sends a request to the fallback server, which serves requests when no instance is available. */
export type ServeElsewhere = (request: RequestHead, response: ResponseReceiver) => RequestReceiver;

/** The HTTP timeouts in ms; see `httpTimeouts`. */
export type HttpTimeouts = { readonly [Name in keyof typeof httpTimeouts]: number };

/** The state that all exchanges of one listener share. */
export interface ExchangeContext {
  readonly pipeline: HttpPipeline;
  readonly serve: ServeHttp;
  /** Sends a request to the fallback server (`http.unavailableHost`). Undefined if none is configured. */
  readonly serveElsewhere: ServeElsewhere | undefined;
  /** Limits the retries of requests that may already have been processed. */
  readonly retries: RetryBudget;
  readonly whenNumberKnown: (number: string) => Promise<void>;
  /**
   * Queries the other peers for the instance that issued a session ID. Calls `done` when they have responded or timed
   * out, or at once if no query is sent. With `activeAt`, it queries whether a routing key is active at that instance.
   */
  readonly whenIssuerAsked: (
    question: KeyDigest,
    client: string,
    done: () => void,
    activeAt?: string,
  ) => void;
  readonly counters: Counters;
  /** Reports the number of body bytes received from or sent to a client. */
  readonly passed: (bytes: number) => void;
  timeouts: HttpTimeouts;
  /** The listener's current rules; undefined if it has none. */
  rules: ListenerRules | undefined;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /** The monotonic time in ms, updated by the listener's periodic timeout check. */
  nowMs: number;
  /** The value for the Date header, updated by the listener's periodic timeout check. */
  date: string;
  /** Whether the peer is draining or stopping. Responses then ask clients to reconnect. */
  isDraining: boolean;
}

/** The HTTP/1.1 connection or HTTP/2 stream that an exchange runs on. */
export interface ExchangeHost {
  readonly context: ExchangeContext;
  readonly remote: HttpRemote;
  /** Starts reading the request body, because an instance has accepted the request or the routing key is in the body. */
  routed(): void;
  /** Applies the timeouts of the context root of a request's new target, and returns them. */
  retargeted(request: ReceivedRequest): HttpTimeouts;
  /** Pauses or resumes reading the request body. */
  holdBody(isHeld: boolean): void;
  /** Updates the timeout of the client's connection or stream after the exchange has made progress. */
  progressed(): void;
  /** Switches to tunnel mode, in which all further bytes from the client are request data. */
  tunnelled(): void;
  /** Ends a tunnel's direction to the client. The other direction stays open. */
  responseEnded(): void;
  /** Ends the exchange after the whole response is written or, for a tunnel, after both directions have ended. */
  answered(isPersistent: boolean): void;
  /** Aborts a response that cannot be completed, in a way that the client can detect. */
  broken(): void;
}

/** Writes one response to the client, in the client's HTTP version. */
export interface ClientWriter {
  /** Whether the final response headers have been written. */
  readonly isStarted: boolean;
  /** Whether the connection may serve another request after this response. HTTP/2 ignores it. */
  isPersistent: boolean;
  /** Writes a 1xx response. Throws, without writing any bytes, if the headers are invalid. */
  interim(head: ResponseHead): void;
  /**
   * Writes the final response headers. Throws, without writing any bytes, if they are invalid.
   *
   * @param cookies additional Set-Cookie headers
   * @param date the Date value to use if the response has none (RFC 9110 section 6.6.1)
   */
  head(head: ResponseHead, cookies: HeaderBlock, date: string): void;
  /** Writes a body chunk. Returns false if the body exceeds the announced length; earlier chunks are already sent. */
  data(chunk: Uint8Array): boolean;
  /** Ends the body. Returns false if it is shorter than announced, in which case the response must be aborted. */
  end(trailers: HeaderList): boolean;
}
