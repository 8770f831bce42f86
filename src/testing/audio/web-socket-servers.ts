import type { ServiceListener, ServiceSocket } from '../../audio/engine/world.ts';
import type { EmbeddedWebSocket } from '../../sessions/module/interface.ts';
import type { Clock } from '../clock.ts';
import type { WebSocketHandler } from '../interface.ts';
import { SimulatedProcess } from '../simulated-process.ts';

const latencyMs = 1;

/** The close codes of RFC 6455 section 7.4.1. */
export const closeCodes = { normal: 1_000, abnormal: 1_006 } as const;

/** Runs code of a server after the network's latency. */
type AtServer = (action: () => void | Promise<void>) => void;

/** The stand-ins for the services to which an engine connects. */
export class WebSocketServers {
  readonly #clock: Clock;
  readonly #handlers = new Map<string, WebSocketHandler>();
  /** The handlers run in a process, so that the clock waits for their real work as it does for a module's. */
  readonly #process = new SimulatedProcess();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(url: string | URL, handler: WebSocketHandler): void {
    const place = placeOf(url);
    if (place === undefined || typeof handler !== 'function')
      throw new TypeError(
        `webSocketServer needs a URL such as wss://speech.example.com/calls and a function, but got ${String(url)} and ${typeof handler}`,
      );
    this.#handlers.set(place, handler);
  }

  connect(
    url: string,
    headers: Readonly<Record<string, string>>,
    client: ServiceListener,
  ): ServiceSocket {
    const toClient = (action: () => void): void => void this.#clock.after(latencyMs, action);
    const connection = new Connection(client, toClient, this.#atServer);
    this.#atServer(() => {
      const place = placeOf(url);
      const handler = this.#handlers.get(place ?? '');
      if (handler === undefined)
        return connection.refuse(
          `the simulated connection was refused; serve it with cluster.webSocketServer('${place}', …)`,
        );
      let request: Parameters<WebSocketHandler>[1];
      try {
        request = { url: new URL(url), headers: new Headers(headers) };
      } catch {
        return connection.refuse('a header has an invalid name or value');
      }
      return connection.accept() ? handler(connection.serverEnd, request) : undefined;
    });
    return connection.clientEnd;
  }

  /** An error of a handler, such as a failed assertion, rejects the test's call that is advancing time. */
  readonly #atServer: AtServer = (action) => {
    const fail = (error: unknown): void =>
      void this.#clock.after(0, () => {
        throw error;
      });
    this.#clock.after(latencyMs, () =>
      this.#process.run(() => {
        const result = action();
        if (result instanceof Promise) result.catch(fail);
      }),
    );
  };
}

/** Returns the origin and the path. As in a real client, `http` stands for `ws`. */
function placeOf(url: string | URL): string | undefined {
  const parsed = URL.parse(String(url).replace(/^http/iu, 'ws'));
  return parsed?.protocol.startsWith('ws') === true ? parsed.origin + parsed.pathname : undefined;
}

/** One WebSocket. The messages that were sent before it was closed still arrive. */
class Connection {
  readonly #client: ServiceListener;
  readonly #toClient: (action: () => void) => void;
  readonly #atServer: AtServer;
  readonly #messageListeners: Parameters<EmbeddedWebSocket['onMessage']>[0][] = [];
  readonly #closeListeners: Parameters<EmbeddedWebSocket['onClose']>[0][] = [];
  #isClosed = false;

  constructor(client: ServiceListener, toClient: (action: () => void) => void, atServer: AtServer) {
    this.#client = client;
    this.#toClient = toClient;
    this.#atServer = atServer;
  }

  readonly clientEnd: ServiceSocket = {
    send: (text) => {
      if (this.#isClosed) return;
      for (const listener of this.#messageListeners) this.#atServer(() => listener(text));
    },
    close: (code) => this.#close(code, ''),
  };

  readonly serverEnd: EmbeddedWebSocket = {
    send: (message) => {
      const text = typeof message === 'string' ? message : Buffer.from(message).toString();
      if (!this.#isClosed) this.#toClient(() => this.#client.message(text));
    },
    close: (code = closeCodes.normal, reason = '') => this.#close(code, reason),
    onMessage: (listener) => void this.#messageListeners.push(listener),
    onClose: (listener) => void this.#closeListeners.push(listener),
  };

  /** Returns false if the client has given up meanwhile. */
  accept(): boolean {
    if (!this.#isClosed) this.#toClient(() => this.#client.opened());
    return !this.#isClosed;
  }

  refuse(failure: string): void {
    this.#close(closeCodes.abnormal, '', failure);
  }

  #close(code: number, reason: string, failure?: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#toClient(() => this.#client.closed({ code, reason, failure }));
    this.#atServer(() => {
      for (const listener of this.#closeListeners) this.#atServer(() => listener(code, reason));
    });
  }
}
