import { healthLimits } from '../../cluster/availability/limits.ts';
import { SipMonitor, type SipServerTransport } from '../../cluster/availability/sip-monitor.ts';
import type { SourceChoiceOptions } from '../../cluster/availability/shared-source/source-choice.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { Health, Unavailability } from '../../base/health.ts';
import { isAlike } from '../../base/is-alike.ts';
import type { Log } from '../../base/log.ts';
import { formatHostPort } from '../../base/network.ts';
import { Timer } from '../../base/timer.ts';
import type { SentByQuery } from '../../cluster/messages/index.ts';
import type { HealthConfig } from '../config/config.ts';
import { poolHealth } from '../config/index.ts';
import { remoteSipSettings } from '../config/sections/remote-settings.ts';
import type { ServerNode, SipServer } from '../io/upstream-sip/server.ts';
import type { ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import { peersOf } from '../../cluster/view/index.ts';
import type { ResponseTarget } from '../../proxy/sip-proxy/sip-target.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { ProbeHost } from '../../cluster/presence/index.ts';
import { hostProbeOf } from './host-probe.ts';
import { ServerPorts } from './server-ports.ts';
import type { SipProxy } from './sip-proxy.ts';
import type { SipServers } from './world.ts';
import { probeUri, type SipMessage } from '../../protocol/sip/index.ts';
import { emergencyNumbersOf } from '../../base/emergency-numbers.ts';
import { dialsEmergency } from '../../proxy/sip-proxy/emergency-call.ts';

/** The sockets that face SIP servers; see `io/upstream-sip/upstream-sip.ts` and `testing/server-sockets.ts`. */
export interface SipServerSockets extends Pick<
  SipServers,
  'localAddress' | 'listeners' | 'answer'
> {
  /** Creates the transport to a server. The sockets report its traffic and its errors to `monitor`. */
  open(server: SipServer, monitor: SipMonitor): SipServerTransport;
  /** Sends a message to one of a server's `extraServerNodes`. An error there says nothing about the server's health. */
  sendToNode(server: SipServer, node: ServerNode, message: Buffer): void;
  /** Resolves the host name of a server again. */
  resolve(monitor: SipMonitor): void;
  /** Receives the monitors by instance, in order of precedence, and the number of remote and adopted servers. */
  serversChanged(monitors: ReadonlyMap<string, SipMonitor>, remoteCount: number): void;
  /** Binds the local address, and calls `bound` as soon as probes can be sent. */
  start(bound: () => void): Promise<void>;
  stop(): Promise<void>;
}

export interface SipServersOptions {
  readonly sockets: SipServerSockets;
  /** The server of the local instance, which {@link MonitoredSipServers.setServers} never replaces. */
  readonly own: SipServer | undefined;
  /** Adds the configured settings to a remote or adopted server. */
  readonly withSettings: (server: SipServer) => SipServer;
  /** The health settings of a server that has none of its own. */
  readonly health: HealthConfig;
  /** Called when the result of `healthOf` or `acceptsSentBy` changes for an instance. */
  readonly healthChanged: (instance: string) => void;
  /** Queries one peer, or else all, for the result of a sent-by test. Without it, each server's own responses decide. */
  readonly queryPeers?: (query: SentByQuery, passed: () => void, peer?: string) => void;
  readonly probeHost?: ProbeHost;
  /** Set if each server gets the shared source address only once it is seen to accept it. */
  readonly sourceChoice?:
    | (Pick<SourceChoiceOptions, 'peer' | 'hasJoined' | 'isEmergency'> & {
        readonly forward: (response: Buffer, instance: string) => void;
      })
    | undefined;
  /** Returns a new token for the probes of a server. A client that could guess it could forge their responses. */
  readonly newToken: () => string;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
}

/** An operator who has tuned the detection of silence relies on the failover time that follows from it. */
function hasDefaultTimings({ silentMs, silentRequests }: HealthConfig): boolean {
  return silentMs === healthLimits.silentMs && silentRequests === healthLimits.silentRequests;
}

/** Returns the options that real and simulated peers have in common. */
export function sipServerOptionsOf(
  node: ClusterNode & { readonly sip: Pick<SipProxy, 'serverResponse'> },
): Omit<SipServersOptions, 'sockets' | 'newToken'> {
  const { config, instance } = node;
  const { clock, counters, log } = node.world;
  const own = config.application.kind === 'upstream' ? config.application.sip : undefined;
  const { internal, sendFromInternal } = config.sip.floating ?? {};
  const forward = (response: Buffer, name: string): void => node.sip.serverResponse(response, name);
  const hasJoined = (): boolean => node.life.hasJoined;
  const isEmergency = (message: SipMessage): boolean => {
    const { emergencyNumbers, country } = config.sip;
    return dialsEmergency({
      message,
      emergencyNumbers: emergencyNumbersOf(config.trunks, emergencyNumbers, country),
    });
  };
  const isChosen = internal !== undefined && sendFromInternal === undefined;
  return {
    sourceChoice: isChosen ? { peer: config.name, hasJoined, isEmergency, forward } : undefined,
    own: own && { instance, ...own },
    withSettings: (server) => {
      const isAdopted = server.isUnproven === true;
      const { tls, extraServerNodes } = remoteSipSettings(config, server.instance, isAdopted);
      return {
        ...server,
        tls,
        health: poolHealth(config, server.pool),
        extraServerNodes: [...server.extraServerNodes, ...extraServerNodes],
      };
    },
    health: poolHealth(config, config.pool),
    probeHost: hostProbeOf(node.world),
    healthChanged: (name) => node.healthChanged(name),
    queryPeers: (query, passed, peer) => {
      const others = peersOf(node.view()).filter((name) => name !== config.name);
      node.messenger.query(peer === undefined ? others : [peer], query, (yes) => yes && passed());
    },
    clock,
    counters,
    log,
  };
}

/**
 * The SIP servers that a peer delivers to directly: its sidecar server, the remote servers and the adopted ones. Each
 * has a `SipMonitor`, which derives its health from its traffic, from transport errors and from OPTIONS probes. If a
 * request cannot be sent, `deliver` returns false or the sockets return the request later, so that it can fail over.
 */
export class MonitoredSipServers implements SipServers {
  readonly #options: SipServersOptions;
  /** The monitors by instance name, that of the local instance first. Several instances may share one. */
  readonly #monitors = new Map<string, SipMonitor>();
  /** Every monitor once, with the server for which it was created. */
  readonly #servers = new Map<SipMonitor, SipServer>();
  readonly #ports = new ServerPorts();
  readonly #timer: Timer;
  /** The servers of the last call of `setServers`. */
  #remote: readonly SipServer[] = [];
  #isStopped = false;

  constructor(options: SipServersOptions) {
    const { clock, own } = options;
    this.#options = options;
    this.#timer = new Timer(clock, () => {
      const nowMs = clock.now();
      this.#timer.set(nowMs + healthLimits.tickMs);
      for (const monitor of this.#servers.keys()) monitor.tick(nowMs);
    });
    this.#add(own === undefined ? [] : [own]);
  }

  /** The transport of the first server, as written in a Via header. */
  get transport(): SipMonitor['transport'] {
    return this.#servers.keys().next().value?.transport ?? 'UDP';
  }

  get localAddress(): string {
    return this.#options.sockets.localAddress;
  }

  get listeners(): readonly ListenerNames[] {
    return this.#options.sockets.listeners;
  }

  /** Returns the health of an instance's server, or undefined if this peer has no server for the instance. */
  healthOf(instance: string): Health | undefined {
    return this.#monitors.get(instance)?.health;
  }

  /** Returns why the SIP server of an instance gets no new calls; undefined if it is up or unknown. */
  check(instance: string): Unavailability | undefined {
    return this.#monitors.get(instance)?.unavailability;
  }

  lastProbeOf(instance: string): SipMonitor['lastProbe'] {
    return this.#monitors.get(instance)?.lastProbe;
  }

  isHostSilent(instance: string): boolean {
    return this.#monitors.get(instance)?.isHostSilent === true;
  }

  connectionCountOf(instance: string): number {
    return this.#monitors.get(instance)?.sender.connectionCount?.() ?? 0;
  }

  respondedElsewhere(instance: string, response: Buffer): void {
    this.#monitors.get(instance)?.respondedElsewhere(response);
  }

  takesRelayed(response: Buffer): boolean {
    for (const monitor of this.#servers.keys()) if (monitor.takesRelayed(response)) return true;
    return false;
  }

  testPort(instance: string): void {
    this.#monitors.get(instance)?.sender.keepAlive();
  }

  declareDown(instance: string): void {
    const monitor = this.#monitors.get(instance);
    if (monitor?.health !== 'gone') monitor?.refused('its host does not respond');
  }

  sendProbe(instance: string, build: (viaStart: string) => Buffer): void {
    const monitor = this.#isStopped ? undefined : this.#monitors.get(instance);
    if (monitor === undefined) return;
    const probe = build(`SIP/2.0/${monitor.transport} ${this.localAddress}`);
    // A probe that reached a port which does not know the dialog would end a live call. That could happen without the
    // server's Contact, or while the other ports get no messages because the server has just been unreachable.
    const hasOtherPorts = this.#servers.get(monitor)!.extraServerNodes.length > 0;
    if (hasOtherPorts && (monitor.isRefusing || probe.includes(`OPTIONS ${probeUri} `))) return;
    if (!this.#sendsToNode(monitor, probe)) monitor.sender.probe(probe);
  }

  signsOfLife(instance: string): SipMonitor | undefined {
    return this.#isStopped ? undefined : this.#monitors.get(instance);
  }

  closedPortOf(instance: string): SipMonitor['closedPort'] {
    return this.#monitors.get(instance)?.closedPort;
  }

  /** See {@link SipMonitor.acceptsSentBy}. `healthChanged` is called when the result changes. */
  acceptsSentBy(instance: string, sentBy: string): boolean {
    return this.#monitors.get(instance)?.acceptsSentBy(sentBy) === true;
  }

  hasPassed({ instance, test }: SentByQuery): boolean {
    return this.#monitors.get(instance)?.hasPassed(test) === true;
  }

  peerUp(peer: string): void {
    for (const monitor of this.#servers.keys()) monitor.learnSentBys(peer);
  }

  /** Replaces all servers except that of the local instance. An unchanged server keeps its state. */
  setServers(servers: readonly SipServer[]): void {
    const { own, withSettings } = this.#options;
    this.#remote = servers;
    const others = servers.filter(({ instance }) => instance !== own?.instance);
    const wanted = new Map(others.map((server) => [server.instance, withSettings(server)]));
    for (const [instance, monitor] of this.#monitors) {
      const server = this.#servers.get(monitor)!;
      const isWanted = instance === own?.instance || isUnchanged(server, wanted.get(instance));
      if (!isWanted) this.#monitors.delete(instance);
    }
    const left = new Set(this.#monitors.values());
    for (const monitor of this.#servers.keys()) {
      if (left.has(monitor)) continue;
      this.#servers.delete(monitor);
      monitor.sender.stop();
    }
    if (!this.#isStopped) this.#add([...wanted.values()]);
  }

  /** Applies a changed result of {@link SipServersOptions.withSettings}. */
  settingsChanged(): void {
    this.setServers(this.#remote);
  }

  /** Binds the sockets and starts the health checks. Rejects if binding fails, but not if a server is unreachable. */
  start(): Promise<void> {
    const { sockets, clock } = this.#options;
    return sockets.start(() => this.#timer.set(clock.now() + healthLimits.tickMs));
  }

  /** Sends a fully rewritten request. Returns false if it was not sent, for example to a down or unknown server. */
  deliver(instance: string, message: Buffer): boolean {
    const monitor = this.#isStopped ? undefined : this.#monitors.get(instance);
    return (
      monitor !== undefined && (this.#sendsToNode(monitor, message) || monitor.deliver(message))
    );
  }

  /**
   * Sends an instance's server a SIP response that another peer has relayed. The response is dropped if sending fails
   * later. Returns false in the same cases as {@link deliver}.
   */
  deliverResponse(instance: string, message: Buffer): boolean {
    const monitor = this.#isStopped ? undefined : this.#monitors.get(instance);
    if (monitor === undefined) return false;
    return this.#sendsToNode(monitor, message) || monitor.sender.deliverResponse(message);
  }

  answer(flow: string, target: ResponseTarget): void {
    this.#options.sockets.answer(flow, target);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer.stop();
    return this.#options.sockets.stop();
  }

  /** Sends a message that belongs to a further port of a running server, and returns false for any other. */
  #sendsToNode(monitor: SipMonitor, message: Buffer): boolean {
    const server = this.#servers.get(monitor)!;
    const node = this.#ports.nodeFor(server, message);
    if (node === undefined || monitor.isRefusing) return false;
    this.#options.sockets.sendToNode(server, node, message);
    return true;
  }

  #add(servers: readonly SipServer[]): void {
    const endpointOf = ({ host, port }: SipServer): string => `${host} ${port}`;
    const known = Map.groupBy(this.#servers, ([, server]) => endpointOf(server));
    for (const server of servers) {
      if (this.#monitors.has(server.instance)) continue;
      // Instances at the same address share one monitor and its transport, because only one of two UDP sockets connected
      // to that address would receive datagrams.
      const here = known.get(endpointOf(server)) ?? [];
      const monitor = here.find(([, other]) => isSame(other, server))?.[0] ?? this.#create(server);
      known.set(endpointOf(server), [...here, [monitor, server]]);
      this.#monitors.set(server.instance, monitor);
    }
    this.#options.sockets.serversChanged(this.#monitors, this.#remote.length);
  }

  #create(server: SipServer): SipMonitor {
    const { sockets, health, healthChanged, newToken, clock, counters, log } = this.#options;
    const { instance, host, port } = server;
    const { sourceChoice } = this.#options;
    const created: SipMonitor = new SipMonitor({
      server,
      health: server.health ?? health,
      hostPort: formatHostPort(host.includes(':') ? host : host.toLowerCase(), port),
      token: newToken(),
      localAddress: () => sockets.localAddress,
      counters,
      now: clock.now,
      log,
      sourceChoice: sourceChoice && {
        ...sourceChoice,
        forward: (response) => sourceChoice.forward(response, instance),
      },
      open: (monitor) => sockets.open(server, monitor),
      resolve: () => sockets.resolve(created),
      probeHost: hasDefaultTimings(server.health ?? health)
        ? (done) => this.#options.probeHost?.(formatHostPort(host, port), done)
        : undefined,
      queryPeers: (test, passed, peer) =>
        this.#options.queryPeers?.({ kind: 'find-sent-by', instance, test }, passed, peer),
      healthChanged: () => {
        for (const [name, it] of this.#monitors) if (it === created) healthChanged(name);
      },
    });
    this.#servers.set(created, server);
    return created;
  }
}

function isUnchanged(server: SipServer, next: SipServer | undefined): boolean {
  return (
    next !== undefined &&
    isSame(server, next) &&
    isAlike([server.extraServerNodes, server.health], [next.extraServerNodes, next.health])
  );
}

/** Returns whether two servers have the same host, port, transport and TLS settings, and so can share a connection. */
function isSame(server: SipServer, other: SipServer): boolean {
  return (
    other.host === server.host &&
    other.port === server.port &&
    other.transport === server.transport &&
    (server.transport !== 'tls' || isAlike(other.tls ?? {}, server.tls ?? {}))
  );
}
