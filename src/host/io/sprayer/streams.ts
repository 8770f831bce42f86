import { once } from 'node:events';
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net';
import type { Counters } from '../../../base/counters.ts';
import { sprayerLimits } from './limits.ts';
import { resetConnection } from '../reset-connection.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import type { Rotation } from './rotation.ts';
import type { Endpoint, Target } from './target.ts';

/** Pipes each client connection to the next peer, preserving back-pressure and half-close. */
export class StreamRelay {
  readonly #protocol: 'sip' | 'http';
  readonly #rotation: Rotation<Target>;
  readonly #counters: Counters;
  readonly #connectionsMax: number;
  readonly #open = new Set<Socket>();
  #server: Server | undefined;
  /** While it is pending, new connections wait. */
  #hold: Promise<unknown> | undefined;

  constructor(
    protocol: 'sip' | 'http',
    rotation: Rotation<Target>,
    counters: Counters,
    connectionsMax: number,
  ) {
    this.#connectionsMax = connectionsMax;
    this.#protocol = protocol;
    this.#rotation = rotation;
    this.#counters = counters;
  }

  /** Binds the address and returns the port, which matters if `port` is 0. Rejects if binding fails. */
  async start(address: string, port: number): Promise<number> {
    // A client's socket stays paused until the connection to a peer is open.
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true });
    server.maxConnections = this.#connectionsMax;
    server.listen({ host: address, port });
    await once(server, 'listening');
    server.on('connection', (client) => this.#accept(client));
    server.on('drop', () => this.#count('limit'));
    server.on('error', () => this.#count('accept_error'));
    this.#server = server;
    return (server.address() as AddressInfo).port;
  }

  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    if (server === undefined) return;
    const closed = once(server, 'close');
    server.close();
    for (const socket of this.#open) socket.destroy();
    await closed;
  }

  hold(until: Promise<unknown>): void {
    this.#hold = Promise.allSettled([until]).then(() => (this.#hold = undefined));
  }

  #accept(client: Socket): void {
    this.#track(client);
    const relay = (): void => {
      const [first, ...others] = this.#rotation.order();
      if (!client.destroyed) this.#tryPeer(client, first, others);
    };
    if (this.#hold === undefined) relay();
    else void this.#hold.then(relay);
  }

  #tryPeer(client: Socket, target: Target, others: readonly Target[]): void {
    const { host, port }: Endpoint = target[this.#protocol];
    const localAddress = target.sourceFor(client);
    const upstream = connect({ host, port, localAddress, allowHalfOpen: true, noDelay: true });
    this.#track(upstream);
    upstream.setTimeout(sprayerLimits.connectTimeoutMs, () => upstream.destroy());
    const gone = (): void => {
      upstream.destroy();
    };
    const failed = (): void => {
      client.off('close', gone);
      if (client.destroyed) return;
      this.#count('refused');
      const [next, ...rest] = others;
      if (next !== undefined) return this.#tryPeer(client, next, rest);
      this.#count('no_peer');
      resetConnection(client);
    };
    client.once('close', gone);
    upstream.once('close', failed);
    upstream.once('connect', () => {
      if (rejectSelfConnection(upstream)) return;
      client.off('close', gone);
      upstream.off('close', failed);
      upstream.setTimeout(0);
      this.#count('joined');
      target.introduce(upstream, client);
      join(client, upstream);
    });
  }

  #track(socket: Socket): void {
    this.#open.add(socket);
    socket.on('error', () => this.#count('broken'));
    socket.once('close', () => this.#open.delete(socket));
  }

  #count(reason: string): void {
    this.#counters.count(`sprayer_${this.#protocol}_connections`, reason);
  }
}

function join(client: Socket, upstream: Socket): void {
  client.pipe(upstream);
  upstream.pipe(client);
  breakTogether(client, upstream);
  breakTogether(upstream, client);
}

/**
 * Resets the socket `other` when the socket `one` closes abnormally. If `one` closes cleanly, `other` can still send
 * its buffered data.
 */
function breakTogether(one: Socket, other: Socket): void {
  one.once('close', (hadError) => {
    if (hadError || !one.readableEnded) resetConnection(other);
  });
}
