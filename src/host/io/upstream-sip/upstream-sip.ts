import { isIPv6, type Socket, type TcpNetConnectOpts } from 'node:net';
import { formatHostPort, plainAddress } from '../../../base/network.ts';
import { answerStun } from '../../../protocol/sip/index.ts';
import type { TLSSocket } from 'node:tls';
import type { SipMonitor, SipServerTransport } from '../../../cluster/availability/sip-monitor.ts';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { upstreamLimits } from './limits.ts';
import type { Arrival, ListenerNames, SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import { hasStatusLine } from '../../../protocol/sip/index.ts';
import type { SipMirror, SocketEnd } from '../sip-mirror.ts';
import { UpstreamTls } from '../upstream-tls/upstream-tls.ts';
import type { SenderPlace } from './application-sender.ts';
import { UpstreamSipConnections, type ConnectionEnd } from './connections.ts';
import { UpstreamSipOpenUdp } from './open-udp.ts';
import { ServerIndex } from './server-index.ts';
import { UpstreamSipServer, type ServerNode, type SipServer } from './server.ts';
import { UpstreamSipTcp } from './tcp.ts';
import { UpstreamSipUdp } from './udp.ts';
import {
  isApplicationTcpFlow,
  applicationUdpFlow,
} from '../../../proxy/sip-proxy/flows/flow-id.ts';
import type { ResponseTarget } from '../../../proxy/sip-proxy/sip-target.ts';

/*
 * The SIP sockets between a peer and its upstream application servers: the sidecar server and any remote servers.
 *
 * All servers share one local port for UDP, TCP and TLS. Messages go to a server over its configured transport, and the
 * server may send over any transport, using the peer as its outbound proxy. Each UDP server has a connected socket,
 * and one unconnected socket serves all other sources. Flows are named `a0` (UDP) and `a1-<connection>` (TCP, TLS).
 *
 * Only messages from known application addresses enter the proxy through this port. Other datagrams are dropped or
 * answered by `stranger`, and other connections are closed.
 *
 * The core decides which servers exist and whether they are healthy (`core/sip-servers.ts`). The sockets report each
 * server's traffic and transport errors to its `SipMonitor`.
 */

/** Datagrams up to this size, such as a double CRLF, are NAT keep-alives and not SIP messages. */
const keepAliveBytesMax = 4;

export interface UpstreamSipOptions {
  /** The local address of the UDP and TCP sockets. Port 0 selects a port that is free for both. */
  readonly local: { readonly address: string; readonly port: number };
  /** The `host:port` at which the servers reach these sockets. Default: the bound address. */
  readonly advertise?: string | undefined;
  /** Returns the address that the peers share, while UDP requests are to leave from it; see `shared-source.ts`. */
  readonly sharedAddress?: () => string | undefined;
  readonly mirror: SipMirror;
  readonly counters: Counters;
  readonly now: () => number;
  readonly log: Log<'info' | 'warn'>;
  /**
   * Receives a request from an application that uses this peer as its outbound proxy.
   * @param instance the sender's instance; undefined if the request came on a connection that one of this peer's
   *   servers opened
   */
  readonly request: (message: Buffer, arrival: Arrival, instance: string | undefined) => void;
  /**
   * Receives a response from a server.
   * @param instance undefined if the response came on a connection that one of this peer's servers opened
   */
  readonly response: (message: Buffer, instance: string | undefined) => void;
  /** Receives a request that was accepted for an instance but could not be delivered after all. */
  readonly refused: (message: Buffer, instance: string) => void;
  /**
   * Returns the instance, at any peer, whose application has this address. An application that received a call from
   * this peer sends that call's later requests to this peer, although it uses its own peer for other calls. By default
   * no address matches.
   */
  readonly applicationAt?: (origin: SenderPlace) => string | undefined;
  /**
   * Handles a datagram from an unknown source.
   *
   * @returns the response to send, or undefined to drop and count the datagram
   */
  readonly unknownSender?: (message: Buffer, address: string, port: number) => Buffer | undefined;
  /** Resolves a host name. Default: the system's resolver. */
  readonly lookup?: (host: string) => Promise<readonly string[]>;
}

/** All upstream SIP servers of a peer, behind one local address. */
export class UpstreamSip {
  readonly #options: UpstreamSipOptions;
  /** The monitor of each instance's server. Several instances may share one. */
  #monitors: ReadonlyMap<string, SipMonitor> = new Map();
  readonly #servers = new WeakMap<SipMonitor, UpstreamSipServer>();
  /** Every SIP server once, in order of precedence. */
  #all: readonly UpstreamSipServer[] = [];
  #index = new ServerIndex([]);
  readonly #open: UpstreamSipOpenUdp;
  readonly #connections: UpstreamSipConnections;
  readonly #tls: UpstreamTls;
  #port: number;
  #names: Readonly<Record<SipMonitor['transport'], ListenerNames>>;
  #isBound = false;
  #isStopped = false;
  #resolveTimer: NodeJS.Timeout | undefined;

  constructor(options: UpstreamSipOptions) {
    this.#options = options;
    const { local } = options;
    this.#tls = new UpstreamTls(options);
    this.#connections = new UpstreamSipConnections({
      ...options,
      isNode: (address) => this.#index.hasNode(address),
      applicationAt: (address) => this.#applicationAt('TCP', address, 0),
      tlsFor: (address) => this.#tlsFor(address),
      receive: (message, from) => this.#takeFromStream(message, from),
    });
    this.#open = new UpstreamSipOpenUdp({ ...options, receive: this.#takeDatagram });
    this.#port = local.port;
    this.#names = this.#named();
  }

  /** The `host:port` in the Via that this peer adds for the servers. */
  get localAddress(): string {
    const { advertise, local } = this.#options;
    return advertise ?? formatHostPort(local.address, this.#port);
  }

  /**
   * The names of the UDP and the TCP listener, which identify where a request passed to
   * {@link UpstreamSipOptions.request} arrived.
   */
  get listeners(): readonly ListenerNames[] {
    return [this.#names.UDP, this.#names.TCP];
  }

  /**
   * Returns whether a message comes from one of this peer's SIP servers, which may also send to the peer's other
   * listeners.
   */
  isSender({ transport, address, port }: Arrival): boolean {
    if (transport !== 'UDP') return this.#index.hasNode(address);
    return this.#index.sender(address, port) !== undefined;
  }

  /** Creates the transport to a server. */
  open(server: SipServer, monitor: SipMonitor): SipServerTransport {
    const { now } = this.#options;
    const created = new UpstreamSipServer(server, monitor, this.#options, this.#senderFor);
    this.#servers.set(monitor, created);
    // Run the health check at once, so that a server that counts as down until its first probe is probed without delay.
    if (this.#isBound) void created.resolve().then(() => monitor.tick(now()));
    return created.sender;
  }

  sendToNode(server: SipServer, node: ServerNode, message: Buffer): void {
    if (server.transport === 'udp') return this.#open.send(message, node.host, node.port);
    const upstream = this.#all.find((it) => it.server === server)!;
    const address = formatHostPort(node.host, node.port);
    const sender = upstream.nodeSenders.get(address) ?? this.#streamTo(node, upstream);
    upstream.nodeSenders.set(address, sender);
    sender.deliver(message);
  }

  /** Resolves the host name of a server again. */
  resolve(monitor: SipMonitor): void {
    void this.#servers.get(monitor)!.resolve();
  }

  /** Applies the current result of {@link UpstreamSipOptions.sharedAddress}. Call it after each poll of the host's addresses. */
  async followSharedAddress(): Promise<void> {
    await Promise.all(this.#all.flatMap(({ sender }) => sender.followSharedAddress?.() ?? []));
  }

  /** Replaces the servers from which messages are accepted. Each of them must have been opened. */
  serversChanged(monitors: ReadonlyMap<string, SipMonitor>, remoteCount: number): void {
    this.#monitors = monitors;
    this.#all = [...new Set(monitors.values())].map((monitor) => this.#servers.get(monitor)!);
    this.#index = new ServerIndex(this.#all);
    this.#connections.allowFor(remoteCount);
  }

  /** Binds the local address and calls `bound`. Rejects if binding fails, but not if a server is unreachable. */
  async start(bound: () => void): Promise<void> {
    await Promise.all(this.#all.map(({ addresses }) => addresses.resolve()));
    if (!this.#isStopped) this.#port = await this.#bind();
    if (this.#isStopped) {
      await this.stop();
      throw new Error('the application was stopped before its SIP sockets were open');
    }
    this.#names = this.#named();
    this.#isBound = true;
    bound();
    const resolve = (): void => {
      for (const server of this.#all) void server.resolve();
    };
    this.#resolveTimer = setInterval(resolve, upstreamLimits.resolveIntervalMs).unref();
    await Promise.all(this.#all.map((server) => server.connect()));
  }

  /**
   * Sends a response to an application's request, on the flow on which the request arrived; over UDP, to `target`. Only
   * known applications and the addresses in their `extraServerNodes` receive responses.
   */
  answer(flow: string, target: ResponseTarget): void {
    if (flow === applicationUdpFlow) this.#answerByUdp(target);
    else if (isApplicationTcpFlow(flow)) this.#answerOnStream(flow, target);
    else this.#options.counters.count('sip_drops', 'unknown-flow');
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#tls.stop();
    clearInterval(this.#resolveTimer);
    for (const { sender, nodeSenders } of this.#all)
      for (const each of [sender, ...nodeSenders.values()]) each.stop();
    await Promise.all([this.#connections.stop(), this.#open.stop()]);
  }

  readonly #senderFor = (server: UpstreamSipServer): SipServerTransport => {
    const { monitor } = server;
    const { counters, refused } = this.#options;
    const options = {
      ...this.#options,
      ...server.server,
      server: monitor,
      addresses: server.addresses,
      refused: (message: Buffer) => {
        if (hasStatusLine(message)) counters.count('sip_drops', 'application-unreachable');
        else refused(message, monitor.instance);
      },
    };
    if (monitor.transport !== 'UDP') {
      const connectTls = this.#tlsConnectorOf(server.server);
      return new UpstreamSipTcp({ ...options, connections: this.#connections, connectTls });
    }
    return new UpstreamSipUdp({
      ...options,
      // The host of an adopted server may have the shared address too, and has no peer that could receive the responses.
      sharedAddress: server.server.isUnproven === true ? undefined : options.sharedAddress,
      localPort: () => (this.#isBound ? this.#port : undefined),
      isResolving: () => server.isResolving,
      receive: this.#takeDatagram,
    });
  };

  /** If a further port accepts no connection, its messages go to the server's main address. */
  #streamTo(node: ServerNode, { server, addresses, sender }: UpstreamSipServer): UpstreamSipTcp {
    const ignore = (): void => undefined;
    const { instance } = server;
    return new UpstreamSipTcp({
      ...this.#options,
      ...node,
      addresses,
      connections: this.#connections,
      // The certificate names the server's host, whereas a node is an IP address.
      connectTls: this.#tlsConnectorOf(server, {
        ...node,
        requestedName: server.tls?.serverName ?? server.host,
      }),
      server: { instance, isRefusing: false, health: 'up', connected: ignore, refused: ignore },
      refused: (message) => {
        if (!this.#isStopped) sender.deliver(message);
      },
    });
  }

  #tlsConnectorOf(
    server: SipServer,
    node?: ServerNode & { requestedName: string },
  ): ((target: TcpNetConnectOpts) => TLSSocket) | undefined {
    return server.transport === 'tls'
      ? (target) => this.#tls.connect({ ...server, ...node }, 'sip', target)
      : undefined;
  }

  /** The server of another peer gets the certificate of the first TLS server, because it has no settings here. */
  #tlsFor(address: string): ((socket: Socket) => TLSSocket) | undefined {
    const secure = this.#all.filter(({ monitor }) => monitor.transport === 'TLS');
    const found = secure.find(({ addresses }) => addresses.isNode(address)) ?? secure[0];
    return found && ((socket) => this.#tls.accept(found.server, socket));
  }

  readonly #takeDatagram = (message: Buffer, source: SocketEnd): void => {
    const { port } = source;
    const address = plainAddress(source.address);
    // Other peers probe this port with STUN, whose first byte no SIP message has.
    const stun = message[0] === 0 ? answerStun(message, address, port) : undefined;
    if (stun !== undefined) return this.#open.send(stun, address, port, false);
    this.#options.mirror.copy?.(message, 'udp', source, this.#open.near);
    const server = this.#index.at(address, port);
    const node = server ?? this.#index.sender(address, port);
    const instance = node?.server.instance ?? this.#applicationAt('UDP', address, port);
    if (instance === undefined) return this.#takeFromUnknownSource(message, address, port);
    if (message.length <= keepAliveBytesMax) {
      server?.monitor.heard('UDP');
      return this.#options.counters.count('sip_drops', 'keep-alive');
    }
    const listener = this.#names.UDP;
    const arrival: Arrival = {
      transport: 'UDP',
      address,
      port,
      flow: applicationUdpFlow,
      listener,
    };
    this.#receive(message, arrival, instance, server?.monitor);
  };

  #applicationAt(transport: SipTransport, address: string, port: number): string | undefined {
    const listener = transport === 'UDP' ? this.#names.UDP : this.#names.TCP;
    return this.#options.applicationAt?.({ transport, address, port, listener });
  }

  #takeFromUnknownSource(message: Buffer, address: string, port: number): void {
    const { counters, unknownSender } = this.#options;
    const answer = unknownSender?.(message, address, port);
    if (answer === undefined) counters.count('sip_drops', 'not-the-application');
    else this.#open.send(answer, address, port);
  }

  #takeFromStream(
    message: Buffer,
    { address, port, flow, transport, instance }: ConnectionEnd,
  ): void {
    const listener = this.#names[transport];
    const monitor = instance === undefined ? undefined : this.#monitors.get(instance);
    this.#receive(message, { transport, address, port, flow, listener }, instance, monitor);
  }

  /** @param monitor the monitor of the server that sent the message, if that server is known */
  #receive(
    message: Buffer,
    arrival: Arrival,
    instance: string | undefined,
    monitor: SipMonitor | undefined,
  ): void {
    if (!hasStatusLine(message)) {
      monitor?.heard(arrival.transport);
      this.#options.request(message, arrival, instance);
    } else if (monitor?.responded(message, arrival.transport) !== true) {
      this.#options.response(message, instance);
    }
  }

  #answerByUdp({ message, address, port }: ResponseTarget): void {
    const { counters } = this.#options;
    const isOfAnother =
      this.#index.at(address, port) === undefined &&
      this.#applicationAt('UDP', address, port) !== undefined;
    if (isOfAnother) return this.#open.send(message, address, port);
    const near = this.#all.filter(({ addresses }) => addresses.isNode(address));
    const [first] = near;
    if (first === undefined) return counters.count('sip_drops', 'not-the-application');
    // If only one server has this IP address, the response is for that server, whichever port the response's Via names.
    const isAlone = near.length === 1 && !first.addresses.hasExtra;
    const server = isAlone ? first : this.#index.at(address, port);
    if (server?.monitor.transport !== 'UDP') {
      // RFC 3261 section 18.2.2: send to the port in the Via, even if the request came from another port.
      this.#open.send(message, address, server?.server.port ?? port);
    } else if (!server.sender.deliverResponse(message)) {
      counters.count('sip_drops', 'application-unreachable');
    }
  }

  /**
   * Sends a response on the TCP connection on which its request arrived. If that connection has closed, it uses the
   * connection to a TCP server at the request's source address (RFC 3261 section 18.2.2).
   */
  #answerOnStream(flow: string, { message, address, port }: ResponseTarget): void {
    const { counters } = this.#options;
    const connection = this.#connections.get(flow);
    if (connection !== undefined) {
      if (!connection.send(message)) counters.count('sip_drops', 'application-slow');
      return;
    }
    const tcpServers = this.#all.filter(
      ({ monitor, addresses }) => monitor.transport !== 'UDP' && addresses.isOwn(address),
    );
    const server = tcpServers.find((one) => one.isAt(address, port)) ?? tcpServers[0];
    const isTaken = !this.#isStopped && server?.sender.deliverResponse(message) === true;
    if (isTaken) counters.count('sip_responses', 'flow-redialled');
    else counters.count('sip_drops', 'flow-lost');
  }

  /** Binds TCP and UDP to the same port and returns that port. */
  async #bind(): Promise<number> {
    const { local } = this.#options;
    for (let attempt = 1; ; attempt++) {
      const port = await this.#connections.listen(local.port);
      try {
        await this.#open.bind(port);
        return port;
      } catch (error) {
        await this.#connections.stop();
        const isWorthAnother = local.port === 0 && attempt < upstreamLimits.portAttempts;
        if (!isWorthAnother) throw error;
      }
    }
  }

  #named(): Record<SipMonitor['transport'], ListenerNames> {
    const { advertise, local } = this.#options;
    const name = this.localAddress;
    const isV6 = advertise?.startsWith('[') ?? isIPv6(local.address);
    const named = (transport: SipTransport): ListenerNames => ({
      type: 'internal',
      transport,
      advertised: name,
      own: name,
      isV6,
    });
    return { UDP: named('UDP'), TCP: named('TCP'), TLS: named('TLS') };
  }
}
