import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer, type WebSocket } from 'ws';
import type { Counters } from '../../../base/counters.ts';
import { sipLimits } from '../../../protocol/sip/limits.ts';
import type { Handshake } from '../accept/index.ts';
import type { SipSocketLimits } from './transport-context.ts';

const { createServer } = process.getBuiltinModule('node:http');

/** The maximum size of a WebSocket message, which equals that of a SIP message over TCP. */
const messageBytesMax =
  sipLimits.headerBytesMax + sipLimits.extraHeaderBytesMax + sipLimits.bodyBytesMax;

const subprotocol = 'sip';

export interface UpgradeGateOptions {
  readonly limits: SipSocketLimits;
  readonly counters: Counters;
  readonly passed: (handshake: Handshake, webSocket: WebSocket, request: IncomingMessage) => void;
}

/**
 * Performs the WebSocket handshake on accepted connections (RFC 6455, RFC 7118 section 4.1). Any path is accepted.
 * `Origin` is not checked, because the peer has no list of allowed sites and the application authenticates the user
 * (RFC 7118 section 9.1).
 */
export class UpgradeGate {
  readonly #options: UpgradeGateOptions;
  /** An HTTP server that never listens. It is handed sockets that the acceptor has accepted. */
  readonly #server: Server;
  readonly #webSockets: WebSocketServer;
  readonly #pending = new WeakMap<object, Handshake>();

  constructor(options: UpgradeGateOptions) {
    this.#options = options;
    const { limits } = options;
    this.#webSockets = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: messageBytesMax,
      // Each fragment or chunk costs more memory than its bytes, so their number is limited too.
      maxFragments: limits.webSocketPiecesMax,
      maxBufferedChunks: limits.webSocketPiecesMax,
      handleProtocols: () => subprotocol,
    });
    this.#webSockets.on('wsClientError', (_error, socket) =>
      this.#reject(socket, 400, 'upgrade-malformed'),
    );
    // Node's HTTP timeouts run only on a listening server, so the overall handshake deadline applies instead.
    this.#server = createServer({ maxHeaderSize: limits.upgradeHeadBytesMax });
    this.#server.maxHeadersCount = limits.upgradeHeaderCountMax;
    this.#server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
    for (const event of ['request', 'checkContinue', 'checkExpectation', 'connect']) {
      this.#server.on(event, (request: IncomingMessage) =>
        this.#reject(request.socket, 426, 'upgrade-missing'),
      );
    }
    this.#server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
      const { code = '' } = error;
      const status = code === 'HPE_HEADER_OVERFLOW' ? 431 : 400;
      this.#reject(socket, status, code.startsWith('HPE_') ? 'upgrade-malformed' : 'upgrade-reset');
    });
  }

  /**
   * Starts the WebSocket handshake.
   * @param socket the TCP socket, or the TLS socket on top of it
   */
  take(handshake: Handshake, socket: Socket): void {
    handshake.stage = 'upgrade';
    this.#pending.set(socket, handshake);
    this.#server.emit('connection', socket);
    // The PROXY gate leaves the socket paused.
    socket.resume();
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const handshake = this.#pending.get(socket);
    if (handshake === undefined) return void socket.destroy();
    // RFC 6455 section 4.1 requires at least HTTP/1.1.
    if (request.httpVersion === '1.0') return this.#reject(socket, 400, 'upgrade-malformed');
    if (!offersSip(request)) return this.#reject(socket, 400, 'upgrade-subprotocol');
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) =>
      this.#options.passed(handshake, webSocket, request),
    );
  }

  #reject(socket: Duplex, status: 400 | 426 | 431, reason: string): void {
    // Reject a connection only once, even if the client has pipelined further requests.
    if (!this.#pending.delete(socket)) return;
    this.#options.counters.count('sip_handshake_failures', reason);
    if (!socket.writable) return void socket.destroy();
    // Destroy the socket once the response is written, even if the client keeps sending.
    socket.end(rejections[status], () => socket.destroy());
  }
}

const rejections = {
  400: rejection('400 Bad Request'),
  426: rejection('426 Upgrade Required', 'Upgrade: websocket\r\n'),
  431: rejection('431 Request Header Fields Too Large'),
};

function rejection(status: string, extra = ''): string {
  const connection = extra === '' ? 'close' : 'close, Upgrade';
  return `HTTP/1.1 ${status}\r\n${extra}Connection: ${connection}\r\nContent-Length: 0\r\n\r\n`;
}

function offersSip(request: IncomingMessage): boolean {
  const offered = request.headers['sec-websocket-protocol'] ?? '';
  return offered.split(',').some((name) => name.trim() === subprotocol);
}
