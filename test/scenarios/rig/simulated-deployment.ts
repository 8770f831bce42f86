import assert from 'node:assert/strict';
import { dialogLimits } from '../../../src/cluster/calls/limits.ts';
import { pathLimits } from '../../../src/observability/diagnostics/paths/limits.ts';
import { bans as banFeature } from '../../../src/host/features/bans/index.ts';
import { useScript } from '../../../src/host/features/script/tools.ts';
import type { ProbePort } from '../../../src/observability/diagnostics/paths/ports.ts';
import { inspect } from 'node:util';
import { requestMetrics, windowMetrics } from '../../../src/host/admin/metrics/request-metrics.ts';
import { overviewSource } from '../../../src/observability/status/cluster-overview.ts';
import type { Overview } from '../../../src/observability/status/shape.ts';
import type { Application } from '../../../src/host/core/application.ts';
import type { Rules, SipSubject } from '../../../src/protocol/dcr/index.ts';
import { discardBody, HeaderBlock, parseRequestHead } from '../../../src/protocol/http/index.ts';
import { httpTimeouts } from '../../../src/protocol/http/limits.ts';
import type { Ban } from '../../../src/host/features/bans/ban-list.ts';
import type { ManualBans } from '../../../src/host/features/bans/manual-bans.ts';
import { stateFolderLimits } from '../../../src/host/io/state/limits.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { hostModule, type HostedModule } from '../../../src/testing/module-host.ts';
import type { Hosted, SimulatedPeer } from '../../../src/testing/peer.ts';
import type { Death } from '../../../src/testing/simulated-cluster.ts';
import type { Hop } from '../../../src/testing/trace.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { WebEntry } from '../../../src/testing/web-entry.ts';
import { withPrefixes } from '../../protocol/dcr/prefixes.ts';
import { AccountCarrier } from '../../sim/site/account-carrier.ts';
import { insideOf, peerOf, Site, type SiteOptions } from '../../sim/site/site.ts';
import type { StrictAgent } from '../../sim/site/strict-agent.ts';
import { loopback, splitAddress, synRetransmissionMs } from '../../sim/site/wire.ts';
import { rulesOf } from '../../sim/tenants.ts';
import { RoomClient, RoomServers } from '../../sim/web-rooms.ts';
import {
  busyPages,
  pageHeaders,
  type Deployment,
  type Headers,
  type Member,
  type Observer,
  type Page,
  type Party,
} from './deployment.ts';
import { ModuleAgent, type Legs } from './module-agent.ts';
import {
  advertisedName,
  carrierDomain,
  headerLines,
  hostPools,
  ruleFile,
  type Plan,
  type Premises,
} from './plan.ts';
import { SiteScript } from './site-script.ts';

export const simulatedPremises: Premises = {
  hostCount: 3,
  gatewayHosts: ['203.0.113.1', '203.0.113.2'],
  isTimeExact: true,
};

const { promptWritesBurst } = dialogLimits;

/** The time by which the simulator may delay the promises of a peer that stops or starts. */
const promiseDelayMsMax = 25;
/** The time in which the health checks that `sailring init` writes take a dead peer out of service. */
const installedTakeoverMs = 3_000;

/** The fields of the error that a peer must log when its database is down. */
const outageLine = /^\S+ \{ kind: '(?:unreachable|full)', cause: /u;

/** An entry of `stamps.keys` in a configuration file. */
export interface StampKeyText {
  readonly id: string;
  readonly secret: string;
}

/** Builds the site of a plan in the simulator. */
export class SimulatedDeployment implements Deployment {
  readonly plan: Plan;
  /** The simulated site, for faults that only the simulator can inject. */
  readonly site: Site;
  readonly peers: string[];
  readonly servers: Party[];
  readonly gateways: readonly Party[];
  readonly carrier: AccountCarrier | undefined;
  readonly engines: Deployment['engines'];
  readonly browserHost = '198.51.100.200';
  readonly #isBusy = busyPages();
  /** The ingress peer of each web request. */
  readonly visits: { readonly atMs: number; readonly peer: string }[] = [];
  observer: Observer | undefined;
  readonly #time: VirtualTime;
  /** Whether promises must settle while time passes. */
  readonly #settlesPromises: boolean;
  /** All processes so far, including those that a restart has replaced. */
  readonly #processes: SimulatedPeer<unknown>[] = [];
  /** The value of `stamps.keys` in the files that an operator has edited, by peer. */
  readonly #stampKeys = new Map<string, readonly StampKeyText[]>();
  /** The manual bans in the data folder of each process. */
  readonly #banFiles = new Map<string, ReturnType<ManualBans['all']>>();
  readonly #weights = new Map<string, number>();
  readonly #members: RoomClient[] = [];
  readonly #script = new SiteScript();
  readonly #rooms = new RoomServers();
  readonly #modules = new Map<string, ModuleAgent>();
  readonly #legs: Legs = new Map();
  readonly #deadServers = new Set<string>();
  /** The times at which the faults end that have cut a link. */
  readonly linksReturnAtMs: number[] = [];
  /** The hosts without power, by the name of their peer or remote server. */
  readonly #offHosts = new Set<string>();
  readonly #moduleErrors: string[] = [];
  readonly #logs: string[] = [];
  #connectionCount = 0;

  /** @param isConcurrent whether several callers will wait at the same time, and peers will stop or start */
  constructor(plan: Plan, seed: number, isConcurrent = false) {
    const pools = hostPools(plan);
    const isRemote = plan.instances === 'remote';
    const rules = ruleFile(plan);
    this.plan = plan;
    Object.assign(dialogLimits, { promptWritesBurst: plan.isBusy ? 0 : promptWritesBurst });
    this.site = new Site({
      seed,
      peers: isRemote ? plan.hostCount : pools.length,
      remoteServers: isRemote ? pools.length : 0,
      isEmbedded: plan.instances === 'embedded',
      hasDatabase: plan.hasDatabase === true,
      isLoopback: plan.isLoopback,
      engines: plan.engineCount,
      hasSdp: plan.lostCalls !== 'ignore' || plan.module !== undefined || plan.hasSdp === true,
      workers: plan.workers,
      serverTransport: plan.serverTransport ?? 'UDP',
      ...sharedAddressesOf(plan),
      // With the public address as their source, the carrier's responses arrive at any peer.
      sendsFromOwnAddress: plan.hasAccount && plan.sprayer === 'per-flow',
      publicName: advertisedName,
      countsRequests: true,
      config: (peer) => {
        const keys = this.#stampKeys.get(peer);
        return { ...configOf(plan, peer, this.#weights), ...(keys && { stamps: { keys } }) };
      },
      host: (peer) => this.#host(peer),
      ...(rules !== undefined && { rules: this.#rulesOf(rules) }),
    });
    const { cluster, servers } = this.site;
    // Only modules and scripts need their promises settled after each step, which is several times slower.
    const isAwaiting = this.#modules.size > 0 || plan.hasScript === true;
    this.#time = new VirtualTime(cluster.clock, isAwaiting ? 0 : promiseDelayMsMax);
    this.#settlesPromises = isConcurrent || isAwaiting;
    this.engines = this.site.engines;
    this.peers = [...new Set([...cluster.peers.keys()].map(peerOf))];
    this.servers = [...servers, ...this.#modules].map(([name, agent]) =>
      this.#partyOf(name, agent),
    );
    const names = ['gateway1', 'gateway2'];
    const gateways = this.site.carrier(carrierDomain, plan.transport, names, plan.gatewayHosts);
    this.gateways = gateways.map((agent) => partyOf(agent, 'gateway'));
    this.carrier = plan.hasAccount ? new AccountCarrier(gateways, cluster.clock) : undefined;
    if (plan.module === undefined) cluster.trace.onHop = (hop) => this.#passToModule(hop);
    for (const process of cluster.running) this.#startMonitors(process);
  }

  get nowMs(): number {
    return this.site.cluster.clock.nowMs;
  }

  /** Whether a process still waits for the response to a request, which it will count as unanswered. */
  get isAwaiting(): boolean {
    return this.site.cluster.running.some(({ counters }) => counters.requests.isAwaited(0));
  }

  async until(fact: () => boolean, atMostMs: number): Promise<boolean> {
    if (this.#settlesPromises) return this.#time.until(fact, atMostMs);
    return this.site.cluster.clock.runUntil(fact, atMostMs);
  }

  /** Stops the clock, although a fault or a page may still be open. */
  stop(): Promise<void> {
    return this.#time.stop();
  }

  createPhone(name: string, address?: string): Party {
    return partyOf(this.site.client(name, this.plan.transport, address), 'phone');
  }

  async fetch(path: string, headers: Headers, body: string): Promise<Page> {
    const lines = [`GET ${path} HTTP/1.1`, 'Host: a', ...headerLines(headers), '', ''];
    const parsed = parseRequestHead(Buffer.from(lines.join('\r\n')));
    assert.equal(parsed.kind, 'head');
    const port = 1_024 + this.visits.length;
    const remote = { address: this.browserHost, port, isTls: false, isTrusted: false };
    const atMs = this.nowMs;
    const peer =
      this.plan.installation === undefined
        ? this.site.cluster.ingress(`${remote.address}:${port}`)!
        : await this.#connectBrowser();
    this.visits.push({ atMs, peer: peerOf(peer.name) });
    const broken: Page = { status: 0, headers: [] };
    let page: Page | undefined;
    const answered = (response: Page = broken): void => void (page = response);
    const visit = { request: parsed.head, body: Buffer.from(body), remote, answered };
    peer.run(() => new WebEntry(peer.core).enter(visit));
    await this.until(() => page !== undefined || !peer.isRunning, 60_000);
    return page ?? broken;
  }

  joinRoom(room: number, headers: Headers): Member {
    const client = new RoomClient(this.site.cluster, room, 'websocket', true);
    client.headers = [...headerLines(headers), ''].join('\r\n');
    client.connect();
    this.#members.push(client);
    return client;
  }

  async drain(instance: string): Promise<void> {
    await this.#operated.core.state.setInstance(instance, { status: 'draining' });
  }

  async disable(instance: string, quiesceMs: number): Promise<void> {
    await this.#operated.core.state.setInstance(instance, { status: 'disabled', quiesceMs });
  }

  async enable(instance: string): Promise<void> {
    await this.#operated.core.state.setInstance(instance, { status: 'enabled' });
  }

  setHealthPage(instance: string, isDraining: boolean): void {
    for (const process of this.site.cluster.running) {
      if (this.plan.instances !== 'remote' && process.core.instance !== instance) continue;
      process.httpHealth.set(instance, { health: 'up', isDraining });
      process.run(() => process.core.healthChanged(instance));
    }
  }

  setRules(xml: string): Promise<void> {
    this.site.cluster.replaceRules(this.#rulesOf(xml));
    return Promise.resolve();
  }

  setWeight(instance: string, weight: number): Promise<void> {
    this.#weights.set(instance, weight);
    for (const peer of this.peers) this.site.cluster.reload(peer);
    return Promise.resolve();
  }

  setTrunkLimits(limits: object): Promise<void> {
    Object.assign((this.plan.config['trunks'] as object[])[0]!, { limits });
    for (const peer of this.peers) this.site.cluster.reload(peer);
    return Promise.resolve();
  }

  /** Edits the file of a peer and reloads it. Returns the reasons why the peer has not taken the keys, if it is running. */
  async setStampKeys(peer: string, keys: readonly StampKeyText[]): Promise<string[]> {
    const { cluster } = this.site;
    const { isRunning, isStill, core } = cluster.peer(peer);
    this.#stampKeys.set(peer, keys);
    if (!isRunning) return [];
    const next = keys.map(({ id, secret }) => ({ id, secret: Buffer.from(secret) }));
    const faults = isStill
      ? undefined
      : await this.#settled(core.stampRotation.faults(next), 3_000);
    if (faults?.length === 0) cluster.reload(peer);
    return faults ?? ['the peer does not respond'];
  }

  /** Returns a sentence for each kind of stamp that a process has rejected. No party forges one. */
  rejectedStamps(): string[] {
    return this.#processes.flatMap(({ name, counters }) =>
      [...(counters.entries().get('stamps_invalid') ?? [])]
        .filter(([, count]) => count > 0)
        .map(([kind, count]) => `${name} has rejected ${count} stamps of the kind ${kind}`),
    );
  }

  killPeer(peer: string, death: Death): void {
    this.site.killPeer(peer, death);
    if (death === 'host') this.#offHosts.add(peer);
    this.#reconnectMembers();
  }

  async terminatePeer(peer: string, patienceMs: number): Promise<void> {
    await this.site.terminate(peer, patienceMs);
    this.#reconnectMembers();
  }

  pausePeer(peer: string, durationMs: number): void {
    this.site.pause(peer, durationMs);
  }

  async startPeer(peer: string): Promise<void> {
    const { site } = this;
    this.#offHosts.delete(peer);
    site.start(peer);
    const processes = site.processesOf(peer).map((name) => site.cluster.peer(name));
    for (const process of processes) this.#startMonitors(process);
    const hasJoined = (): boolean => processes.every(({ core }) => core.life.hasJoined);
    // A starting peer waits for a working link.
    const withoutLinksMs = Math.max(this.nowMs, ...this.linksReturnAtMs) - this.nowMs;
    assert.ok(await this.until(hasJoined, withoutLinksMs + 60_000), `${peer} did not become ready`);
    site.checkHealth();
  }

  /** Starts a new peer. In sidecar mode, its server is the last of `servers` as soon as this method returns. */
  addPeer(): Promise<void> {
    const peer = `p${hostPools(this.plan).length + 1}`;
    const keys = this.#stampKeys.get(this.peers[0]!);
    if (keys !== undefined) this.#stampKeys.set(peer, keys);
    const ready = this.startPeer(peer);
    const agent = this.site.servers.get(peer);
    this.peers.push(peer);
    if (agent !== undefined) this.servers.push(this.#partyOf(peer, agent));
    return ready;
  }

  killServer(instance: string, death: Death = 'process'): void {
    const server = this.site.servers.get(instance)!;
    server.crash();
    if (this.plan.lostCalls !== 'ignore') this.observer?.callsLost(instance, this.nowMs);
    if (death === 'process')
      this.site.wire.close(this.plan.serverTransport ?? 'UDP', server.address, server);
    else this.#offHosts.add(instance);
    if (death === 'process' && this.plan.serverTransport === 'TCP')
      this.site.wire.resetConnections();
    this.#deadServers.add(instance);
    this.#rooms.stopHttp(instance);
  }

  startServer(instance: string): Promise<void> {
    const server = this.site.servers.get(instance)!;
    // No connection outlives the reboot of a host.
    if (this.#offHosts.has(instance)) this.site.wire.disconnect(server);
    server.start();
    this.#deadServers.delete(instance);
    this.#offHosts.delete(instance);
    this.#rooms.startHttp(instance);
    return Promise.resolve();
  }

  pauseServer(instance: string, durationMs: number): void {
    const server = this.site.servers.get(instance)!;
    server.standStill();
    this.site.cluster.clock.after(durationMs, () => server.goOn());
  }

  async overview(peer?: string): Promise<Overview> {
    const { core } = peer === undefined ? this.#operated : this.site.cluster.peer(peer);
    const { clock, counters, links } = core.world;
    const source = overviewSource({ clock, counters, links, monitor: core.monitor });
    return this.#settled(source({ hasHistory: false }), 2_000).then((overview) => overview!);
  }

  bans(): Promise<Map<string, readonly Ban[]>> {
    const { running } = this.site.cluster;
    return Promise.resolve(
      new Map(running.map(({ name, core }) => [name, core.features.of(banFeature).list.all()])),
    );
  }

  metrics(): Promise<string> {
    const others = new Set(this.servers.map(({ name }) => name));
    const pages = this.site.cluster.running.map(({ counters }) =>
      [...requestMetrics(counters, [], this.nowMs, others), windowMetrics(counters)].join(''),
    );
    return Promise.resolve(pages.join(''));
  }

  records(): Record<string, unknown>[] {
    return this.#processes.flatMap(({ records }) => records);
  }

  logs(): string[] {
    return [...this.#logs, ...this.defects()];
  }

  defects(): string[] {
    const defects = this.#processes.flatMap(({ name, defects: all }) =>
      all.map((defect) => `${name}: ${inspect(defect)}`),
    );
    return [...defects.filter((it) => !outageLine.test(it)), ...this.#moduleErrors];
  }

  /** Shuts the idle site down, and returns the state that its processes still had and that no metric shows. */
  async shutDown(): Promise<string[]> {
    const left: string[] = [];
    for (const { name, core } of this.site.cluster.running) {
      const { size } = core.affinity.keyOverrides.holds;
      if (size > 0) left.push(`${name} still has holds for ${size} routing keys`);
    }
    for (const { name, core } of this.site.cluster.running) {
      void core.life.drained();
      const isIdle = await this.#settled(
        core.finishRelaying().then(() => true),
        1_000,
      );
      if (isIdle !== true) left.push(`${name} cannot stop, because it still has transactions`);
    }
    return left;
  }

  /** Each connection is a flow of its own. A browser repeats its SYN while that goes to a host without power. */
  async #connectBrowser(): Promise<SimulatedPeer<unknown>> {
    const source = `198.51.100.${this.#connectionCount++ % 256}:1024`;
    for (;;) {
      const peer = this.site.ingress(source);
      if (!this.#offHosts.has(peerOf(peer.name))) return peer;
      await this.until(() => false, synRetransmissionMs);
    }
  }

  /** Lets time pass in small steps until a promise has resolved. */
  async #settled<Value>(promise: Promise<Value>, atMostMs: number): Promise<Value | undefined> {
    const stepMs = 10;
    let value: Value | undefined;
    void promise.then((result) => (value = result));
    for (let waitedMs = 0; value === undefined && waitedMs < atMostMs; waitedMs += stepMs) {
      await this.until(() => false, stepMs);
      await new Promise((resolve) => process.nextTick(resolve));
    }
    return value;
  }

  /** The process to which the operator's commands go. */
  get #operated(): SimulatedPeer<unknown> {
    const { running } = this.site.cluster;
    return running.find(({ isStill, core }) => !isStill && core.life.hasJoined) ?? running[0]!;
  }

  #portProbeOf({ name, core }: SimulatedPeer<unknown>): ProbePort {
    return ({ role, transport, address, port, isFloating }, done) => {
      // A peer probes the host of a server at its first response, which may come while the site is still being built.
      if ((this.site as Site | undefined) === undefined) return done('connection refused');
      const { clock } = core.world;
      const host = isFloating
        ? this.site.reached[0]!
        : address.replace(loopback, name).replace('10.0.1.', 'p').replace('10.0.2.', 's');
      const engine = this.engines.find((it) => it.address === `${address}:${port}`);
      if (engine !== undefined) {
        if (engine.isHostUp) clock.after(1, () => done('connection refused'));
        else clock.after(pathLimits.timeoutMs, () => done('no response'));
        return;
      }
      // The probe of a host goes to a server's port, or to the link port of a peer.
      if (role === 'server' && transport === 'tcp') {
        const isOpen =
          port === 5080
            ? this.plan.serverTransport === 'TCP'
            : this.site.cluster.peer(host).isRunning;
        if (this.#reachesKernel(peerOf(name), peerOf(host)))
          clock.after(1, () => done(isOpen ? undefined : 'connection refused'));
        else clock.after(pathLimits.timeoutMs, () => done('no response'));
        return;
      }
      const { isRunning, isStill } = this.site.cluster.peer(host);
      clock.after(1, () => done(isRunning && !isStill ? undefined : 'no response'));
    };
  }

  #startMonitors(peer: SimulatedPeer<unknown>): void {
    const { core, environment } = peer;
    const after = (delayMs: number, then: () => void): void =>
      void environment.clock.after(delayMs, () => peer.run(then));
    if (this.plan.hasScript) useScript(core, this.#script.at(after));
    core.features.trunks.sources.start(
      (_, found) => found({ addresses: this.plan.gatewayHosts }),
      () => undefined,
    );
    core.membership.start();
    core.monitor.start({ version: 'simulated', notices: () => [] });
    core.features.trunks.startProbes(core.sip.options!);
  }

  /** A kernel responds whatever its processes do, and so does a firewall that rejects. It needs power and a network. */
  #reachesKernel(from: string, to: string): boolean {
    assert.match(to, /^[ps]\d+$/u, 'the probe goes to a host of the site');
    const { unplugged } = this.site;
    return !this.#offHosts.has(to) && (from === to || !(unplugged.has(from) || unplugged.has(to)));
  }

  #reconnectMembers(): void {
    for (const member of this.#members) if (member.ingress?.isRunning === false) member.reconnect();
  }

  #partyOf(name: string, agent: StrictAgent | ModuleAgent): Party {
    const { callingPort } = this.plan;
    if (callingPort !== undefined && 'proxy' in agent) agent.imitateFreeSwitch(callingPort);
    return {
      name,
      agent,
      role: 'server',
      pool: poolOf(this.plan, name),
      ...('proxy' in agent && { proxy: agent.proxy }),
      ...(this.plan.instances !== 'remote' && { peer: peerOf(name) }),
    };
  }

  #host(peer: SimulatedPeer<unknown>): Hosted<unknown> {
    this.#processes.push(peer);
    this.#keepBanFile(peer);
    Object.assign(peer.core.world, { probePort: this.#portProbeOf(peer) });
    const write = (...line: unknown[]): void => void this.#logs.push(JSON.stringify(line));
    Object.assign(peer.core.world.log, { info: write, warn: write });
    if (this.plan.instances !== 'embedded') {
      const http = this.#webServers(peer);
      return { application: undefined, take: () => false, stop: () => undefined, http };
    }
    const agent = new ModuleAgent(peer, this.#legs, () => this.observer, this.plan.engineCount > 0);
    this.#modules.set(peer.name, agent);
    const { talk, module = talk ? agent.withAudio(talk) : agent.module } = this.plan;
    return hostModule(module, (instance, level, text) => {
      if (level === 'error') this.#moduleErrors.push(`${instance}: ${text}`);
    })(peer as SimulatedPeer<HostedModule>);
  }

  /** Loads and saves the manual bans as `TableFile` does, except that a shutdown saves nothing. */
  #keepBanFile({ name, core }: SimulatedPeer<unknown>): void {
    const { manual } = core.features.of(banFeature).list;
    const save = (): void => void this.#banFiles.set(name, manual.all());
    manual.restore(this.#banFiles.get(name) ?? []);
    manual.onChange = () => void core.world.clock.after(stateFolderLimits.retryMinMs, save);
  }

  #passToModule({ leg, from, to, message }: Hop): void {
    if (leg !== 'application') return;
    const sender = this.#modules.get(to);
    if (sender === undefined) this.#modules.get(from)!.delivered(message!.bytes);
    else sender.sent(message!.bytes);
  }

  #webServers(peer: SimulatedPeer<unknown>): Application['serveHttp'] {
    const rooms = this.#rooms.httpOf(peer);
    return (request, envelope, response) => {
      const { instance } = envelope;
      const { target, headers, framing } = request;
      const isDead = this.#deadServers.has(instance);
      const header = (name: string): string | undefined =>
        headers.all(name.toLowerCase()).join(', ') || undefined;
      const status = this.#isBusy(target) ? 429 : 200;
      if (!isDead && status === 200) this.observer?.webRequest(instance, target, header);
      if (framing.kind === 'tunnel') return rooms(request, envelope, response);
      const respond = (): void => {
        if (isDead) return response.reset('refused');
        const lines = pageHeaders(instance, target).map((pair) => `${pair.join(': ')}\r\n`);
        const block = HeaderBlock.empty.followedBy(lines.join(''));
        response.head({ status, reason: 'OK', headers: block, framing: { kind: 'chunked' } });
        response.end([]);
      };
      const isSilent = this.plan.installation !== undefined && this.#offHosts.has(instance);
      peer.environment.clock.after(isSilent ? httpTimeouts.upstreamConnectMs : 1, () =>
        peer.run(respond),
      );
      return discardBody;
    };
  }

  #rulesOf(xml: string): Rules {
    const { prefixes, pool, otherPool = pool } = this.plan;
    const rules = rulesOf(xml);
    return this.#observed(
      prefixes === undefined ? rules : withPrefixes(prefixes, rules, [pool, otherPool]),
    );
  }

  #observed(rules: Rules): Rules {
    // For other requests, a peer notes what the rules read, and the observer would change its decision.
    const observe = (subject: SipSubject): SipSubject => {
      if (!subject.header('CSeq')!.includes('CANCEL') && !subject.header('To')!.includes(';tag='))
        this.observer?.ruleEvaluated(subject);
      return subject;
    };
    const { sipPool } = rules;
    return Object.assign(Object.create(rules) as Rules, {
      sipKey: (subject: SipSubject) => rules.sipKey(observe(subject)),
      sipPool: sipPool && ((subject: SipSubject) => sipPool(observe(subject))),
      inScheme: (scheme: Parameters<NonNullable<Rules['inScheme']>>[0]) =>
        this.#observed(rules.inScheme!(scheme)),
    });
  }
}

function partyOf(agent: StrictAgent, role: Party['role']): Party {
  return { name: agent.name, role, agent, host: splitAddress(agent.address).address };
}

/** Returns the number of the host of a peer, process or server, such as 2 for `p2`, `p2.1` and `s2`. */
function numberOf(name: string): number {
  return parseInt(name.slice(1), 10);
}

/** Returns the pool of a host. A host that joins later belongs to the pool that the scenarios use. */
function poolOf(plan: Plan, name: string): string {
  return hostPools(plan)[numberOf(name) - 1] ?? plan.pool;
}

function sharedAddressesOf({
  sprayer,
  installation,
}: Plan): Pick<SiteOptions, 'publicSpread' | 'serverSpread' | 'takeoverMs'> {
  const sprayed = sprayer === 'per-packet' ? 'random' : 'by-source';
  const publicSpread = installation?.isFloating === true ? 'floating' : sprayed;
  const serverSpread = installation?.hasInnerAddress === true ? publicSpread : 'fixed';
  return { publicSpread, serverSpread, ...(installation && { takeoverMs: installedTakeoverMs }) };
}

function configOf(plan: Plan, peer: string, weights: ReadonlyMap<string, number>): ConfigKeys {
  if (plan.installation !== undefined)
    return { trunks: plan.config['trunks'], ...plan.installation.configOf(peer) };
  const pools = hostPools(plan);
  const pool = poolOf(plan, peer);
  const host = insideOf(numberOf(peer), plan);
  const transport = plan.serverTransport?.toLowerCase();
  const list = pools.map((each, at) => {
    const address = `10.0.2.${at + 1}`;
    const name = `s${at + 1}`;
    const weight = weights.get(name);
    return { name, sip: `${address}:5080`, http: `${address}:8080`, pool: each, weight, transport };
  });
  const nodesAt = (address: string): { extraServerNodes: string[] } => ({
    extraServerNodes: plan.callingPort === undefined ? [] : [`${address}:${plan.callingPort}`],
  });
  const overrides = list.map(({ name, sip }) => ({ name, sip: nodesAt(sip.split(':')[0]!) }));
  const instances = {
    sidecar: {
      pool,
      application: {
        kind: 'upstream',
        sip: { host, port: 5080, transport, ...nodesAt(host) },
        http: { host, port: 8081 },
      },
    },
    remote: { instances: { ...(plan.config['instances'] as object), list, overrides } },
    embedded: { pool, application: { kind: 'embedded', module: 'demo' } },
  }[plan.instances];
  // The simulator has its own sockets. These listeners only let a trunk name their transports, without a certificate.
  const listeners = [
    { transport: 'udp' },
    { transport: 'tcp' },
    { transport: 'tcp', port: 5061, advertise: 'tls:10.0.0.100:5061' },
  ];
  // `sailring init` lists the hosts of a site as seeds, and the smallest site here has three.
  const seeds = ['127.0.0.1:7000', '127.0.0.1:7001', '127.0.0.1:7002'];
  const own = { weight: weights.get(peer), gossip: { seeds } };
  return { ...plan.config, ...instances, ...own, sip: { ...plan.config.sip, listeners } };
}
