import { Counters } from '../base/counters.ts';
import { pauseLimits } from '../base/limits.ts';
import { RequestCounts } from '../base/request-counts.ts';
import type { ClusterView, InstanceStatus } from '../cluster/view/index.ts';
import { copyKey, differentKeys, isLiveChange, type Config } from '../host/config/index.ts';
import type { Application } from '../host/core/application.ts';
import { Core } from '../host/core/core.ts';
import { MonitoredSipServers, sipServerOptionsOf } from '../host/core/sip-servers.ts';
import { stubs, type HttpPool, type World } from '../host/core/world.ts';
import type { Rules } from '../protocol/dcr/index.ts';
import type { Member } from '../protocol/gossip/index.ts';
import type { SipServer } from '../host/io/upstream-sip/server.ts';
import type { Envelope } from '../cluster/routing/envelope.ts';
import { KeyDeriver } from '../cluster/routing/routing-key.ts';
import { buildResponse, parseSipMessage, type TransactionMemory } from '../protocol/sip/index.ts';
import type { ListenerNames } from '../proxy/sip-proxy/arrival.ts';
import { isApplicationFlow } from '../proxy/sip-proxy/flows/flow-id.ts';
import type { AudioNetwork } from './audio/network.ts';
import { originMs, type Clock } from './clock.ts';
import type { SimulatedDatabase } from './database.ts';
import type { LinkEnd, SimulatedLinks } from './links.ts';
import type { GossipNode, SimulatedMembership } from './membership.ts';
import type { Host, Network } from './network.ts';
import { SimulatedServerSockets, type ServerNetwork } from './server-sockets.ts';
import { scheduleIn, SimulatedProcess } from './simulated-process.ts';
import type { Hop, Trace } from './trace.ts';

/** The environment that all peers of a simulation share. */
export interface Environment {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly network: Network;
  readonly audio: AudioNetwork;
  readonly links: SimulatedLinks;
  readonly membership: SimulatedMembership;
  readonly random: () => number;
  /** The error of the wall clock of each process, by its name. It outlasts a restart. */
  readonly clocksAheadMs: Map<string, number>;
  /** The database of a module's sessions; undefined if they stay in replicated memory. */
  readonly database?: SimulatedDatabase | undefined;
  /** Whether each peer has its own request statistics. */
  readonly countsRequests?: boolean | undefined;
}

/** The applications that a simulated peer delivers to: its own, and any remote servers. */
export interface Hosted<Handle> {
  /** The object through which tests reach the local application. */
  readonly application: Handle;
  /**
   * Delivers a SIP message that the peer has rewritten to an instance's application. Returns false if that instance is
   * unreachable.
   * @param hop the trace record of the delivery; if the message is a request for the local instance, the record
   *   includes the routing decision (envelope)
   */
  take(message: Buffer, hop: Hop, instance: string): boolean;
  /**
   * Returns how an instance's SIP server reacts to an OPTIONS probe: with a status, not at all, or with a transport error.
   * By default the local and the remote servers respond with 200, and the servers of other peers are unreachable.
   */
  probe?(instance: string): number | 'silent' | 'refused';
  /** The HTTP handler of the application and of the remote servers, or undefined if they do not serve HTTP. */
  readonly http?: Application['serveHttp'];
  /** Returns the number of HTTP exchanges that the application is serving. A drain waits for them. */
  exchanges?(): number;
  /** Returns the number of open requests at the peer's HTTP listener. A shutdown waits for them. */
  clients?(): number;
  sessions?(): Application['sessions'];
  /** Called when the peer has joined its cluster. */
  start?(): void;
  /**
   * Stops the application.
   * @param isSudden whether the process dies, so that the application cannot clean up
   */
  stop(isSudden: boolean): void;
}

/** The SIP sockets of a simulated peer, and the listeners that they serve. */
export interface SipIo extends Pick<World, 'sip'> {
  readonly servers?: ServerNetwork;
  readonly listeners?: readonly ListenerNames[];
}

/** Replaces the default sockets, which have only UDP. It is called before the peer's core exists. */
export type CreateSipIo = (peer: SimulatedPeer<unknown>, defaults: World, config: Config) => SipIo;

export interface PeerOptions<Handle> {
  readonly createSipIo?: CreateSipIo | undefined;
  readonly config: Config;
  /**
   * The serial number of the simulated process. It also serves as the peer's epoch, the value that distinguishes one
   * run of a peer from the next.
   */
  readonly number: number;
  /** The `ip:port` of the SIP listener, if the peer has had one in an earlier run. */
  readonly address?: string | undefined;
  readonly rules: Rules | undefined;
  readonly memory: TransactionMemory;
  /** Creates the application. It is called once, after the core has been built. */
  readonly host: (peer: SimulatedPeer<Handle>) => Hosted<Handle>;
}

/** By default all simulated peers share one set of request statistics, because they are large and few tests read them. */
const requestCounts = new RequestCounts();

/** The time in which a server responds to a probe, unless the simulation has its own `ServerNetwork`. */
const probeRoundTripMs = 0.4;

function sharedAddressesOf({ sip }: Config): string[] {
  return sip.floating?.internal === undefined ? [] : [sip.floating.internal];
}

/** Runs the production `Core` in a `World` of virtual time, simulated UDP, simulated links and simulated gossip. */
export class SimulatedPeer<Handle> extends SimulatedProcess implements Host, LinkEnd, GossipNode {
  readonly name: string;
  readonly core: Core;
  readonly environment: Environment;
  readonly counters: Counters;
  /** The unexpected exceptions that the SIP pipeline has caught. */
  readonly defects: unknown[] = [];
  /** The lines that the peer has written to the access log and the call records, as parsed JSON. */
  readonly records: Record<string, unknown>[] = [];
  readonly memory: TransactionMemory;
  /** The `ip:port` of the peer's SIP listener. */
  readonly address: string;
  /** The socket on which SIP servers reach the peer. */
  readonly internal: ListenerNames;
  /** The entry for the messages and the transport errors of SIP servers. */
  readonly serverSockets: SimulatedServerSockets;
  /** A test sets `isOverloaded` to simulate an event loop that lags. */
  readonly load = {
    isOverloaded: false,
    get isCongested(): boolean {
      return this.isOverloaded;
    },
    waitMs: 0,
    isStale: (): boolean => false,
  };
  /** The results of HTTP health checks by instance. A test sets one and calls `core.healthChanged`. */
  readonly httpHealth = new Map<string, Pick<HttpPool, 'health' | 'isDown' | 'isDraining'>>();
  readonly #listener: ListenerNames;
  readonly #hosted: Hosted<Handle>;
  readonly #rules: World['rules'] & { keys: KeyDeriver };
  #members: readonly Member[] = [];
  /** The routing decision of the request that is being delivered to the local server, for the trace. */
  #envelope: Envelope | undefined;

  constructor(
    { config, number, address, rules, memory, host, createSipIo }: PeerOptions<Handle>,
    environment: Environment,
  ) {
    super();
    const { name, sip } = config;
    this.name = name;
    this.environment = environment;
    this.counters = new Counters(environment.countsRequests === true ? undefined : requestCounts);
    this.memory = memory;
    this.address = address ?? `10.0.0.${number}:5060`;
    const udp = { transport: 'UDP', isV6: false } as const;
    this.#listener = { ...udp, type: 'default', advertised: sip.publicAddress!, own: this.address };
    const internal = sip.internal.advertise ?? `${sip.internal.address}:${sip.internal.port}`;
    this.internal = { ...udp, type: 'internal', advertised: internal, own: internal };
    const numberKnown = (): Promise<void> => Promise.reject(new Error('a simulation has no ENUM'));
    this.#rules = { ...stubs.rules, keys: new KeyDeriver(rules), numberKnown };
    const world = this.#createWorld(config, number);
    const io = createSipIo?.(this, world, config);
    const complete = { ...world, sip: io?.sip ?? world.sip };
    this.core = new Core(config, complete);
    this.serverSockets = new SimulatedServerSockets(this, io?.servers ?? this.#hostedServers());
    if (config.application.kind !== 'embedded') this.#startSipServers(complete);
    this.core.sip.start(io?.listeners ?? [this.#listener], sharedAddressesOf(config));
    this.#hosted = host(this);
  }

  get view(): ClusterView {
    return this.core.view();
  }

  get status(): InstanceStatus {
    return this.core.life.status;
  }

  get application(): Handle {
    return this.#hosted.application;
  }

  get hasHttpClients(): boolean {
    return (this.#hosted.clients?.() ?? 0) > 0;
  }

  /** The name of the local application in traces. */
  get appName(): string {
    return `${this.core.instance}-app`;
  }

  /** Starts the application. The check for configuration mismatches stays off, because a simulation has none. */
  start(): void {
    this.run(() => this.#hosted.start?.());
  }

  /** Ends the peer and its application at once. */
  stop(isSudden = true): void {
    const written = this.records.length;
    this.core.stop();
    // A process that dies does not get to write its unfinished records.
    if (isSudden) this.records.length = written;
    this.#hosted.stop(isSudden);
    this.isRunning = false;
  }

  membersChanged(members: readonly Member[]): void {
    this.#members = members;
    this.core.membership.refresh();
  }

  stateReceived(bytes: Uint8Array): void {
    this.core.membership.stateReceived(bytes);
  }

  /** Applies the reloadable keys of a changed configuration file. */
  reload(next: Config): void {
    const { core } = this;
    const { config } = core;
    const keys = differentKeys(config, next).filter((key) => isLiveChange(key, config, next));
    for (const key of keys) copyKey(key, next, config);
    if (keys.includes('stamps.keys')) core.stampRotation.apply();
    if (keys.length > 0) core.configChanged(keys);
  }

  /** @param digest the digest to announce, if other peers should notice the change */
  replaceRules(rules: Rules | undefined, digest?: string): void {
    Object.assign(this.#rules, { keys: new KeyDeriver(rules) }, digest && { digest });
    this.core.membership.startConverging();
  }

  isListening(): boolean {
    return this.isRunning && this.status !== 'joining';
  }

  receive(bytes: Buffer, from: string): void {
    const colon = from.lastIndexOf(':');
    const [address, port] = [from.slice(0, colon), Number(from.slice(colon + 1))];
    const source = { transport: 'UDP', address, port } as const;
    this.run(() =>
      this.core.sip.receive(bytes, { ...source, flow: 'u0', listener: this.#listener }),
    );
  }

  /** Records a message from an instance's application in the trace, and returns whether it is a request. */
  traceSent(message: Buffer, instance: string = this.core.instance): boolean {
    const hop = this.environment.trace.sip('application', `${instance}-app`, this.name, message);
    return hop.message?.isRequest === true;
  }

  #deliver(instance: string, message: Buffer, envelope?: Envelope): boolean {
    const { trace } = this.environment;
    const hop = trace.sip('application', this.name, `${instance}-app`, message, envelope);
    const isTaken = this.#hosted.take(message, hop, instance);
    if (!isTaken) hop.fate = 'refused';
    return isTaken;
  }

  /** Connects the server sockets to `Hosted`. Probes are not traced, because they belong to no call. */
  #hostedServers(): ServerNetwork {
    const { clock } = this.environment;
    const { config, instance: own } = this.core;
    const reactionOf = ({ instance, isUnproven }: SipServer): number | 'silent' | 'refused' =>
      this.#hosted.probe?.(instance) ?? (isUnproven === true ? 'refused' : 200);
    return {
      isRefusing: (server) => reactionOf(server) === 'refused',
      send: ({ instance }, message) => this.#deliver(instance, message, this.#envelope),
      probe: (server, probe, refused) => {
        const parsed = parseSipMessage(probe);
        if (!parsed.ok) throw new Error(`${this.name} sent a malformed probe: ${parsed.fault}`);
        clock.after(probeRoundTripMs, () => {
          const status = reactionOf(server);
          if (status === 'refused') refused();
          if (typeof status !== 'number') return;
          const response = buildResponse(parsed.message, { status, toTag: 'probed' });
          this.run(() => this.serverSockets.receiveResponse(response, server.instance));
        });
      },
      answer: (_flow, { message, address }) => {
        const server = config.instances.list.find(({ sip }) => sip?.host === address);
        this.#deliver(server?.name ?? own, message);
      },
    };
  }

  /** Puts the production health checks between the core and its SIP servers, as `peer/sip-io.ts` does. */
  #startSipServers(world: {
    sipServers: World['sipServers'];
    application: World['application'];
  }): void {
    const { instance } = this.core;
    let tokenCount = 0;
    const servers = new MonitoredSipServers({
      ...sipServerOptionsOf(this.core),
      sockets: this.serverSockets,
      newToken: () => `probe-${this.name}-${++tokenCount}`,
    });
    world.sipServers = servers;
    world.application = {
      ...world.application,
      deliverSip: (message, envelope) => {
        this.#envelope = envelope;
        const isSent = servers.deliver(instance, message);
        this.#envelope = undefined;
        return isSent;
      },
      deliverResponse: (message) => servers.deliverResponse(instance, message),
      answer: (flow, target) => servers.answer(flow, target),
    };
    void servers.start();
  }

  #createWorld(config: Config, epoch: number): World {
    const { clock, clocksAheadMs, network, links, membership, random } = this.environment;
    const { name, instance = name } = config;
    const schedule = scheduleIn(clock, this);
    const toApplication = (message: Buffer, envelope?: Envelope): boolean =>
      this.#deliver(instance, message, envelope);
    const send: World['sip']['send'] = ({ address, port }, message) =>
      network.send(this.address, `${address}:${port}`, message, name);
    const isServer = (it: string): boolean =>
      this.core.servers.servers.some((one) => one.name === it);
    const poolOf = (it: string): HttpPool | undefined => {
      const serve = this.#hosted.http;
      return (
        serve && { health: 'up', ...this.httpHealth.get(it), serve, clientGone: () => undefined }
      );
    };
    const write = (record: object): void => {
      this.records.push(JSON.parse(JSON.stringify(record)) as Record<string, unknown>);
    };
    // The application does not exist yet while the core is being built.
    const exchanges = (): number =>
      (this.#hosted as Hosted<Handle> | undefined)?.exchanges?.() ?? 0;
    const sessions = (): Application['sessions'] =>
      (this.#hosted as Hosted<Handle> | undefined)?.sessions?.();
    const { access, calls } = config.log;
    return {
      records: {
        access: access === undefined ? undefined : write,
        calls: calls === undefined ? undefined : write,
      },
      epoch,
      random,
      clock: {
        now: clock.now,
        schedule,
        after: (delayMs, callback) => schedule(clock.nowMs + delayMs, callback),
        originMs,
        unixMs: () => Math.floor(originMs + clock.nowMs + (clocksAheadMs.get(name) ?? 0)),
      },
      log: { ...stubs.log, error: (fields) => this.defects.push(fields) },
      counters: this.counters,
      stateStore: undefined,
      newTraceIds: undefined,
      memory: this.memory,
      rules: this.#rules,
      gossip: {
        ...stubs.gossip,
        members: () => this.#members,
        setTags: (tags) => membership.announce(this, tags),
        setUserState: (bytes) => membership.setState(this, bytes),
        syncWith: (member) => membership.sync(this, member),
      },
      links: links.endOf(this),
      sip: {
        answer: (_flow, { message, address, port }) =>
          network.send(this.#listener.advertised, `${address}:${port}`, message, name),
        sendOnFlow: (flow, target, message) => {
          if (isApplicationFlow(flow)) return toApplication(message);
          if (target !== undefined) send(target, message, () => undefined);
          return target !== undefined;
        },
        send,
        resolve: ({ host: address, port = 5060 }, _seed, found) => {
          const target = { transport: 'UDP', address, port, serverName: address } as const;
          found(network.knows(`${address}:${port}`) ? [target] : []);
        },
        isApplication: () => true,
        load: this.load,
        stalls: { isResuming: (msMin: number = pauseLimits.stallMs) => this.stallMs >= msMin },
      },
      sessionStore: this.environment.database?.driverFor(name, schedule),
      sipServers: undefined,
      httpServers: {
        ...stubs.httpServers,
        adoptedPoolOf: poolOf,
        poolOf: (it) => {
          const isDirect = isServer(it) || this.core.upstreams.servesHttp(it);
          return isDirect || this.httpHealth.has(it) ? poolOf(it) : undefined;
        },
      },
      application: {
        get exchanges() {
          return exchanges();
        },
        get sessions() {
          return sessions();
        },
        deliverSip: toApplication,
        deliverResponse: toApplication,
        answer: (_flow, { message }) => toApplication(message),
        serveHttp: (...exchange) => {
          if (this.#hosted.http === undefined) throw new Error(`${name} serves no HTTP`);
          return this.#hosted.http(...exchange);
        },
      },
      advertised: () => ({ link: `${name}:7000`, sipInternal: this.internal.own }),
      turnAway: () => undefined,
    };
  }
}
