import type { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { canonicalHost, isWildcard } from '../../config/address.ts';
import type { SipListenerConfig } from '../../config/config.ts';
import type { Arrival, ListenerNames } from '../../../proxy/sip-proxy/arrival.ts';
import { sipLimits } from '../../../protocol/sip/limits.ts';
import {
  Acceptor,
  type AcceptLimits,
  type AcceptorReport,
  type Handshake,
  type Source,
  type TlsCredentials,
} from '../accept/index.ts';
import { MirroredConnection } from '../sip-mirror.ts';
import type { ConnectionTable } from './connection-table.ts';
import type { SipConnection } from './connection.ts';
import { StreamConnection, type StreamConnectionOptions } from './stream-connection.ts';
import type { TransportContext, WebSocketProxies } from './transport-context.ts';
import { UpgradeGate } from './upgrade-gate.ts';
import { WebSocketConnection } from './web-socket-connection.ts';

export interface StreamListenerOptions {
  readonly listener: SipListenerConfig;
  /** The prefix of the flow names of this listener's connections. */
  readonly flow: string;
  /** Returns the listener's addresses for Via and Record-Route, given the port that was bound. */
  readonly names: (port: number) => ListenerNames;
  readonly table: ConnectionTable;
  readonly context: TransportContext;
  readonly limits: AcceptLimits;
}

interface ConnectionDetails extends Pick<StreamConnectionOptions, 'outgoing'> {
  /** The client's verified certificate. */
  readonly certificate?: X509Certificate | undefined;
}

/**
 * One TCP port for SIP over TCP, TLS, WS or WSS. An accepted connection becomes a flow after it has passed the
 * configured gates (PROXY header, TLS, WebSocket upgrade).
 */
export class StreamListener {
  readonly #options: StreamListenerOptions;
  readonly #acceptor: Acceptor;
  readonly #upgrade: UpgradeGate | undefined;
  readonly #proxies: WebSocketProxies | undefined;
  #names: ListenerNames | undefined;

  constructor(options: StreamListenerOptions) {
    this.#options = options;
    const { listener, context, table, limits } = options;
    const { tls, transport, proxyProtocol } = listener;
    const { serverCa } = context.connections;
    const isWebSocket = transport === 'ws' || transport === 'wss';
    this.#proxies = isWebSocket ? context.trustedProxies : undefined;
    this.#acceptor = new Acceptor({
      listen: listener,
      proxyProtocol,
      ...(tls === undefined ? {} : { tls, issued: context.issued }),
      ...(serverCa === undefined ? {} : { serverCa }),
      connectionLimit: table.connectionLimit,
      // A connection from a trusted proxy is counted after its upgrade, when the client is known.
      sources: {
        admit: (socket, address) =>
          this.#proxies?.has(address) === true || table.sources.admit(socket, address),
      },
      limits,
      log: context.log,
      report: this.#report(),
      accepted: ({ socket, address, port, handshake }) => {
        const source = { address, port };
        if (this.#upgrade === undefined) {
          handshake?.done();
          this.keep(table.nameFlow(this.flow), socket, source, {
            certificate: handshake?.certificate,
          });
        } else {
          this.#upgrade.take(handshake ?? this.#acceptor.begin(socket, source), socket);
        }
      },
    });
    if (isWebSocket) {
      this.#upgrade = new UpgradeGate({
        limits: context.limits,
        counters: context.counters,
        passed: (handshake, webSocket, request) =>
          this.#keepWebSocket(handshake, webSocket, request),
      });
    }
  }

  /** Rejects when the address cannot be bound or the TLS files cannot be used. */
  async start(): Promise<void> {
    await this.#acceptor.start();
    this.#names = this.#options.names(this.port);
  }

  get port(): number {
    return this.#acceptor.port;
  }

  get names(): ListenerNames {
    if (this.#names === undefined) throw new Error('the listener is not bound');
    return this.#names;
  }

  get flow(): string {
    return this.#options.flow;
  }

  /** Returns the source address for an outgoing connection, or undefined to let the kernel choose. */
  sourceFor(destination: string): string | undefined {
    const { address } = this.#options.listener;
    const { floating, isSprayed } = this.#options.context;
    // The sprayer would send the replies to any host.
    if (isSprayed?.(address) === true) return undefined;
    // The replies to a floating address go to the host that holds it, so no other host can connect from it.
    if (floating?.isHeld === false && floating.public.includes(canonicalHost(address)))
      return undefined;
    if (!isWildcard(address)) return address;
    return floating?.isHeld === true ? floating.sourceFor(destination) : undefined;
  }

  /**
   * Whether the peer can reconnect to a client whose connection has closed. That is impossible for a WebSocket (RFC
   * 7118 section 5.2.4) and behind a TLS terminator.
   */
  get reachesClients(): boolean {
    const { transport, advertisedTransport } = this.#options.listener;
    return (transport === 'tcp' || transport === 'tls') && advertisedTransport === undefined;
  }

  /** The listener's certificates and trusted CAs, also used for outgoing connections. Undefined without TLS. */
  get credentials(): TlsCredentials | undefined {
    return this.#acceptor.credentials;
  }

  /** Reloads the TLS files that have changed. An unusable file is logged and keeps its previous content. */
  async reloadCertificates(): Promise<void> {
    await this.#acceptor.reloadCertificates();
  }

  /** Registers a connected TCP or TLS socket as a flow. */
  keep(
    flow: string,
    socket: Socket,
    source: Source,
    { certificate, outgoing }: ConnectionDetails = {},
  ): SipConnection {
    const { context, table } = this.#options;
    const arrival = this.#arrival(flow, source, certificate);
    const connection = new StreamConnection({
      socket,
      outgoing,
      transport: this.credentials === undefined ? 'tcp' : 'tls',
      context,
      mirrored: this.#mirrored(socket, source),
      receive: (message) => context.receive(message, arrival),
      closed: () => table.forget(flow, connection),
    });
    table.keep(flow, connection, socket);
    return connection;
  }

  /** Closes the port. Accepted connections stay open, and outgoing connections can still be made. */
  stopAccepting(): void {
    this.#acceptor.stopAccepting();
  }

  /** Stops accepting. Resolves when all accepted connections have closed. */
  async stop(): Promise<void> {
    await this.#acceptor.stop();
  }

  #report(): AcceptorReport {
    const { counters, log } = this.#options.context;
    return {
      rejected: (reason) => {
        if (reason !== 'gone') counters.count('sip_connections_lost', reason);
      },
      failed: (reason) => counters.count('sip_handshake_failures', reason),
      notAccepted: () => counters.count('sip_connections_lost', 'accept'),
      reloaded: () => {
        counters.count('sip_certificates', 'reloaded');
        log.info({ listener: this.names.own }, 'TLS certificates were reloaded');
      },
      broken: ({ message, remedy }, isNewError) => {
        counters.count('sip_certificates', 'broken');
        const fields = { fault: message, remedy, listener: this.names.own };
        if (isNewError)
          log.warn(
            fields,
            'TLS files could not be reloaded; the previous ones stay in use until you fix the files',
          );
      },
    };
  }

  #keepWebSocket(handshake: Handshake, socket: WebSocket, request: IncomingMessage): void {
    handshake.done();
    const { context, table, listener } = this.#options;
    const address = this.#proxies?.clientOf(request, handshake.address) ?? handshake.address;
    if (
      this.#proxies?.has(handshake.address) === true &&
      !table.sources.admit(handshake.socket, address)
    ) {
      context.counters.count('sip_connections_lost', 'source-limit');
      return socket.on('error', () => undefined).terminate();
    }
    const flow = table.nameFlow(this.flow);
    const arrival = this.#arrival(flow, { address, port: handshake.port }, handshake.certificate);
    const connection = new WebSocketConnection({
      socket,
      transport: listener.transport === 'wss' ? 'wss' : 'ws',
      context,
      mirrored: this.#mirrored(handshake.socket, handshake),
      receive: (message) => context.receive(message, arrival),
      closed: () => table.forget(flow, connection),
      wentAway: () => context.wentAway?.(flow),
    });
    table.keep(flow, connection, handshake.socket);
  }

  #mirrored(socket: Socket, source: Source): MirroredConnection {
    const { context, listener } = this.#options;
    return new MirroredConnection(context.mirror, listener.transport, socket, source);
  }

  #arrival(
    flow: string,
    { address, port }: Source,
    certificate: X509Certificate | undefined,
  ): Arrival {
    const { names } = this;
    return {
      transport: names.transport,
      address,
      port,
      flow,
      listener: names,
      ...(certificate && { clientCertificate: certificateText(certificate) }),
    };
  }
}

/** Matches certificate names that can be quoted without escaping and compared byte by byte. */
const plain = /^[\x20\x21\x23-\x5b\x5d-\x7e]+$/;

/**
 * Summarises a client's certificate for the application as `sha256=…;cn="…";dns="…";uri="…"`. The full certificate
 * would make an INVITE larger than SIP servers accept in one datagram.
 */
function certificateText(certificate: X509Certificate): string {
  let text = `sha256=${certificate.fingerprint256.replaceAll(':', '').toLowerCase()}`;
  for (const [name, value] of namesOf(certificate)) {
    const parameter = `;${name}="${value}"`;
    const fits = text.length + parameter.length <= sipLimits.certificateTextBytesMax;
    if (fits && plain.test(value)) text += parameter;
  }
  return text;
}

/** Returns the certificate's common names, DNS names and URIs (RFC 5922 section 7.1). */
function namesOf(certificate: X509Certificate): readonly (readonly [string, string])[] {
  const commonNames = [certificate.toLegacyObject().subject.CN ?? []].flat();
  // Node quotes names that contain a comma or a quote and escapes the comma, so this split never cuts a name.
  const alternative = (certificate.subjectAltName ?? '').split(', ').flatMap((entry) => {
    const colon = entry.indexOf(':');
    const kind = entry.slice(0, colon);
    if (kind !== 'DNS' && kind !== 'URI') return [];
    return [[kind.toLowerCase(), entry.slice(colon + 1)] as const];
  });
  return [...commonNames.map((name) => ['cn', name] as const), ...alternative];
}
