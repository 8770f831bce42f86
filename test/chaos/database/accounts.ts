import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ApplicationContext,
  CreateApplication,
  Dialog,
  EmbeddedApplication,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  EmbeddedSipRequest,
  Session,
} from '../../../src/sessions/module/interface.ts';
import type { Journal, Report, Write } from './journal.ts';

/*
 * A module that keeps a list for each routing key. Nothing in it is idempotent: each run of a handler appends an entry
 * of its own, so a second charge shows. All that it sends reports the state of the list.
 */

/** What a request asks the module to do. It travels as JSON in the header `X-Order`, or as a WebSocket message. */
export interface Order {
  readonly id: string;
  readonly key: string;
  /**
   * `halves` writes, awaits and writes again. `sync` reports its write after `session.sync()`, as an e-mail would.
   * `relay` writes, and has the session `target` write too. `free` uses no value. The last four actions have no routing
   * key, and concern the user in the session of a cookie.
   */
  readonly action:
    | 'read'
    | 'write'
    | 'halves'
    | 'sync'
    | 'relay'
    | 'free'
    | 'stream'
    | 'subscribe'
    | 'accept'
    | 'bridge'
    | 'transfer'
    | 'log-in'
    | 'log-out'
    | 'switch-user'
    | 'identify';
  /** The time at which the client began. */
  readonly fromMs: number;
  /** The time for which the handler awaits something, before it uses the session or between two of its steps. */
  readonly waitMs: number;
  /** The routing key of a relay, the URI of a callee, or the user of a login. */
  readonly target?: string;
  /** The time after which an alarm appends to the list, and hangs up if a call has set it. */
  readonly alarmMs?: number;
  /** The time after which the callback of a pooled client sends the report of a write. */
  readonly callbackMs?: number;
}

/** The name of an alarm is this plan as JSON. */
type AlarmPlan = readonly [setter: string, waitMs: number, dialog?: string];

export const listOf = (session: Session): string[] => (session.get('list') ?? []) as string[];

export const usesCookie = ({ action }: Order): boolean =>
  ['log-in', 'log-out', 'switch-user', 'identify'].includes(action);

const chunksPerStream = 6;

export function accounts(journal: Journal, hasResumed: boolean): CreateApplication {
  return (context): EmbeddedApplication => {
    const module = new Accounts(journal, context);
    return {
      // A probe finds the calls whose BYE a fault has swallowed.
      probeIntervalMs: 30_000,
      http: (request) => module.http(request),
      sip: (request) => module.sip(request),
      alarm: (session, name) => module.alarm(session, name),
      ended: (dialog) => module.ended(dialog),
      ...(hasResumed && { resumed: (session) => void listOf(session) }),
    };
  };
}

class Accounts {
  readonly #journal: Journal;
  readonly #context: ApplicationContext;
  /** Runs code in the asynchronous context in which the module has opened its pool. */
  readonly #inPool = AsyncLocalStorage.snapshot();

  constructor(journal: Journal, context: ApplicationContext) {
    this.#journal = journal;
    this.#context = context;
  }

  async http(request: EmbeddedHttpRequest): Promise<EmbeddedHttpResponse> {
    const { session } = request;
    const order = JSON.parse(request.header('x-order')!) as Order;
    if (usesCookie(order)) return { status: 200, body: serveVisitor(session, order) };
    this.#journal.receive(request.header('x-report') ?? '');
    if (order.action === 'stream') {
      const headers = [['Content-Type', 'text/event-stream']] as const;
      return { status: 200, headers, body: this.#stream(session, order) };
    }
    if (order.action === 'relay') return this.#relay(session, order);
    if (order.action !== 'subscribe')
      return { status: 200, body: await this.#serve(session, order, order.id) };
    return {
      status: 101,
      webSocket: (socket) =>
        socket.onMessage(async (message) => {
          const sent = JSON.parse(message as string) as Order;
          const report = await this.#serve(session, sent, sent.id);
          await this.#report(sent, () => {
            for (const each of new Set([socket, ...session.webSockets])) each.send(report);
          });
        }),
    };
  }

  async sip(request: EmbeddedSipRequest): Promise<void> {
    if (request.method === 'ACK') return;
    if (request.toTag !== undefined) {
      request.respond({ status: request.dialog ? 200 : 481 });
      return;
    }
    const order = JSON.parse(request.header('x-order')!) as Order;
    if (request.method === 'INVITE') return this.#call(request, order);
    const report = await this.#serve(request.session, order, this.#effectOfSip(order));
    request.respond({ status: 200, headers: report === '' ? [] : [['X-Report', report]] });
  }

  async alarm(session: Session, name: string): Promise<void> {
    const [cause, waitMs, dialog] = JSON.parse(name) as AlarmPlan;
    void session.dialogs.find(({ id }) => id === dialog)?.end();
    if (waitMs > 0) await sleep(waitMs);
    const key = this.#journal.alarmSetters.get(cause)!;
    this.#append(session, { key, kind: 'alarm', effect: `alarm of ${cause}`, cause });
  }

  ended({ id, callId, session }: Dialog): void {
    if (this.#journal.freeCalls.has(callId)) return;
    const { key = session.name!, start } = this.#journal.legs.get(id) ?? {};
    this.#journal.note(key, `${this.#context.instance} runs ended for ${id}`);
    this.#append(session, { key, kind: 'charge', effect: id, callId, cause: start });
  }

  /** A MESSAGE may run again at another primary, so each run is an effect of its own. */
  #effectOfSip({ id }: Order): string {
    return `${id} in run ${this.#journal.writes.length} at ${this.#context.instance}`;
  }

  /** Sends a report, from a callback if the order asks for that. */
  #report<Result>({ callbackMs }: Order, send: () => Result): Result | Promise<Result> {
    if (callbackMs === undefined) return send();
    return sleep(callbackMs).then(() => {
      this.#journal.callbackCount++;
      return this.#inPool(send);
    });
  }

  #append(session: Session, write: Omit<Write, 'entry' | 'atMs'>): string {
    const { writes } = this.#journal;
    const entry = `w${writes.length}`;
    const list = [...listOf(session), entry];
    session.set('list', list);
    writes.push({ ...write, entry, atMs: this.#journal.nowMs });
    const text = `writes ${entry} (${write.effect}) as number ${list.length}`;
    this.#journal.note(write.key, `${this.#context.instance} ${text}`);
    return entry;
  }

  #write(session: Session, order: Order, effect: string, dialog?: Dialog): string {
    const { key, alarmMs, waitMs } = order;
    const entry = this.#append(session, { key, kind: 'request', effect });
    if (alarmMs === undefined) return entry;
    const plan: AlarmPlan = dialog ? [entry, waitMs, dialog.id] : [entry, waitMs];
    session.setAlarm(JSON.stringify(plan), Date.now() + alarmMs);
    this.#journal.alarmSetters.set(entry, key);
    return entry;
  }

  async #serve(session: Session, order: Order, effect: string): Promise<string> {
    const { key, action, waitMs } = order;
    const cause = action === 'halves' ? this.#write(session, order, effect) : undefined;
    if (waitMs > 0) await sleep(waitMs);
    if (action === 'free') return '';
    if (action === 'halves')
      this.#append(session, { key, kind: 'request', effect: `second half of ${effect}`, cause });
    else if (action !== 'read') this.#write(session, order, effect);
    const report = reportOf(session, order);
    if (action !== 'sync') return report;
    await session.sync();
    this.#journal.receive(report);
    return report;
  }

  async #relay(session: Session, order: Order): Promise<EmbeddedHttpResponse> {
    this.#write(session, order, order.id);
    const inner: Order = { ...order, id: `${order.id}-inner`, key: order.target!, action: 'write' };
    const headers = { 'x-order': JSON.stringify(inner), 'x-report': reportOf(session, order) };
    const response = await this.#report(order, () =>
      this.#context.fetch(inner.key, '/', { method: 'POST', headers }),
    );
    // The body of a response breaks off if its instance fails.
    const body = await response.text().catch(() => undefined);
    return body === undefined ? { status: 502 } : { status: response.status, body };
  }

  /** Writes and reads take turns. */
  async *#stream(session: Session, order: Order): AsyncGenerator<Uint8Array> {
    for (let count = 0; count < chunksPerStream; count++) {
      const fromMs = count === 0 ? order.fromMs : this.#journal.nowMs;
      if (count % 2 === 0) this.#write(session, order, `chunk ${count} of ${order.id}`);
      yield Buffer.from(`${reportOf(session, { ...order, fromMs })}\n`);
      await sleep(order.waitMs + 300);
    }
  }

  async #call(request: EmbeddedSipRequest, order: Order): Promise<void> {
    const { session, callId } = request;
    const { id, key, action, waitMs, target } = order;
    const { legs, freeCalls } = this.#journal;
    if (waitMs > 0) await sleep(waitMs);
    if (action === 'free') {
      freeCalls.add(callId);
      return void request.accept();
    }
    // This write throws if the database is down, before the call is accepted.
    this.#append(session, { key, kind: 'request', effect: id });
    const accepted = action === 'bridge' ? undefined : request.accept();
    if (accepted !== undefined) {
      const start = this.#write(session, order, `start of ${accepted.id}`, accepted);
      legs.set(accepted.id, { id, key, start });
    }
    if (action === 'accept') return;
    const headers = [['X-Report', reportOf(session, order)]] as const;
    const call = { uri: target!, headers, ringMs: 10_000 };
    const { dialog } = await this.#report(order, () => (accepted ?? request).connect(call));
    if (dialog !== undefined) legs.set(dialog.id, { id, key });
    else await accepted?.end();
  }
}

/** Returns the user who is logged in afterwards. */
function serveVisitor(session: Session, { action, target }: Order): string {
  if (action === 'log-out' || action === 'switch-user') session.clear();
  if (action === 'log-in' || action === 'switch-user') session.set('user', target);
  return (session.get('user') ?? '') as string;
}

function reportOf(session: Session, { id, key, fromMs }: Order): string {
  const list = listOf(session);
  const report: Report = { id, key, fromMs, length: list.length, last: list.at(-1) };
  return JSON.stringify(report);
}
