import { randomInt } from 'node:crypto';
import type { Socket } from 'node:net';
import { plainAddress } from '../../../base/network.ts';
import { ConnectionLimit, SourceConnectionLimit } from '../accept/index.ts';
import type { SipConnection } from './connection.ts';
import type { TransportContext } from './transport-context.ts';

/** All SIP connections of a peer, indexed by flow name, and the limits on their number. */
export class ConnectionTable {
  /**
   * The limit on all SIP connections together. It counts TCP sockets, including those that are still in their
   * handshake.
   */
  readonly connectionLimit: ConnectionLimit;
  readonly sources: SourceConnectionLimit;
  readonly #context: TransportContext;
  readonly #connections = new Map<string, SipConnection>();
  /** The connections whose local address is a floating one. */
  readonly #floating = new Set<SipConnection>();
  /**
   * The counter from which each new connection gets the number in its flow name. It starts at a random value, so that a
   * flow name from before a restart matches no new connection.
   */
  #lastConnection = randomInt(2 ** 40);
  #sweeper: NodeJS.Timeout | undefined;

  constructor(context: TransportContext) {
    const { limits, connections, unlimited } = context;
    this.#context = context;
    this.connectionLimit = new ConnectionLimit(limits.connectionsMax, context.descriptors);
    this.sources = new SourceConnectionLimit(connections.perSourceMax, unlimited);
  }

  start(): void {
    this.#sweeper = setInterval(
      () => this.sweep(this.#context.now()),
      this.#context.limits.sweepIntervalMs,
    );
    this.#sweeper.unref();
  }

  /** Returns a flow name that this peer has not used before. */
  nameFlow(prefix: string): string {
    return `${prefix}-${++this.#lastConnection}`;
  }

  get(flow: string): SipConnection | undefined {
    return this.#connections.get(flow);
  }

  keep(flow: string, connection: SipConnection, socket: Pick<Socket, 'localAddress'>): void {
    this.#connections.set(flow, connection);
    if (this.#context.floating?.public.includes(plainAddress(socket.localAddress ?? '')) === true) {
      this.#floating.add(connection);
    }
  }

  /** Removes a connection, unless another connection has taken over its flow name. */
  forget(flow: string, connection: SipConnection): void {
    if (this.#connections.get(flow) === connection) this.#connections.delete(flow);
    this.#floating.delete(connection);
  }

  /** Closes the connections on floating addresses. */
  closeFloating(): void {
    for (const connection of this.#floating) {
      this.#context.counters.count('sip_floating', 'connection-closed');
      connection.end();
    }
    this.#floating.clear();
  }

  /** Closes the connections whose timeouts have expired. */
  sweep(nowMs: number): void {
    for (const connection of this.#connections.values()) connection.sweep(nowMs);
  }

  /** Closes all connections gracefully, and destroys those that are still open after `stopGraceMs`. */
  async stop(): Promise<void> {
    clearInterval(this.#sweeper);
    for (const connection of this.#connections.values()) connection.end();
    await this.connectionLimit.empty(this.#context.limits.stopGraceMs);
  }
}
