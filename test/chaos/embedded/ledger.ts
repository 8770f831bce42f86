import { setTimeout as sleep } from 'node:timers/promises';
import type {
  AlarmRun,
  CallAnswer,
  CreateApplication,
  Dialog,
  EmbeddedApplication,
  EmbeddedHttpRequest,
  EmbeddedSipRequest,
  EmbeddedWebSocket,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { originMs } from '../../../src/testing/clock.ts';
import type { History } from '../history.ts';

/** An alarm that appends its ID to the list of its session. Its name is this plan as JSON. */
export interface AlarmPlan {
  readonly id: string;
  readonly dueMs: number;
  /** The time for which each run awaits something. */
  readonly beforeMs: number;
  /** The number of runs that throw. */
  readonly failures: number;
}

export const plannedFailure = 'this alarm fails as planned';

/** What a request asks the module to do. It travels as JSON in the header `X-Order`. */
export interface Order {
  readonly id: string;
  readonly key: string;
  /** `bridge` uses `request.connect`, and `transfer` uses `accept` and then `dialog.connect`. */
  readonly action: 'read' | 'subscribe' | 'append' | 'alarm' | 'bridge' | 'transfer';
  /** The times for which the handler awaits something, such as a database, before and after it uses the session. */
  readonly beforeMs: number;
  readonly afterMs: number;
  readonly callee?: string;
  /** The routing key of the session that receives a web request, and passes it on with `context.fetch`. */
  readonly via?: string;
  /** The alarms that an append sets and deletes. */
  readonly sets?: AlarmPlan;
  readonly deletes?: AlarmPlan;
}

/** A step of the module, in a journal that outlives its process. */
export interface Entry {
  readonly atMs: number;
  readonly instance: string;
  readonly event:
    | 'handles'
    | 'wrote'
    | 'began'
    | 'connected'
    | 'ended'
    | 'resumed'
    | 'fired'
    | 'subscribed'
    | 'misjudged';
  /** The digest of the routing key. */
  readonly session?: string;
  readonly id?: string;
  readonly leg?: string;
  /** The position of an append in the list that its handler has read. */
  readonly position?: number;
  /** The time by the host's own clock, and the session's list, at the start of an alarm. */
  readonly hostMs?: number;
  readonly list?: readonly string[];
  readonly details?: string;
}

type WebRequest = Pick<EmbeddedHttpRequest, 'header' | 'session' | 'isInternal'>;

interface WebResponse {
  readonly status: number;
  readonly body?: string;
  readonly webSocket?: (socket: EmbeddedWebSocket) => void;
}

/** Returns a module that keeps a list for each routing key, and bridges calls. */
export function ledger(
  journal: Entry[],
  { hasResumed, hasJoins, worker }: NonNullable<History['module']>,
  unixMsAt: (instance: string) => number,
): CreateApplication {
  return (context) => {
    const { instance } = context;
    const note = (entry: Omit<Entry, 'atMs' | 'instance'>): void =>
      void journal.push({ atMs: Date.now() - originMs, instance, ...entry });

    function orderOf(request: Pick<EmbeddedSipRequest, 'header'>): Order {
      const order = JSON.parse(request.header('x-order')!) as Order;
      note({ event: 'handles', id: order.id });
      return order;
    }

    /** The read and the write are in one turn, so the module has no race of its own. */
    function write(session: Session, id: string): void {
      const list = [...listOf(session), id];
      session.set('list', list);
      note({
        event: 'wrote',
        id,
        session: session.key,
        position: list.length,
        details: `as number ${list.length}, after ${list.at(-2)}`,
      });
      for (const socket of session.webSockets) socket.send(id);
    }

    async function append(session: Session, order: Order): Promise<void> {
      const { id, beforeMs, afterMs, sets, deletes } = order;
      if (beforeMs > 0) await sleep(beforeMs);
      // A SIP request may run twice, and must not set its alarm again.
      if (sets && !listOf(session).includes(id))
        session.setAlarm(JSON.stringify(sets), originMs + sets.dueMs);
      if (deletes) session.setAlarm(JSON.stringify(deletes), undefined);
      write(session, id);
      if (afterMs > 0) await sleep(afterMs);
    }

    async function alarm(session: Session, name: string, run: AlarmRun): Promise<void> {
      const { id, beforeMs, failures } = JSON.parse(name) as AlarmPlan;
      const hostMs = unixMsAt(instance) - originMs;
      note({ event: 'fired', id, session: session.key, hostMs, list: listOf(session) });
      if (beforeMs > 0) await sleep(beforeMs);
      if (run.failures < failures) throw new Error(plannedFailure);
      write(session, id);
    }

    function subscribe(session: Session, socket: EmbeddedWebSocket): void {
      note({ event: 'subscribed', session: session.key });
      socket.send(listOf(session).join());
    }

    /** The path names the sending session, so only the routing key can lead the request to its target. */
    async function relay(session: Session, order: Order): Promise<WebResponse> {
      const { id, key, via } = order;
      const headers = { 'x-order': JSON.stringify(order), 'x-relayed': 'true' };
      const { status } = await context.fetch(key, `/${id}?room=${via}`, {
        method: 'POST',
        headers,
        session,
      });
      return { status };
    }

    async function http(request: WebRequest): Promise<WebResponse> {
      const order = orderOf(request);
      const { session, isInternal } = request;
      const isRelayed = request.header('x-relayed') !== undefined;
      if (isInternal !== isRelayed) note({ event: 'misjudged', id: order.id });
      if (order.action === 'read') return { status: 200, body: listOf(session).join() };
      if (order.action === 'subscribe')
        return { status: 101, webSocket: (socket) => subscribe(session, socket) };
      if (order.via !== undefined && !isRelayed) return relay(session, order);
      await append(session, order);
      return { status: 200 };
    }

    async function join(caller: Dialog, uri: string): Promise<CallAnswer> {
      const { session, signal } = caller;
      caller.set('callee', uri);
      const answer = await context.call({ uri, session, signal });
      if (answer.dialog === undefined) return answer;
      const result = await caller.join(answer.dialog);
      if (result.status === 200) return answer;
      void answer.dialog.end();
      return { ...result, dialog: undefined };
    }

    /** Hangs up the other call of a join that a failover has interrupted. */
    function endUnjoined(ended: Dialog): void {
      const calleeOf = (leg: Dialog): unknown => (leg.isCaller ? leg.get('callee') : leg.remoteUri);
      if (ended.partner !== undefined || calleeOf(ended) === undefined) return;
      for (const leg of ended.session.dialogs)
        if (leg.isCaller !== ended.isCaller && calleeOf(leg) === calleeOf(ended)) void leg.end();
    }

    async function connect(
      request: EmbeddedSipRequest,
      { id, action, beforeMs, callee }: Order,
    ): Promise<void> {
      const began = (leg: Dialog | undefined): void =>
        leg && note({ event: 'began', id, leg: leg.id });
      if (beforeMs > 0) await sleep(beforeMs);
      const accepted = action === 'transfer' ? request.accept() : undefined;
      began(accepted);
      const { dialog, status } = await (hasJoins && accepted
        ? join(accepted, callee!)
        : (accepted ?? request).connect({ uri: callee! }));
      note({ event: 'connected', id, session: request.session.key, details: String(status) });
      began(dialog);
      if (accepted === undefined) began(dialog?.partner);
      else if (dialog === undefined) await accepted.end();
    }

    return {
      async sip(request) {
        if (request.method === 'ACK') return;
        if (request.toTag !== undefined) {
          request.respond({ status: request.dialog ? 200 : 481 });
          return;
        }
        if (request.method === 'INVITE') return connect(request, orderOf(request));
        await append(request.session, orderOf(request));
        request.respond({ status: 200 });
      },
      ...(worker?.handler === 'fetch' ? asFetchHandler(http) : { http }),
      ...(worker?.hasAlarms && { alarm }),
      ended(dialog, end) {
        note({ event: 'ended', leg: dialog.id, details: `${end.cause} by ${end.by}` });
        if (hasJoins) endUnjoined(dialog);
      },
      ...(hasResumed && {
        resumed: (session) =>
          note({
            event: 'resumed',
            session: session.key,
            details: `with ${listOf(session).length} appends`,
          }),
      }),
    };
  };
}

function asFetchHandler(serve: (request: WebRequest) => Promise<WebResponse>): EmbeddedApplication {
  return {
    async fetch({ headers }, bindings) {
      const { session, isInternal } = bindings;
      const header = (name: string): string | undefined => headers.get(name) ?? undefined;
      const { status, body, webSocket } = await serve({ header, session, isInternal });
      return webSocket ? bindings.upgrade(webSocket) : new Response(body, { status });
    },
  };
}

function listOf(session: Session): string[] {
  return (session.get('list') ?? []) as string[];
}
