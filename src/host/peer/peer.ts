import { isIPv6 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from 'pino';
import { Counters } from '../../base/counters.ts';
import { livingPeers } from '../../cluster/view/index.ts';
import { formatHostPort } from '../../base/network.ts';
import { sharesPorts, type Config, type SipListenerConfig } from '../config/index.ts';
import { dnsNamesOf } from '../config/sections/instances.ts';
import type { Application } from '../core/application.ts';
import { Core } from '../core/core.ts';
import { peerLimits } from '../core/limits.ts';
import type { World } from '../core/world.ts';
import type { Notice } from '../../observability/status/notice.ts';
import type { Service } from '../features/feature.ts';
import { DescriptorBudget } from '../io/descriptor-budget.ts';
import { HeartbeatListener, ServerNames } from '../io/discovery/index.ts';
import { randomTraceIds } from '../io/http/index.ts';
import { GrpcLinks } from '../io/link/index.ts';
import { BufferCollector } from '../io/node-internals/buffer-collector.ts';
import { isTestedNode, testedMajors } from '../io/node-internals/tested-versions.ts';
import { probePort } from '../io/port-probe.ts';
import { StateFolder } from '../io/state/index.ts';
import { sipSocketLimits } from '../../protocol/sip/limits.ts';
import type { AdminServer } from '../admin/index.ts';
import { createAdmin } from './admin.ts';
import { applicationFactory, type ApplicationFactory } from './application.ts';
import { CertificateWatch } from './certificate-watch.ts';
import { peerClock } from './clock.ts';
import { GossipIo } from './gossip-io.ts';
import { HostedFeatures } from './hosted-features.ts';
import { HttpIo } from './http-io.ts';
import type { NoticeSource } from './peer-status.ts';
import { Reload, type ReadConfig } from './reload.ts';
import { PeerRules } from './rules.ts';
import { peerStore, type PeerStore } from './session-store.ts';
import { StrandedPools } from './stranded-pools.ts';
import { SipIo } from './sip-io.ts';
import { SprayerWatch } from './sprayer-watch.ts';

/*
 * Runs a real peer. This folder creates the sockets and files, gives them to the core as its `World`, and starts and
 * stops them in order. Routing decisions are made in `core/` and in the feature folders.
 *
 * Start: load the rules and the stored cluster state, start the application, bind all sockets, join the cluster, and
 * only then announce `ready`. If a step fails, everything that was started is stopped again.
 *
 * Stop: announce `disabled`, let running HTTP exchanges and SIP transactions finish, close the links, leave the gossip
 * cluster, and close the rest in reverse order. A step that fails is logged and does not prevent the later ones.
 */

export type { ReadConfig } from './reload.ts';

/** The bound addresses of a running peer, each as `host:port`. */
export interface PeerAddresses {
  readonly name: string;
  /** The address of the first SIP listener of each transport. */
  readonly sip: Readonly<Partial<Record<SipListenerConfig['transport'], string>>>;
  readonly http?: string;
  readonly admin: string;
  readonly gossip: string;
  readonly link: string;
}

/** Where a peer's counts and records go. */
export interface PeerOutputs {
  /** Receives the peer's counts, and may hold counts of the caller for the metrics page. */
  readonly counters: Counters;
  /** The destinations of the access log and the call records. By default neither is written. */
  readonly records?: World['records'];
  /** Returns the faults of these destinations and of the log. */
  readonly notices?: () => readonly Notice[];
  readonly development?: Development | undefined;
  /** The folder of the generated admin token. A further worker process has no `dataDir`, but shares that token. */
  readonly tokenFolder?: string | undefined;
  /** Whether the configuration file lets no other peer join. That of a worker process always names the other workers. */
  readonly isAlone?: boolean;
  /** Returns the `admin.token` that a reload would apply. */
  readonly nextToken?: (() => string | undefined) | undefined;
}

/** How a peer of `sailring cluster` differs from one in production. Its module logs at every level. */
export interface Development {
  /** Whether a debugger may pause any peer. A peer then counts as failed only when its process has exited. */
  readonly isDebugged: boolean;
  /** Called when the module has started. Resolves when the process that this one replaces has exited. */
  mayListen(): Promise<void>;
}

export interface RunningPeer {
  readonly addresses: PeerAddresses;
  /** Reloads the configuration file and logs the outcome. The promise never rejects. */
  reload(): Promise<unknown>;
  /** Receives the errors of the configuration and rule files, or the valid configuration, after a change on disk. */
  filesChecked(faults: readonly string[], onDisk?: Config): void;
  /** Sends new sessions to other instances, and settles when the running ones have ended or the drain times out. */
  drain(): Promise<void>;
  /** Leaves the cluster and closes all sockets and files. */
  stop(): Promise<void>;
}

/**
 * Starts a peer. Rejects with a message for the operator if a port is in use or if the rules or the application cannot
 * be loaded.
 *
 * @param signal aborts the start; the promise then rejects with its reason once the peer has left and closed
 * @param read reads the configuration for a reload; by default a reload finds no change
 */
export async function startPeer(
  config: Config,
  log: Logger,
  signal?: AbortSignal,
  read: ReadConfig = () => Promise.resolve({ ok: true, config, warnings: [] }),
  outputs: PeerOutputs = { counters: new Counters() },
): Promise<RunningPeer> {
  if (!isTestedNode)
    log.warn(
      `Node ${process.versions.node} is not tested, so batched UDP, destination addresses on wildcard UDP listeners and other optimisations are off, and SIP needs about twice the CPU time; use Node ${testedMajors.join(' or ')}`,
    );
  const createApplication = await applicationFactory(config);
  const store = await peerStore(config, log, outputs.isAlone);
  // A reload modifies the configuration object, so the peer gets a copy.
  const peer = new Peer({ ...config }, log, read, outputs, { createApplication, store });
  try {
    await peer.start(signal);
  } catch (error) {
    await peer.stop();
    throw error;
  }
  return peer;
}

/** The parts whose code is loaded only if the configuration needs it. */
interface LoadedParts {
  readonly createApplication: ApplicationFactory;
  readonly store: PeerStore | undefined;
}

class Peer implements RunningPeer, World {
  readonly epoch = Math.floor(Date.now() / 1000);
  readonly clock = peerClock;
  readonly random = Math.random;
  readonly probePort: World['probePort'] = (port, done) => void probePort(port).then(done);
  readonly log: Logger;
  readonly moduleLog: Logger;
  readonly counters: Counters;
  readonly records: World['records'];
  readonly stateStore: StateFolder | undefined;
  readonly sessionStore: World['sessionStore'];
  readonly newTraceIds: World['newTraceIds'];
  readonly core: Core;
  readonly rules: PeerRules;
  readonly links: GrpcLinks;
  readonly sip: World['sip'];
  readonly sipServers: SipIo['upstream'];
  readonly httpServers: HttpIo;
  readonly application: Application;
  readonly gossipIo: GossipIo;
  readonly certificates: CertificateWatch;
  readonly reloader: Reload;
  readonly hosted = new HostedFeatures();
  readonly sprayer: SprayerWatch;
  bound: PeerAddresses | undefined;
  readonly #store: readonly Service[];
  readonly #sipIo: SipIo;
  readonly #descriptors: DescriptorBudget;
  /** The services that were started, to be stopped in reverse order. */
  readonly #started: Omit<Service, 'start'>[] = [];
  readonly #outputs: PeerOutputs;
  #admin: AdminServer | undefined;
  #hasLinks = false;

  constructor(
    config: Config,
    log: Logger,
    read: ReadConfig,
    outputs: PeerOutputs,
    { createApplication, store }: LoadedParts,
  ) {
    const { counters, records, development } = (this.#outputs = outputs);
    const isDebugged = development?.isDebugged === true;
    const { name, dataDir: folder, hasDefaultDataDir: allowsRename = false, link } = config;
    const cluster = config.cluster.name;
    const descriptors = (this.#descriptors = new DescriptorBudget({ counters, log }));
    const buffers = new BufferCollector();
    this.log = log;
    this.moduleLog = development === undefined ? log : log.child({}, { level: 'debug' });
    this.counters = counters;
    this.records = records;
    this.stateStore =
      folder === undefined
        ? undefined
        : new StateFolder({ folder, peer: name, cluster, allowsRename, counters, log });
    this.sessionStore = store?.driver;
    this.newTraceIds = config.http.traceparent ? randomTraceIds() : undefined;
    const core = (this.core = new Core(config, this));
    const { membership } = core;
    this.#store = store === undefined ? [] : [store, new StrandedPools(store.driver, core)];
    this.rules = new PeerRules({
      config,
      log,
      counters,
      dnsLookupsMax: descriptors.dnsLookupsMax,
      furtherDigests: () => this.hosted.rulesDigests,
      onReplaced: () => membership.startConverging(),
    });
    this.#sipIo = new SipIo(core, descriptors, log, this.hosted);
    this.sip = this.#sipIo.sockets;
    this.sipServers = this.#sipIo.upstream;
    this.httpServers = new HttpIo(core, descriptors, buffers.passed, this.hosted.issued);
    this.gossipIo = new GossipIo(core, log, (peer) => !isDebugged || this.links.hasEnded(peer));
    this.links = new GrpcLinks({
      self: { name, epoch: this.epoch },
      cluster,
      listen: link.listen,
      ...(link.tls && { tls: link.tls }),
      insecure: link.insecure,
      secret: config.memberSecret,
      handler: core.linkHandler,
      counters,
      log,
      onPeerUp: (peer) => core.peerUp(peer),
      onPeerFailed: (peer) => this.gossip?.probeSoon(peer),
      onPeerEnded: () => membership.refresh(),
      onPeerLeaving: () => membership.refresh(),
      onBodyBytes: buffers.passed,
      raisedExchangesMax: () => config.http.connections.max,
      limits: isDebugged ? { keepaliveTimeoutMs: peerLimits.breakpointMs } : {},
    });
    const uses = { link: this.links, sip: this.#sipIo.listeners, http: this.httpServers };
    this.certificates = new CertificateWatch(uses, log, Date.now);
    this.application = createApplication(this);
    const overridesChanged = (): void => this.sipServers?.settingsChanged();
    const { rules } = this;
    this.reloader = new Reload({
      config,
      read,
      log,
      counters,
      core,
      rules,
      hosted: this.hosted,
      overridesChanged,
      httpChanged: () => this.httpServers.configChanged(),
      gossip: this.gossipIo,
      secretsChanged: (changed) => {
        store?.setPasswordFrom(config);
        return Promise.all([
          this.#admin?.setTokens(config.admin),
          this.gossipIo.configChanged(changed),
          ...Object.values(uses).map((it) => it.reloadCertificates()),
        ]);
      },
    });
    this.sprayer = new SprayerWatch(config, counters, () => this.httpServers.connections);
  }

  nextToken(): string | undefined {
    return this.#outputs.nextToken?.();
  }

  get gossip(): World['gossip'] {
    return this.gossipIo.agent;
  }

  get noticeSources(): NoticeSource[] {
    return [
      this.#outputs,
      this.stateStore ?? {},
      this.reloader,
      this.#descriptors,
      ...this.#started,
    ];
  }

  get addresses(): PeerAddresses {
    if (this.bound === undefined) throw new Error('the peer has not started');
    return this.bound;
  }

  advertised(): ReturnType<World['advertised']> {
    const { links, sipServers, core } = this;
    const [listener] = this.#sipIo.listeners.bound;
    return {
      link: core.config.link.advertise ?? formatHostPort(links.address, links.port),
      sipInternal: sipServers?.localAddress ?? listener?.names.own ?? 'localhost:5060',
    };
  }

  turnAway(isLeaving: boolean): void {
    this.httpServers.turnAway(isLeaving);
  }

  async start(signal: AbortSignal | undefined): Promise<void> {
    const { config, state, servers, membership, life } = this.core;
    const run = async (...services: Service[]): Promise<void> => {
      for (const service of services) {
        signal?.throwIfAborted();
        this.#started.push(service);
        await service.start();
      }
    };
    this.#descriptors.report(connectionLimits(config));
    await this.rules.start();
    await this.reloader.readModule();
    await this.hosted.load(this.core, this.log, () => {
      void this.#sipIo.listeners.reloadCertificates();
      void this.httpServers.reloadCertificates();
    });
    const ofFolder = [state, ...this.hosted.services];
    const ofApplication = [...this.#store, this.application];
    const { development } = this.#outputs;
    if (development === undefined) await run(...ofFolder, ...ofApplication);
    else {
      // The process that this one replaces keeps the data folder and the ports until the module has started here.
      await run(...ofApplication);
      await abortable(development.mayListen(), signal);
      await run(...ofFolder);
    }
    // Whoever restarts a peer after editing its file expects the file to apply.
    if (state.rules !== undefined && config.rules.file !== undefined)
      this.log.warn(
        { file: config.rules.file },
        'the stored rules of "sailring rules set" take precedence over rules.file; run "sailring rules clear" to use the file',
      );
    await abortable(this.#sipIo.resolveSources(), signal);
    // The kernel sends traffic to a process as soon as it binds a shared port, so such ports are bound after the join.
    const bindsLate = sharesPorts(config);
    if (!bindsLate) await run(this.#sipIo);
    await this.links.start();
    this.#hasLinks = true;
    if (!bindsLate) await this.httpServers.start();
    await run(this.certificates);
    const admin = (this.#admin = createAdmin(this, this.#outputs.tokenFolder));
    this.#started.push(admin);
    const adminAddress = await admin.start();
    await run(this.gossipIo);
    servers.stateChanged();
    await run(...this.#serverDiscovery());
    if (!bindsLate) this.bound = this.#addresses(adminAddress);
    await abortable(membership.joined(), signal);
    if (bindsLate) {
      await run(this.#sipIo);
      await this.httpServers.start();
      this.bound = this.#addresses(adminAddress);
    }
    await abortable(this.application.finishStart?.(), signal);
    life.joined();
  }

  async reload(): Promise<void> {
    await this.reloader.reload();
  }

  filesChecked(faults: readonly string[], onDisk?: Config): void {
    this.reloader.filesChecked(faults, onDisk);
  }

  async drain(): Promise<void> {
    const { core } = this;
    // Closing a shared port would reset the connections in its queue, which the other worker processes cannot accept.
    const stopAccepting = (): void => {
      if (!core.membership.isCovered) this.#sipIo.listeners.stopAccepting();
    };
    if (core.isReplaceable) stopAccepting();
    await core.life.drained((nowMs) => this.sprayer.mayStop(nowMs));
    if (core.life.leftMs > 0) await core.floating?.released();
    await this.#serveWhileStreaming();
    // HTTP exchanges that this peer relays get the rest of the drain timeout. SIP is still relayed meanwhile.
    await this.httpServers.stop(core.life.leftMs);
    stopAccepting();
    await core.finishRelaying();
  }

  /** No other host takes the new requests of a single one, so its listeners stay open while streams finish. */
  async #serveWhileStreaming(): Promise<void> {
    const { affinity, life, membership } = this.core;
    if (livingPeers(membership.members()).length > membership.otherWorkers.length + 1) return;
    const count = affinity.connections.watchResults();
    if (count() === 0 || life.leftMs === 0) return;
    this.log.info(
      { streams: count() },
      'waiting for streams to finish, for at most drainStreamsMs',
    );
    while (count() > 0 && life.leftMs > 0) await sleep(peerLimits.streamsPollMs);
  }

  async stop(): Promise<void> {
    const failed = (error: unknown): void =>
      this.log.warn({ err: error }, 'a component failed to close during shutdown');
    await this.#sipIo.listeners.leave();
    if (this.#hasLinks) await this.core.sipLogs?.handOver();
    this.core.life.end();
    // Other peers reset their links to a peer that has left, so the traffic on the links must end before it leaves.
    if (this.#hasLinks) await this.#stopTraffic().catch(failed);
    // A commit with a receipt waits for replication, which ends with the core.
    await this.core.database?.whenIdle();
    this.core.stop();
    await this.gossipIo.leave();
    for (const service of this.#started.splice(0).reverse())
      await Promise.try(() => service.stop()).catch(failed);
    this.rules.close();
  }

  /**
   * Closes the HTTP listeners and then the links. The links close last, so that requests that clients have begun to
   * send can still be relayed.
   */
  async #stopTraffic(): Promise<void> {
    this.#hasLinks = false;
    const http = this.httpServers.stop();
    const idle = Promise.all([http, this.#sipResponses()]).then(() => undefined);
    await Promise.all([http, this.links.stop(peerLimits.linkStopMs, idle)]);
  }

  /** Waits for the responses to recent SIP requests, because no other peer can send them on a client's connection. */
  async #sipResponses(): Promise<void> {
    const { linkStopMs, answersPollMs } = peerLimits;
    const startMs = performance.now();
    const isAwaited = (): boolean => this.counters.requests.isAwaited(startMs - linkStopMs);
    while (isAwaited() && performance.now() < startMs + linkStopMs) await sleep(answersPollMs);
  }

  /** Creates the configured ways to find remote servers: DNS names, and a port on which they register. */
  #serverDiscovery(): Service[] {
    const { log, counters } = this;
    const { config, servers } = this.core;
    const { register } = config.instances;
    const { address } = config.sip.internal;
    const names = dnsNamesOf(config.instances).map(
      (dns, at) =>
        new ServerNames({
          dns,
          nameServers: config.sip.dns.servers,
          family: isIPv6(address) && address !== '::' ? 6 : 4,
          onFound: (found) => servers.discovered(found, `${dns.name} ${at}`),
          counters,
          log,
        }),
    );
    const listener =
      register.listen &&
      new HeartbeatListener({
        listen: register.listen,
        isRegistrar: (source) => servers.isRegistrar(source),
        take: (message, source) => servers.registration(message, source),
        counters,
      });
    return [...names, listener].filter((service) => service !== undefined);
  }

  #addresses(admin: string): PeerAddresses {
    const { name, gossip } = this.core.config;
    const http = this.httpServers.address;
    const sip: Partial<Record<SipListenerConfig['transport'], string>> = {};
    for (const { transport, address, port } of this.#sipIo.listeners.bound) {
      sip[transport] ??= formatHostPort(address, port);
    }
    return {
      name,
      sip,
      ...(http === undefined ? {} : { http }),
      admin,
      gossip: formatHostPort(gossip.listen.address, this.gossipIo.port),
      link: formatHostPort(this.links.address, this.links.port),
    };
  }
}

/** The limits on client connections that apply to this configuration, by the names that the log uses. */
function connectionLimits({ sip, http }: Config): Record<string, number> {
  const hasSipStreams = sip.listeners.some(({ transport }) => transport !== 'udp');
  return {
    ...(hasSipStreams ? { 'SIP connections': sipSocketLimits.connectionsMax } : {}),
    ...(http.listeners.length > 0 ? { 'http.connections.max': http.connections.max } : {}),
  };
}

/** Waits for a promise, but rejects with the signal's reason as soon as the signal is aborted. */
async function abortable(
  promise: Promise<void> | undefined,
  signal: AbortSignal | undefined,
): Promise<void> {
  const aborted = Promise.withResolvers<never>();
  const abort = (): void => aborted.reject(signal?.reason);
  signal?.addEventListener('abort', abort);
  if (signal?.aborted === true) abort();
  try {
    await Promise.race([promise, aborted.promise]);
  } finally {
    signal?.removeEventListener('abort', abort);
  }
}
