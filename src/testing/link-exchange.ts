import type { RequestReceiver, ResponseReceiver } from '../protocol/http/index.ts';

/** One end of an HTTP exchange on a simulated link. */
export interface ExchangeEnd {
  /** Delivers an action to this end of the exchange over the simulated link, in order with earlier frames. */
  readonly carry: (action: () => void) => void;
  /**
   * Runs an action at this end of the HTTP exchange without crossing the simulated link, if the peer at this end is
   * alive.
   */
  readonly run: (action: () => void) => void;
}

/** One HTTP exchange on a simulated link. Each end holds a proxy for the other end's receiver. */
export class LinkExchange {
  readonly asker: ExchangeEnd;
  readonly server: ExchangeEnd;
  readonly #response: ResponseReceiver;
  #request: RequestReceiver | undefined;
  /** Whether the exchange has completed, been reset or broken. Frames in flight are then ignored. */
  #isOver = false;
  /** Whether the server has ended only its own direction of a tunnel, so that the client's end must still reach it. */
  #isHalfClosed = false;

  /** @param response the receiver at the requesting end */
  constructor(response: ResponseReceiver, asker: ExchangeEnd, server: ExchangeEnd) {
    this.#response = response;
    this.asker = asker;
    this.server = server;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Starts the exchange.
   * @param serve handles the request at the serving end
   * @returns the receiver to which the requesting end writes the request body
   */
  open(serve: (response: ResponseReceiver) => RequestReceiver): RequestReceiver {
    this.server.carry(() => {
      if (!this.#isOver) this.#request = serve(this.#answering());
    });
    const tell = (what: (request: RequestReceiver) => void): void => {
      this.server.carry(() => {
        if (!this.#isOver && this.#request !== undefined) what(this.#request);
      });
    };
    return {
      data: (chunk) => tell((request) => request.data(Buffer.from(chunk))),
      end: (trailers) =>
        this.server.carry(() => {
          if (!this.#isOver || this.#isHalfClosed) this.#request?.end(trailers);
        }),
      reset: (code) =>
        tell((request) => {
          this.#isOver = true;
          request.reset(code);
        }),
      pause: () => tell((request) => request.pause()),
      resume: () => tell((request) => request.resume()),
    };
  }

  /** Resets the exchange at both ends, because the link is gone. */
  break(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.asker.run(() => this.#response.reset('broken'));
    this.server.run(() => this.#request?.reset('cancelled'));
  }

  #answering(): ResponseReceiver {
    let isTunnel = false;
    const tell = (what: (response: ResponseReceiver) => void, isLast = false): void => {
      this.asker.carry(() => {
        if (this.#isOver) return;
        this.#isOver = isLast;
        what(this.#response);
      });
    };
    return {
      head: (head) => {
        isTunnel = head.status === 101;
        tell((response) => response.head(head));
      },
      data: (chunk) => tell((response) => response.data(Buffer.from(chunk))),
      end: (trailers) => {
        this.#isHalfClosed = isTunnel;
        tell((response) => response.end(trailers), true);
      },
      reset: (code) => tell((response) => response.reset(code), true),
      pause: () => tell((response) => response.pause()),
      resume: () => tell((response) => response.resume()),
    };
  }
}
