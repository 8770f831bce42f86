import { fnv1aText } from '../../../src/base/fnv1a.ts';
import type { Config } from '../../../src/host/config/index.ts';
import type { Rules } from '../../../src/protocol/dcr/index.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { fairWeather, type Weather } from '../../../src/testing/network.ts';
import type { Environment, Hosted, SimulatedPeer } from '../../../src/testing/peer.ts';
import { SimulatedCluster, type Death } from '../../../src/testing/simulated-cluster.ts';
import {
  clientTransports,
  listenerPorts,
  PeerSockets,
  publicAddressOf,
  type ClientTransport,
} from './peer-sockets.ts';
import { mediaKeys, SimulatedEngine } from './simulated-engine.ts';
import { StrictAgent } from './strict-agent.ts';
import { loopback, Wire } from './wire.ts';

/**
 * How a shared address reaches the peers: one holder that is replaced when it dies, a random peer per packet, or one
 * peer for each source host.
 */
export type Spread = 'floating' | 'random' | 'by-source';

export interface SiteOptions {
  readonly seed: number;
  readonly peers: number;
  /** The number of remote servers. With 0, each peer has a sidecar server, which dies with it. */
  readonly remoteServers: number;
  /** Whether the remote servers are named after their addresses, instead of `s1`, `s2` and so on. */
  readonly namesByAddress?: boolean;
  /** Whether the remote servers are the ports of one host. */
  readonly hasOneHost?: boolean;
  /** Whether each sidecar server and its peer reach each other on 127.0.0.1. */
  readonly isLoopback?: boolean | undefined;
  readonly serverTransport: 'UDP' | 'TCP';
  readonly publicSpread: Spread;
  /** Where servers send their initial requests. Without `sip.floating.internal`, a sidecar server uses its own peer. */
  readonly serverSpread: Spread | 'fixed';
  /** The time until a shared address stops leading to a dead peer. Default: 1 s. */
  readonly takeoverMs?: number;
  readonly weather?: Weather;
  /** Whether each peer sends to the outside from its own address, instead of from the public one. */
  readonly sendsFromOwnAddress?: boolean;
  /** A DNS name that leads to the public address. */
  readonly publicName?: string;
  /** Further configuration keys, for all peers or by the name of the peer. */
  readonly config?: ConfigKeys | ((peer: string) => ConfigKeys);
  /** The number of media engines, which the peers use unless `config` has `media`. With engines, all user agents send SDP. */
  readonly engines?: number;
  /** Whether the user agents send SDP although there is no engine. */
  readonly hasSdp?: boolean;
  readonly rules?: Rules;
  /** The number of worker processes of each peer. Default: 1. */
  readonly workers?: number;
  readonly countsRequests?: boolean;
  /** Creates the HTTP servers or the embedded module of each process. */
  readonly host?: (peer: SimulatedPeer<unknown>) => Hosted<unknown>;
  /** Whether `host` runs a module in place of the sidecar servers. */
  readonly isEmbedded?: boolean;
  /** Whether the values of that module are in a database. */
  readonly hasDatabase?: boolean;
}

/** The address that the peers share towards the servers. */
export const internalAddress = '10.0.1.100:5070';
/** The time until gossip declares a peer dead, and until the connections of a dead host are reset. */
const noticedMs = 3_000;
/** The time until gossip suspects a peer that does not respond. */
const suspectedMs = 700;

/** A simulated cluster with all transports, whose servers, phones and carriers are strict user agents. */
export class Site {
  readonly cluster: SimulatedCluster<unknown>;
  readonly wire: Wire;
  readonly engines: SimulatedEngine[] = [];
  /** The servers by instance name. */
  readonly servers = new Map<string, StrictAgent>();
  /** The sockets of each process, by its name. */
  readonly sockets = new Map<string, PeerSockets>();
  /** The peers that fail the sprayer's health check, because it cannot reach them. */
  readonly unplugged = new Set<string>();
  readonly #dns = new Map<string, readonly string[]>();
  /** The processes of each peer that the shared addresses lead to. The first peer holds the floating addresses. */
  #reached: PeerSockets[][] = [];
  /** The `ip:port` of the server of each instance. */
  readonly #addresses: Map<string, string>;
  readonly #options: SiteOptions;
  #hostCount = 0;

  constructor(options: SiteOptions) {
    const { seed, peers, remoteServers, serverTransport, workers = 1 } = options;
    const isSidecar = remoteServers === 0;
    const serverCount = options.isEmbedded === true ? 0 : remoteServers || peers;
    const addresses = new Map(
      Array.from({ length: serverCount }, (_, index) =>
        isSidecar
          ? [`p${index + 1}`, `${insideOf(index + 1, options)}:5080`]
          : [
              options.namesByAddress === true ? `10.0.2.${index + 1}_5080` : `s${index + 1}`,
              options.hasOneHost === true ? `10.0.2.1:${5080 + index}` : `10.0.2.${index + 1}:5080`,
            ],
      ),
    );
    this.#addresses = addresses;
    this.#options = options;
    let wire: Wire | undefined;
    // The servers must run before the cluster settles, because the peers probe them from the start.
    const startServers = (environment: Environment, { floating }: Config['sip']): Wire => {
      const wire = new Wire(environment, options.weather ?? fairWeather);
      for (let number = 1; number <= (options.engines ?? 0); number++)
        this.engines.push(new SimulatedEngine(number, environment));
      const common = {
        transport: serverTransport,
        wire,
        clock: environment.clock,
        hasSdp: this.#hasSdp,
      };
      for (const [index, [name, address]] of [...addresses].entries()) {
        const isFixed =
          (isSidecar && floating?.internal === undefined) || options.serverSpread === 'fixed';
        const proxy = isFixed ? `${insideOf((index % peers) + 1, options)}:5070` : internalAddress;
        this.servers.set(name, new StrictAgent({ ...common, name: `${name}-app`, address, proxy }));
      }
      return wire;
    };
    const connect = (peer: SimulatedPeer<unknown>, { sip }: Config): PeerSockets => {
      wire ??= startServers(peer.environment, sip);
      const sockets = new PeerSockets(peer, {
        wire,
        listeners: sip.listeners,
        floating: sip.floating,
        isSprayed: options.publicSpread !== 'floating',
        // Behind a sprayer, every host has the shared addresses, but they lead nowhere until the cluster has settled.
        hasSharedAddresses: () =>
          options.publicSpread === 'floating'
            ? this.reached[0] === peerOf(peer.name)
            : this.#reached.length > 0,
        engines: this.engines,
        servers: addresses,
        dns: this.#dns,
        sendsFromOwnAddress: options.sendsFromOwnAddress,
      });
      this.sockets.set(peer.name, sockets);
      return sockets;
    };
    this.cluster = new SimulatedCluster(
      {
        seed,
        peers,
        workers,
        countsRequests: options.countsRequests ?? false,
        hasDatabase: options.hasDatabase ?? false,
        sprayer: options.publicSpread === 'by-source' ? 'flow-sticky' : 'per-packet',
        ...(options.rules && { rules: options.rules }),
        config: (name) => configOf(name, addresses, options),
        createSipIo: (peer, defaults, config) => connect(peer, config).io(defaults),
      },
      options.host ??
        (() => ({ application: undefined, take: () => false, stop: () => undefined })),
    );
    this.wire = wire!;
    this.wire.datagramCount = 0;
    this.#reached = this.#peers.map((peer) => this.#socketsOf(peer));
    this.#shareAddresses(options);
    for (const { core } of this.cluster.running) core.floating?.start();
  }

  /** Creates a phone or a carrier's gateway, which sends its calls to the public address. */
  client(
    name: string,
    transport: ClientTransport,
    address = `${this.#newHost()}:${listenerPorts[transport]}`,
  ): StrictAgent {
    return this.#agent(name, address, transport, publicAddressOf(transport));
  }

  /**
   * Creates the gateways of a carrier behind one DNS name.
   * @param names the gateways in DNS order; undefined stands for an address at which nothing listens
   * @param hosts the IP address of each gateway
   */
  carrier(
    domain: string,
    transport: ClientTransport,
    names: readonly (string | undefined)[],
    hosts: readonly string[] = names.map(() => this.#newHost()),
  ): StrictAgent[] {
    this.#dns.set(domain, hosts);
    return names.flatMap((name, index) => {
      const address = `${hosts[index]}:${listenerPorts[transport]}`;
      return name === undefined
        ? []
        : [this.#agent(name, address, transport, publicAddressOf(transport))];
    });
  }

  /** Moves the floating addresses to the next peer. Existing connections stay where they are. */
  moveAddresses(): void {
    this.#reached.push(this.#reached.shift()!);
  }

  /** Returns the process to which the public address leads a client. */
  ingress(source: string): SimulatedPeer<unknown> {
    return this.cluster.peer(this.#choose(this.#options.publicSpread, source).outer.name);
  }

  /** Returns the names of the worker processes of a peer. */
  processesOf(peer: string): string[] {
    return [...this.sockets.keys()].filter((name) => peerOf(name) === peer);
  }

  /** Kills a peer and its sidecar server. */
  kill(peer: string, death: Death): void {
    this.killPeer(peer, death);
    const sidecar = this.servers.get(peer);
    if (sidecar !== undefined) sidecar.isRunning = false;
  }

  /** Kills the processes of a peer, and leaves its sidecar server running. */
  killPeer(peer: string, death: Death): void {
    const { clock } = this.cluster;
    for (const name of this.processesOf(peer)) this.cluster.kill(name, death, noticedMs);
    clock.after(death === 'process' ? 1 : noticedMs, () => this.wire.resetConnections());
    clock.after(this.#takeoverMs, () => this.checkHealth());
  }

  /** See {@link SimulatedCluster.terminate}. */
  async terminate(peer: string, patienceMs: number): Promise<void> {
    const { cluster } = this;
    cluster.clock.after(this.#takeoverMs, () => this.checkHealth());
    await Promise.all(this.processesOf(peer).map((name) => cluster.terminate(name, patienceMs)));
    this.wire.resetConnections();
    cluster.clock.after(this.#takeoverMs, () => this.checkHealth());
  }

  pause(peer: string, durationMs: number): void {
    const { cluster } = this;
    for (const name of this.processesOf(peer)) {
      const process = cluster.peer(name);
      cluster.standStill(name, durationMs, noticedMs);
      cluster.clock.after(suspectedMs, () => {
        if (process.isStill && process.isRunning) cluster.suspect(name, durationMs - suspectedMs);
      });
    }
    for (const delayMs of [this.#takeoverMs, durationMs + this.#takeoverMs])
      cluster.clock.after(delayMs, () => this.checkHealth());
  }

  /** Starts a peer that has ended, or a new peer with its sidecar server. */
  start(peer: string): void {
    const { remoteServers, isEmbedded, serverTransport: transport } = this.#options;
    if (remoteServers === 0 && isEmbedded !== true && !this.servers.has(peer)) {
      const [address, proxy] = [5080, 5070].map(
        (port) => `${insideOf(peer.slice(1), this.#options)}:${port}`,
      ) as [string, string];
      const common = {
        transport,
        wire: this.wire,
        clock: this.cluster.clock,
        hasSdp: this.#hasSdp,
      };
      this.#addresses.set(peer, address);
      this.servers.set(peer, new StrictAgent({ ...common, name: `${peer}-app`, address, proxy }));
    }
    this.cluster.join(peer);
    for (const name of this.processesOf(peer)) this.cluster.peer(name).core.floating?.start();
  }

  /**
   * Leads the shared addresses to the peers that respond and are not shutting down, as the health check of a sprayer
   * does. Nothing changes if there is no such peer.
   */
  checkHealth(): void {
    const healthy = [...new Set([...this.reached, ...this.#peers])].filter((name) => {
      const { isRunning, isStill, core } = this.cluster.peer(name);
      const isReached = isRunning && !isStill && !this.unplugged.has(name);
      return isReached && core.life.hasJoined && core.life.leftMs === 0;
    });
    if (healthy.length === 0) return;
    // The new holder of a floating address resets the connections that clients had with the former one.
    if (healthy[0] !== this.reached[0])
      for (const { outer } of this.#reached[0]!)
        this.cluster.peer(outer.name).core.world.sip.floating?.closeConnections();
    this.#reached = healthy.map((peer) => this.#socketsOf(peer));
  }

  /** The peers to which the sprayer sends new connections. */
  get reached(): string[] {
    return this.#reached.map(([first]) => first!.outer.name);
  }

  get #takeoverMs(): number {
    return this.#options.takeoverMs ?? 1_000;
  }

  get #hasSdp(): boolean {
    return this.engines.length > 0 || this.#options.hasSdp === true;
  }

  get #peers(): string[] {
    return [...new Set([...this.sockets.keys()].map(peerOf))];
  }

  #socketsOf(peer: string): PeerSockets[] {
    return this.processesOf(peer).map((name) => this.sockets.get(name)!);
  }

  #choosePeer(spread: string, source: string): PeerSockets[] {
    const count = this.#reached.length;
    if (spread === 'random') return this.#reached[Math.floor(this.cluster.random() * count)]!;
    const host = spread === 'by-source' ? parseInt(source.split('.')[3]!, 10) : 0;
    return this.#reached[host % count]!;
  }

  /** The kernel selects a worker process by the source address and port. */
  #choose(spread: string, source: string): PeerSockets {
    const processes = this.#choosePeer(spread, source);
    return processes[(fnv1aText(source) >>> 16) % processes.length]!;
  }

  #shareAddresses({ publicSpread, serverSpread, publicName }: SiteOptions): void {
    for (const transport of clientTransports) {
      const named = publicName === undefined ? [] : [`${publicName}:${listenerPorts[transport]}`];
      for (const address of [publicAddressOf(transport), ...named])
        this.wire.listen(transport, address, (source) => this.#choose(publicSpread, source).outer);
    }
    this.wire.listen('UDP', internalAddress, (source) => this.#choose(serverSpread, source).inner);
    this.wire.listen('TCP', internalAddress, (source) => this.#choose(serverSpread, source).inner);
  }

  #newHost(): string {
    const number = ++this.#hostCount;
    return `198.51.${100 + (number >> 8)}.${number & 255}`;
  }

  #agent(name: string, address: string, transport: ClientTransport, proxy: string): StrictAgent {
    return new StrictAgent({
      name,
      address,
      transport,
      proxy,
      wire: this.wire,
      clock: this.cluster.clock,
      hasSdp: this.#hasSdp,
    });
  }
}

/** Returns the name of the peer to which a worker process belongs. */
export function peerOf(process: string): string {
  return process.split('.')[0]!;
}

/** Returns the IP address of a numbered peer towards the servers, which is also that of its sidecar server. */
export function insideOf(
  host: number | string,
  { isLoopback }: Pick<SiteOptions, 'isLoopback'>,
): string {
  return isLoopback === true ? loopback : `10.0.1.${host}`;
}

function configOf(
  peer: string,
  servers: ReadonlyMap<string, string>,
  options: SiteOptions,
): ConfigKeys {
  const transport = options.serverTransport.toLowerCase();
  const host = insideOf(peer.slice(1), options);
  const list = [...servers].map(([name, sip]) => ({ name, sip, transport }));
  const instances =
    options.remoteServers === 0
      ? { application: { kind: 'upstream', sip: { host, port: 5080, transport } } }
      : { application: undefined, instances: { list } };
  const keys = typeof options.config === 'function' ? options.config(peer) : options.config;
  const sip = { internal: { address: host, port: 5070 }, ...keys?.sip };
  const media = options.engines ? { media: mediaKeys(options.engines) } : {};
  return { ...instances, ...media, ...keys, sip };
}
