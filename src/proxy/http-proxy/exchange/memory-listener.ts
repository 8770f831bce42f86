import type { Clock } from '../../../base/clock.ts';
import { Timer } from '../../../base/timer.ts';
import {
  parseRequestHead,
  type HeaderBlock,
  type HeaderList,
  type ReceivedRequest,
  type ResponseHead,
} from '../../../protocol/http/index.ts';
import { httpTimeouts } from '../../../protocol/http/limits.ts';
import type { HttpRemote } from '../forward.ts';
import { ClientExchange } from './client-exchange.ts';
import type { ClientWriter, ExchangeContext, ExchangeHost, HttpTimeouts } from './ports.ts';

/** The largest piece of a request body that is sent at once, so that a pause takes effect soon. */
const pieceBytes = 16_384;

/** An HTTP response, as its client receives it. */
export interface Page {
  readonly status: number;
  readonly headers: HeaderList;
  readonly body: Buffer;
}

/** An HTTP request from a client in this process, with the callback for its response. */
export interface Visit {
  readonly request: ReceivedRequest;
  readonly body: Buffer;
  readonly remote: HttpRemote;
  /** Called once with the HTTP response, or with undefined if the connection broke. */
  readonly answered: (page: Page | undefined) => void;
  /** Receives the response as it is written. The page passed to `answered` then has no body. */
  readonly reader?: {
    head(head: Pick<Page, 'status' | 'headers'>): void;
    data(chunk: Buffer): void;
  };
}

/** An HTTP listener without a socket. It serves the requests of a module to other sessions, and those of simulated clients. */
export class MemoryListener {
  readonly #context: ExchangeContext;
  readonly #open = new Set<MemoryConnection>();
  readonly #sweeper: Timer;

  constructor(context: ExchangeContext, clock: Clock) {
    this.#context = context;
    this.#sweeper = new Timer(clock, () => {
      for (const open of this.#open) open.sweep();
      if (this.#open.size > 0) this.#sweepLater();
    });
  }

  /** The number of open requests. */
  get size(): number {
    return this.#open.size;
  }

  /** Returns the connection for a request, which the caller must then begin. */
  open(visit: Visit): MemoryConnection {
    const open: MemoryConnection = new MemoryConnection(visit, this.#context, () =>
      this.#open.delete(open),
    );
    this.#open.add(open);
    this.#sweepLater();
    return open;
  }

  /** Breaks all client connections. */
  close(): void {
    for (const open of this.#open) open.broken();
  }

  #sweepLater(): void {
    this.#sweeper.noLaterThan(this.#context.nowMs + httpTimeouts.sweepIntervalMs);
  }
}

/** Returns a request as a listener would have parsed it. Throws a TypeError if a listener would reject it. */
export function receivedRequestOf(
  { method, url, headers }: Request,
  bodyBytes: number,
): ReceivedRequest {
  const { pathname, search, host } = new URL(url);
  const lines = [
    `${method} ${pathname}${search} HTTP/1.1`,
    `Host: ${host}`,
    ...[...headers].map(([name, value]) => `${name}: ${value}`),
    ...(bodyBytes === 0 ? [] : [`Content-Length: ${bodyBytes}`]),
  ];
  const parsed = parseRequestHead(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'));
  if (parsed.kind === 'head') return parsed.head;
  throw new TypeError(
    `${method} ${pathname} is not a valid HTTP request; check the form and size of its URL and headers`,
  );
}

/** A client connection that carries one request. */
export class MemoryConnection implements ExchangeHost, ClientWriter {
  readonly context: ExchangeContext;
  readonly remote: HttpRemote;
  isPersistent = false;
  readonly #visit: Visit;
  readonly #over: () => void;
  readonly #exchange: ClientExchange;
  #head: Pick<Page, 'status' | 'headers'> | undefined;
  readonly #chunks: Buffer[] = [];
  /** The rest of the request body, or undefined once its end has been sent. */
  #unsent: Buffer | undefined;
  #isRouted = false;
  #isHeld = false;
  #isOver = false;

  constructor(visit: Visit, context: ExchangeContext, over: () => void) {
    this.context = context;
    this.remote = visit.remote;
    this.#visit = visit;
    this.#over = over;
    // The client's direction of a WebSocket stays open until the server has ended its own.
    this.#unsent = visit.request.framing.kind === 'tunnel' ? undefined : visit.body;
    this.#exchange = new ClientExchange(visit.request, this, this);
  }

  begin(): void {
    this.#exchange.start();
  }

  sweep(): void {
    this.#exchange.sweep();
  }

  /** Sends bytes through an open tunnel. */
  send(chunk: Buffer): void {
    this.#exchange.requestData(chunk);
  }

  pauseResponse(isPaused: boolean): void {
    if (!this.#isOver) this.#exchange.clientFull(isPaused);
  }

  disconnect(): void {
    if (this.#isOver) return;
    this.#exchange.abort();
    this.broken();
  }

  get isStarted(): boolean {
    return this.#head !== undefined;
  }

  // --- ExchangeHost

  routed(): void {
    this.#isRouted = true;
    this.#sendBody();
  }

  retargeted(): HttpTimeouts {
    return this.context.timeouts;
  }

  holdBody(isHeld: boolean): void {
    const wasHeld = this.#isHeld;
    this.#isHeld = isHeld;
    // A socket would not deliver its next bytes during this call either.
    if (wasHeld && !isHeld && this.#isRouted) void Promise.resolve().then(() => this.#sendBody());
  }

  #sendBody(): void {
    while (this.#unsent !== undefined && (!this.#isHeld || this.#unsent.length <= pieceBytes)) {
      const rest = this.#unsent;
      const isLast = rest.length <= pieceBytes;
      this.#unsent = isLast ? undefined : rest.subarray(pieceBytes);
      if (rest.length > 0) this.#exchange.requestData(rest.subarray(0, pieceBytes));
      if (isLast) this.#exchange.requestEnd([]);
    }
  }

  answered(): void {
    this.#end(this.#head && { ...this.#head, body: Buffer.concat(this.#chunks) });
  }

  broken(): void {
    this.#end(undefined);
  }

  #end(page: Page | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#over();
    this.#visit.answered(page);
  }

  progressed(): void {
    // This connection has no idle timeout.
  }

  tunnelled(): void {
    // The client sends into the tunnel by itself once it has the 101.
  }

  responseEnded(): void {
    this.#exchange.requestEnd([]);
  }

  // --- ClientWriter

  interim(): void {
    // The client does not wait for 100 Continue.
  }

  head({ status, headers }: ResponseHead, cookies: HeaderBlock): void {
    this.#head = { status, headers: [...headers.list(), ...cookies.list()] };
    this.#visit.reader?.head(this.#head);
  }

  data(chunk: Uint8Array): boolean {
    const { reader } = this.#visit;
    if (reader === undefined) this.#chunks.push(Buffer.from(chunk));
    else reader.data(Buffer.from(chunk));
    return true;
  }

  end(): boolean {
    return true;
  }
}
