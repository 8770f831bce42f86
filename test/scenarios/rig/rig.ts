import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import type { Death } from '../../../src/testing/simulated-cluster.ts';
import type { SimulatedEngine } from '../../sim/site/simulated-engine.ts';
import type {
  Behaviour,
  Call,
  Dialog,
  Reply,
  RequestOptions,
} from '../../sim/site/strict-agent.ts';
import { TextMessage, uriOf } from '../../sim/site/text-message.ts';
import type { Deployment, Member, Party } from './deployment.ts';
import { Journal } from './journal.ts';
import { callerNumbers, e164, national, userIn, userPrefix, withUser } from './numbers.ts';
import { carrierDomain, domain, headerLines, type Plan } from './plan.ts';

/** The time for which the rig waits for anything. It exceeds the timeout of a SIP transaction. */
const patienceMs = 40_000;
const sharedPortMin = 6_000;

/** How a user reacts, at whichever party its requests arrive. By default it answers calls after a short ring. */
export interface User {
  readonly behaviour?: (request: TextMessage, party: Party) => Behaviour;
  readonly reply?: Reply;
  /** Checks the password of a REGISTER, and returns a reply without a status if it is right. */
  readonly guard?: (request: TextMessage) => Reply;
}

/** The address of a user, with the headers that lead a request there. */
export interface Target extends RequestOptions {
  readonly user: string;
  readonly uri: string;
}

/** A request that has been sent. Its status is set when the final response arrives. */
export interface Pending {
  status?: number;
}

export interface PlacedCall {
  readonly from: Party;
  readonly target: Target;
  readonly call: Call;
}

/** An established call, with the dialog at each of its ends. */
export interface Conversation extends PlacedCall {
  readonly to: Party;
  readonly caller: Dialog;
  readonly callee: Dialog;
}

/** A phone's registration, as the server that accepted it has stored it. */
export interface Binding extends Target {
  readonly phone: Party;
  readonly registrar: Party;
}

/** A browser with a cookie jar. */
export interface Browser {
  /** Requests a page below a path, expects 200, and returns the instance that served it. */
  visit(path: string, query?: string): Promise<string | undefined>;
}

/** Gives scenarios the parties of a deployment and the actions that they can take, and keeps their journal. */
export class Rig {
  readonly deployment: Deployment;
  readonly plan: Plan;
  readonly journal: Journal;
  /** The expectations of the scenario that were not met. */
  readonly violations: string[] = [];
  /** The measurements that must not depend on certain options. */
  readonly figures = new Map<string, { readonly value: number; readonly tolerance: number }>();
  /** The servers of the pool that the scenarios use. */
  readonly servers: readonly Party[];
  /** Each function can make a party reject a request outside a dialog, by returning a status. */
  readonly rejections: ((party: Party, request: TextMessage) => number | undefined)[] = [];
  /** Each function can make a party send nothing but 100 Trying for a new call, by returning true. */
  readonly stalls: ((party: Party) => boolean)[] = [];
  /** Each function can make a party lose a datagram, by returning true. */
  readonly losses: ((party: Party, message: TextMessage) => boolean)[] = [];
  readonly #users = new Map<string, User>();
  readonly #phones: Party[] = [];
  readonly #calls: Call[] = [];
  readonly #members: Member[] = [];
  #turn = 0;
  #pageCount = 0;

  constructor(deployment: Deployment) {
    this.deployment = deployment;
    this.plan = deployment.plan;
    this.journal = new Journal(this.plan.hasAccount);
    this.servers = deployment.servers.filter(({ pool }) => pool === this.plan.pool);
    deployment.observer = this.journal;
    for (const party of [...deployment.servers, ...deployment.gateways]) this.attach(party);
  }

  // --- expectations and time

  /** Notes a violation unless a condition holds. The scenario continues. */
  expect(holds: boolean, violation: string): void {
    if (!holds) this.violations.push(violation);
  }

  /** Waits for a fact, and ends the scenario if it does not come true. */
  async until(what: string, fact: () => boolean, atMostMs = patienceMs): Promise<void> {
    if (!(await this.deployment.until(fact, atMostMs)))
      throw new Error(`waited in vain until ${what}`);
  }

  /** An endless wait does not advance the clock, so that a simulation with a lasting fault can end. */
  async pass(durationMs: number): Promise<void> {
    if (durationMs === Infinity) return new Promise(() => undefined);
    await this.deployment.until(() => false, durationMs);
  }

  /** Waits until the carrier has accepted the cluster's registration, if it demands one, and until all peers know that. */
  async untilRegistered(): Promise<void> {
    const { carrier } = this.deployment;
    if (carrier === undefined) return;
    await this.until('the cluster has registered', () => carrier.live.length > 0);
    await this.pass(200);
    this.journal.registeredAtMs = this.deployment.nowMs;
  }

  /** Waits for the final responses of some requests, and expects them to have a status. */
  async finish(what: string, requests: readonly Pending[], expected: number): Promise<void> {
    await this.until(`${what} has a final response`, () => requests.every((it) => it.status));
    for (const { status } of requests)
      this.expect(status === expected, `${what} got ${status} instead of ${expected}`);
  }

  /** Expects the cluster overview to count these calls, and no others, at their servers. */
  async expectCallCounts(conversations: readonly Conversation[]): Promise<void> {
    const countAt = (name: string): number =>
      conversations.filter(({ from, to }) => from.name === name || to.name === name).length;
    let wrong: string[] = [];
    // Peers exchange their counts once a second.
    for (let attempt = 0; attempt < 5; attempt++) {
      const { instances } = await this.deployment.overview();
      wrong = instances
        .filter(({ name, calls }) => (calls ?? 0) !== countAt(name))
        .map(
          ({ name, calls }) =>
            `the overview counts ${calls} calls at ${name}, which has ${countAt(name)}`,
        );
      if (wrong.length === 0) return;
      await this.pass(1_000);
    }
    this.violations.push(...wrong);
  }

  // --- parties and addresses

  /** @param neighbour a phone whose IP address the new one shares */
  phone(neighbour?: Party): Party {
    const number = this.#phones.length + 1;
    const address = neighbour && `${neighbour.host}:${sharedPortMin + number}`;
    const phone = this.deployment.createPhone(`phone${number}`, address);
    this.#phones.push(phone);
    this.attach(phone);
    return phone;
  }

  /** Returns a sender of incoming requests: the next gateway of the trunk, or else a new phone. */
  caller(): Party {
    return this.plan.trunk === undefined
      ? this.phone()
      : this.deployment.gateways[this.#turn++ % 2]!;
  }

  /** Returns the address of a new user of the cluster's domain. */
  inside(user: User = {}, name?: string): Target {
    return this.addressOf(this.#newUser(user, name));
  }

  addressOf(user: string): Target {
    const { prefixes, headers } = this.plan;
    const hasPrefix = prefixes !== undefined && user.startsWith(userPrefix);
    return {
      user,
      uri: `sip:${user}@${domain}`,
      headers: hasPrefix ? [] : headerLines(headers.initial),
    };
  }

  /**
   * Returns a server and the address of a new user whom it can reach outside the cluster: at the carrier, or, because
   * no peer can open a WebSocket, at a phone that has registered there.
   */
  async outside(user: User = {}): Promise<[from: Party, target: Target]> {
    const { transport, trunk } = this.plan;
    if (transport === 'WS') {
      const binding = await this.register(user);
      return [binding.registrar, binding];
    }
    const live = this.servers.filter((server) => !this.journal.deadServers.has(server));
    const from = live[this.#turn++ % live.length]!;
    const name = this.#newUser(user);
    const uri = `sip:${name}@${carrierDomain}`;
    if (trunk === undefined)
      return [from, { user: name, uri: `${uri};transport=${transport.toLowerCase()}` }];
    if (this.plan.hasRoutes && name.startsWith(userPrefix) && this.#turn % 3 > 0)
      return [from, { user: name, uri: `sip:${name}@${domain}` }];
    // The two ways to name a trunk take turns.
    if (from.proxy === undefined || this.#turn % 2 === 0)
      return [from, { user: name, uri: `sip:${name}@${trunk}.trunk.invalid` }];
    return [from, { user: name, uri, headers: [`Route: <sip:${from.proxy};lr;trunk=${trunk}>`] }];
  }

  // --- SIP

  dial(from: Party, target: Target, challenge?: TextMessage): PlacedCall {
    const call = from.agent.call(this.#dialled(from, target), challenge, target);
    this.#calls.push(call);
    return { from, target, call };
  }

  /** Places incoming calls to new users. */
  dialIn(count: number, user?: User): PlacedCall[] {
    return Array.from({ length: count }, () => this.dial(this.caller(), this.inside(user)));
  }

  /** Places outgoing calls to new users. */
  async dialOut(count: number, user?: User): Promise<PlacedCall[]> {
    const routes: [Party, Target][] = [];
    while (routes.length < count) routes.push(await this.outside(user));
    return routes.map((route) => this.dial(...route));
  }

  /** Waits until the calls are answered and acknowledged, and ends the scenario if one of them fails. */
  async establish(placed: readonly PlacedCall[]): Promise<Conversation[]> {
    await this.until('the calls have a final response', () => placed.every((it) => it.call.status));
    const conversations = placed.map((one): Conversation => {
      const { callId, status, dialogs } = one.call;
      if (status !== 200) throw new Error(`the call ${callId} got ${status} instead of 200`);
      const isCallee = (dialog: Dialog): boolean => dialog.callId === callId && dialog.wasAnswered;
      const to = this.parties.find(({ agent }) => agent.received.some(isCallee))!;
      return {
        ...one,
        to,
        caller: [...dialogs.values()][0]!,
        callee: to.agent.received.find(isCallee)!,
      };
    });
    const isAcknowledged = ({ callee }: Conversation): boolean => callee.state === 'established';
    await this.until('the callees have their ACKs', () => conversations.every(isAcknowledged));
    return conversations;
  }

  /** Hangs up, by default at the two ends in turn, and waits until the other ends know it. */
  async hangUp(conversations: readonly Conversation[], side?: 'caller' | 'callee'): Promise<void> {
    conversations.forEach((one, at) => one[side ?? (at % 2 === 0 ? 'caller' : 'callee')].hangUp());
    const isOver = ({ caller, callee }: Conversation): boolean =>
      caller.state === 'ended' && callee.state === 'ended';
    await this.until('both ends have left the calls', () => conversations.every(isOver));
  }

  /** Sends a request outside a dialog. */
  send(from: Party, method: string, target: Target): Pending {
    const pending: Pending = {};
    from.agent.send(method, this.#dialled(from, target), target, finalOf(pending));
    return pending;
  }

  sendInDialog(
    dialog: Dialog,
    method: string,
    headers: readonly string[] = [],
    body?: string,
  ): Pending {
    const pending: Pending = {};
    dialog.send(method, headers, finalOf(pending), body);
    return pending;
  }

  /** @param point `DESTINATION/KEY/VALUE`, or `none` to withdraw the point */
  setResumePoint(dialog: Dialog, point: string): Pending {
    const headers = ['Event: sailring', `X-Sailring-Resume: ${point}`];
    return this.sendInDialog(dialog, 'NOTIFY', headers);
  }

  /** Registers a new phone for a new user. */
  async register(user: User = {}): Promise<Binding> {
    const phone = this.phone();
    const address = this.inside(user);
    await this.finish('a REGISTER', [this.sendRegister(phone, address)], 200);
    return this.bindingOf(phone, address);
  }

  sendRegister(phone: Party, address: Target): Pending {
    // The Request-URI of a REGISTER has no number that could select the pool.
    const headers = headerLines(this.plan.headers.initial);
    return this.send(phone, 'REGISTER', {
      ...address,
      headers,
      uri: `sip:${domain}`,
      to: address.uri,
    });
  }

  /** Returns the binding that a phone's latest REGISTER has created. That request must have been accepted. */
  bindingOf(phone: Party, address: Target): Binding {
    const { copies, replies, final } = this.journal.exchanges.findLast(
      ({ sent, method }) => sent?.party === phone && method === 'REGISTER',
    )!;
    const tag = final!.message.tag('to');
    const registrar = replies.find(({ message }) => message.tag('to') === tag)!.party;
    const { message } = copies.findLast(({ party }) => party === registrar)!;
    const headers = message.all('path').map((path) => `Route: ${path}`);
    const uri = uriOf(message.first('contact'));
    return { user: address.user, uri, to: address.uri, headers, phone, registrar };
  }

  // --- HTTP

  browser(cookies = new Map<string, string>()): Browser {
    const visit: Browser['visit'] = async (below, query = '') => {
      const path = `${below}/${++this.#pageCount}${query}`;
      const cookie = cookies.size === 0 ? {} : { Cookie: [...cookies.values()].join('; ') };
      const { webPrefix } = this.plan;
      const body = webPrefix === '' ? '' : JSON.stringify({ prompt: path });
      const length = body === '' ? {} : { 'Content-Length': String(body.length) };
      const page = await this.deployment.fetch(
        webPrefix + path,
        { ...this.#webHeaders, ...cookie, ...length },
        body,
      );
      const valuesOf = (wanted: string): string[] =>
        page.headers.flatMap(([name, value]) => (name.toLowerCase() === wanted ? value : []));
      for (const line of valuesOf('set-cookie'))
        cookies.set(line.split('=')[0]!, line.split(';')[0]!);
      this.journal.pages.set(path, page);
      this.expect(page.status === 200, `${path} got ${page.status} instead of 200`);
      return valuesOf('x-instance')[0];
    };
    return { visit };
  }

  joinRoom(room: number): Member {
    const member = this.deployment.joinRoom(room, this.#webHeaders);
    this.#members.push(member);
    return member;
  }

  // --- operations and faults

  async drain(server: Party): Promise<void> {
    if (this.plan.instances === 'embedded') this.journal.replaced.add(server);
    await this.deployment.drain(server.name);
  }

  /** Kills a peer and its instance. */
  killPeer(peer: string, death: Death = 'process'): void {
    this.journal.deadPeers.set(peer, this.deployment.nowMs);
    this.deployment.killPeer(peer, death);
    for (const server of this.deployment.servers.filter((it) => it.peer === peer)) {
      if (this.plan.instances === 'embedded') this.#noteDeath(server);
      else this.killServer(server, death);
    }
  }

  killServer(server: Party, death: Death = 'process'): void {
    this.#noteDeath(server);
    this.deployment.killServer(server.name, death);
  }

  killEngine(engine: SimulatedEngine): void {
    this.journal.deadEngines.set(engine.name, this.deployment.nowMs);
    engine.crash();
  }

  /** Makes a server serve nothing for a while, and then its backlog. The journal still records when requests arrive. */
  freeze(server: Party, durationMs: number): void {
    const untilMs = this.deployment.nowMs + durationMs;
    const weigh = (_: TextMessage, waitMs: number): number =>
      Math.max(0, untilMs - this.deployment.nowMs - waitMs);
    server.agent.capacity = { serviceMs: 1, queuedMax: Infinity, weigh };
    for (const set of [this.journal.frozen, this.journal.unhealthy]) set.add(server);
  }

  /** Ends the calls and connections that a scenario has left open. */
  tidyUp(): void {
    for (const member of this.#members.splice(0)) member.leave();
    for (const call of this.#calls.splice(0)) {
      if (call.status === undefined) call.cancel();
      for (const dialog of call.dialogs.values()) dialog.hangUp();
    }
  }

  get parties(): Party[] {
    return [...this.deployment.servers, ...this.deployment.gateways, ...this.#phones];
  }

  get #webHeaders(): Record<string, string> {
    return { ...this.plan.headers.web, ...this.plan.headers.initial };
  }

  #noteDeath(server: Party): void {
    const { deadServers, replaced, unhealthy } = this.journal;
    for (const set of [deadServers, replaced, unhealthy]) set.add(server);
  }

  #dialled({ role }: Party, { uri }: Target): string {
    return this.plan.hasAccount && role === 'gateway' ? withUser(uri, national) : uri;
  }

  /** Where numbers matter, two of three users have a number in place of a name. */
  #newName(): string {
    const { hasAccount, prefixes } = this.plan;
    const serial = this.#users.size + 1;
    const isNumber = (hasAccount || prefixes !== undefined) && serial % 3 !== 0;
    return isNumber ? `${userPrefix}${1_000 + serial}` : `user${serial}`;
  }

  #newUser(user: User, name = this.#newName()): string {
    this.#users.set(name, user);
    return name;
  }

  /** Records the traffic of a party, and makes it act as its users do. */
  attach(party: Party): void {
    const { agent, role } = party;
    const { journal, deployment } = this;
    const userOf = (request: TextMessage): User | undefined =>
      this.#users.get(e164(userIn(request, 'to')));
    const rejectionOf = (request: TextMessage): number | undefined =>
      request.tag('to') === undefined
        ? this.rejections.map((reject) => reject(party, request)).find(Boolean)
        : undefined;
    const { login } = this.plan;
    if (login && role === 'gateway') Object.assign(agent, { login, user: login.user });
    if (this.plan.hasAccount && role !== 'phone')
      agent.user = role === 'server' ? callerNumbers.server : national(callerNumbers.gateway);
    agent.transactions.headers = headerLines(
      this.plan.headers[role === 'server' ? 'servers' : 'outside'],
    );
    agent.transactions.onSend = (bytes) =>
      journal.sent({
        party,
        message: new TextMessage(bytes),
        atMs: deployment.nowMs,
        isLost: false,
      });
    agent.admits = (message: TextMessage, transport: SipTransport) => {
      const isLost = transport === 'UDP' && this.losses.some((loses) => loses(party, message));
      journal.received({ party, message, atMs: deployment.nowMs, isLost });
      return !isLost;
    };
    agent.behaviour = (_callId, request) => {
      if (request.method !== 'INVITE') return {};
      const rejection = rejectionOf(request);
      if (rejection !== undefined) return { rejection };
      if (this.stalls.some((stalls) => stalls(party))) journal.stalled.add(party);
      if (journal.stalled.has(party)) return { delayMs: 600_000 };
      return userOf(request)?.behaviour?.(request, party) ?? { ringMs: 50 };
    };
    agent.reply = (request) => {
      const status = rejectionOf(request);
      if (status !== undefined) return { status };
      if (request.method !== 'REGISTER') return userOf(request)?.reply ?? {};
      const rejection = userOf(request)?.guard?.(request);
      if (rejection?.status !== undefined) return rejection;
      return { headers: [`Contact: ${request.first('contact')};expires=3600`] };
    };
  }
}

function finalOf(pending: Pending): (status: number) => void {
  return (status) => {
    if (status >= 200) pending.status ??= status;
  };
}
