import { type RemoteInfo, type Socket, createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import type { Counters } from '../../../base/counters.ts';
import { formatHostPort } from '../../../base/network.ts';
import { sprayerLimits } from './limits.ts';
import type { Rotation } from './rotation.ts';
import { sourceFor, type Target } from './target.ts';

export type SprayerMode = 'per-packet' | 'flow';

/** One UDP client. Each client has its own socket towards the peers, so that responses can be mapped back to it. */
interface Client {
  readonly key: string;
  readonly address: string;
  readonly port: number;
  readonly socket: Socket;
  /** The peer that received the client's latest datagram, or undefined before the first datagram. */
  target: Target | undefined;
}

/**
 * Relays datagrams between clients and peers like a NAT. All peers see a client under the same address, and any peer
 * may respond to that address. Responses leave from the public port.
 *
 * A client has no idle timeout, because its socket is the only return path for the BYE of a long call and for a call to
 * a registered phone. When the table is full, the least recently used client is evicted.
 */
export class DatagramRelay {
  readonly #mode: SprayerMode;
  readonly #rotation: Rotation<Target>;
  readonly #targets: ReadonlySet<string>;
  readonly #counters: Counters;
  readonly #clientsMax: number;
  /** Whether the peers use IPv6. All peers must use the same address family. */
  readonly #isIPv6: boolean;
  /** The clients, least recently used first. */
  readonly #clients = new Map<string, Client>();
  #public: Socket | undefined;

  constructor(
    mode: SprayerMode,
    targets: readonly Target[],
    rotation: Rotation<Target>,
    counters: Counters,
    clientsMax: number,
  ) {
    this.#clientsMax = clientsMax;
    this.#mode = mode;
    this.#rotation = rotation;
    this.#targets = new Set(targets.map((target) => target.sip.text));
    this.#isIPv6 = targets.some((target) => isIPv6(target.sip.host));
    this.#counters = counters;
  }

  /** Rejects when the address cannot be bound. */
  async start(address: string, port: number): Promise<void> {
    const socket = createSocket({
      type: isIPv6(address) ? 'udp6' : 'udp4',
      recvBufferSize: sprayerLimits.receiveBufferBytes,
    });
    socket.bind(port, address);
    try {
      await once(socket, 'listening');
    } catch (error) {
      socket.close();
      throw error;
    }
    socket.on('message', (datagram, from) => this.#toPeer(datagram, from));
    socket.on('error', () => this.#count('socket_error'));
    this.#public = socket;
  }

  stop(): void {
    for (const client of this.#clients.values()) this.#forget(client);
    this.#public?.close();
    this.#public = undefined;
  }

  #toPeer(datagram: Buffer, from: RemoteInfo): void {
    // Source port 0 is forged, and no response could be sent to it.
    if (from.port === 0) return this.#count('no_source_port');
    const client = this.#clientOf(from);
    const last = client.target;
    const stays = this.#mode === 'flow' && last?.isAlive === true;
    const target = stays ? last : this.#rotation.next();
    client.target = target;
    const source = last === undefined ? sourceFor(from.address, target.sip) : undefined;
    if (source !== undefined) client.socket.bind(0, source);
    const { host, port } = target.sip;
    this.#count('to_peer');
    client.socket.send(datagram, port, host, (error) => {
      if (error !== null) this.#count('send_failed');
    });
  }

  #clientOf(from: RemoteInfo): Client {
    const key = formatHostPort(from.address, from.port);
    const known = this.#clients.get(key);
    if (known === undefined) return this.#newClient(key, from);
    this.#use(known);
    return known;
  }

  #newClient(key: string, from: RemoteInfo): Client {
    if (this.#clients.size >= this.#clientsMax) {
      const [oldest] = this.#clients.values();
      if (oldest !== undefined) this.#forget(oldest);
      this.#count('client_evicted');
    }
    const client: Client = {
      key,
      address: from.address,
      port: from.port,
      socket: createSocket({
        type: this.#isIPv6 ? 'udp6' : 'udp4',
        recvBufferSize: sprayerLimits.receiveBufferBytes,
      }),
      target: undefined,
    };
    client.socket.on('message', (datagram, source) => this.#toClient(client, datagram, source));
    client.socket.on('error', () => {
      this.#count('socket_error');
      this.#forget(client);
    });
    this.#clients.set(key, client);
    return client;
  }

  #toClient(client: Client, datagram: Buffer, source: RemoteInfo): void {
    if (!this.#targets.has(formatHostPort(source.address, source.port))) {
      this.#count('stranger');
      return;
    }
    this.#use(client);
    this.#count('to_client');
    this.#public?.send(datagram, client.port, client.address, (error) => {
      if (error !== null) this.#count('send_failed');
    });
  }

  #use(client: Client): void {
    this.#clients.delete(client.key);
    this.#clients.set(client.key, client);
  }

  #forget(client: Client): void {
    if (!this.#clients.delete(client.key)) return;
    client.socket.close();
  }

  #count(reason: string): void {
    this.#counters.count('sprayer_datagrams', reason);
  }
}
