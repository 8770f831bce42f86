import { isIP, type Socket, type TcpNetConnectOpts } from 'node:net';
import { connect, TLSSocket } from 'node:tls';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import type { UpstreamTlsConfig } from '../../config/sections/server-settings.ts';
import { checkServerIdentity } from '../server-identity.ts';
import { checkSipServer } from '../sip-server-identity.ts';
import { UpstreamCredentials } from './credentials.ts';
import { upstreamTlsLimits } from './limits.ts';

/*
 * TLS between a peer and its SIP and HTTP servers. The peer always verifies a server's certificate and name. Each failed
 * handshake is counted, and is logged with the server's name, the cause and a remedy.
 */

export interface UpstreamTlsOptions {
  readonly counters: Counters;
  readonly log: Log<'warn'>;
  readonly now: () => number;
}

/** A server that is reached over TLS. */
export interface TlsServer {
  readonly instance: string;
  readonly host: string;
  readonly port: number;
  readonly tls?: UpstreamTlsConfig | undefined;
  /** The name that a client's request has selected. It takes precedence over `tls.serverName`. */
  readonly requestedName?: string | undefined;
}

const rejection = /ALERT.*(CERTIFICATE|UNKNOWN_CA)/;

/** Pairs of a pattern for error codes and the advice for them. The first match applies. */
const remedies: readonly (readonly [RegExp, string])[] = [
  [
    /ALTNAME/,
    'address the server by a name in its certificate, or set tls.serverName to that name',
  ],
  [/^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/, "check this host's clock, and renew the certificate"],
  [rejection, 'set tls.certificate and tls.key to a certificate that the server trusts'],
  [/NO_APPLICATION_PROTOCOL/, 'set protocol to an HTTP version that the server offers by ALPN'],
  [
    /SELF_SIGNED|ISSUER|LEAF_SIGNATURE|UNTRUSTED|SIGNATURE_FAILURE/,
    "add the server's CA and any intermediate certificates to tls.ca; without a configuration file, name their PEM file in NODE_EXTRA_CA_CERTS",
  ],
];

const unknownNameRemedy =
  "the name comes from a request's Host header; if it is one of your sites, give the server a certificate for it";

/** Whether a handshake failed because the server has no certificate for the requested name. */
export function isUnknownName(error: Pick<NodeJS.ErrnoException, 'code'> | Error | null): boolean {
  return error !== null && 'code' in error && /ALTNAME|UNRECOGNIZED_NAME/.test(error.code ?? '');
}

const generalRemedy =
  'check that the port serves TLS 1.2 or later, and whether the server requires a client certificate';

/**
 * Returns whether a server has rejected the peer's certificate. In TLS 1.3 that alert arrives after the client has
 * finished its handshake (RFC 8446 section 4.4.2.4), but the server has not processed any data.
 */
export function isCertificateRejected(error: NodeJS.ErrnoException): boolean {
  return rejection.test(error.code ?? '');
}

/** Opens and accepts the TLS connections of upstream servers. Servers with the same files share their credentials. */
export class UpstreamTls {
  readonly #options: UpstreamTlsOptions;
  readonly #credentials = new Map<string, UpstreamCredentials>();
  readonly #loggedAtMs = new BoundedCache<number>(upstreamTlsLimits.failuresRemembered);
  #refresher: NodeJS.Timeout | undefined;

  constructor(options: UpstreamTlsOptions) {
    this.#options = options;
  }

  /**
   * Connects to a server. The socket emits `secureConnect` once the server is verified.
   * @param protocol `sip`, or the ALPN name of the HTTP version
   */
  connect(
    server: TlsServer,
    protocol: 'sip' | 'http/1.1' | 'h2',
    options: Partial<TcpNetConnectOpts> = {},
  ): TLSSocket {
    const { host, port, tls = {} } = server;
    const name = (server.requestedName ?? tls.serverName ?? host).replace(/\.$/, '');
    const socket = connect({
      ...options,
      host,
      port,
      secureContext: this.#credentialsOf(tls).client,
      rejectUnauthorized: true,
      // RFC 6066 section 3 forbids an IP address as SNI.
      ...(isIP(name) === 0 ? { servername: name } : {}),
      ...(protocol === 'sip' ? {} : { ALPNProtocols: [protocol] }),
      checkServerIdentity: (_host, certificate) =>
        protocol === 'sip'
          ? checkSipServer(name, certificate, true)
          : checkServerIdentity(name, certificate),
    });
    socket.setNoDelay(true);
    let isHandshaking = false;
    socket.once('connect', () => (isHandshaking = true));
    socket.once('secureConnect', () => (isHandshaking = false));
    socket.on('error', (error: Error) => {
      if (isHandshaking || isCertificateRejected(error)) this.#failed(server, 'outgoing', error);
    });
    return socket;
  }

  /** Starts the handshake on a connection that a SIP server has opened. The socket emits `secure` when it is done. */
  accept(server: TlsServer, raw: Socket): TLSSocket {
    const secureContext = this.#credentialsOf(server.tls ?? {}).server;
    const socket = new TLSSocket(raw, { isServer: true, secureContext });
    const failed = (error: Error): void => this.#failed(server, 'incoming', error);
    socket.on('error', failed);
    socket.once('secure', () => socket.off('error', failed));
    return socket;
  }

  stop(): void {
    clearInterval(this.#refresher);
  }

  #credentialsOf(tls: UpstreamTlsConfig): UpstreamCredentials {
    const { ca, certificate, key } = tls;
    const files = JSON.stringify([ca, certificate, key]);
    const known = this.#credentials.get(files);
    if (known !== undefined) return known;
    const created = new UpstreamCredentials(tls, (error) => {
      this.#options.counters.count('upstream_tls_failures', 'files');
      this.#warn(
        files,
        { ca, certificate, error: error instanceof Error ? error.message : String(error) },
        'TLS files for an upstream server are unusable; connections use their previous content, or fail if there is none',
      );
    });
    this.#credentials.set(files, created);
    this.#refresher ??= setInterval(() => {
      for (const credentials of this.#credentials.values()) void credentials.refresh();
    }, upstreamTlsLimits.refreshIntervalMs).unref();
    return created;
  }

  #failed(
    { instance, host, port, tls, requestedName }: TlsServer,
    direction: 'outgoing' | 'incoming',
    { code = '', message }: NodeJS.ErrnoException,
  ): void {
    this.#options.counters.count('upstream_tls_failures', direction);
    const configuredName = tls?.serverName ?? host;
    const serverName = requestedName ?? configuredName;
    const isFromHost = serverName !== configuredName;
    const remedy =
      isFromHost && isUnknownName({ code })
        ? unknownNameRemedy
        : (remedies.find(([codes]) => codes.test(code))?.[1] ?? generalRemedy);
    // The message can quote a certificate's names, whose length the server controls.
    const error = message.slice(0, 512).trim();
    this.#warn(
      // Clients choose the names, so all of them share one log line. That line must not hide a failed health check.
      `${instance} ${port} ${direction} ${code} ${isFromHost}`,
      { instance, host, port, serverName, direction, code, error, remedy },
      'TLS handshake with an upstream server failed',
    );
  }

  #warn(subject: string, details: object, message: string): void {
    const { log, now } = this.#options;
    const lastMs = this.#loggedAtMs.get(subject) ?? -Infinity;
    if (now() - lastMs < upstreamTlsLimits.failureLogMs) return;
    this.#loggedAtMs.set(subject, now());
    log.warn(details, message);
  }
}

/**
 * Calls `accepted` when the server has verified the peer too. TLS 1.3 has no message for that, so a session ticket or a
 * short time without an alert counts as acceptance.
 */
export function whenAccepted(socket: TLSSocket, accepted: () => void): void {
  socket.once('secureConnect', () => {
    if (socket.getProtocol() !== 'TLSv1.3') return accepted();
    const done = (): void => {
      clearTimeout(timer);
      socket.off('session', afterTicket);
      if (!socket.destroyed) accepted();
    };
    // Node emits `session` from inside OpenSSL's read, where writing to the socket is not safe.
    const afterTicket = (): void => {
      clearTimeout(timer);
      timer = setTimeout(done, 0);
    };
    let timer = setTimeout(done, upstreamTlsLimits.rejectionMs);
    socket.once('session', afterTicket);
  });
}
