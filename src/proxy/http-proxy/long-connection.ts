import type { KeyDigest } from '../../base/key-digest.ts';
import { connectionLimits } from '../../cluster/affinity/limits.ts';
import type { Connection, OpenConnections } from '../../cluster/affinity/open-connections.ts';
import {
  elementNames,
  grpcUnavailable,
  hasGrpcType,
  type HeaderList,
  type RequestHead,
  type ResponseHead,
} from '../../protocol/http/index.ts';
import {
  GrpcMessages,
  StreamEvents,
  WebSocketFrames,
  type MessageBoundaries,
} from '../../protocol/http/message-boundaries.ts';

/** `tunnel` is an upgrade to another protocol than WebSocket. */
export type ConnectionKind = 'websocket' | 'tunnel' | 'events' | 'grpc';

/** The routing facts of a connection. */
export type ConnectionPlace = Omit<Connection, 'close' | 'cut' | 'mayCarryResult'>;

/** The response to the client of a connection. */
export interface ConnectionClient {
  /** Whether the response headers have been written. */
  hasResponse(): boolean;
  write(chunk: Uint8Array): void;
  /** Completes the response and cancels the request at the instance. */
  end(trailers: HeaderList): void;
  /** Responds with 503, or breaks the response if it has begun. */
  cut(): void;
}

/** A Close frame with status 1012, Service Restart, which invites the client to reconnect (IANA close code registry). */
const closeFrame = Buffer.from([0x88, 0x02, 0x03, 0xf4]);

const grpcMoved = grpcUnavailable('the stream must move to another server; call again');

/** Whether the value of an Accept or Content-Type header names the media type of event streams. */
export function namesEventStream(types = ''): boolean {
  return elementNames(types).includes('text/event-stream');
}

export function isGrpc(request: RequestHead): boolean {
  return request.method === 'POST' && hasGrpcType(request);
}

/** Returns whether a request shows that it may open a long-lived connection. */
export function asksForConnection(request: RequestHead): boolean {
  if (request.framing.kind === 'tunnel' || isGrpc(request)) return true;
  return request.method === 'GET' && namesEventStream(request.headers.get('accept'));
}

/**
 * Returns the kind of connection that a response opens, if any. An event stream in response to a POST is an ordinary
 * response, because its client cannot resume it by reconnecting.
 */
export function kindOpenedBy(
  { status, headers, framing }: ResponseHead,
  method: string,
): ConnectionKind | undefined {
  if (framing.kind === 'tunnel') {
    return headers.get('upgrade')?.toLowerCase() === 'websocket' ? 'websocket' : 'tunnel';
  }
  if (framing.kind !== 'chunked' || status !== 200 || method !== 'GET') return undefined;
  return namesEventStream(headers.get('content-type')) ? 'events' : undefined;
}

/**
 * Returns the age from which a connection counts as endless, if there is one. A browser's EventSource reconnects by
 * itself, and one that sends Last-Event-ID has already resumed once. Other clients may get the result of new work on an
 * old stream, as with MCP's older transport.
 */
export function endlessAfterMs(kind: ConnectionKind, { headers }: RequestHead): number | undefined {
  if (kind !== 'events' || headers.get('user-agent')?.startsWith('Mozilla/') !== true)
    return undefined;
  return headers.has('last-event-id') ? 0 : connectionLimits.browserStreamMs;
}

/** Passes the response of a long-lived connection to its client, and can end it between two messages. */
export class LongConnection implements Connection {
  readonly instance: string;
  readonly digest: KeyDigest;
  readonly isSessionBound: boolean;
  readonly failedOverFrom: string | undefined;
  readonly endlessAfterMs: number | undefined;
  readonly #kind: ConnectionKind;
  readonly #client: ConnectionClient;
  readonly #connections: OpenConnections;
  /** Undefined if the peer cannot see the messages. */
  #boundaries: MessageBoundaries | undefined;
  #state: 'open' | 'closing' | 'closed' = 'open';

  constructor(
    kind: ConnectionKind,
    place: ConnectionPlace,
    client: ConnectionClient,
    connections: OpenConnections,
  ) {
    this.instance = place.instance;
    this.digest = place.digest;
    this.isSessionBound = place.isSessionBound;
    this.failedOverFrom = place.failedOverFrom;
    this.endlessAfterMs = place.endlessAfterMs;
    this.#kind = kind;
    this.#client = client;
    this.#connections = connections;
  }

  /** A stream whose request has a routing key is the member of a room, once its server has responded. */
  get mayCarryResult(): boolean {
    if (this.#kind !== 'grpc' && this.#kind !== 'events') return false;
    return this.digest === '' || this.isSessionBound || !this.#client.hasResponse();
  }

  /**
   * Registers the connection, which may close it at once. A gRPC stream looks like a unary call, so it counts only
   * after it has lasted for a while.
   */
  open(response?: ResponseHead): void {
    const isEncoded = response?.headers.get('content-encoding') !== undefined;
    if (this.#kind === 'websocket') this.#boundaries = new WebSocketFrames();
    else if (this.#kind === 'grpc') this.#boundaries = new GrpcMessages();
    else if (this.#kind === 'events' && !isEncoded) this.#boundaries = new StreamEvents();
    this.#connections.opened(this, this.#kind === 'grpc' ? connectionLimits.grpcStreamMs : 0);
  }

  /** Forwards a chunk of the response, or while closing only the rest of the current message. */
  data(chunk: Uint8Array): void {
    const boundaries = this.#boundaries;
    if (this.#state === 'closed') return;
    if (boundaries === undefined) return this.#client.write(chunk);
    let at = 0;
    const isComplete = (): boolean => this.#state === 'closing' && boundaries.isBetween;
    while (at < chunk.length && !isComplete()) at = boundaries.read(chunk, at);
    this.#client.write(at === chunk.length ? chunk : chunk.subarray(0, at));
    if (isComplete()) this.#finish();
  }

  /** Must be called when the exchange has ended for any reason. */
  ended(): void {
    this.#state = 'closed';
    this.#connections.ended(this);
  }

  close(isServerDown = false): void {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    if (this.#boundaries?.isBetween !== false) this.#finish(isServerDown);
    else if (isServerDown) this.cut();
  }

  cut(): void {
    this.#client.cut();
  }

  #finish(isServerDown = false): void {
    const frames = this.#boundaries;
    this.#state = 'closed';
    if (frames instanceof WebSocketFrames) {
      // The client's Close frame in reply reaches the server, which then ends the connection (RFC 6455 section 7.1.1).
      if (!frames.hasClosed) this.#client.write(closeFrame);
      if (isServerDown) this.#client.end([]);
    } else if (this.#kind === 'tunnel' || !this.#client.hasResponse()) this.#client.cut();
    else this.#client.end(this.#kind === 'grpc' ? grpcMoved : []);
  }
}
