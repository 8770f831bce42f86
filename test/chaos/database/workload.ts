import type { Party } from '../../scenarios/rig/deployment.ts';
import { userIn } from '../../scenarios/rig/numbers.ts';
import { headerLines } from '../../scenarios/rig/plan.ts';
import type { Rig, Target } from '../../scenarios/rig/rig.ts';
import type { Site } from '../../sim/site/site.ts';
import { StrictAgent, type Call, type Dialog } from '../../sim/site/strict-agent.ts';
import { keysWithGuests } from '../guests.ts';
import { afterLull, Dice, type History } from '../history.ts';
import type { Order } from './accounts.ts';
import type { Journal } from './journal.ts';
import { Visitor } from './visitor.ts';
import { WebClient, type Jar } from './web-client.ts';

/** An HTTP request or a MESSAGE, as its client has seen it. */
export interface Request extends Order {
  /** The final status, or 0 if there was no connection. */
  status?: number;
  toMs?: number;
  /** Whether it was sent after the cluster had recovered from its last fault. */
  readonly isLate: boolean;
}

export interface PlacedCall extends Order {
  readonly call: Call;
  /** Returns the dialogs of the called phone. */
  readonly calleeLegs: () => Dialog[];
  /** The time at which a party first tried to end the call. */
  endedMs: number;
  /** Makes one party cancel or hang up. */
  readonly end: () => void;
}

type Plan = Omit<Order, 'fromMs'>;

const requestsPerSecond = 14;
const callsPerSecond = 2;
const busyKeyCount = 5;
const quietKeyCount = 12;
const visitorCount = 3;
const stepsPerVisitor = 16;
const requestActions = [
  'read',
  'read',
  'read',
  'write',
  'write',
  'halves',
  'sync',
  'free',
] as const;
const callActions = ['accept', 'accept', 'bridge', 'transfer', 'free'] as const;

/** Plays the requests and calls of a seed. All choices are made before the first fault. */
export class AccountWorkload {
  readonly requests: Request[] = [];
  readonly calls: PlacedCall[] = [];
  readonly visitors: Visitor[] = [];
  readonly keys: readonly string[];
  readonly #rig: Rig;
  readonly #site: Site;
  readonly #history: History;
  readonly #journal: Journal;
  readonly #web: WebClient;
  readonly #dice: Dice;
  /** Separate dice leave the other choices of a seed as they are. */
  readonly #callbackDice: Dice;
  readonly #callers: Party[];
  #hasRecovered = false;

  constructor(rig: Rig, site: Site, history: History, journal: Journal) {
    this.#rig = rig;
    this.#site = site;
    this.#history = history;
    this.#journal = journal;
    this.#web = new WebClient(site, journal, headerLines(rig.plan.headers.initial));
    this.#dice = new Dice(history.seed, 'workload');
    this.#callbackDice = new Dice(history.seed, 'callbacks');
    this.#callers = Array.from({ length: 7 }, () => rig.caller());
    const length = busyKeyCount + quietKeyCount;
    // The first pair is busy, and the second one has a busy and a quiet routing key.
    const colliding = history.database!.hasGuests === true ? keysWithGuests : [];
    const offset = busyKeyCount + 1 - colliding.length;
    this.keys = Array.from(
      { length },
      (_, at) => colliding[at - offset] ?? `account${at}x${history.seed}`,
    );
  }

  async start(): Promise<void> {
    const { busyMs, lull, database } = this.#history;
    for (let count = 0; count < (requestsPerSecond * busyMs) / 1_000; count++)
      this.#planRequest(`a${count}`, this.#anyTimeMs());
    for (let count = 0; count < (callsPerSecond * busyMs) / 1_000; count++)
      await this.#planCall(`c${count}`, this.#anyTimeMs());
    if (database!.hasLogins === true)
      for (let count = 0; count < visitorCount; count++) this.#planVisitor(`visitor${count}`);
    if (lull !== undefined) this.#after(lull.atMs + 1_000, () => this.#web.closeSockets());
  }

  /** Ends the calls and WebSockets that are still open. */
  finish(): void {
    for (const { call, calleeLegs, end } of this.calls) {
      end();
      // A strict user agent would otherwise accept probes in a dialog that it has ended.
      for (const { callId, state } of [...call.dialogs.values(), ...calleeLegs()])
        for (const { agent } of state === 'ended' ? this.#rig.parties : [])
          if (agent instanceof StrictAgent) agent.forget(callId);
    }
    this.#web.closeSockets();
  }

  /** Sends a request for each routing key and each cookie. The peers take turns. */
  visitAll(action: 'read' | 'write'): void {
    this.#hasRecovered = true;
    for (const visitor of this.visitors) void visitor.lookBack();
    for (const key of this.keys) {
      const { length } = this.requests;
      const request = this.#begin({ id: `z${length}`, key, action, waitMs: 0 });
      this.#fetch(request, length);
    }
  }

  #after(delayMs: number, action: () => void): void {
    this.#site.cluster.clock.after(delayMs, action);
  }

  /** A quarter of the times are just before the start of a fault, because most races last for only one round trip. */
  #anyTimeMs(): number {
    const { busyMs, lull, faults, database } = this.#history;
    const dice = this.#dice;
    const [atMs, leadMs] = [dice.next() * busyMs, dice.next() * (10 + 6 * database!.delayMs)];
    const [isAimed, fault] = [dice.chance(0.25), dice.pick(faults)];
    return isAimed && faults.length > 0 ? fault.atMs - leadMs : afterLull(atMs, lull);
  }

  #anyKey(): string {
    const dice = this.#dice;
    return this.keys[dice.between(0, dice.chance(0.6) ? busyKeyCount : this.keys.length)]!;
  }

  #anyWaitMs(): number {
    const dice = this.#dice;
    if (dice.chance(0.5)) return 0;
    return dice.chance(0.1) ? 2_500 : dice.between(1, 400);
  }

  #anyCallback(): Pick<Order, 'callbackMs'> {
    const dice = this.#callbackDice;
    return dice.chance(0.5) ? { callbackMs: dice.pick([1, 1, 20, 300]) } : {};
  }

  /** Returns the time from one moment to a later one of the workload. */
  #anyDelayMs(atMs: number): number {
    const delayMs = this.#anyTimeMs() - atMs;
    return Math.round(delayMs > 0 ? delayMs : this.#dice.between(0, 4_000));
  }

  #begin(plan: Plan): Request {
    const request = { ...plan, fromMs: this.#journal.nowMs, isLate: this.#hasRecovered };
    this.requests.push(request);
    return request;
  }

  #end(request: Request, status: number): void {
    request.status ??= status;
    request.toMs ??= this.#journal.nowMs;
    this.#journal.note(request.key, `${request.id} (${request.action}) gets ${status}`);
  }

  #peerAt(position: number): string | undefined {
    const { peers } = this.#web;
    return peers[position % peers.length];
  }

  #fetch(request: Request, position: number): void {
    const peer = this.#peerAt(position);
    if (peer === undefined) this.#end(request, 0);
    else this.#web.fetch(request, peer, (status) => this.#end(request, status));
  }

  #targetOf(order: Order): Target {
    const { headers = [], ...address } = this.#rig.addressOf(order.key);
    return { ...address, headers: [...headers, `X-Order: ${JSON.stringify(order)}`] };
  }

  async #browse(plan: Omit<Plan, 'id' | 'waitMs'>, jar: Jar): Promise<string | undefined> {
    const { length } = this.requests;
    const request = this.#begin({ ...plan, id: `v${length}`, waitMs: 0 });
    const peer = this.#peerAt(length);
    const page = peer === undefined ? undefined : await this.#web.browse(request, peer, jar);
    this.#end(request, page?.status ?? 0);
    return page?.status === 200 ? page.body.toString() : undefined;
  }

  #planVisitor(key: string): void {
    const visitor = new Visitor(key, (plan, jar) => this.#browse(plan, jar));
    this.visitors.push(visitor);
    for (let count = 0; count < stepsPerVisitor; count++) {
      const wantsLogout = this.#dice.chance(0.7);
      this.#after(this.#anyTimeMs(), () => void visitor.step(wantsLogout));
    }
  }

  #planRequest(id: string, atMs: number): void {
    const dice = this.#dice;
    const channel = dice.pick(['http', 'http', 'http', 'sip', 'socket'] as const);
    const isSpecial = channel === 'http' && dice.chance(0.2);
    const plan: Plan = {
      id,
      key: this.#anyKey(),
      action: isSpecial ? dice.pick(['relay', 'relay', 'stream']) : dice.pick(requestActions),
      waitMs: this.#anyWaitMs(),
      target: this.#anyKey(),
      ...(dice.chance(0.2) && { alarmMs: this.#anyDelayMs(atMs) }),
    };
    if (plan.action !== 'read') Object.assign(plan, this.#anyCallback());
    const [{ agent }, position] = [dice.pick(this.#callers), dice.between(0, 60)];
    this.#after(atMs, () => {
      if (channel === 'http') return this.#fetch(this.#begin(plan), position);
      if (channel === 'socket') {
        const peer = this.#peerAt(position);
        return void (peer && this.#web.send({ ...plan, fromMs: this.#journal.nowMs }, peer));
      }
      const request = this.#begin(plan);
      const target = this.#targetOf(request);
      agent.send('MESSAGE', target.uri, target, (status, response) => {
        this.#journal.receive(response?.all('x-report').join() ?? '');
        if (status >= 200) this.#end(request, status);
      });
    });
  }

  async #planCall(id: string, atMs: number): Promise<void> {
    const [rig, dice, journal] = [this.#rig, this.#dice, this.#journal];
    const ringMs = dice.pick([0, dice.between(1, 1_500)]);
    const [, { uri, user }] = await rig.outside({
      behaviour: (invite) => {
        journal.receive(invite.all('x-report').join());
        return { ringMs };
      },
    });
    const plan: Plan = {
      id,
      key: this.#anyKey(),
      action: dice.pick(callActions),
      waitMs: dice.chance(0.7) ? 0 : this.#anyWaitMs(),
      target: uri,
      ...(dice.chance(0.2) && { alarmMs: this.#anyDelayMs(atMs) }),
      ...this.#anyCallback(),
    };
    const forMs = dice.chance(0.15) ? undefined : this.#anyDelayMs(atMs);
    const [from, isEndedByCallee] = [dice.pick(this.#callers), dice.chance(0.5)];
    const calleeLegs = (): Dialog[] =>
      rig.deployment.gateways
        .flatMap(({ agent }) => agent.received)
        .filter(({ invite }) => userIn(invite!.message, 'to') === user);
    this.#after(atMs, () => {
      const order = { ...plan, fromMs: journal.nowMs };
      const { call } = rig.dial(from, this.#targetOf(order));
      const end = (): void => {
        const callee = calleeLegs().findLast(({ state }) => state === 'established');
        const isFirst = placed.endedMs === Infinity;
        if (isFirst) {
          placed.endedMs = journal.nowMs;
          journal.note(plan.key, `${id} (${call.callId}) is hung up`);
        }
        if (isFirst && isEndedByCallee && callee) return callee.hangUp();
        call.cancel();
        for (const dialog of [...call.dialogs.values(), ...(isFirst ? [] : calleeLegs())])
          if (dialog.state === 'established') dialog.hangUp();
      };
      const placed: PlacedCall = { ...order, call, calleeLegs, endedMs: Infinity, end };
      call.onFinal = () => {
        journal.note(plan.key, `${id} (${plan.action}, ${call.callId}) gets ${call.status}`);
        // A 2xx may cross the CANCEL.
        if (placed.endedMs < Infinity) end();
      };
      this.calls.push(placed);
      if (forMs !== undefined) this.#after(forMs, end);
    });
  }
}
