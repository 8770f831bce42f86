import type { Counters } from '../../../base/counters.ts';
import { LimitWarning } from '../../../base/limit-warning.ts';
import type { Log } from '../../../base/log.ts';
import type {
  RequestHead,
  RequestReceiver,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import { ClientEnd, assertLatin1, type ExchangeEnd, ServerEnd } from './exchange-end.ts';
import { ExchangeTable } from './exchange-table.ts';
import type { HttpOpenFrame, ReceivedHttpFrame } from './frame.ts';
import type { LinkHandler } from './link.ts';
import type { LinkLimits, LinkOptions } from './options.ts';
import type { Outbox } from './outbox.ts';

const noBytes = new Uint8Array(0);

export interface ExchangesContext {
  readonly outbox: Outbox;
  readonly limits: LinkLimits;
  readonly raisedExchangesMax?: LinkOptions['raisedExchangesMax'];
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /** The body bytes per exchange that the remote peer accepts before it grants more credit. */
  readonly peerWindowBytes: number;
  /** Called with the number of body bytes sent or received. */
  readonly onBodyBytes?: ((bytes: number) => void) | undefined;
  /** Called when an exchange has ended. */
  readonly onClosed: () => void;
}

/** Multiplexes HTTP exchanges over one lane. All of them end when the lane closes. */
export abstract class Exchanges<End extends ExchangeEnd = ExchangeEnd> {
  readonly outbox: Outbox;
  readonly limits: LinkLimits;
  protected readonly context: ExchangesContext;
  protected readonly open: ExchangeTable<End> = new ExchangeTable<End>();
  protected lastId = 0;
  readonly #stalled = new Set<ExchangeEnd>();

  constructor(context: ExchangesContext) {
    this.context = context;
    this.outbox = context.outbox;
    this.limits = context.limits;
  }

  get count(): number {
    return this.open.size;
  }

  /**
   * Handles a frame. Returns false if the peer violated the protocol. A handler that throws resets only its own
   * exchange.
   */
  receive(frame: ReceivedHttpFrame): boolean {
    return this.#guard(frame.exchange, () => this.accept(frame));
  }

  /** Resumes the exchanges that were waiting for room in the lane's send queue. */
  resume(): void {
    const stalled = [...this.#stalled];
    this.#stalled.clear();
    for (const exchange of stalled) {
      this.#guard(exchange.id, () => {
        exchange.proceed();
        return true;
      });
    }
  }

  /**
   * Resets all exchanges locally, because the lane has closed.
   *
   * @param isGraceful true if the peer closed the lane gracefully, after resetting every exchange that it had started
   */
  fail(isGraceful: boolean): void {
    this.#endAll((exchange) => {
      const isUnprocessed = exchange instanceof ClientEnd && exchange.isUnprocessed(isGraceful);
      const code = isUnprocessed ? 'refused' : 'broken';
      this.context.counters.count('link_http_resets', code);
      exchange.receiveReset(code);
    });
  }

  /** Resets all open exchanges at both ends. */
  abort(): void {
    this.#endAll((exchange) => {
      this.context.counters.count('link_http_resets', 'broken');
      exchange.abort('broken');
    });
  }

  passed(bytes: number): void {
    this.context.onBodyBytes?.(bytes);
  }

  stalled(exchange: ExchangeEnd): void {
    this.#stalled.add(exchange);
  }

  closed(exchange: ExchangeEnd): void {
    this.open.delete(exchange.id);
    if (this.#stalled.size > 0) this.#stalled.delete(exchange);
    this.context.onClosed();
  }

  #endAll(end: (exchange: End) => void): void {
    for (const exchange of this.open.all()) {
      this.#guard(exchange.id, () => {
        end(exchange);
        return true;
      });
    }
  }

  /**
   * Runs a step of an exchange. If the local client connection or application throws, the error is logged and that
   * exchange is reset.
   */
  #guard(id: number, step: () => boolean): boolean {
    try {
      return step();
    } catch (error) {
      this.context.counters.count('link_http_resets', 'handler_failed');
      this.context.log.error({ err: error }, 'handler of an HTTP exchange failed');
      this.open.get(id)?.reset('broken');
      return true;
    }
  }

  protected abstract accept(frame: ReceivedHttpFrame): boolean;

  /**
   * Handles the frames that either end may send. Frames for an exchange that has ended here were in flight and are
   * ignored.
   */
  protected acceptCommon(frame: ReceivedHttpFrame): boolean {
    const exchange = this.open.get(frame.exchange);
    if (exchange === undefined) return frame.exchange <= this.lastId;
    switch (frame.kind) {
      case 'data':
        if (exchange.receiveBody(frame)) return true;
        exchange.abort('broken');
        return false;
      case 'credit':
        exchange.receiveCredit(frame.bytes);
        return true;
      case 'reset':
        exchange.receiveReset(frame.code);
        return true;
      case 'unknown':
        exchange.abort('broken');
        return true;
      case 'open':
      case 'head':
        return false;
    }
  }
}

/** The exchanges that this peer opens on an outbound lane. */
export class OutboundExchanges extends Exchanges<ClientEnd> {
  #limitWarning: LimitWarning | undefined;

  /** Opens an exchange. If a limit is reached, it sends nothing, counts the rejection and returns undefined. */
  openExchange(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const rejection = this.#rejection(request);
    if (rejection !== undefined) {
      this.context.counters.count('link_http_refusals', rejection);
      return undefined;
    }
    assertLatin1(request.method);
    assertLatin1(request.target);
    this.lastId += 1;
    const id = this.lastId;
    const exchange = new ClientEnd(id, this, this.context.peerWindowBytes, response);
    this.open.add(id, exchange);
    const frame: HttpOpenFrame = {
      kind: 'open',
      exchange: id,
      request,
      envelope,
      data: noBytes,
      end: false,
      trailers: [],
    };
    exchange.open(frame);
    return exchange;
  }

  protected override accept(frame: ReceivedHttpFrame): boolean {
    if (frame.kind !== 'head') return this.acceptCommon(frame);
    const exchange = this.open.get(frame.exchange);
    if (exchange === undefined) return frame.exchange <= this.lastId;
    exchange.receiveHead(frame.response);
    if (exchange.isClosed || exchange.receiveBody(frame)) return true;
    exchange.abort('broken');
    return false;
  }

  #rejection(request: RequestHead): 'exchanges_max' | 'congested' | 'too_large' | undefined {
    const limit = Math.max(this.limits.exchangesMax, this.context.raisedExchangesMax?.() ?? 0);
    if (this.open.size >= limit) {
      this.#limitWarning ??= new LimitWarning(this.context.log, () => performance.now());
      this.#limitWarning.warn(
        { limit },
        'A link to another peer has reached its limit of concurrent HTTP requests, so it rejects further ones; add peers or worker processes, or raise http.connections.max',
      );
      return 'exchanges_max';
    }
    if (!this.outbox.takesBodies()) return 'congested';
    const bytes = request.method.length + request.target.length + request.headers.text.length;
    return bytes > this.limits.headBytesMax ? 'too_large' : undefined;
  }
}

/** The exchanges that a remote peer opens on an inbound lane. */
export class InboundExchanges extends Exchanges<ServerEnd> {
  readonly #serve: LinkHandler['http'];
  readonly #isStopping: () => boolean;

  constructor(context: ExchangesContext, serve: LinkHandler['http'], isStopping: () => boolean) {
    super(context);
    this.#serve = serve;
    this.#isStopping = isStopping;
  }

  protected override accept(frame: ReceivedHttpFrame): boolean {
    if (frame.kind === 'open') return this.#begin(frame);
    if (frame.kind !== 'unknown' || frame.exchange <= this.lastId) return this.acceptCommon(frame);
    this.lastId = frame.exchange;
    this.#reject(frame.exchange, 'unknown');
    return true;
  }

  #reject(exchange: number, reason: string): void {
    this.context.counters.count('link_http_refusals', reason);
    this.outbox.post({ kind: 'reset', exchange, code: 'refused' });
  }

  #begin(frame: HttpOpenFrame): boolean {
    const id = frame.exchange;
    if (id <= this.lastId) return false;
    this.lastId = id;
    if (this.#isStopping() || this.open.size >= this.limits.acceptedExchangesMax) {
      this.#reject(id, this.#isStopping() ? 'stopping' : 'exchanges_max');
      return true;
    }
    const exchange = new ServerEnd(id, this, this.context.peerWindowBytes);
    this.open.add(id, exchange);
    const local = this.#serve(frame.request, frame.envelope, exchange);
    if (exchange.isClosed) return true;
    exchange.attach(local);
    if (exchange.receiveBody(frame)) return true;
    exchange.abort('broken');
    return false;
  }
}
