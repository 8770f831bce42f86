import { setTimeout as sleep } from 'node:timers/promises';
import type {
  CreateApplication,
  Dialog,
  EmbeddedSipRequest,
  Session,
} from '../../../src/module/interface.ts';
import { originMs } from '../../../src/testing/clock.ts';

/** What a request asks the module to do. It travels as JSON in the header `X-Order`. */
export interface Order {
  readonly id: string;
  readonly key: string;
  /** `bridge` uses `request.connect`, and `transfer` uses `accept` and then `dialog.connect`. */
  readonly action: 'read' | 'append' | 'bridge' | 'transfer';
  /** The times for which the handler awaits something, such as a database, before and after it uses the session. */
  readonly beforeMs: number;
  readonly afterMs: number;
  readonly callee?: string;
}

/** A step of the module, in a journal that outlives its process. */
export interface Entry {
  readonly atMs: number;
  readonly instance: string;
  readonly event: 'handles' | 'wrote' | 'began' | 'connected' | 'ended' | 'resumed';
  /** The digest of the routing key. */
  readonly session?: string;
  readonly id?: string;
  readonly leg?: string;
  /** The position of an append in the list that its handler has read. */
  readonly position?: number;
  readonly details?: string;
}

/** Returns a module that keeps a list for each routing key, and bridges calls. */
export function ledger(journal: Entry[], hasResumed: boolean): CreateApplication {
  return ({ instance }) => {
    const note = (entry: Omit<Entry, 'atMs' | 'instance'>): void =>
      void journal.push({ atMs: Date.now() - originMs, instance, ...entry });

    function orderOf(request: Pick<EmbeddedSipRequest, 'header'>): Order {
      const order = JSON.parse(request.header('x-order')!) as Order;
      note({ event: 'handles', id: order.id });
      return order;
    }

    /** The read and the write are in one turn, so the module has no race of its own. */
    async function append(session: Session, { id, beforeMs, afterMs }: Order): Promise<void> {
      if (beforeMs > 0) await sleep(beforeMs);
      const list = [...listOf(session), id];
      session.set('list', list);
      note({
        event: 'wrote',
        id,
        session: session.key,
        position: list.length,
        details: `as number ${list.length}, after ${list.at(-2)}`,
      });
      if (afterMs > 0) await sleep(afterMs);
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
      const { dialog, status } = await (accepted ?? request).connect({ uri: callee! });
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
      async http(request) {
        const order = orderOf(request);
        if (order.action === 'read') return { status: 200, body: listOf(request.session).join() };
        await append(request.session, order);
        return { status: 200 };
      },
      ended: ({ id }, end) =>
        note({ event: 'ended', leg: id, details: `${end.cause} by ${end.by}` }),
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

function listOf(session: Session): string[] {
  return (session.get('list') ?? []) as string[];
}
