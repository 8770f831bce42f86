import assert from 'node:assert/strict';
import { parseRequestHead } from '../../../src/protocol/http/index.ts';
import type { HostedModule } from '../../../src/testing/module-host.ts';
import type { Page, Visit } from '../../../src/testing/web-entry.ts';
import type { Party } from '../../scenarios/rig/deployment.ts';
import { userIn } from '../../scenarios/rig/numbers.ts';
import { headerLines } from '../../scenarios/rig/plan.ts';
import type { Rig, Target } from '../../scenarios/rig/rig.ts';
import type { Site } from '../../sim/site/site.ts';
import type { Call, Dialog } from '../../sim/site/strict-agent.ts';
import { keysWithGuests } from '../guests.ts';
import { Dice, type History } from '../history.ts';
import type { AlarmPlan, Order } from './ledger.ts';
import { handshake, Subscriber } from './subscriber.ts';

/** A request or call, as its client has seen it. */
export interface Operation extends Order {
  readonly fromMs: number;
  /** The time of the final response. */
  toMs: number;
  /** The final status, or 0 if the connection broke. */
  status?: number | undefined;
  /** The peer at which a web request has entered. */
  ingress?: string;
  body?: string;
}

export interface CallOperation extends Operation {
  readonly call: Call;
  /** The time until the callee answers, or Infinity. */
  readonly ringMs: number;
  /** Returns the dialogs of the called phone. */
  readonly calleeLegs: () => Dialog[];
  /** The time at which a party first tried to end the call. */
  endedMs: number;
  /** Makes one party cancel or hang up. */
  readonly end: () => void;
}

const appendsPerSecond = 16;
const callsPerSecond = 2;
/** The number of routing keys that are in use from the start. */
const earlyKeyCount = 6;
/** A further routing key comes into use at this interval. */
const newKeyMs = 1_500;

/** Plays the appends and calls of a seed. All choices are made before the first fault. */
export class LedgerWorkload {
  readonly appends: Operation[] = [];
  readonly reads: Operation[] = [];
  readonly calls: CallOperation[] = [];
  readonly subscribers: Subscriber[] = [];
  readonly #rig: Rig;
  readonly #site: Site;
  readonly #history: History;
  readonly #dice: Dice;
  readonly #callers: Party[];
  /** The cookies of each visitor, by the name of its list. */
  readonly #jars = new Map<string, Map<string, string>>();
  #port = 1_024;

  constructor(rig: Rig, site: Site, history: History) {
    this.#rig = rig;
    this.#site = site;
    this.#history = history;
    this.#dice = new Dice(history.seed, 'workload');
    this.#callers = Array.from({ length: 7 }, () => rig.caller());
  }

  /** Schedules all appends and calls. */
  async start(): Promise<void> {
    const { busyMs, module } = this.#history;
    const sipMs = module?.sipUntilMs ?? busyMs;
    for (let count = 0; count < (appendsPerSecond * busyMs) / 1_000; count++)
      this.#planAppend(`a${count}`, this.#dice.next() * busyMs, sipMs);
    for (let count = 0; count < (callsPerSecond * sipMs) / 1_000; count++)
      await this.#planCall(`c${count}`, this.#dice.next() * sipMs, sipMs === busyMs);
    if (module?.hasVisitors === true) this.#planVisitors();
    if (module?.worker === undefined) return;
    // A WebSocket holds its routing key, so most lists have none.
    for (const key of [this.#earlyKey(0), this.#earlyKey(1), `late3x${this.#history.seed}`])
      this.#subscribe(key);
  }

  /** Reads each list through each peer that the sprayer uses. */
  readAll(): void {
    for (const key of new Set(this.appends.map((it) => it.key)))
      for (const peer of this.#listening) {
        const read = this.#begin({
          id: `r${this.reads.length}`,
          key,
          action: 'read',
          beforeMs: 0,
          afterMs: 0,
        });
        this.reads.push(read);
        this.#fetch(read, peer);
      }
  }

  get #nowMs(): number {
    return this.#site.cluster.clock.nowMs;
  }

  /** A client whose connection is refused tries the next peer. */
  get #listening(): string[] {
    const { reached, cluster } = this.#site;
    return reached.filter((name) => cluster.peer(name).isListening());
  }

  #after(delayMs: number, action: () => void): void {
    this.#site.cluster.clock.after(delayMs, action);
  }

  #earlyKey(at: number): string {
    const { seed, module } = this.#history;
    return (module?.hasGuests === true ? keysWithGuests[at] : undefined) ?? `early${at}x${seed}`;
  }

  #anyKey(atMs: number): string {
    const dice = this.#dice;
    if (dice.chance(0.65)) return this.#earlyKey(dice.between(0, earlyKeyCount));
    const newest = Math.floor(atMs / newKeyMs);
    return `late${dice.chance(0.6) ? newest : dice.between(0, newest)}x${this.#history.seed}`;
  }

  #anyWaitMs(): number {
    const dice = this.#dice;
    if (dice.chance(0.4)) return 0;
    return dice.chance(0.05) ? 2_000 : dice.between(1, 400);
  }

  #begin(order: Order): Operation {
    return { ...order, fromMs: this.#nowMs, toMs: Infinity };
  }

  #finish(operation: Operation, status: number | undefined): void {
    if (operation.status === undefined) Object.assign(operation, { status, toMs: this.#nowMs });
  }

  #targetOf(order: Order): Target {
    const { headers = [], ...address } = this.#rig.addressOf(order.key);
    return { ...address, headers: [...headers, `X-Order: ${JSON.stringify(order)}`] };
  }

  #subscribe(key: string): void {
    const { cluster } = this.#site;
    const order: Order = {
      id: `s${this.subscribers.length}`,
      key,
      action: 'subscribe',
      beforeMs: 0,
      afterMs: 0,
    };
    const dice = new Dice(this.#history.seed, 'further');
    const subscriber = new Subscriber(key, cluster.clock, () => [
      cluster.peer(dice.pick(this.#listening)),
      this.#visitOf(order, handshake),
    ]);
    this.subscribers.push(subscriber);
    subscriber.connect();
  }

  #anyAlarm(id: string, atMs: number): AlarmPlan {
    const dice = this.#dice;
    const { busyMs, faults } = this.#history;
    // A repetition has a time of the wall clock, so it would wait for minutes after that clock is set back.
    const mayFail = faults.every(({ aheadMs = 0 }) => aheadMs <= 0);
    // Half of the alarms that are set before a fault are due around its start.
    const fault = faults.find((it) => it.atMs > atMs);
    const dueMs =
      fault && dice.chance(0.5)
        ? fault.atMs + dice.between(-200, 50)
        : atMs + dice.between(0, 6_000);
    return {
      id: `${id}-alarm`,
      dueMs: Math.round(this.#nowMs + Math.min(dueMs, busyMs)),
      beforeMs: this.#anyWaitMs(),
      failures: mayFail && dice.chance(0.15) ? 1 : 0,
    };
  }

  #anyAppend(id: string, key: string): Order {
    return { id, key, action: 'append', beforeMs: this.#anyWaitMs(), afterMs: this.#anyWaitMs() };
  }

  #planAppend(id: string, atMs: number, sipMs: number): void {
    const dice = this.#dice;
    const { worker } = this.#history.module!;
    const order: Order = {
      ...this.#anyAppend(id, this.#anyKey(atMs)),
      ...(worker && dice.chance(0.15) && { via: this.#anyKey(atMs) }),
      ...(worker?.hasAlarms && dice.chance(0.2) && { sets: this.#anyAlarm(id, atMs) }),
    };
    this.#schedule(order, atMs, sipMs);
    if (order.sets === undefined || !dice.chance(0.2)) return;
    const deletion = { ...this.#anyAppend(`${id}-delete`, order.key), deletes: order.sets };
    this.#schedule(deletion, (atMs + order.sets.dueMs - this.#nowMs) / 2, sipMs);
  }

  #planVisitors(): void {
    const dice = new Dice(this.#history.seed, 'further');
    for (const digit of ['1', '2']) {
      const key = `visitor${digit}`;
      this.#jars.set(key, new Map([['SAILRING', digit.repeat(32)]]));
      for (let atMs = 0; atMs < this.#history.busyMs; atMs += dice.between(200, 1_800)) {
        const order: Order = {
          id: `${key}-${atMs}`,
          key,
          action: 'append',
          beforeMs: 0,
          afterMs: 0,
        };
        const position = dice.next();
        this.#after(atMs, () => {
          const [append, peers] = [this.#begin(order), this.#listening];
          this.appends.push(append);
          this.#fetch(append, peers[Math.floor(position * peers.length)]!);
        });
      }
    }
  }

  #schedule(order: Order, atMs: number, sipMs: number): void {
    const dice = this.#dice;
    const [isSip, { agent }, position] = [
      dice.chance(0.3) && atMs < sipMs,
      dice.pick(this.#callers),
      dice.next(),
    ];
    this.#after(atMs, () => {
      const append = this.#begin(order);
      const [target, peers] = [this.#targetOf(order), this.#listening];
      this.appends.push(append);
      if (!isSip) return this.#fetch(append, peers[Math.floor(position * peers.length)]!);
      agent.send('MESSAGE', target.uri, target, (status) => {
        if (status >= 200) this.#finish(append, status);
      });
    });
  }

  #visitOf(order: Order, headers: readonly string[] = []): Omit<Visit, 'answered'> {
    const { id, key, via, action } = order;
    const jar = this.#jars.get(key);
    // A visitor gives the name of a room as its session ID, which must not open that room.
    const query = jar ? `jsessionid=${this.#earlyKey(0)}` : `room=${via ?? key}`;
    const cookies = jar ? [`Cookie: ${[...jar].map((it) => it.join('=')).join('; ')}`] : [];
    const start = `${action === 'append' ? 'POST' : 'GET'} /${id}?${query} HTTP/1.1`;
    const lines = [
      start,
      'Host: a',
      ...headerLines(this.#rig.plan.headers.initial),
      `X-Order: ${JSON.stringify(order)}`,
      ...cookies,
      ...headers,
      '',
      '',
    ];
    const parsed = parseRequestHead(Buffer.from(lines.join('\r\n')));
    assert.equal(parsed.kind, 'head');
    const remote = {
      address: this.#rig.deployment.browserHost,
      port: this.#port++,
      isTls: false,
      isTrusted: false,
    };
    return { request: parsed.head, body: Buffer.alloc(0), remote };
  }

  #fetch(operation: Operation, ingress: string): void {
    const visit = this.#visitOf(operation);
    const answered = (page: Page | undefined): void => {
      operation.body = String(page?.body ?? '');
      for (const [field, text] of page?.headers ?? []) {
        const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(text) ?? [];
        if (field === 'Set-Cookie') this.#jars.get(operation.key)?.set(name, value);
      }
      this.#finish(operation, page?.status ?? 0);
    };
    const peer = this.#site.cluster.peer(ingress);
    const { web } = peer.application as HostedModule;
    operation.ingress = ingress;
    peer.run(() => web.enter({ ...visit, answered }));
  }

  async #planCall(id: string, atMs: number, mayLast: boolean): Promise<void> {
    const [rig, dice] = [this.#rig, this.#dice];
    const ringMs = dice.pick([0, 0, dice.between(1, 500), dice.between(500, 3_000), Infinity]);
    const [, { uri, user }] = await rig.outside({
      behaviour: () => (ringMs < Infinity ? { ringMs } : {}),
    });
    const order: Order = {
      id,
      key: dice.chance(0.5) ? this.#anyKey(atMs) : `${id}x${this.#history.seed}`,
      action: dice.pick(['bridge', 'transfer'] as const),
      beforeMs: this.#anyWaitMs(),
      afterMs: 0,
      callee: uri,
    };
    const lasts = mayLast && ringMs < Infinity && dice.chance(0.4);
    const forMs = order.beforeMs + (ringMs < Infinity ? ringMs : 0) + dice.between(1_000, 6_000);
    const [from, isEndedByCallee] = [dice.pick(this.#callers), dice.chance(0.5)];
    const calleeLegs = (): Dialog[] =>
      rig.deployment.gateways
        .flatMap(({ agent }) => agent.received)
        .filter(({ invite }) => userIn(invite!.message, 'to') === user);
    this.#after(atMs, () => {
      const { call } = rig.dial(from, this.#targetOf(order));
      const end = (): void => {
        if (operation.endedMs < Infinity) return;
        operation.endedMs = this.#nowMs;
        const callee = calleeLegs().findLast(({ state }) => state === 'established');
        if (isEndedByCallee && callee && call.status === 200) return callee.hangUp();
        call.cancel();
        for (const dialog of call.dialogs.values()) dialog.hangUp();
      };
      const operation: CallOperation = {
        ...this.#begin(order),
        call,
        ringMs,
        calleeLegs,
        endedMs: Infinity,
        end,
      };
      call.onFinal = () => this.#finish(operation, call.status);
      this.calls.push(operation);
      if (!lasts) this.#after(forMs, end);
    });
  }
}
