import type { OwnLoad } from '../../proxy/overload/backlog.ts';
import type { SignsOfLife } from '../../cluster/availability/sip-monitor.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { Health, HealthState, ProbeResult, Unavailability } from '../../base/health.ts';
import type { ProbePort } from '../../observability/diagnostics/paths/ports.ts';
import type { Log } from '../../base/log.ts';
import type { Server } from '../../base/server.ts';
import type { SentByQuery } from '../../cluster/messages/index.ts';
import type { WebServer } from '../../cluster/view/index.ts';
import type { RulesRunner } from '../../cluster/state/index.ts';
import type { UnknownSource } from '../../cluster/state/differences.ts';
import type { RecordOutputs } from '../../observability/diagnostics/logs/line.ts';
import type { Member } from '../../protocol/gossip/index.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';
import type { MovableRequest } from '../../proxy/http-proxy/exchange/ports.ts';
import type { TraceIdSource } from '../../proxy/http-proxy/traceparent.ts';
import type { Links } from '../io/link/link.ts';
import type { SipServer } from '../io/upstream-sip/server.ts';
import type { SessionTime } from '../../sessions/replication/ports.ts';
import type { StoreDriver } from '../../sessions/store/driver.ts';
import type { HttpLimit } from '../../proxy/overload/http-windows.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { TransactionMemory } from '../../protocol/sip/index.ts';
import type { Arrival, ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import type { PipelinePorts } from '../../proxy/sip-proxy/ports.ts';
import type { ResponseTarget } from '../../proxy/sip-proxy/sip-target.ts';
import type { FloatingPresence } from '../../observability/status/check.ts';
import type { Application } from './application.ts';

export interface WorldClock extends Clock, SessionTime {
  /** Returns Unix time in ms. */
  readonly unixMs: () => number;
}

/**
 * Everything outside the core: time, randomness and I/O. `peer/peer.ts` implements it with real sockets,
 * `testing/peer.ts` in virtual time, and `cli/explain/offline-peer.ts` with stubs.
 *
 * The I/O objects call back into the core, so they are built after the core. The core's constructor therefore must not
 * read them. The core reads them from this object on each use.
 */
export interface World {
  /** The start time of the process in seconds. A restart under the same name has a higher epoch. */
  readonly epoch: number;
  readonly clock: WorldClock;
  /** Returns a number from 0 up to, but not including, 1. */
  readonly random: () => number;
  readonly log: Log<'info' | 'warn' | 'error'>;
  readonly counters: Counters;
  /** The file that persists the cluster state; undefined if the state is not persisted. */
  readonly stateStore: StateStore | undefined;
  /** The database of a module's values and alarms; undefined if they stay in replicated memory. */
  readonly sessionStore?: StoreDriver | undefined;
  /** The generator of trace IDs; undefined if the peer generates no `traceparent` headers. */
  readonly newTraceIds: TraceIdSource | undefined;
  /** The destinations of the access log and the call records, if any. */
  readonly records?: RecordOutputs | undefined;
  /** Probes a port of another host; undefined if this world has no such network. */
  readonly probePort?: ProbePort | undefined;
  /** A replacement for the transaction table, with which a simulation injects faults. */
  readonly memory?: TransactionMemory | undefined;

  readonly rules: Rules;
  /** The gossip agent; undefined until gossip has started. */
  readonly gossip: Gossip | undefined;
  readonly links: Omit<Links, 'start' | 'stop'>;
  readonly sip: SipSockets;
  /** The SIP servers that the peer delivers to directly; undefined if the peer has no socket for them. */
  readonly sipServers: SipServers | undefined;
  readonly httpServers: HttpServers;
  /** The application of the peer's own instance. */
  readonly application: Omit<Application, 'start' | 'stop'>;
  /**
   * Returns the two addresses that the peer announces by gossip: that of its link server, and the one to which SIP
   * servers send their responses.
   */
  advertised(): { readonly link: string; readonly sipInternal: string };
  /** Starts or stops asking HTTP clients to reconnect to another peer. */
  turnAway(isLeaving: boolean): void;
}

/** The file that holds the cluster state across restarts; see `io/state/state-folder.ts`. */
export interface StateStore {
  withinTimeout(work: Promise<void>): Promise<unknown>;
  open(): Promise<Uint8Array | undefined>;
  save(state: Uint8Array): Promise<boolean>;
  setAside(reason: string): Promise<void>;
  close(): Promise<void>;
}

/** The active Data Centric Rules; see `peer/rules.ts`. */
export interface Rules {
  /** The deriver in the default key scheme. Requests are routed with that of `KeySelector`. */
  readonly keys: KeyDeriver;
  /** The hash of the active rules, which the peer announces to other peers. */
  readonly digest: string;
  status(): { readonly isOverdue: boolean };
  activate(clusterRules: string | undefined): void;
  membersChanged(living: readonly RulesRunner[]): void;
  numberKnown(number: string): Promise<void>;
}

/** The membership protocol; see `io/gossip/agent.ts`. Its events go to `Membership`. */
export interface Gossip {
  /** The nodes that speak the gossip protocol but are not members. */
  readonly unknownSources: {
    list(nowMs: number): readonly UnknownSource[];
    isTurnedAway(nowMs: number): boolean;
  };
  /** The number of valid UDP packets from other hosts; omitted if gossip is simulated. */
  readonly remotePackets?: number;
  members(): readonly Member[];
  setTags(tags: Member['tags']): void;
  setUserState(bytes: Uint8Array): void;
  syncWith(name: string): void;
  probeSoon(name: string): void;
}

/** The SIP sockets that face clients and carriers. Their messages go to `SipProxy.receive`. */
export interface SipSockets extends Pick<PipelinePorts, 'sendOnFlow' | 'send' | 'resolve'> {
  answer(flow: string, target: ResponseTarget): void;
  /** Whether the connection with this flow name has closed. Sockets without connections leave it out. */
  isClosed?(flow: string): boolean;
  /** Sends a command to the media engine at a `host:port`. Its replies go to `Features.media`. */
  sendToEngine?(address: string, datagram: Buffer): void;
  /** Whether a message on an internal listener comes from the address of a known application. */
  isApplication(arrival: Arrival): boolean;
  /** Undefined unless `sip.floating` is set. */
  readonly floating?: FloatingSockets | undefined;
  readonly load: OwnLoad;
  /** Reports whether input may have been queued while the process was stalled. */
  readonly stalls: { isResuming(stallMsMin?: number): boolean };
}

/** The part of the SIP sockets that concerns floating addresses; see `floating.ts`. */
export interface FloatingSockets {
  /** Reads the host's addresses, and returns whether it has the floating ones. */
  check(): boolean;
  /** Returns each floating IP address, and whether the host had it at the last check. */
  presence(): readonly FloatingPresence[];
  /**
   * Returns the flow of the floating address from which a datagram on a UDP flow must leave, or undefined if it leaves
   * from another address.
   */
  flowFor(flow: string, destination: string): string | undefined;
  /** Closes the TCP, TLS and WebSocket connections on floating addresses. */
  closeConnections(): void;
}

/** The SIP servers that the peer delivers to directly; see `sip-servers.ts`. */
export interface SipServers {
  readonly localAddress: string;
  readonly transport: 'UDP' | 'TCP' | 'TLS';
  readonly listeners: readonly ListenerNames[];
  setServers(servers: readonly SipServer[]): void;
  healthOf(instance: string): Health | undefined;
  check(instance: string): Unavailability | undefined;
  lastProbeOf(instance: string): ProbeResult | undefined;
  /** Undefined unless the server's port is closed. It then says whether the server has ever responded to this peer. */
  closedPortOf(instance: string): 'was-open' | 'never-open' | undefined;
  signsOfLife(instance: string): SignsOfLife | undefined;
  /** Whether a server is silent, and its host has stopped responding too. */
  isHostSilent(instance: string): boolean;
  /** Returns the number of connections that this peer has begun to open to a server. */
  connectionCountOf(instance: string): number;
  /** Passes a server's response that has reached another peer to the health checks. */
  respondedElsewhere(instance: string, response: Buffer): void;
  /** Returns true if such a response belongs to a test of the shared address, and must not be forwarded. */
  takesRelayed(response: Buffer): boolean;
  /** Sends a keep-alive to a server now, which fails if its port is closed. */
  testPort(instance: string): void;
  /** Takes a server for down until it responds again, because its host does not respond. */
  declareDown(instance: string): void;
  /** Sends a request that the health checks do not count. `build` gets the protocol and sent-by of this peer's Via. */
  sendProbe(instance: string, build: (viaStart: string) => Buffer): void;
  /** Whether the responses of a UDP server are known to reach this peer if our Via has this sent-by address. */
  acceptsSentBy(instance: string, sentBy: string): boolean;
  /** Answers another peer's query for the result of {@link acceptsSentBy}. */
  hasPassed(query: SentByQuery): boolean;
  /** Queries a peer whose link has come up for the results of {@link acceptsSentBy} that this peer lacks. */
  peerUp(peer: string): void;
  deliver(instance: string, message: Buffer): boolean;
  deliverResponse(instance: string, message: Buffer): boolean;
  answer(flow: string, target: ResponseTarget): void;
}

/** The connection pools of the HTTP servers that the peer delivers to directly. */
export interface HttpServers {
  /** Replaces the remote servers. */
  setServers(servers: readonly Server[]): void;
  /** Replaces the web servers of other peers that this peer may adopt. Running requests to the former ones continue. */
  setAdopted(servers: ReadonlyMap<string, WebServer>): void;
  adoptedPoolOf(instance: string): HttpPool | undefined;
  /** Includes an adopted web server while `DirectUpstreams.servesHttp` is true for it. */
  poolOf(instance: string): HttpPool | undefined;
}

export interface HttpPool {
  readonly health: Health;
  /** The number of active or queued HTTP exchanges and tunnels. */
  readonly exchanges?: number;
  /** Undefined for a pool without health checks. */
  readonly healthState?: HealthState;
  /** Whether the server has failed so that none of its sessions can stay. */
  readonly isDown?: boolean;
  /** Whether the server's health page asks for no new sessions. */
  readonly isDraining?: boolean;
  readonly lastProbe?: ProbeResult | undefined;
  /** A sentence for the operator if the health check is probably misconfigured. */
  readonly warning?: string | undefined;
  /** Undefined for a pool that does not limit an overloaded server. */
  readonly limit?: HttpLimit | undefined;
  serve(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    movable?: MovableRequest,
  ): RequestReceiver;
  clientGone(client: string): void;
}

const ignore = (): undefined => undefined;

/** Placeholders for those I/O dependencies of the core that neither the simulator nor an offline `explain` needs. */
export const stubs = {
  log: { info: ignore, warn: ignore, error: ignore },
  rules: {
    digest: 'none',
    status: (): { isOverdue: boolean } => ({ isOverdue: false }),
    activate: ignore,
    membersChanged: ignore,
  },
  gossip: {
    unknownSources: { list: (): UnknownSource[] => [], isTurnedAway: (): boolean => false },
    setTags: ignore,
    setUserState: ignore,
    syncWith: ignore,
    probeSoon: ignore,
  },
  httpServers: { setServers: ignore, setAdopted: ignore, adoptedPoolOf: ignore, poolOf: ignore },
} as const;
