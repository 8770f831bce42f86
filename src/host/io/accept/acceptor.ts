import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { Log } from '../../../base/log.ts';
import type { FileError } from '../../config/certificate-pair.ts';
import type { ListenAddress, ServerTlsConfig } from '../../config/config.ts';
import type { acceptLimits } from './limits.ts';
import { Handshake, type Source } from './handshake.ts';
import { HandshakeLog } from './handshake-log.ts';
import { plainAddress } from '../../../base/network.ts';
import type { ConnectionLimit, SourceConnectionLimit } from './connection-limits.ts';
import { ProxyGate } from './proxy-gate.ts';
import { TlsCredentials, type IssuedPairs } from './tls-credentials.ts';
import { TlsGate } from './tls-gate.ts';

/*
 * Accepts TCP connections for the SIP and HTTP listeners, which both need connection limits, the PROXY protocol and TLS
 * before they can read a message.
 *
 * Each connection passes these steps in order: the overall connection limit, the PROXY header (if configured), the
 * per-source limit, and the TLS handshake (if configured). The per-source limit follows the PROXY header so that it
 * counts the real client and not the sprayer. One deadline covers all handshake stages together.
 *
 * The protocol receives a socket only after every step has succeeded. A connection that fails a step is reported and
 * destroyed, and the listener keeps running. If a replaced TLS file is unusable, its last valid content stays in use.
 */

export type AcceptLimits = Readonly<Record<keyof typeof acceptLimits, number>>;

/** Receives the acceptor's events, so that the listener can count and log them. */
export interface AcceptorReport {
  /** A connection exceeded a connection limit, or its client had already disconnected when it was accepted. */
  rejected(reason: 'limit' | 'source-limit' | 'gone'): void;
  /** A connection failed its handshake, for example at the PROXY header or in TLS. */
  failed(reason: string): void;
  /** The `accept` call failed, for example for lack of file descriptors. Other connections are not affected. */
  notAccepted(error: Error): void;
  /** Changed TLS files were reloaded, or unusable files are valid again. */
  reloaded(): void;
  /**
   * A TLS file is unusable, so its previous content stays in use.
   * @param isNewError false if the previous check reported the same error
   */
  broken(fault: FileError, isNewError: boolean): void;
}

export interface AcceptorOptions {
  /** The address to bind. Port 0 selects a free port: see {@link Acceptor.port}. */
  readonly listen: ListenAddress;
  /** The sources that must send a PROXY header. If the list is not empty, all other sources are rejected. */
  readonly proxyProtocol: readonly string[];
  readonly tls?: ServerTlsConfig;
  readonly issued?: IssuedPairs | undefined;
  /** The path of the CA file that verifies servers on outgoing connections made with the same credentials. */
  readonly serverCa?: string;
  /** The protocols offered by ALPN (RFC 7301), in order of preference. Without any, ALPN is not used. */
  readonly protocols?: readonly string[];
  /** The options for accepted sockets, which are passed to `net.createServer`. */
  readonly sockets?: { readonly allowHalfOpen?: boolean; readonly noDelay?: boolean };
  readonly backlog?: number;
  readonly connectionLimit: ConnectionLimit;
  readonly sources: Pick<SourceConnectionLimit, 'admit'>;
  readonly limits: AcceptLimits;
  readonly log: Log<'info'>;
  readonly report: AcceptorReport;
  readonly accepted: (connection: AcceptedConnection) => void;
}

/**
 * A connection that has passed the connection limits, the PROXY header and TLS, as far as they are configured. The
 * socket may be paused and hold unread bytes from the client.
 */
export interface AcceptedConnection extends Source {
  /** The TCP socket, or the TLS socket on top of it. */
  readonly socket: Socket;
  /** The protocol that ALPN negotiated. */
  readonly protocol: string | undefined;
  /**
   * The handshake state, if the connection sent a PROXY header or used TLS. The handshake timer is still running, so
   * the code that takes over the connection must call `handshake.done`.
   */
  readonly handshake: Handshake | undefined;
}

/** One listening TCP port with its connection limits and gates (PROXY header, TLS). */
export class Acceptor {
  readonly #options: AcceptorOptions;
  readonly #server: Server;
  readonly #proxy: ProxyGate | undefined;
  readonly #credentials: TlsCredentials | undefined;
  readonly #handshakes = new Set<Handshake>();
  readonly #handshakeLog: HandshakeLog;
  #tls: TlsGate | undefined;
  /** Resolves when the port and all accepted connections are closed; undefined while the port is open. */
  #closed: Promise<void> | undefined;
  /** The most recently reported error in a TLS file, or undefined while all files are usable. */
  #fault: string | undefined;

  constructor(options: AcceptorOptions) {
    this.#options = options;
    this.#handshakeLog = new HandshakeLog(options.log, options.listen);
    const { proxyProtocol, tls, serverCa, report } = options;
    if (proxyProtocol.length > 0) {
      this.#proxy = new ProxyGate(proxyProtocol, {
        failed: (reason) => report.failed(reason),
        passed: (handshake) => this.#admitSource(handshake.socket, handshake, handshake),
      });
    }
    if (tls !== undefined) this.#credentials = new TlsCredentials(tls, serverCa, options.issued);
    this.#server = createServer(options.sockets ?? {}, (socket) => this.#accept(socket));
  }

  /** Rejects when the address cannot be bound or the TLS files cannot be used. */
  async start(): Promise<void> {
    const { listen, backlog } = this.#options;
    if (this.#credentials !== undefined) await this.#createTls(this.#credentials);
    const listening = once(this.#server, 'listening');
    this.#server.listen({
      host: listen.address,
      port: listen.port,
      reusePort: listen.isShared === true,
      ...(backlog === undefined ? {} : { backlog }),
    });
    await listening;
    this.#server.on('error', (error) => this.#options.report.notAccepted(error));
  }

  /** The bound port; throws before {@link start} has resolved. */
  get port(): number {
    const address = this.#server.address() as AddressInfo | null;
    if (address === null) throw new Error('the listener is not bound');
    return address.port;
  }

  /** The listener's certificates and trusted CAs, or undefined without TLS. */
  get credentials(): TlsCredentials | undefined {
    return this.#credentials;
  }

  /** Reloads the TLS files that have changed. Existing connections are not affected. Never rejects. */
  async reloadCertificates(): Promise<void> {
    if (this.#credentials === undefined || this.#tls === undefined) return;
    const { report } = this.#options;
    const { isNew, fault } = await this.#credentials.refresh();
    if (isNew) this.#tls.renew();
    if (isNew || (fault === undefined && this.#fault !== undefined)) report.reloaded();
    if (fault !== undefined) report.broken(fault, fault.message !== this.#fault);
    this.#fault = fault?.message;
  }

  /** Starts the deadline that all handshake stages of a connection share, including a later WebSocket upgrade. */
  begin(socket: Socket, source: Source): Handshake {
    const { limits, report } = this.#options;
    const handshake: Handshake = new Handshake(socket, source, limits.handshakeTimeoutMs, {
      expired: (stage) => {
        if (stage === 'tls') this.#tls?.expire();
        else if (stage === 'first-byte') this.#tlsFailed('tls-timeout', handshake);
        else report.failed(`${stage}-timeout`);
      },
      over: (one) => this.#handshakes.delete(one),
    });
    this.#handshakes.add(handshake);
    return handshake;
  }

  /**
   * Stops accepting and aborts pending handshakes. Resolves when all accepted connections are closed. The SIP or HTTP
   * listener must close the connections that it has taken over.
   */
  async stop(): Promise<void> {
    this.stopAccepting();
    for (const { socket } of this.#handshakes) socket.destroy();
    await this.#closed;
  }

  /** Closes the port, but lets accepted connections and their handshakes continue. */
  stopAccepting(): void {
    if (!this.#server.listening) return;
    this.#closed = new Promise((resolve) => this.#server.close(() => resolve()));
  }

  async #createTls(credentials: TlsCredentials): Promise<void> {
    const { limits, accepted, tls, protocols } = this.#options;
    await credentials.refresh();
    this.#tls = new TlsGate({
      credentials,
      clientCertificates: tls?.clientCertificates ?? 'none',
      protocols: protocols ?? [],
      timeoutMs: limits.handshakeTimeoutMs,
      failed: (reason, source) => this.#tlsFailed(reason, source),
      passed: (handshake, socket) => {
        const { address, port } = handshake;
        const protocol = socket.alpnProtocol === false ? undefined : socket.alpnProtocol;
        accepted({ socket, address, port, protocol: protocol ?? undefined, handshake });
      },
    });
  }

  #tlsFailed(reason: string, source: Source | undefined): void {
    this.#options.report.failed(reason);
    this.#handshakeLog.failed(reason, source, performance.now());
  }

  #accept(socket: Socket): void {
    const { connectionLimit, report } = this.#options;
    const { remoteAddress, remotePort } = socket;
    // The SIP or HTTP code that later takes over the socket counts socket errors. Until then, an error only closes the
    // socket.
    socket.on('error', () => undefined);
    if (remoteAddress === undefined || remotePort === undefined) {
      return this.#reject(socket, 'gone');
    }
    if (!connectionLimit.admit(socket)) return this.#reject(socket, 'limit');
    const source = { address: plainAddress(remoteAddress), port: remotePort };
    if (this.#proxy === undefined) return this.#admitSource(socket, source);
    if (this.#proxy.expects(source.address)) return this.#proxy.take(this.begin(socket, source));
    report.failed('proxy-source');
    socket.destroy();
  }

  /** Applies the per-source limit to the real client address, then starts TLS or hands the connection over. */
  #admitSource(socket: Socket, source: Source, begun?: Handshake): void {
    const { sources, accepted } = this.#options;
    const { address, port } = source;
    if (!sources.admit(socket, address)) return this.#reject(socket, 'source-limit');
    if (this.#tls !== undefined) this.#tls.take(begun ?? this.begin(socket, source));
    else accepted({ socket, address, port, protocol: undefined, handshake: begun });
  }

  #reject(socket: Socket, reason: Parameters<AcceptorReport['rejected']>[0]): void {
    this.#options.report.rejected(reason);
    socket.destroy();
  }
}
