import { noDigest, type KeyDigest } from '../base/key-digest.ts';
import { formatRuleError, type Rules } from '../protocol/dcr/index.ts';
import type { CreateApplication } from '../sessions/module/interface.ts';
import { useScript } from '../host/features/script/tools.ts';
import { readRulesText } from '../host/io/rules/index.ts';
import { sessionParameter } from '../proxy/sip-proxy/module-flow.ts';
import { uriReader } from '../cluster/routing/rule-subjects.ts';
import { parseUri, viaParameter } from '../protocol/sip/index.ts';
import { SimulatedBrowser } from './browser.ts';
import { Carriers } from './carriers.ts';
import { Clock, originMs } from './clock.ts';
import { checkOptions } from './cluster-options.ts';
import type { SimulatedDatabase } from './database.ts';
import type {
  Browser,
  BrowserSocket,
  Call,
  Cluster,
  ClusterOptions,
  LogLine,
  Phone,
  WebSocketHandler,
} from './interface.ts';
import { hostModule, type HostedModule } from './module-host.ts';
import { SimulatedPhone, type ProbeFilter } from './phone.ts';
import { readSettings } from './settings.ts';
import { phoneHost, SimulatedCluster } from './simulated-cluster.ts';
import type { UserAgent, UserAgentOptions } from './user-agent.ts';
import { VirtualTime } from './virtual-time.ts';

/** The time until gossip declares a killed or stalled peer dead. */
const noticedMs = 3_000;

/** The virtual time that passes, at most, while a module starts. */
const startMsMax = 60_000;

/** The time for which no peer runs during a restart of all peers. */
const restartMs = 1_000;

/** The longest delay of a link with erratic timing. A round trip stays below the time for which a replica is awaited. */
const erraticLinkMsMax = 20;

/** Implements the public `Cluster` of `sailring/testing` on a simulated cluster whose peers all run one module. */
export class ModuleCluster implements Cluster {
  readonly #cluster: SimulatedCluster<HostedModule>;
  readonly #time: VirtualTime;
  readonly #browser: Browser;
  /** The user agents of the phones, by the user and the address in their URI. */
  readonly #agents = new Map<string, UserAgent>();
  /** The user agent that responds 404 for every user who has no phone. */
  readonly #unknownUser: UserAgent;
  /** The CSeq number and Call-ID of each probe that the module has not asked for. */
  readonly #defaultProbes = new Set<string>();
  readonly #isErratic: boolean;

  /** The side of each partition, by the function that heals it. */
  readonly #partitions = new Map<() => void, readonly string[]>();
  readonly #carriers: Carriers;
  readonly logs: LogLine[] = [];

  constructor(module: CreateApplication, options: ClusterOptions) {
    checkOptions(module, options);
    const { peers = 3, seed = 1, rules, script, settings = {} } = options;
    const { keys, config, ignoredKeys } = readSettings(settings);
    if (ignoredKeys.includes('rules.file') && rules === undefined)
      throw new Error(
        'The settings have rules.file; pass the text of that file as the option rules',
      );
    if (ignoredKeys.includes('rules.script') && script === undefined)
      throw new Error(
        'The settings have rules.script; import that file, and pass it as the option script',
      );
    const clock = new Clock();
    this.#isErratic = options.timing === 'erratic';
    this.#time = new VirtualTime(clock);
    const carriers = new Carriers(config.trunks, this.#time, this.#isDefaultProbe, this.#isErratic);
    this.#carriers = carriers;
    const host = hostModule(
      module,
      (instance, level, message, fields) => this.#log({ instance, level, message, ...fields }),
      (callId, sequence) => this.#defaultProbes.add(`${sequence} ${callId}`),
    );
    this.#cluster = new SimulatedCluster(
      {
        peers,
        seed,
        clock,
        sprayer: 'per-packet',
        hasDatabase: options.store !== 'memory',
        config: () => keys,
        createSipIo: ({ environment }, { sip }) => ({ sip: carriers.connect(environment, sip) }),
        ...(rules === undefined ? {} : readRules(rules)),
      },
      (peer) => {
        if (script !== undefined)
          useScript(peer.core, script, (problem) => {
            const message = `the routing script has failed: ${problem}`;
            this.#log({ instance: peer.name, level: 'error', message });
          });
        const hosted = host(peer);
        const start = (): void => {
          carriers.start(peer);
          hosted.start?.();
        };
        // Each module starts in a step of its own, so that the speed of real work cannot change their order.
        return { ...hosted, start: () => peer.core.world.clock.after(0, start) };
      },
    );
    this.#browser = new SimulatedBrowser(this.#cluster, this.#time, false);
    this.#unknownUser = this.#cluster.phone({ behaviour: () => 404 });
  }

  readonly #isDefaultProbe: ProbeFilter = ({ cseqNumber, callId }) =>
    this.#defaultProbes.has(`${cseqNumber} ${callId}`);

  #log(line: LogLine): void {
    const { instance, level, message } = line;
    this.logs.push(line);
    if (level === 'error') console.error(`${instance}: ${message}`);
  }

  /** Advances virtual time until the module has started on all peers. */
  async started(): Promise<void> {
    if (this.#isErratic) this.#slowLinks();
    const all = Promise.all(this.#cluster.running.map(({ application }) => application.started));
    let isOver = false;
    const over = (): void => {
      isOver = true;
    };
    all.then(over, over);
    await this.#time.until(() => isOver, startMsMax);
    // A module that has not started by now is waiting for real I/O.
    await all;
  }

  #slowLinks(): void {
    const cluster = this.#cluster;
    for (const from of this.instances)
      for (const to of this.instances)
        cluster.congest(from, to, erraticLinkMsMax * cluster.random());
  }

  /** The simulation behind this cluster, for the tests of Sailring itself. */
  get simulation(): SimulatedCluster<HostedModule> {
    return this.#cluster;
  }

  get instances(): readonly string[] {
    return this.#cluster.running.map(({ name }) => name);
  }

  now(): number {
    return Math.floor(originMs + this.#cluster.clock.nowMs);
  }

  async run(milliseconds: number): Promise<void> {
    await this.#time.run(milliseconds);
  }

  phone(uri: string): Phone {
    const { host, port = '5060' } = parseUri(uri) ?? {};
    if (host === undefined) throw new TypeError(`${uri} is not a valid SIP URI for a phone`);
    const { network, audio } = this.#cluster;
    const address = `${host}:${port}`;
    network.attachDistributor(address, (_from, bytes) => {
      const [, called = ''] = bytes.toString('latin1', 0, 1_024).split(' ', 2);
      return this.#agents.get(`${userOf(called)} ${address}`) ?? this.#unknownUser;
    });
    const create = (options: Partial<UserAgentOptions>): UserAgent => {
      const number = this.#cluster.phones.length + 1;
      // The settings may give the default address to a trunk.
      const own = [phoneHost(number), `198.19.${number >> 8}.${number & 255}`].find(
        (it) => !this.#carriers.isSource(it),
      );
      const agent = this.#cluster.phone({ ...options, isErratic: this.#isErratic }, own);
      this.#agents.set(`${userOf(uri)} ${address}`, agent);
      return agent;
    };
    return new SimulatedPhone(uri, this.#time, create, this.#isDefaultProbe, audio);
  }

  trunk(name: string, gateway?: string): Phone {
    return this.#carriers.phoneOf(name, gateway);
  }

  async fetch(path: string, request?: RequestInit): Promise<Response> {
    return this.#browser.fetch(path, request);
  }

  async webSocket(path: string, request?: Pick<RequestInit, 'headers'>): Promise<BrowserSocket> {
    return this.#browser.webSocket(path, request);
  }

  webSocketServer(url: string | URL, handler: WebSocketHandler): void {
    this.#cluster.audio.servers.add(url, handler);
  }

  browser({ address }: { readonly address?: string } = {}): Browser {
    return new SimulatedBrowser(this.#cluster, this.#time, true, address);
  }

  holderOf(callOrKey: Call | string): string {
    const isKey = typeof callOrKey === 'string';
    const key = isKey ? this.#digestOf(callOrKey) : this.#keyOf(callOrKey.callId);
    const holder = this.#cluster.running.find(
      ({ name, application }) => application.sessions.whereIs(key) === name,
    );
    if (holder !== undefined) return holder.name;
    const subject = isKey ? `the routing key "${callOrKey}"` : `the call ${callOrKey.callId}`;
    throw new Error(`No instance has a session of ${subject}`);
  }

  #digestOf(routingKey: string): KeyDigest {
    const keys = this.#cluster.running[0]?.core.keySelector.keys;
    return keys?.digest(keys.spellingOf(routingKey)) ?? noDigest;
  }

  /**
   * Returns the digest of a call's routing key, from the first request of the call that the module received or sent.
   */
  #keyOf(callId: string): KeyDigest {
    for (const { leg, message, envelope } of this.#cluster.trace.hops) {
      if (leg !== 'application' || message?.callId !== callId || !message.isRequest) continue;
      const own = viaParameter(message.topVia?.parameters ?? '', sessionParameter);
      return envelope?.keyDigest ?? (own as KeyDigest | undefined) ?? noDigest;
    }
    return noDigest;
  }

  kill(instance: string): void {
    this.#cluster.kill(instance, 'process', noticedMs);
  }

  drain(instance: string): void {
    this.#cluster.drain(instance);
  }

  leave(instance: string): void {
    this.#cluster.leave(instance);
  }

  standStill(instance: string, milliseconds: number): void {
    this.#cluster.standStill(instance, milliseconds, noticedMs);
  }

  partition(instances: readonly string[]): void {
    const side = [instances].flat().map((name) => this.#cluster.peer(name).name);
    if (side.length === 0 || this.instances.every((name) => side.includes(name)))
      throw new Error(`A partition needs some, but not all, of ${this.instances.join(', ')}`);
    this.#partitions.set(this.#cluster.partition(side, noticedMs), side);
  }

  heal(): void {
    for (const pair of this.#separatedPairs()) this.#cluster.reconnect(...pair);
    for (const heal of this.#partitions.keys()) heal();
    this.#partitions.clear();
  }

  #separatedPairs(): [string, string][] {
    const all = [...this.#cluster.peers.keys()];
    return [...this.#partitions.values()].flatMap((side) =>
      all
        .filter((other) => !side.includes(other))
        .flatMap((other) => side.map((name): [string, string] => [name, other])),
    );
  }

  stopDatabase(): void {
    this.#database.isDown = true;
  }

  startDatabase(): void {
    this.#database.isDown = false;
  }

  get #database(): SimulatedDatabase {
    const { database } = this.#cluster;
    if (database !== undefined) return database;
    throw new Error("This cluster has no database; remove store: 'memory' from its options");
  }

  async start(instance?: string): Promise<string> {
    if (instance !== undefined && this.instances.includes(instance)) {
      throw new Error(`${instance} is already running`);
    }
    const { name } = this.#cluster.join(instance);
    await this.#serving();
    return name;
  }

  async restart(): Promise<void> {
    const { instances } = this;
    for (const name of instances) this.leave(name);
    await this.#time.run(restartMs);
    for (const name of instances) this.#cluster.join(name);
    await this.#serving();
  }

  /** Advances time until the peers that have just joined serve. They are subject to the current partitions. */
  async #serving(): Promise<void> {
    for (const pair of this.#separatedPairs()) this.#cluster.cut(...pair);
    await this.started();
    await this.#time.run(this.#cluster.settlesMs);
  }
}

/** The host is ignored, because a phone behind NAT is called at the private address in its Contact. */
function userOf(uri: string): string {
  return parseUri(uri)?.user ?? '';
}

function readRules(text: string): { readonly rules: Rules } {
  if (!text.includes('<'))
    throw new TypeError(
      "rules must be the XML text of a rule file; read it with readFileSync(path, 'utf8')",
    );
  const tools = { uris: uriReader, numbers: { resolve: (number: string) => number } };
  const loaded = readRulesText(text, 'rules', tools);
  if (!loaded.ok) throw new Error(loaded.errors.map(formatRuleError).join('\n'));
  return { rules: loaded.rules };
}
