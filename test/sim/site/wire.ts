import { sipSocketLimits } from '../../../src/protocol/sip/limits.ts';
import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import type { Weather } from '../../../src/testing/network.ts';
import type { Environment } from '../../../src/testing/peer.ts';
import type { Hop } from '../../../src/testing/trace.ts';

/** A process that sends and receives SIP messages. */
export interface Endpoint {
  readonly name: string;
  readonly isRunning: boolean;
  receive(bytes: Buffer, channel: Channel): void;
}

/** One end of a connection, or the two addresses of a datagram. Addresses have the form `ip:port`. */
export interface Channel {
  readonly transport: SipTransport;
  readonly remote: string;
  readonly isOpen: boolean;
  /** @param failed called later if the message could not be sent; a message that is lost on its way is not reported */
  send(bytes: Buffer, failed?: () => void): void;
}

/** The network as a user agent uses it. {@link Wire} simulates it, and end-to-end tests give it real sockets. */
export type Transports = Pick<Wire, 'listen' | 'open'>;

/** Decides the fate of the traffic between two endpoints, by their names. It passes if the result is undefined. */
export type Barrier = (from: string, to: string) => 'lost' | 'refused' | undefined;

interface ConnectionEnd extends Channel {
  readonly owner: Endpoint;
  isOpen: boolean;
  other?: ConnectionEnd;
  /** The arrival time of the last message from this end, which later messages must not overtake. */
  lastArrivalMs: number;
}

export const synRetransmissionMs = 1_000;
/** The time until a connection breaks whose segments are lost. */
const connectionTimeoutMs = 3_000;

export function splitAddress(hostPort: string): { address: string; port: number } {
  const [address = '', port = '5060'] = hostPort.split(':');
  return { address, port: Number(port) };
}

/** Returns the host of an endpoint. The sidecar server `p1-app` and the worker process `p1.2` are both on `p1`. */
export function hostOf(endpoint: string): string {
  return endpoint.replace(/-app$|\..*/u, '');
}

export const loopback = '127.0.0.1';

/** Each host has a loopback address of its own. */
function listenerKey(transport: SipTransport, address: string, user: () => Endpoint): string {
  return `${transport} ${address} ${address.startsWith(loopback) ? hostOf(user().name) : ''}`;
}

/**
 * Simulates datagrams and connections on virtual time. TCP, TLS and WebSocket differ only in their names: each is
 * ordered and reliable until one of its ends dies. An address without a listener refuses, and an address whose listener
 * has died is silent.
 */
export class Wire {
  /** The number of datagrams that have been sent. */
  datagramCount = 0;
  /** The position of one datagram to lose, counted from 0, in addition to the random losses. */
  lostDatagram: number | undefined;
  weather: Omit<Weather, 'duplicates'>;
  readonly barriers = new Set<Barrier>();
  readonly #environment: Pick<Environment, 'clock' | 'trace' | 'random'>;
  readonly #listeners = new Map<string, (source: string) => Endpoint>();
  readonly #connections: ConnectionEnd[] = [];
  #nextPort = 30_000;

  constructor(
    environment: Pick<Environment, 'clock' | 'trace' | 'random'>,
    weather: Omit<Weather, 'duplicates'>,
  ) {
    this.#environment = environment;
    this.weather = weather;
  }

  /** @param choose returns the receiver of each datagram or new connection */
  listen(transport: SipTransport, address: string, choose: (source: string) => Endpoint): void {
    this.#listeners.set(
      listenerKey(transport, address, () => choose('')),
      choose,
    );
  }

  /** Whether a message from an endpoint to an address causes a transport error. */
  refuses(from: Endpoint, transport: SipTransport, address: string): boolean {
    const choose = this.#listeners.get(listenerKey(transport, address, () => from));
    if (choose === undefined) return true;
    return this.barriers.size > 0 && this.#fateOf(from, choose('')) === 'refused';
  }

  /** Closes a port, so that its address refuses. A port on the loopback address needs its owner. */
  close(transport: SipTransport, address: string, owner?: Endpoint): void {
    this.#listeners.delete(listenerKey(transport, address, () => owner!));
  }

  /** Returns a channel from `local` to `remote`. A connection gets an ephemeral port, and queues until it is open. */
  open(owner: Endpoint, transport: SipTransport, local: string, remote: string): Channel {
    if (transport !== 'UDP') return this.#connect(owner, transport, local, remote);
    const send: Channel['send'] = (bytes, failed) =>
      this.#sendDatagram(owner, local, remote, bytes, failed);
    return { transport, remote, isOpen: true, send };
  }

  /** Closes the connections of the endpoints that have died. Until then, messages to them vanish. */
  resetConnections(): void {
    for (const end of this.#connections) {
      if (!end.owner.isRunning || end.other?.owner.isRunning === false) end.isOpen = false;
    }
  }

  /** Breaks the connections of a running endpoint. */
  disconnect(endpoint: Endpoint): void {
    for (const end of this.#connections) {
      if (end.owner === endpoint || end.other?.owner === endpoint) end.isOpen = false;
    }
  }

  /** Returns the endpoint that a datagram from a source to an address would reach. */
  receiverAt(address: string, source: string, user: Endpoint): Endpoint | undefined {
    return this.#listeners.get(listenerKey('UDP', address, () => user))?.(source);
  }

  #fateOf(from: Endpoint, to: Endpoint | undefined): ReturnType<Barrier> {
    if (to === undefined || this.barriers.size === 0) return undefined;
    return [...this.barriers].map((barrier) => barrier(from.name, to.name)).find(Boolean);
  }

  #latencyMs(): number {
    const { latencyMsMin, latencyMsMax } = this.weather;
    return latencyMsMin + this.#environment.random() * (latencyMsMax - latencyMsMin);
  }

  #trace(from: Endpoint, to: string, transport: SipTransport, bytes: Buffer): Hop {
    return this.#environment.trace.sip('outside', from.name, `${to} (${transport})`, bytes);
  }

  #sendDatagram(
    from: Endpoint,
    local: string,
    to: string,
    bytes: Buffer,
    failed?: () => void,
  ): void {
    const { clock, random } = this.#environment;
    const receiver = this.receiverAt(to, local, from);
    const hop = this.#trace(from, receiver?.name ?? to, 'UDP', bytes);
    const isLost = this.datagramCount++ === this.lostDatagram || random() < this.weather.loss;
    const fate = this.#fateOf(from, receiver);
    clock.after(this.#latencyMs(), () => {
      if (receiver === undefined || fate === 'refused') {
        hop.fate = 'refused';
        failed?.();
      } else if (isLost || fate === 'lost' || !receiver.isRunning) hop.fate = 'lost';
      else receiver.receive(Buffer.from(bytes), this.open(receiver, 'UDP', to, local));
    });
  }

  #connect(owner: Endpoint, transport: SipTransport, local: string, remote: string): Channel {
    const { clock } = this.#environment;
    const waiting: Parameters<Channel['send']>[] = [];
    const near = this.#createEnd(owner, transport, remote, waiting);
    const source = `${splitAddress(local).address}:${this.#nextPort++}`;
    const deadlineMs = clock.nowMs + sipSocketLimits.connectTimeoutMs;
    const attempt = (): void => {
      if (!owner.isRunning) return;
      const receiver = this.#listeners.get(listenerKey(transport, remote, () => owner))?.(source);
      const fate = this.#fateOf(owner, receiver);
      if ((receiver?.isRunning === false || fate === 'lost') && clock.nowMs < deadlineMs) {
        clock.after(synRetransmissionMs, attempt);
        return;
      }
      if (receiver?.isRunning === true && fate === undefined) {
        near.other = this.#createEnd(receiver, transport, source, []);
        near.other.other = near;
      } else near.isOpen = false;
      for (const queued of waiting.splice(0)) near.send(...queued);
    };
    clock.after(2 * this.#latencyMs(), attempt);
    return near;
  }

  #createEnd(
    owner: Endpoint,
    transport: SipTransport,
    remote: string,
    waiting: Parameters<Channel['send']>[],
  ): ConnectionEnd {
    const { clock } = this.#environment;
    const send: Channel['send'] = (bytes, failed) => {
      const { other } = end;
      if (!end.isOpen) {
        this.#trace(owner, remote, transport, bytes).fate = 'refused';
        clock.after(0, () => failed?.());
      } else if (other === undefined) waiting.push([bytes, failed]);
      else if (this.#fateOf(owner, other.owner) !== undefined) {
        this.#trace(owner, other.owner.name, transport, bytes).fate = 'lost';
        clock.after(connectionTimeoutMs, () => (end.isOpen = other.isOpen = false));
      } else {
        const hop = this.#trace(owner, other.owner.name, transport, bytes);
        end.lastArrivalMs = Math.max(end.lastArrivalMs, clock.nowMs + this.#latencyMs());
        clock.at(end.lastArrivalMs, () => {
          if (other.owner.isRunning) other.owner.receive(Buffer.from(bytes), other);
          else hop.fate = 'lost';
        });
      }
    };
    const end: ConnectionEnd = { owner, transport, remote, isOpen: true, lastArrivalMs: 0, send };
    this.#connections.push(end);
    return end;
  }
}

/** The channels that one endpoint has opened, so that it reuses a connection while that is open. */
export class ChannelPool {
  readonly #channels = new Map<string, Channel>();
  readonly #openedCounts = new Map<string, number>();
  readonly #open: (transport: SipTransport, remote: string) => Channel;

  constructor(wire: Transports, owner: Endpoint, local: string) {
    this.#open = (transport, remote) => wire.open(owner, transport, local, remote);
  }

  to(transport: SipTransport, remote: string): Channel {
    const key = `${transport} ${remote}`;
    if (this.#channels.get(key)?.isOpen !== true) {
      this.#channels.set(key, this.#open(transport, remote));
      this.#openedCounts.set(key, this.openedCount(transport, remote) + 1);
    }
    return this.#channels.get(key)!;
  }

  openedCount(transport: SipTransport, remote: string): number {
    return this.#openedCounts.get(`${transport} ${remote}`) ?? 0;
  }

  /** Makes later messages use new connections. The old connections stay open. */
  clear(): void {
    this.#channels.clear();
  }
}
