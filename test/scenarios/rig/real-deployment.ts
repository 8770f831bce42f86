import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as httpRequest, type IncomingMessage, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { WebSocket, WebSocketServer } from 'ws';
import { parseDocument, stringify } from 'yaml';
import { fetchAdmin } from '../../../src/host/admin/generated-token.ts';
import type { Overview } from '../../../src/observability/status/shape.ts';
import type { PeerStatus } from '../../../src/host/admin/status.ts';
import { processLimits } from '../../../src/host/config/limits.ts';
import type { Ban } from '../../../src/host/features/bans/ban-list.ts';
import { run } from '../../cli/recorded-output.ts';
import { AccountCarrier } from '../../sim/site/account-carrier.ts';
import { listenerPorts } from '../../sim/site/peer-sockets.ts';
import { StrictAgent } from '../../sim/site/strict-agent.ts';
import { makeCertificate } from '../../support/certificate.ts';
import '../../support/state-home.ts';
import { stop } from '../../support/cluster.ts';
import { DnsServer } from '../../support/dns-server.ts';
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
import {
  advertisedName,
  carrierDomain,
  hostPools,
  ruleFile,
  type Plan,
  type Premises,
} from './plan.ts';
import { SocketWire } from './socket-wire.ts';

const main = join(import.meta.dirname, '../../../src/main.ts');
/** The ports of `sailring init`, and those that it leaves to the operator. */
const ports = {
  internal: 5070,
  admin: 7948,
  http: 8080,
  ws: 8088,
  sipServer: 5080,
  httpServer: 8081,
};
const startMsMax = 60_000;
const reconnectMs = 100;
/** The time until the sprayer avoids a peer that does not respond. */
const healthCheckMs = 1_000;

/** Returns premises on a random loopback network, so that several sites can use the default ports at the same time. */
export function loopbackPremises(): Premises {
  const network = `127.${randomInt(1, 255)}.${randomInt(256)}`;
  return { hostCount: 2, gatewayHosts: [`${network}.31`, `${network}.32`], isTimeExact: false };
}

/**
 * Builds the site of a plan from the files that `sailring init` writes, and runs each peer with `sailring start`. The
 * servers run in the test's process, so there are no embedded instances, and the rules cannot be observed.
 */
export class RealDeployment implements Deployment {
  readonly plan: Plan;
  readonly peers: readonly string[];
  readonly servers: Party[] = [];
  readonly gateways: Party[] = [];
  readonly engines = [];
  readonly browserHost: string;
  carrier: AccountCarrier | undefined;
  observer: Observer | undefined;
  readonly #folder = mkdtempSync(join(tmpdir(), 'sailring-scenarios-'));
  readonly #processes = new Map<string, ChildProcess>();
  /** The running peers to which neither the sprayer nor the operator sends anything. */
  readonly #avoided = new Set<string>();
  readonly #agents = new Map<string, StrictAgent>();
  readonly #isBusy = busyPages();
  readonly #healthStatuses = new Map<string, number>();
  readonly #webServers = new Map<string, Server>();
  readonly #webSockets = new Map<string, WebSocketServer>();
  readonly #records: Record<string, unknown>[] = [];
  readonly #log: string[] = [];
  #wire: SocketWire | undefined;
  #phoneCount = 0;
  #turn = 0;

  constructor(t: TestContext, plan: Plan) {
    assert.notEqual(plan.instances, 'embedded');
    const count = plan.instances === 'remote' ? plan.hostCount : hostPools(plan).length;
    this.plan = plan;
    this.peers = Array.from({ length: count }, (_, at) => `p${at + 1}`);
    this.browserHost = this.#host(40);
    t.after(() => this.#stop());
  }

  /** Starts the site, and waits until all processes of all peers are linked. */
  async start(t: TestContext): Promise<void> {
    const { gatewayHosts, transport } = this.plan;
    const hosts = [...gatewayHosts, ...this.peers.map((peer) => this.#hostOf(peer))];
    const names = [`DNS:${carrierDomain}`, ...hosts.map((host) => `IP:${host}`)];
    const files = await makeCertificate(this.#folder, 'site', names.join());
    const tls = { cert: readFileSync(files.certificate), key: readFileSync(files.key) };
    this.#wire = new SocketWire({ tls, spray: (remote, local) => this.#spray(remote, local) });
    const dns = await DnsServer.start(t);
    dns.addresses(carrierDomain, 'A', gatewayHosts);
    for (const [at, host] of gatewayHosts.entries())
      this.gateways.push(this.#outsider(`gateway${at + 1}`, 'gateway', host));
    const gateways = this.gateways.map(({ name }) => this.#agents.get(name)!);
    if (this.plan.hasAccount) this.carrier = new AccountCarrier(gateways, this);
    await Promise.all(hostPools(this.plan).map((pool, at) => this.#startServer(at + 1, pool)));
    await this.#wire.listening();
    const secure = ['--tls-certificate', files.certificate, '--tls-key', files.key];
    const sip = { dns: { servers: [dns.address] }, connections: { serverCa: files.certificate } };
    await this.#init(sip, transport === 'TLS' ? secure : []);
    for (const peer of this.peers) this.#startPeer(peer);
    await this.#waitUntilLinked();
  }

  get nowMs(): number {
    return performance.now();
  }

  async until(fact: () => boolean, atMostMs: number): Promise<boolean> {
    const endMs = this.nowMs + atMostMs;
    while (!fact() && this.nowMs < endMs) await pause(10);
    return fact();
  }

  createPhone(name: string, address?: string): Party {
    const [host = this.#host(101 + this.#phoneCount++), port] = address?.split(':') ?? [];
    return this.#outsider(name, 'phone', host, port);
  }

  async fetch(path: string, headers: Headers, body: string): Promise<Page> {
    const options = { headers, localAddress: this.browserHost, agent: false };
    const request = httpRequest(`http://${this.#nextHost()}:${ports.http}${path}`, options).end(
      body,
    );
    const [response] = (await once(request, 'response').catch(() => [])) as [IncomingMessage?];
    if (response === undefined) return { status: 0, headers: [] };
    await once(response.resume(), 'close').catch(() => undefined);
    const lines = Object.entries(response.headersDistinct).flatMap(([name, values = []]) =>
      values.map((value) => [name, value] as const),
    );
    return { status: response.statusCode!, headers: lines };
  }

  joinRoom(room: number, headers: Headers): Member {
    let socket: WebSocket;
    let hasLeft = false;
    const leave = (): void => {
      hasLeft = true;
      socket.removeAllListeners('close').close();
    };
    const member = {
      room,
      instance: undefined as string | undefined,
      closedAtMs: [] as number[],
      leave,
    };
    const connect = (): void => {
      const url = `ws://${this.#nextHost()}:${ports.http}/?room=${room}`;
      socket = new WebSocket(url, { headers, localAddress: this.browserHost });
      socket.on(
        'upgrade',
        (response) => (member.instance = String(response.headers['x-instance'])),
      );
      socket.on('error', () => undefined);
      socket.on('close', (code) => {
        if (code === 1012) member.closedAtMs.push(this.nowMs);
        member.instance = undefined;
        // A client that the peers reject must not keep the machine busy.
        setTimeout(() => hasLeft || this.#processes.size === 0 || connect(), reconnectMs);
      });
    };
    connect();
    return member;
  }

  drain(instance: string): Promise<void> {
    return this.#command('instance', 'drain', instance);
  }

  enable(instance: string): Promise<void> {
    return this.#command('instance', 'enable', instance);
  }

  setHealthPage(instance: string, isDraining: boolean): void {
    this.#healthStatuses.set(instance, isDraining ? 404 : 200);
  }

  setRules(xml: string): Promise<void> {
    const file = join(this.#folder, 'changed-rules.xml');
    writeFileSync(file, xml);
    return this.#command('rules', 'set', file);
  }

  async setTrunkLimits(limits: object): Promise<void> {
    for (const peer of this.peers) {
      const file = parseDocument(readFileSync(this.#fileOf(peer), 'utf8'));
      file.setIn(['trunks', 0, 'limits'], limits);
      writeFileSync(this.#fileOf(peer), file.toString());
      this.#processes.get(peer)?.kill('SIGHUP');
    }
    // No process reports when all workers have reloaded.
    await this.until(() => false, 1_000);
  }

  setWeight(instance: string, weight: number): Promise<void> {
    const at = this.servers.findIndex(({ name }) => name === instance);
    const isRemote = this.plan.instances === 'remote';
    for (const peer of isRemote ? this.peers : [instance]) {
      const file = parseDocument(readFileSync(this.#fileOf(peer), 'utf8'));
      file.setIn(isRemote ? ['instances', 'list', at, 'weight'] : ['weight'], weight);
      writeFileSync(this.#fileOf(peer), file.toString());
      // A peer that is starting may have read its file, and may not handle the signal yet.
      void this.until(() => !this.#avoided.has(peer), startMsMax).then(() =>
        this.#processes.get(peer)?.kill('SIGHUP'),
      );
    }
    return Promise.resolve();
  }

  killPeer(peer: string): void {
    assert.equal(this.plan.workers, 1, 'the worker processes would outlive their supervisor');
    this.#processes.get(peer)!.kill('SIGKILL');
    this.#processes.delete(peer);
  }

  async terminatePeer(peer: string, patienceMs: number): Promise<void> {
    const child = this.#processes.get(peer)!;
    const second = setTimeout(() => child.kill('SIGTERM'), patienceMs);
    this.#avoided.add(peer);
    await stop(child);
    clearTimeout(second);
    this.#processes.delete(peer);
  }

  pausePeer(peer: string, durationMs: number): void {
    const child = this.#processes.get(peer)!;
    child.kill('SIGSTOP');
    const noticed = setTimeout(() => this.#avoided.add(peer), healthCheckMs);
    setTimeout(() => {
      clearTimeout(noticed);
      if (child.kill('SIGCONT')) this.#avoided.delete(peer);
    }, durationMs);
  }

  async startPeer(peer: string): Promise<void> {
    this.#avoided.add(peer);
    this.#startPeer(peer);
    const hasJoined = async (): Promise<boolean> => {
      const response = await fetch(`http://${this.#hostOf(peer)}:${ports.admin}/status`);
      const { members } = (await response.json()) as PeerStatus;
      return members.some(({ link, status }) => link === 'self' && status !== 'joining');
    };
    const endMs = this.nowMs + startMsMax;
    while (!(await hasJoined().catch(() => false))) {
      assert.ok(this.nowMs < endMs, `${peer} did not become ready:\n${this.#log.join('\n')}`);
      await pause(100);
    }
    this.#avoided.delete(peer);
  }

  killServer(instance: string): void {
    const agent = this.#agents.get(`${instance}-app`)!;
    agent.crash();
    this.#wire!.close(agent.address);
    this.#webServers.get(instance)!.close().closeAllConnections();
    for (const socket of this.#webSockets.get(instance)!.clients) socket.terminate();
  }

  async startServer(instance: string): Promise<void> {
    const agent = this.#agents.get(`${instance}-app`)!;
    const server = this.#webServers.get(instance)!;
    agent.start();
    await once(server.listen(ports.httpServer, agent.address.split(':')[0]), 'listening');
  }

  pauseServer(instance: string, durationMs: number): void {
    const agent = this.#agents.get(`${instance}-app`)!;
    agent.standStill();
    setTimeout(() => agent.goOn(), durationMs);
  }

  async overview(peer?: string): Promise<Overview> {
    const host = peer === undefined ? this.#nextHost(0) : this.#hostOf(peer);
    return (await (await fetch(`http://${host}:${ports.admin}/overview`)).json()) as Overview;
  }

  async bans(): Promise<Map<string, readonly Ban[]>> {
    const lists = this.#admins.map(async (admin) => {
      const { bans } = (await (await fetchAdmin(`http://${admin}/bans`)).json()) as { bans: Ban[] };
      return [admin, bans] as const;
    });
    return new Map(await Promise.all(lists));
  }

  async metrics(): Promise<string> {
    const pages = this.#admins.map(async (admin) =>
      (await fetch(`http://${admin}/metrics`)).text(),
    );
    return (await Promise.all(pages)).join('');
  }

  records(): Record<string, unknown>[] {
    return this.#records;
  }

  logs(): string[] {
    return this.#log;
  }

  defects(): string[] {
    return this.#log.filter((line) => !/^\{"level":[234]0,/u.test(line));
  }

  async #command(...words: string[]): Promise<void> {
    const { err } = await run([...words, '--admin', `${this.#nextHost(0)}:${ports.admin}`]);
    assert.equal(err, '');
  }

  /** Returns an address in the site's network. */
  #host(number: number): string {
    return this.plan.gatewayHosts[0].replace(/\d+$/u, String(number));
  }

  #hostOf(peer: string): string {
    return this.#host(Number(peer.slice(1)));
  }

  get #publicHost(): string {
    return this.#host(100);
  }

  /** The admin address of each running process. */
  get #admins(): string[] {
    return [...this.#processes.keys()].flatMap((peer) =>
      Array.from(
        { length: this.plan.workers },
        (_, at) => `${this.#hostOf(peer)}:${ports.admin + at * processLimits.portStep}`,
      ),
    );
  }

  #nextHost(turn = this.#turn++): string {
    const running = [...this.#processes.keys()].filter((peer) => !this.#avoided.has(peer));
    return this.#hostOf(running[turn % running.length] ?? 'p1');
  }

  #spray(named: string, local: string): string {
    const remote = named.replace(advertisedName, this.#publicHost);
    if (!remote.startsWith(`${this.#publicHost}:`)) return remote;
    const isSticky = this.plan.sprayer === 'per-flow';
    const host = isSticky ? this.#nextHost(parseInt(local.split('.')[3]!, 10)) : this.#nextHost();
    return remote.replace(this.#publicHost, host);
  }

  #agent(name: string, transport: Plan['transport'], address: string, proxy: string): StrictAgent {
    const clock = {
      get nowMs(): number {
        return performance.now();
      },
      after: (delayMs: number, action: () => void) => setTimeout(action, delayMs).unref(),
    };
    const agent = new StrictAgent({ name, transport, address, proxy, clock, wire: this.#wire! });
    this.#agents.set(name, agent);
    return agent;
  }

  #outsider(name: string, role: Party['role'], host: string, ownPort?: string): Party {
    const { transport } = this.plan;
    const port = transport === 'WS' ? ports.ws : listenerPorts[transport];
    const agent = this.#agent(
      name,
      transport,
      `${host}:${ownPort ?? port}`,
      `${this.#publicHost}:${port}`,
    );
    return { name, role, host, agent };
  }

  async #startServer(number: number, pool: string): Promise<void> {
    const isRemote = this.plan.instances === 'remote';
    const name = `${isRemote ? 's' : 'p'}${number}`;
    const host = this.#host(isRemote ? 20 + number : number);
    const proxy = `${this.#hostOf(this.peers[(number - 1) % this.peers.length]!)}:${ports.internal}`;
    const agent = this.#agent(`${name}-app`, 'UDP', `${host}:${ports.sipServer}`, proxy);
    this.servers.push({
      name,
      role: 'server',
      agent,
      pool,
      proxy,
      ...(!isRemote && { peer: name }),
    });
    const serve = ({ url = '', headersDistinct }: IncomingMessage): [string, string][] => {
      this.observer?.webRequest(name, url, (it) => headersDistinct[it.toLowerCase()]?.join());
      return pageHeaders(name, url);
    };
    const server = createServer((request, response) => {
      // The path `/` alone is that of a health check.
      if (request.url === '/') response.writeHead(this.#healthStatuses.get(name) ?? 200);
      else if (this.#isBusy(request.url!)) response.writeHead(429);
      else response.writeHead(200, serve(request));
      response.end();
    });
    const webSockets = new WebSocketServer({ server }).on('headers', (lines, request) =>
      lines.push(...serve(request).map((pair) => pair.join(': '))),
    );
    this.#webServers.set(name, server);
    this.#webSockets.set(name, webSockets);
    await once(server.listen(ports.httpServer, host), 'listening');
  }

  /** Runs `sailring init`, and edits only what it has no option for: pools, prefixes, remote servers and the WebSocket port. */
  async #init(sip: object, options: readonly string[]): Promise<void> {
    const { config, workers, instances, transport, prefixes } = this.plan;
    const write = (name: string, text: string): string => {
      writeFileSync(join(this.#folder, name), text);
      return join(this.#folder, name);
    };
    const settings = {
      drainTimeoutMs: 0,
      ...config,
      sip: { ...config.sip, ...sip },
      processes: workers,
    };
    const rules = ruleFile(this.plan);
    const { exitCode, err } = await run([
      ...['init', ...this.peers.map((peer) => `${peer}=${this.#hostOf(peer)}`)],
      ...['--public', this.#publicHost, '--output', join(this.#folder, 'site'), ...options],
      ...['--sip-server', `self:${ports.sipServer}`, '--http-server', `self:${ports.httpServer}`],
      ...['--settings', write('settings.yaml', stringify(settings))],
      ...(rules === undefined ? [] : ['--rules', write('rules.xml', rules)]),
    ]);
    assert.equal(exitCode, 0, err);
    const list = this.servers.map(({ name, pool, agent }) => {
      const { address } = this.#agents.get(agent.name)!;
      return { name, pool, sip: address, http: address.replace(/\d+$/u, String(ports.httpServer)) };
    });
    for (const [at, peer] of this.peers.entries()) {
      const file = parseDocument(readFileSync(this.#fileOf(peer), 'utf8'));
      if (instances === 'sidecar') file.set('pool', this.servers[at]!.pool);
      else {
        file.delete('application');
        file.setIn(['instances', 'list'], list);
        // Concurrent web requests then wait in the queue of the pool.
        file.setIn(['instances', 'defaults', 'http', 'connectionsMax'], 1);
      }
      if (prefixes !== undefined) {
        file.setIn(['rules', 'prefixes'], write('numbers.csv', prefixes));
        file.set('pools', Object.fromEntries(hostPools(this.plan).map((pool) => [pool, {}])));
      }
      // The generated port of the `wss` listener is 443, which only root may bind.
      if (transport === 'TLS') file.setIn(['sip', 'listeners', 3, 'port'], 8443);
      if (transport === 'WS')
        file.addIn(['sip', 'listeners'], {
          transport: 'ws',
          address: this.#hostOf(peer),
          port: ports.ws,
        });
      writeFileSync(this.#fileOf(peer), file.toString());
    }
  }

  #fileOf(peer: string): string {
    return join(this.#folder, 'site', peer, 'peer.yaml');
  }

  #startPeer(peer: string): void {
    const args = [main, 'start', '-c', this.#fileOf(peer), '--json'];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#processes.set(peer, child);
    createInterface(child.stdout).on('line', (line) => {
      if (line.startsWith('{"type":'))
        this.#records.push(JSON.parse(line) as Record<string, unknown>);
    });
    createInterface(child.stderr).on('line', (line) => this.#log.push(line));
  }

  async #waitUntilLinked(): Promise<void> {
    const count = this.#admins.length;
    const isLinked = async (admin: string): Promise<boolean> => {
      const { members } = (await (await fetch(`http://${admin}/status`)).json()) as PeerStatus;
      const linked = members.filter(
        ({ link, status }) => (link === 'up' || link === 'self') && status !== 'joining',
      );
      return linked.length === count && (await fetch(`http://${admin}/readyz`)).ok;
    };
    for (const endMs = this.nowMs + startMsMax; this.nowMs < endMs;) {
      await pause(200);
      const states = await Promise.all(
        this.#admins.map((admin) => isLinked(admin).catch(() => false)),
      );
      if (states.every(Boolean)) return;
      if ([...this.#processes.values()].some(({ exitCode }) => exitCode !== null)) break;
    }
    throw new Error(`the peers did not become ready and linked:\n${this.#log.join('\n')}`);
  }

  async #stop(): Promise<void> {
    const running = [...this.#processes.values()];
    this.#processes.clear();
    // A drain with default settings takes half a minute, and a paused peer would never finish it.
    if ('drainTimeoutMs' in this.plan.config) for (const child of running) child.kill('SIGKILL');
    await Promise.all(running.map(stop));
    for (const agent of this.#agents.values()) agent.isRunning = false;
    for (const server of this.#webServers.values()) server.close().closeAllConnections();
    this.#wire?.stop();
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 });
  }
}
