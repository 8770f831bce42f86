import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { requestMetrics, windowMetrics } from '../../../src/admin/metrics/request-metrics.ts';
import { overviewSource } from '../../../src/admin/overview/cluster-overview.ts';
import type { Overview } from '../../../src/admin/overview/shape.ts';
import type { Application } from '../../../src/core/application.ts';
import type { Rules, SipSubject } from '../../../src/dcr/index.ts';
import { discardBody, HeaderBlock, parseRequestHead } from '../../../src/http/index.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { hostModule, type HostedModule } from '../../../src/testing/module-host.ts';
import type { Hosted, SimulatedPeer } from '../../../src/testing/peer.ts';
import type { Hop } from '../../../src/testing/trace.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { WebEntry } from '../../../src/testing/web-entry.ts';
import { peerOf, Site } from '../../sim/site/site.ts';
import type { StrictAgent } from '../../sim/site/strict-agent.ts';
import { splitAddress } from '../../sim/site/wire.ts';
import { rulesOf } from '../../sim/tenants.ts';
import { RoomClient, RoomServers } from '../../sim/web-rooms.ts';
import {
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
  carrierDomain,
  headerLines,
  hostPools,
  ruleFile,
  type Plan,
  type Premises,
} from './plan.ts';

export const simulatedPremises: Premises = {
  hostCount: 3,
  gatewayHosts: ['203.0.113.1', '203.0.113.2'],
  isTimeExact: true,
};

/** Builds the site of a plan in the simulator. */
export class SimulatedDeployment implements Deployment {
  readonly plan: Plan;
  /** The simulated site, for faults that only the simulator can inject. */
  readonly site: Site;
  readonly peers: readonly string[];
  readonly servers: readonly Party[];
  readonly gateways: readonly Party[];
  readonly browserHost = '198.51.100.200';
  observer: Observer | undefined;
  readonly #time: VirtualTime;
  readonly #rooms = new RoomServers();
  readonly #modules = new Map<string, ModuleAgent>();
  readonly #legs: Legs = new Map();
  readonly #deadServers = new Set<string>();
  readonly #moduleErrors: string[] = [];
  #visitCount = 0;

  constructor(plan: Plan, seed: number) {
    const pools = hostPools(plan);
    const isRemote = plan.instances === 'remote';
    const rules = ruleFile(plan);
    this.plan = plan;
    this.site = new Site({
      seed,
      peers: isRemote ? plan.hostCount : pools.length,
      remoteServers: isRemote ? pools.length : 0,
      isEmbedded: plan.instances === 'embedded',
      workers: plan.workers,
      serverTransport: 'UDP',
      publicSpread: plan.sprayer === 'per-packet' ? 'random' : 'by-source',
      serverSpread: 'fixed',
      countsRequests: true,
      config: (peer) => configOf(plan, peer),
      host: (peer) => this.#host(peer),
      ...(rules !== undefined && { rules: this.#observed(rulesOf(rules)) }),
    });
    const { cluster, servers } = this.site;
    this.#time = new VirtualTime(cluster.clock);
    this.peers = [...new Set([...cluster.peers.keys()].map(peerOf))];
    this.servers = [...servers, ...this.#modules].map(([name, agent]) => ({
      name,
      agent,
      role: 'server',
      pool: pools[numberOf(name) - 1]!,
      ...('proxy' in agent && { proxy: agent.proxy }),
      ...(!isRemote && { peer: peerOf(name) }),
    }));
    this.gateways = this.site
      .carrier(carrierDomain, plan.transport, ['gateway1', 'gateway2'], plan.gatewayHosts)
      .map((agent) => partyOf(agent, 'gateway'));
    cluster.trace.onHop = (hop) => this.#passToModule(hop);
    for (const { core } of cluster.running) {
      core.monitor.start({ version: 'simulated', notices: () => [] });
      core.sip.trunks.startProbes(core.sip.options!);
    }
  }

  get nowMs(): number {
    return this.site.cluster.clock.nowMs;
  }

  /** Whether a process still waits for the response to a request, which it will count as unanswered. */
  get isAwaiting(): boolean {
    return this.site.cluster.running.some(({ counters }) => counters.requests.isAwaited(0));
  }

  async until(fact: () => boolean, atMostMs: number): Promise<boolean> {
    // Only modules need their promises settled after each step, which is several times slower.
    if (this.#modules.size > 0) return this.#time.until(fact, atMostMs);
    return this.site.cluster.clock.runUntil(fact, atMostMs);
  }

  createPhone(name: string): Party {
    return partyOf(this.site.client(name, this.plan.transport), 'phone');
  }

  async fetch(path: string, headers: Headers): Promise<Page> {
    const lines = [`GET ${path} HTTP/1.1`, 'Host: a', ...headerLines(headers), '', ''];
    const parsed = parseRequestHead(Buffer.from(lines.join('\r\n')));
    assert.equal(parsed.kind, 'head');
    const port = 1_024 + this.#visitCount++;
    const remote = { address: this.browserHost, port, isTls: false, isTrusted: false };
    const peer = this.site.cluster.ingress(`${remote.address}:${port}`)!;
    const broken: Page = { status: 0, headers: [] };
    let page: Page | undefined;
    const answered = (response: Page = broken): void => void (page = response);
    const visit = { request: parsed.head, body: Buffer.alloc(0), remote, answered };
    peer.run(() => new WebEntry(peer.core).enter(visit));
    await this.until(() => page !== undefined, 60_000);
    return page ?? broken;
  }

  joinRoom(room: number, headers: Headers): Member {
    const client = new RoomClient(this.site.cluster, room, 'websocket', true);
    client.headers = [...headerLines(headers), ''].join('\r\n');
    client.connect();
    return client;
  }

  /** The simulator does not spread runtime overrides, so each process gets the order. */
  drain(instance: string): Promise<void> {
    for (const peer of this.site.cluster.running)
      peer.run(() => void peer.core.state.setInstance(instance, { status: 'draining' }));
    return Promise.resolve();
  }

  killPeer(peer: string): void {
    this.site.kill(peer, 'process');
  }

  killServer(instance: string): void {
    const server = this.site.servers.get(instance)!;
    server.isRunning = false;
    this.site.wire.close('UDP', server.address);
    this.#deadServers.add(instance);
    this.#rooms.stopHttp(instance);
  }

  async overview(): Promise<Overview> {
    const { core } = this.site.cluster.running[0]!;
    const { clock, counters, links } = core.world;
    const source = overviewSource({ clock, counters, links, monitor: core.monitor });
    return this.#settled(source({ hasHistory: false }), 2_000).then((overview) => overview!);
  }

  metrics(): Promise<string> {
    const others = new Set(this.servers.map(({ name }) => name));
    const pages = this.site.cluster.running.map(
      ({ counters }) => requestMetrics(counters, [], this.nowMs, others) + windowMetrics(counters),
    );
    return Promise.resolve(pages.join(''));
  }

  records(): Record<string, unknown>[] {
    return [...this.site.cluster.peers.values()].flatMap(({ records }) => records);
  }

  defects(): string[] {
    const defects = [...this.site.cluster.peers.values()].flatMap(({ name, defects: all }) =>
      all.map((defect) => `${name}: ${inspect(defect)}`),
    );
    return [...defects, ...this.#moduleErrors];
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

  #host(peer: SimulatedPeer<unknown>): Hosted<unknown> {
    if (this.plan.instances !== 'embedded') {
      const http = this.#webServers(peer);
      return { application: undefined, take: () => false, stop: () => undefined, http };
    }
    const agent = new ModuleAgent(peer, this.#legs, () => this.observer);
    this.#modules.set(peer.name, agent);
    return hostModule(agent.module, (instance, level, text) => {
      if (level === 'error') this.#moduleErrors.push(`${instance}: ${text}`);
    })(peer as SimulatedPeer<HostedModule>);
  }

  #passToModule({ leg, from, to, message }: Hop): void {
    if (leg !== 'application') return;
    const sender = this.#modules.get(to);
    if (sender === undefined) this.#modules.get(from)!.delivered(message!.bytes);
    else sender.transactions.onSend?.(message!.bytes);
  }

  #webServers(peer: SimulatedPeer<unknown>): Application['serveHttp'] {
    const rooms = this.#rooms.httpOf(peer);
    return (request, envelope, response) => {
      const { instance } = envelope;
      const { target, headers, framing } = request;
      const isDead = this.#deadServers.has(instance);
      const header = (name: string): string | undefined =>
        headers.all(name.toLowerCase()).join(', ') || undefined;
      if (!isDead) this.observer?.webRequest(instance, target, header);
      if (framing.kind === 'tunnel') return rooms(request, envelope, response);
      const respond = (): void => {
        if (isDead) return response.reset('refused');
        const lines = pageHeaders(instance, target).map((pair) => `${pair.join(': ')}\r\n`);
        const block = HeaderBlock.empty.followedBy(lines.join(''));
        response.head({ status: 200, reason: 'OK', headers: block, framing: { kind: 'chunked' } });
        response.end([]);
      };
      peer.environment.clock.after(1, () => peer.run(respond));
      return discardBody;
    };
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

function configOf(plan: Plan, peer: string): ConfigKeys {
  const pools = hostPools(plan);
  const pool = pools[numberOf(peer) - 1];
  const host = `10.0.1.${numberOf(peer)}`;
  const list = pools.map((each, at) => {
    const address = `10.0.2.${at + 1}`;
    return { name: `s${at + 1}`, sip: `${address}:5080`, http: `${address}:8080`, pool: each };
  });
  const instances = {
    sidecar: {
      pool,
      application: { kind: 'upstream', sip: { host, port: 5080 }, http: { host, port: 8081 } },
    },
    remote: { instances: { ...(plan.config['instances'] as object), list } },
    embedded: { pool, application: { kind: 'embedded', module: 'demo' } },
  }[plan.instances];
  // The simulator has its own sockets. These listeners only let a trunk name their transports, without a certificate.
  const listeners = [
    { transport: 'udp' },
    { transport: 'tcp' },
    { transport: 'tcp', port: 5061, advertise: 'tls:10.0.0.100:5061' },
  ];
  return { ...plan.config, ...instances, sip: { ...plan.config.sip, listeners } };
}
