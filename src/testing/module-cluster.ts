import { noDigest, type KeyDigest } from '../base/key-digest.ts';
import { formatRuleError, type Rules } from '../protocol/dcr/index.ts';
import type { ApplicationContext, CreateApplication } from '../sessions/module/interface.ts';
import { readRulesText } from '../host/io/rules/index.ts';
import { sessionParameter } from '../proxy/sip-proxy/module-flow.ts';
import { uriReader } from '../cluster/routing/rule-subjects.ts';
import { parseUri, viaParameter } from '../protocol/sip/index.ts';
import { SimulatedBrowser } from './browser.ts';
import { originMs } from './clock.ts';
import type { ConfigKeys } from './configs.ts';
import type { SimulatedDatabase } from './database.ts';
import type { Browser, BrowserSocket, Call, Cluster, ClusterOptions, Phone } from './interface.ts';
import { hostModule, moduleConfig, type HostedModule } from './module-host.ts';
import { SimulatedPhone } from './phone.ts';
import { SimulatedCluster } from './simulated-cluster.ts';
import type { UserAgent, UserAgentOptions } from './user-agent.ts';
import { VirtualTime } from './virtual-time.ts';

/** The time until gossip declares a killed or stalled peer dead. */
const noticedMs = 3_000;

/** The virtual time that passes, at most, while a module starts. */
const startMsMax = 60_000;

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

  constructor(module: CreateApplication, options: ClusterOptions) {
    const { peers = 3, seed = 1, rules } = options;
    this.#cluster = new SimulatedCluster(
      {
        peers,
        seed,
        sprayer: 'per-packet',
        hasDatabase: options.store !== 'memory',
        config: () => withIdleMs(moduleConfig(), options.idleMs),
        ...(rules === undefined ? {} : readRules(rules)),
      },
      hostModule(module, logFaults, (callId, sequence) => {
        this.#defaultProbes.add(`${sequence} ${callId}`);
      }),
    );
    this.#isErratic = options.timing === 'erratic';
    this.#time = new VirtualTime(this.#cluster.clock);
    this.#browser = new SimulatedBrowser(this.#cluster, this.#time, false);
    this.#unknownUser = this.#cluster.phone({ behaviour: () => 404 });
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
    const { network } = this.#cluster;
    const address = `${host}:${port}`;
    network.attachDistributor(address, (_from, bytes) => {
      const [, called = ''] = bytes.toString('latin1', 0, 1_024).split(' ', 2);
      return this.#agents.get(`${userOf(called)} ${address}`) ?? this.#unknownUser;
    });
    const create = (options: Partial<UserAgentOptions>): UserAgent => {
      const agent = this.#cluster.phone({ ...options, isErratic: this.#isErratic });
      this.#agents.set(`${userOf(uri)} ${address}`, agent);
      return agent;
    };
    return new SimulatedPhone(uri, this.#time, create, ({ cseqNumber, callId }) =>
      this.#defaultProbes.has(`${cseqNumber} ${callId}`),
    );
  }

  async fetch(path: string, request?: RequestInit): Promise<Response> {
    return this.#browser.fetch(path, request);
  }

  async webSocket(path: string, request?: Pick<RequestInit, 'headers'>): Promise<BrowserSocket> {
    return this.#browser.webSocket(path, request);
  }

  browser(): Browser {
    return new SimulatedBrowser(this.#cluster, this.#time, true);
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
    await this.started();
    await this.#time.run(this.#cluster.settlesMs);
    return name;
  }
}

function withIdleMs(keys: ConfigKeys, idleMs: number | undefined): ConfigKeys {
  if (idleMs === undefined) return keys;
  return { ...keys, application: { ...(keys['application'] as object), idleMs } };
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

function logFaults(
  instance: string,
  ...[level, text]: Parameters<ApplicationContext['log']>
): void {
  if (level === 'error') console.error(`${instance}: ${text}`);
}
