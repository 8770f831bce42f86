import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Counters } from '../../../base/counters.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { upstreamLimits } from './limits.ts';
import { plainAddress } from '../../../base/network.ts';
import { MirroredConnection, type SipMirror } from '../sip-mirror.ts';
import { UpstreamSipConnection } from './connection.ts';
import { applicationTcpFlow } from '../../../proxy/sip-proxy/flows/flow-id.ts';

/** The remote end of a connection. */
export interface ConnectionEnd {
  readonly address: string;
  readonly port: number;
  readonly flow: string;
  readonly transport: 'TCP' | 'TLS';
  /**
   * The instance whose application is at the remote end of the connection. It is set if this peer opened the
   * connection, or if the application of another peer opened it. It is undefined if one of this peer's own servers
   * opened it.
   */
  readonly instance: string | undefined;
}

export interface UpstreamSipConnectionsOptions {
  readonly local: { readonly address: string };
  /** Returns whether the address belongs to one of this peer's upstream servers. */
  readonly isNode: (address: string) => boolean;
  /** Returns the instance at another peer whose application has this address. */
  readonly applicationAt: (address: string) => string | undefined;
  /** Returns the function that accepts TLS from this address, or undefined if no server uses TLS. */
  readonly tlsFor: (address: string) => ((socket: Socket) => TLSSocket) | undefined;
  readonly counters: Counters;
  readonly mirror: SipMirror;
  readonly now: () => number;
  readonly receive: (message: Buffer, from: ConnectionEnd) => void;
}

/** The first byte of a TLS handshake record (RFC 8446 section 5.1). No SIP message starts with it. */
const tlsHandshake = 0x16;

/** All TCP and TLS connections with applications, incoming and outgoing. Each connection is a flow. */
export class UpstreamSipConnections {
  readonly #options: UpstreamSipConnectionsOptions;
  readonly #connections = new Map<string, UpstreamSipConnection>();
  /**
   * The number of the newest TCP connection, which is part of its flow name (`a1-<number>`). Numbering starts at a
   * random value, so that a flow name from before a restart matches no new connection.
   */
  #last = randomInt(2 ** 40);
  /** The accepted sockets that have not yet shown whether they carry TLS, or are in the handshake. */
  readonly #opening = new Set<Socket>();
  #sweeper: NodeJS.Timeout | undefined;
  #server: Server | undefined;
  #acceptedMax: number = upstreamLimits.connectionsMax;

  constructor(options: UpstreamSipConnectionsOptions) {
    this.#options = options;
  }

  /**
   * Opens the TCP port on which applications connect to this peer. Connections from unknown sources are closed.
   *
   * @returns the bound port. Rejects with the system's error if binding fails.
   */
  async listen(port: number): Promise<number> {
    const { local, counters } = this.#options;
    const server = createServer((socket) => this.#accept(socket));
    server.maxConnections = this.#acceptedMax;
    server.on('drop', () => counters.count('application_failures', 'tcp-limit'));
    server.listen(port, local.address);
    await once(server, 'listening');
    // A failed `accept`, for example for lack of file descriptors, affects only that connection.
    server.on('error', () => counters.count('application_failures', 'tcp-accept'));
    this.#server = server;
    this.#sweeper = setInterval(() => {
      const nowMs = this.#options.now();
      for (const connection of this.#connections.values()) connection.sweep(nowMs);
    }, sipSocketLimits.sweepIntervalMs);
    this.#sweeper.unref();
    return (server.address() as AddressInfo).port;
  }

  /** Raises the connection limit with the number of remote servers, each of which may connect to this peer. */
  allowFor(servers: number): void {
    this.#acceptedMax =
      upstreamLimits.connectionsMax + servers * upstreamLimits.connectionsPerServer;
    if (this.#server !== undefined) this.#server.maxConnections = this.#acceptedMax;
  }

  /** Takes over a connected socket. Returns undefined if the socket has already closed. */
  add(socket: Socket, instance?: string): UpstreamSipConnection | undefined {
    const { mirror, counters, now, receive } = this.#options;
    const { remoteAddress, remotePort } = socket;
    if (remoteAddress === undefined || remotePort === undefined) {
      socket.destroy();
      return undefined;
    }
    const flow = applicationTcpFlow(++this.#last);
    const transport = socket instanceof TLSSocket ? 'TLS' : 'TCP';
    const address = plainAddress(remoteAddress);
    const end: ConnectionEnd = { address, port: remotePort, flow, transport, instance };
    const connection = new UpstreamSipConnection({
      socket,
      mirrored: new MirroredConnection(mirror, transport === 'TLS' ? 'tls' : 'tcp', socket, end),
      counters,
      now,
      receive: (message) => receive(message, end),
      closed: () => this.#connections.delete(flow),
    });
    this.#connections.set(flow, connection);
    return connection;
  }

  /** Returns the connection of a flow if it is still open. */
  get(flow: string): UpstreamSipConnection | undefined {
    const connection = this.#connections.get(flow);
    return connection?.isOpen === true ? connection : undefined;
  }

  /** Closes all connections and frees the port. */
  async stop(): Promise<void> {
    clearInterval(this.#sweeper);
    const server = this.#server;
    this.#server = undefined;
    for (const connection of this.#connections.values()) connection.close();
    for (const socket of this.#opening) socket.destroy();
    if (server === undefined) return;
    const closed = once(server, 'close');
    server.close();
    await closed;
  }

  #accept(socket: Socket): void {
    const { isNode, applicationAt, counters } = this.#options;
    const address = plainAddress(socket.remoteAddress ?? '');
    const isOurs = isNode(address);
    const instance = isOurs ? undefined : applicationAt(address);
    if (isOurs || instance !== undefined) {
      const acceptTls = this.#options.tlsFor(address);
      if (acceptTls === undefined) this.add(socket, instance);
      else this.#detectTls(socket, instance, acceptTls);
      return;
    }
    counters.count('sip_drops', 'not-the-application');
    socket.destroy();
  }

  /**
   * Serves TCP and TLS on one port. A server that does not reuse the peer's connection opens its own to the address in
   * the Record-Route, for example to send a BYE.
   */
  #detectTls(
    socket: Socket,
    instance: string | undefined,
    acceptTls: (socket: Socket) => TLSSocket,
  ): void {
    const opened = (ready: Socket): void => {
      this.#opening.delete(socket);
      ready.setTimeout(0);
      this.add(ready, instance);
      ready.resume();
    };
    this.#opening.add(socket);
    socket.on('close', () => this.#opening.delete(socket));
    socket.on('error', () => socket.destroy());
    socket.setTimeout(upstreamLimits.connectionIdleMs, () => socket.destroy());
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] !== tlsHandshake) return opened(socket);
      socket.setTimeout(0);
      const secure = acceptTls(socket);
      secure.setTimeout(sipSocketLimits.connectTimeoutMs, () => secure.destroy());
      secure.once('secure', () => opened(secure));
    });
  }
}
