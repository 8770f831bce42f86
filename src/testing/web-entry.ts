import { Timer } from '../base/timer.ts';
import type { Core } from '../core/core.ts';
import { httpTimeouts } from '../http/limits.ts';
import type { HeaderBlock, HeaderList, ReceivedRequest, ResponseHead } from '../http/index.ts';
import { ClientExchange } from '../http-proxy/exchange/client-exchange.ts';
import type { ClientWriter, ExchangeContext, ExchangeHost } from '../http-proxy/exchange/ports.ts';
import type { HttpRemote } from '../http-proxy/forward.ts';

/** An HTTP response, as its client receives it. */
export interface Page {
  readonly status: number;
  readonly headers: HeaderList;
  readonly body: Buffer;
}

/** An HTTP request from a simulated client, with the callback for its response. */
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

/** An HTTP listener without a socket. Its requests go through the production exchange and pipeline. */
export class WebEntry {
  readonly #context: ExchangeContext;
  readonly #open = new Set<OpenVisit>();
  readonly #sweeper: Timer;

  constructor(core: Core) {
    this.#context = contextOf(core);
    this.#sweeper = new Timer(core.world.clock, () => {
      for (const open of this.#open) open.sweep();
      if (this.#open.size > 0) this.#sweepLater();
    });
  }

  /** The number of open requests. */
  get size(): number {
    return this.#open.size;
  }

  /** Starts a request, and returns a function that closes the client's connection. */
  enter(visit: Visit): () => void {
    const open: OpenVisit = new OpenVisit(visit, this.#context, () => this.#open.delete(open));
    this.#open.add(open);
    this.#sweepLater();
    open.begin();
    return () => open.disconnect();
  }

  /** Breaks all client connections. */
  close(): void {
    for (const open of this.#open) open.broken();
  }

  #sweepLater(): void {
    this.#sweeper.noLaterThan(this.#context.nowMs + httpTimeouts.sweepIntervalMs);
  }
}

/** Returns the context of a listener without a socket. */
export function contextOf({ http, world: { counters, clock, log } }: Core): ExchangeContext {
  return {
    ...http.forListeners,
    counters,
    serveElsewhere: undefined,
    passed: () => undefined,
    timeouts: httpTimeouts,
    rules: undefined,
    log,
    isDraining: false,
    get nowMs() {
      return clock.now();
    },
    get date() {
      return new Date(clock.unixMs()).toUTCString();
    },
  };
}

/** A client connection that carries one request. */
class OpenVisit implements ExchangeHost, ClientWriter {
  readonly context: ExchangeContext;
  readonly remote: HttpRemote;
  isPersistent = false;
  readonly #visit: Visit;
  readonly #over: () => void;
  readonly #exchange: ClientExchange;
  #head: Pick<Page, 'status' | 'headers'> | undefined;
  readonly #chunks: Buffer[] = [];
  #isBodySent = false;
  #isOver = false;

  constructor(visit: Visit, context: ExchangeContext, over: () => void) {
    this.context = context;
    this.remote = visit.remote;
    this.#visit = visit;
    this.#over = over;
    this.#exchange = new ClientExchange(visit.request, this, this);
  }

  begin(): void {
    this.#exchange.start();
  }

  sweep(): void {
    this.#exchange.sweep();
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
    if (this.#isBodySent) return;
    this.#isBodySent = true;
    const { request, body } = this.#visit;
    // The client's direction of a WebSocket stays open until the server has ended its own.
    if (request.framing.kind === 'tunnel') return;
    if (body.length > 0) this.#exchange.requestData(body);
    this.#exchange.requestEnd([]);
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

  holdBody(): void {
    // There is no reading to pause or resume, because the whole request body has already arrived.
  }

  progressed(): void {
    // The simulation has no idle timeout.
  }

  tunnelled(): void {
    // The simulated client sends nothing through a tunnel.
  }

  responseEnded(): void {
    this.#exchange.requestEnd([]);
  }

  // --- ClientWriter

  interim(): void {
    // The simulated client does not wait for 100 Continue.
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
