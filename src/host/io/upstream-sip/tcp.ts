import {
  connect,
  isIPv6,
  type LookupFunction,
  type Socket,
  type TcpNetConnectOpts,
} from 'node:net';
import { TLSSocket } from 'node:tls';
import type { SipMonitor, SipServerTransport } from '../../../cluster/availability/sip-monitor.ts';
import type { Counters } from '../../../base/counters.ts';
import { isWildcard } from '../../config/address.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { upstreamLimits } from './limits.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import { whenAccepted } from '../upstream-tls/upstream-tls.ts';
import type { UpstreamAddresses } from './addresses.ts';
import type { UpstreamSipConnection } from './connection.ts';
import type { UpstreamSipConnections } from './connections.ts';

export interface UpstreamSipTcpOptions {
  readonly host: string;
  readonly port: number;
  readonly local: { readonly address: string };
  readonly addresses: UpstreamAddresses;
  readonly connections: UpstreamSipConnections;
  /** Opens a TLS connection to the server. It is undefined for plain TCP. */
  readonly connectTls?: ((options: TcpNetConnectOpts) => TLSSocket) | undefined;
  readonly server: Pick<SipMonitor, 'instance' | 'isRefusing' | 'health' | 'connected' | 'refused'>;
  readonly counters: Counters;
  /** Called with a message that was accepted but could not be sent after all. */
  readonly refused: (message: Buffer) => void;
}

/** The TCP or TLS transport to an upstream server: one connection, opened on demand and shared by all dialogs. */
export class UpstreamSipTcp implements SipServerTransport {
  readonly #options: UpstreamSipTcpOptions;
  #connection: UpstreamSipConnection | undefined;
  #connecting: Socket | undefined;
  #connectionCount = 0;
  /** Messages that wait for the connection. */
  #waiting: Buffer[] = [];

  constructor(options: UpstreamSipTcpOptions) {
    this.#options = options;
  }

  /** Sends or queues a request or a response. Returns false if the message was not accepted. */
  deliver(message: Buffer): boolean {
    const { server } = this.#options;
    if (server.isRefusing) return false;
    if (this.#connection?.isOpen === true) return this.#connection.send(message);
    // Failing over to another instance is faster than waiting for a connection to an unhealthy server.
    if (this.#connecting !== undefined && server.health !== 'up') return false;
    if (this.#waiting.length >= upstreamLimits.waitingMessagesMax) return false;
    this.#waiting.push(message);
    this.#connecting ??= this.#openSocket();
    return true;
  }

  deliverResponse(message: Buffer): boolean {
    return this.deliver(message);
  }

  connectionCount(): number {
    return this.#connectionCount;
  }

  /** Keeps a connection open, so that its closing reveals when the server goes down. */
  keepAlive(): void {
    if (this.#connection?.isOpen !== true) this.#connecting ??= this.#openSocket();
  }

  probe(options: Buffer): void {
    if (this.#connection?.isOpen === true) this.#connection.send(options);
    else this.#connecting ??= this.#openSocket();
  }

  /**
   * Replaces the DNS lookup of `connect` with the server's already resolved addresses. The system's resolver might
   * prefer an address of the other IP family, to which the bound socket cannot connect.
   */
  readonly #lookup: LookupFunction = (_host, { all }, callback) => {
    const [first, ...others] = this.#options.addresses.own.map((address) => ({
      address,
      family: isIPv6(address) ? 6 : 4,
    }));
    if (first === undefined) callback(new Error('the host has no usable IP address'), '');
    else if (all === true) callback(null, [first, ...others]);
    else callback(null, first.address, first.family);
  };

  stop(): void {
    const connecting = this.#connecting;
    this.#connecting = undefined;
    connecting?.destroy();
    for (const message of this.#waiting.splice(0)) this.#options.refused(message);
  }

  #openSocket(): Socket {
    const { host, port, local, connections, connectTls } = this.#options;
    const from = isWildcard(local.address) ? {} : { localAddress: local.address };
    const target = { host, port, lookup: this.#lookup, ...from };
    const socket = connectTls?.(target) ?? connect(target);
    this.#connectionCount++;
    let reason = 'connect timed out';
    const failed = (error: Error): void => {
      reason = error.message;
    };
    const closed = (): void => {
      if (this.#connecting === socket) this.#lost(reason);
    };
    socket.setTimeout(sipSocketLimits.connectTimeoutMs, () => socket.destroy());
    socket.on('error', failed);
    socket.on('close', closed);
    const opened = (): void => {
      if (rejectSelfConnection(socket)) return;
      const connection = connections.add(socket, this.#options.server.instance);
      if (connection === undefined) return;
      socket.setTimeout(0);
      socket.off('error', failed);
      socket.off('close', closed);
      this.#connecting = undefined;
      this.#connection = connection;
      this.#options.server.connected();
      for (const message of this.#waiting.splice(0)) this.#sendWaiting(connection, message);
    };
    if (socket instanceof TLSSocket) whenAccepted(socket, opened);
    else socket.once('connect', opened);
    return socket;
  }

  /**
   * Handles a failed connection attempt. The queued messages fail now, and a later request connects again after a
   * pause.
   */
  #lost(reason: string): void {
    const { counters, server } = this.#options;
    this.#connecting = undefined;
    counters.count('application_failures', 'tcp-unreachable');
    server.refused(reason);
    for (const message of this.#waiting.splice(0)) this.#options.refused(message);
  }

  #sendWaiting(connection: UpstreamSipConnection, message: Buffer): void {
    if (!connection.send(message)) this.#options.refused(message);
  }
}
