import { NetworkSet } from '../../../base/network.ts';
import { isWildcard } from '../../config/address.ts';
import type { SipListenerConfig } from '../../config/config.ts';
import { acceptLimits } from '../accept/limits.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import type { ListenerNames, SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import { withoutLocalAddress } from '../../../proxy/sip-proxy/flows/client-address.ts';
import { namedListener } from '../../../proxy/sip-proxy/outgoing/named-listener.ts';
import type { ResponseTarget, SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { AcceptLimits } from '../accept/index.ts';
import type { ShownCertificate } from '../certificate-files.ts';
import { ConnectionTable } from './connection-table.ts';
import { Connector } from './connector.ts';
import { viaTransports, clientTransport, listenerNames } from './listener-names.ts';
import { ListenerRoutes } from './listener-routes.ts';
import { StreamListener } from './stream-listener.ts';
import type { SipSocketLimits, TransportContext } from './transport-context.ts';
import { UdpListener } from './udp-listener.ts';
import {
  listenerOfConnection,
  isClientUdpFlow,
  flowLetters,
  flowTransports,
} from '../../../proxy/sip-proxy/flows/flow-id.ts';

/*
 * The SIP transport layer (RFC 3261 section 18) of a peer, towards clients and other servers.
 *
 * Each received message goes to `receive` together with the name of its flow, which identifies the socket or
 * connection. The proxy later uses that name to send a response or a request on the same flow. Only the peer that holds
 * a connection can send on it, whereas any peer can send in place of another over UDP.
 *
 * Connections are limited in number, in idle time and in their send backlog, so that one client cannot exhaust the
 * peer.
 *
 * If the TCP or TLS connection for a response has closed, a new connection is opened to the client. A response that
 * still cannot be sent is dropped and counted, and a request that cannot be sent is reported to the caller.
 */

export interface SipListenersOptions extends Omit<TransportContext, 'unlimited' | 'limits'> {
  readonly listeners: readonly SipListenerConfig[];
  /** The sprayer's `host:port`. */
  readonly publicAddress?: string;
  /** The addresses and networks that are exempt from the per-source connection limit, such as a sprayer's. */
  readonly unlimitedSources?: readonly string[];
  /** Overrides for `sipSocketLimits` and `acceptLimits`. */
  readonly limits?: Partial<SipSocketLimits & AcceptLimits>;
}

/** A listener's configuration with the port that was actually bound. */
export interface BoundSipListener extends SipListenerConfig {
  /** The listener's flow name, such as `u0`. A connection appends `-` and its number. */
  readonly flow: string;
  readonly names: ListenerNames;
}

/**
 * All SIP listeners and connections of a peer. A flow name consists of a letter for the transport (`u` UDP, `t` TCP,
 * `s` TLS, `w` WS, `x` WSS), the index of the listener and, except for UDP, `-` and the connection number. A wildcard
 * UDP listener appends `-` and an identifier of the local address.
 */
export class SipListeners {
  readonly #options: SipListenersOptions;
  readonly #context: TransportContext;
  readonly #acceptLimits: AcceptLimits;
  readonly #table: ConnectionTable;
  readonly #connector: Connector;
  readonly #routes: ListenerRoutes;
  readonly #udp = new Map<string, UdpListener>();
  readonly #streams = new Map<string, StreamListener>();
  readonly #bound: BoundSipListener[] = [];
  #certificateTimer: NodeJS.Timeout | undefined;

  constructor(options: SipListenersOptions) {
    this.#options = options;
    const { receive, mirror, counters, now, log, connections, descriptors } = options;
    const limits = { ...sipSocketLimits, ...options.limits };
    this.#acceptLimits = { ...acceptLimits, ...options.limits };
    const unlimited = new NetworkSet(options.unlimitedSources ?? []);
    this.#context = {
      receive,
      mirror,
      counters,
      now,
      log,
      connections,
      unlimited,
      limits,
      descriptors,
      wentAway: options.wentAway,
      trustedProxies: options.trustedProxies,
      trunks: options.trunks,
      issued: options.issued,
      floating: options.floating,
      isSprayed: options.isSprayed,
    };
    this.#routes = new ListenerRoutes(now);
    this.#table = new ConnectionTable(this.#context);
    this.#connector = new Connector(this.#context, this.#table);
  }

  /** Binds all listeners. Rejects at the first one that cannot be bound or whose TLS files are unusable. */
  async start(): Promise<void> {
    this.#table.start();
    for (const [index, listener] of this.#options.listeners.entries()) {
      this.#bound.push(await this.#bind(listener, index));
    }
    this.#certificateTimer = setInterval(
      () => void this.reloadCertificates(),
      this.#acceptLimits.certificateRefreshMs,
    );
    this.#certificateTimer.unref();
  }

  /** The bound listeners, in the order of the configuration. */
  get bound(): readonly BoundSipListener[] {
    return this.#bound;
  }

  /**
   * The addresses of all listeners for Via and Record-Route. Listeners that can send requests come first, those behind
   * a TLS terminator last.
   */
  get listenerNames(): readonly ListenerNames[] {
    const canSend = ({ advertisedTransport }: BoundSipListener): boolean =>
      advertisedTransport === undefined;
    const inboundOnly = this.#bound.filter((bound) => !canSend(bound));
    return [...this.#bound.filter(canSend), ...inboundOnly].map(({ names }) => names);
  }

  /** The number of open TCP, TLS and WebSocket connections, including those still in their handshake. */
  get connectionCount(): number {
    return this.#table.connectionLimit.size;
  }

  /**
   * Sends a response on a flow. A UDP flow may be one on which another peer received the request. If a TCP or TLS
   * connection has closed, a new one is opened and takes over the flow name (RFC 3261 section 18.2.2). A closed
   * WebSocket is not reopened, because its client cannot accept connections (RFC 7118 section 5.2.4).
   */
  answer(flow: string, target: ResponseTarget): void {
    const { counters } = this.#context;
    const { message, address, port } = target;
    if (isClientUdpFlow(flow)) {
      const udp = this.#udpOf(flow, address);
      if (udp === undefined) return counters.count('sip_drops', 'unknown-flow');
      return udp.send(flow, message, port, address);
    }
    const connection = this.#table.get(flow);
    if (connection?.isOpen === true) {
      connection.send(message);
      return;
    }
    const reconnect = (): void => this.#reconnect(flow, target);
    if (connection?.respondHalfClosed(message, reconnect) !== true) reconnect();
  }

  /** Connects to the sender of a request whose connection has closed (RFC 3261 section 18.2.2). */
  #reconnect(flow: string, target: ResponseTarget): void {
    const { message, address, port, serverName = address } = target;
    const { counters } = this.#context;
    // The flow may be one of a lost peer whose listeners were in another order.
    const transport = flowTransports[flow.charAt(0)];
    const listener =
      this.#streams.get(listenerOfConnection(flow)) ??
      this.#streams.get((transport && this.#outboundListener({ transport, address }))?.flow ?? '');
    if (listener === undefined) return counters.count('sip_drops', 'unknown-flow');
    if (!listener.reachesClients) return counters.count('sip_drops', 'flow-lost');
    counters.count('sip_responses', 'flow-redialled');
    this.#connector.reconnect(listener, flow, { address, port, serverName }, message);
  }

  /**
   * Sends a request on a flow that a client opened. A UDP flow may be one that the client opened to another peer.
   * @param target the destination, needed only for UDP
   * @returns false if the flow no longer exists
   */
  sendOnFlow(flow: string, target: SipTarget | undefined, message: Buffer): boolean {
    if (!isClientUdpFlow(flow)) return this.#table.get(flow)?.send(message) ?? false;
    if (target === undefined) return false;
    const udp = this.#udpOf(flow, target.address);
    if (udp === undefined) return false;
    udp.send(flow, message, target.port, target.address);
    return true;
  }

  /**
   * Sends a request to a target, as a datagram or on an outgoing connection (see {@link Connector}). If the request
   * cannot be sent, `failed` is called asynchronously.
   */
  send(target: SipTarget, message: Buffer, failed: () => void): void {
    const bound = this.#outboundListener(target);
    const stream = bound && this.#streams.get(bound.flow);
    if (stream !== undefined) return this.#connector.send(stream, target, message, failed);
    const udp = bound && this.#udp.get(bound.flow);
    if (udp !== undefined) return udp.send('', message, target.port, target.address, failed);
    this.#context.counters.count('sip_drops', 'no-listener-for-target');
    queueMicrotask(failed);
  }

  /**
   * Returns the Via and Record-Route addresses of the listener that would send to this target, or undefined if no
   * listener can.
   */
  names(target: SipTarget): ListenerNames | undefined {
    return this.#outboundListener(target)?.names;
  }

  isClosed(flow: string): boolean {
    return this.#table.get(flow)?.isOpen !== true;
  }

  /** See {@link UdpListener.floatingFlow}. */
  floatingFlow(flow: string, destination: string): string | undefined {
    return this.#udpOf(flow, destination)?.floatingFlow(flow, destination);
  }

  /** Must be called when the host has gained or lost the floating addresses. */
  addressesChanged(): void {
    for (const udp of this.#udp.values()) udp.addressesChanged();
  }

  closeFloatingConnections(): void {
    this.#table.closeFloating();
  }

  /** Adds the listener on the target's network to a target, if several listeners could send to it. */
  withListener(target: SipTarget): SipTarget {
    const isV6 = target.address.includes(':');
    const fitting = this.#outboundListeners(target.transport).filter(
      ({ names }) => names.isV6 === isV6,
    );
    if (fitting.length < 2) return target;
    return { ...target, listener: this.#routes.select(fitting, target.address)?.flow };
  }

  /** The certificates that the listeners may present to clients. */
  get certificates(): ShownCertificate[] {
    return [...this.#streams.values()].flatMap(({ credentials }) => credentials?.shown ?? []);
  }

  /** Reloads the TLS files that have changed. Existing connections are not affected. Never rejects. */
  async reloadCertificates(): Promise<void> {
    const owners = [...this.#streams.values(), this.#connector];
    await Promise.all(owners.map((owner) => owner.reloadCertificates()));
  }

  /**
   * Refuses new connections of clients, so that they connect to another peer. Open connections are not affected, and
   * neither are internal listeners, because a server may have no other peer.
   */
  stopAccepting(): void {
    for (const { flow, type } of this.#bound) {
      if (type !== 'internal') this.#streams.get(flow)?.stopAccepting();
    }
  }

  /** Stops receiving on shared UDP ports, so that further datagrams go to the other processes on those ports. */
  async leave(): Promise<void> {
    await Promise.all([...this.#udp.values()].map((udp) => udp.leave()));
  }

  /** Closes all connections gracefully (WebSockets with code 1001), and all listeners. */
  async stop(): Promise<void> {
    clearInterval(this.#certificateTimer);
    this.#connector.stop();
    const all = [...this.#udp.values(), ...this.#streams.values()];
    this.#udp.clear();
    this.#streams.clear();
    await Promise.all([...all.map((listener) => listener.stop()), this.#table.stop()]);
  }

  async #bind(listener: SipListenerConfig, index: number): Promise<BoundSipListener> {
    const context = this.#context;
    const flow = `${flowLetters[viaTransports[clientTransport(listener)]]}${index}`;
    const names = (port: number): ListenerNames => ({
      ...listenerNames(listener, port, this.#options.publicAddress),
      flow,
    });
    if (listener.transport === 'udp') {
      const udp = new UdpListener({ listener, flow, names, context });
      this.#udp.set(flow, udp);
      return { ...listener, port: udp.port, flow, names: udp.names };
    }
    const stream = new StreamListener({
      listener,
      flow,
      names,
      table: this.#table,
      context,
      limits: this.#acceptLimits,
    });
    await stream.start();
    this.#streams.set(flow, stream);
    return { ...listener, port: stream.port, flow, names: stream.names };
  }

  /**
   * Returns the UDP listener that a flow name refers to. If this peer has no such listener, returns the first UDP
   * listener that can send to `address`.
   */
  #udpOf(flow: string, address: string): UdpListener | undefined {
    return (
      this.#udp.get(withoutLocalAddress(flow)) ??
      this.#udp.get(this.#outboundListener({ transport: 'UDP', address })?.flow ?? '')
    );
  }

  /**
   * Returns the listener that a target names, or else the first non-internal listener with its transport and address
   * family. A listener behind a TLS terminator is inbound only and is never selected.
   */
  #outboundListener(
    target: Pick<SipTarget, 'transport' | 'address' | 'listener'>,
  ): BoundSipListener | undefined {
    const { transport, address } = target;
    if (transport === 'WS' || transport === 'WSS') return undefined;
    const isV6 = address.includes(':');
    const fitting = this.#outboundListeners(transport);
    const named =
      target.listener === undefined ? undefined : namedListener(target, this.listenerNames);
    // A socket bound to `::` can also reach IPv4 addresses.
    return (
      fitting.find(({ names }) => names === named) ??
      fitting.find(({ names }) => names.isV6 === isV6) ??
      (isV6 ? undefined : fitting.find((listener) => isWildcard(listener.address)))
    );
  }

  #outboundListeners(transport: SipTransport): BoundSipListener[] {
    return this.#bound.filter(
      ({ type, names, advertisedTransport }) =>
        type !== 'internal' && names.transport === transport && advertisedTransport === undefined,
    );
  }
}
