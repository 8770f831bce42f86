import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Counters } from '../../../base/counters.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import type { ListenAddress } from '../../config/index.ts';
import { plainAddress } from '../../../base/network.ts';

const { createServer } = process.getBuiltinModule('node:http');

export interface HeartbeatListenerOptions {
  readonly listen: ListenAddress;
  /** Returns whether servers at this address are allowed to register. */
  readonly isRegistrar: (address: string) => boolean;
  /** Handles a parsed JSON message and returns the response body, or undefined if the message is not a heartbeat. */
  readonly take: (message: unknown, address: string) => object | undefined;
  readonly counters: Counters;
}

/**
 * Receives the heartbeats of application servers over HTTP. The senders supply no credentials, so access is controlled
 * by source address.
 */
export class HeartbeatListener {
  readonly #options: HeartbeatListenerOptions;
  readonly #server: Server;

  constructor(options: HeartbeatListenerOptions) {
    this.#options = options;
    this.#server = createServer(
      {
        // RFC 9112 section 3.2 requires a Host header, but heartbeat senders omit it.
        requireHostHeader: false,
        headersTimeout: serverLimits.heartbeatMs,
        requestTimeout: serverLimits.heartbeatMs,
        connectionsCheckingInterval: serverLimits.heartbeatMs,
      },
      (request, response) => void this.#answer(request, response),
    );
    this.#server.maxConnections = serverLimits.serversMax;
  }

  /** Starts listening. Rejects with the system error if the port cannot be bound. */
  async start(): Promise<void> {
    const { address, port } = this.#options.listen;
    this.#server.listen({ host: address, port });
    await once(this.#server, 'listening');
    this.#server.on('error', () =>
      this.#options.counters.count('server_heartbeats', 'accept-failed'),
    );
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.#server.closeAllConnections();
    await closed;
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { status, body } = await this.#answerTo(request);
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(JSON.stringify(body));
  }

  async #answerTo(request: IncomingMessage): Promise<{ status: number; body: object }> {
    const address = plainAddress(request.socket.remoteAddress ?? '');
    // Any web page open in a browser on an allowed host could post here. Browsers send Origin, so reject such requests.
    const isFromBrowser = request.headers.origin !== undefined;
    if (isFromBrowser || !this.#options.isRegistrar(address)) {
      this.#options.counters.count('server_heartbeats', 'refused');
      return { status: 403, body: { error: `${address} is not in instances.register.from` } };
    }
    const message = await readJson(request);
    const answer = message === undefined ? undefined : this.#options.take(message, address);
    if (answer !== undefined) return { status: 200, body: answer };
    return { status: 400, body: { error: 'the request body is not a valid heartbeat' } };
  }
}

/** Reads a JSON body. Returns undefined if the body is too large or invalid, or if the sender disconnects. */
async function readJson(request: IncomingMessage): Promise<unknown> {
  const pieces: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const piece of request as AsyncIterable<Buffer>) {
      bytes += piece.length;
      if (bytes > serverLimits.heartbeatBytesMax) return undefined;
      pieces.push(piece);
    }
    return JSON.parse(Buffer.concat(pieces).toString('utf8'));
  } catch {
    return undefined;
  }
}
