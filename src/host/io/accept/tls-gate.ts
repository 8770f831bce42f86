import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import type { ServerTlsConfig } from '../../config/config.ts';
import { tcpSocketUnder } from '../node-internals/tcp-under-tls.ts';
import type { Handshake, Source } from './handshake.ts';
import type { TlsCredentials } from './tls-credentials.ts';

export interface TlsGateOptions {
  readonly credentials: TlsCredentials;
  readonly clientCertificates: ServerTlsConfig['clientCertificates'];
  /** The protocols offered by ALPN, in order of preference. If the list is empty, ALPN is not used. */
  readonly protocols: readonly string[];
  readonly timeoutMs: number;
  readonly failed: (reason: string, source: Source | undefined) => void;
  readonly passed: (handshake: Handshake, secured: TLSSocket) => void;
}

/** Performs the TLS handshake on accepted connections. */
export class TlsGate {
  readonly #options: TlsGateOptions;
  /** A TLS server that never listens. It is handed sockets that the acceptor has accepted. */
  readonly #server: Server;
  /**
   * The pending TLS handshakes, indexed by the connection's local and remote address. The addresses are needed because
   * Node's TLS server does not expose the TCP socket under a TLS socket.
   */
  readonly #pending = new Map<string, Handshake>();
  /** The client of each TCP socket. Some failures are reported only after the connection has closed. */
  readonly #sources = new WeakMap<Socket, Source>();
  /** The number of timed-out handshakes whose failure the TLS server has not reported yet. */
  #expired = 0;

  constructor(options: TlsGateOptions) {
    this.#options = options;
    const { credentials, clientCertificates, protocols, timeoutMs, failed } = options;
    this.#server = createServer({
      ...credentials.server,
      ...(protocols.length === 0 ? {} : { ALPNProtocols: [...protocols] }),
      requestCert: clientCertificates !== 'none',
      rejectUnauthorized: clientCertificates === 'required',
      // Node's timeout only detects inactivity. It is doubled so that the overall handshake deadline fires first.
      handshakeTimeout: 2 * timeoutMs,
      SNICallback: (name, found) => found(null, credentials.named(name)),
    });
    this.#server.on('secureConnection', (socket) => this.#secured(socket));
    this.#server.on('tlsClientError', (error, socket) => {
      failed(this.#reasonOf(error, socket), this.#sourceOf(socket));
      socket.destroy();
    });
  }

  /** A connection that ends before its first byte is a health check or a probe of the port, and no failed handshake. */
  take(handshake: Handshake): void {
    const { socket } = handshake;
    handshake.stage = 'first-byte';
    if (socket.readableLength > 0) this.#begin(handshake);
    else
      socket.once('readable', () =>
        socket.readableLength > 0 ? this.#begin(handshake) : socket.destroy(),
      );
  }

  #begin(handshake: Handshake): void {
    handshake.stage = 'tls';
    const ends = addressPairOf(handshake.socket);
    this.#pending.set(ends, handshake);
    this.#sources.set(handshake.socket, handshake);
    handshake.socket.once('close', () => {
      if (this.#pending.get(ends) === handshake) this.#pending.delete(ends);
    });
    this.#server.emit('connection', handshake.socket);
  }

  /**
   * Records that a handshake timed out. The TLS server will report the closed connection as a reset, and that report is
   * then counted as a timeout.
   */
  expire(): void {
    this.#expired++;
  }

  /** Uses the current credentials for new handshakes. Existing connections are not affected. */
  renew(): void {
    this.#server.setSecureContext(this.#options.credentials.server);
  }

  #sourceOf(socket: TLSSocket): Source | undefined {
    const tcp = tcpSocketUnder(socket);
    return tcp === undefined ? this.#pending.get(addressPairOf(socket)) : this.#sources.get(tcp);
  }

  #reasonOf(error: Error, socket: TLSSocket): string {
    const reason = failureReason(error, socket);
    if (reason !== 'tls-reset' || this.#expired === 0) return reason;
    this.#expired--;
    return 'tls-timeout';
  }

  #secured(socket: TLSSocket): void {
    const { clientCertificates, failed, passed } = this.#options;
    const ends = addressPairOf(socket);
    const handshake = this.#pending.get(ends);
    this.#pending.delete(ends);
    if (handshake === undefined) {
      failed('tls-reset', this.#sourceOf(socket));
      socket.destroy();
      return;
    }
    const isUntrusted = !socket.authorized && hasClientCertificate(socket);
    if (clientCertificates === 'optional' && isUntrusted) {
      failed('tls-client-certificate', handshake);
      socket.destroy();
      return;
    }
    if (socket.authorized) handshake.certificate = socket.getPeerX509Certificate();
    passed(handshake, socket);
  }
}

function addressPairOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
}

/** The extended key usage for TLS client authentication (RFC 5280 section 4.2.1.12). */
const clientAuth = '1.3.6.1.5.5.7.3.2';

/**
 * Public CAs issue server-only certificates, which carriers also present when they connect. Such a certificate cannot
 * identify a client, so it counts as none, whichever CA has signed it.
 */
function hasClientCertificate(socket: TLSSocket): boolean {
  const certificate = socket.getPeerCertificate();
  if (Object.keys(certificate).length === 0) return false;
  return certificate.ext_key_usage?.includes(clientAuth) ?? true;
}

/** Failure reasons by Node or OpenSSL error code. Any other code counts as `tls-other`. */
const failureReasons: Readonly<Record<string, string>> = {
  ECONNRESET: 'tls-reset',
  ERR_TLS_HANDSHAKE_TIMEOUT: 'tls-timeout',
  ERR_SSL_WRONG_VERSION_NUMBER: 'tls-not-spoken',
  ERR_SSL_HTTP_REQUEST: 'tls-not-spoken',
  ERR_SSL_PACKET_LENGTH_TOO_LONG: 'tls-not-spoken',
  ERR_SSL_UNSUPPORTED_PROTOCOL: 'tls-version',
  ERR_SSL_NO_SHARED_CIPHER: 'tls-cipher',
  ERR_SSL_NO_APPLICATION_PROTOCOL: 'tls-protocol',
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: 'tls-client-certificate',
};

function failureReason(error: Error, socket: TLSSocket): string {
  // Node closes a connection with an untrusted client certificate without a specific error. `authorizationError` is
  // typed as an Error but is really a code or null.
  if (Boolean(socket.authorizationError)) return 'tls-client-certificate';
  const { code = '' } = error as NodeJS.ErrnoException;
  if (code.includes('_ALERT_')) return 'tls-refused-by-client';
  return failureReasons[code] ?? 'tls-other';
}
