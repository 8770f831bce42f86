import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ApplicationContext,
  Dialog,
  EmbeddedHttpResponse,
  EmbeddedSipRequest,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { account, add, storedSite } from './stored-site.ts';

const bobUri = 'sip:bob@192.0.2.2';

/** Starts a site in which `bob` takes part in a call of the account, and records all that leaves the module. */
async function site(store: 'database' | 'memory') {
  const delivered: string[] = [];
  let onInvite: (request: EmbeddedSipRequest) => unknown = (request) => request.accept();
  const started = await storedSite(
    () => ({
      sip: async (it) => {
        await onInvite(it);
      },
    }),
    {
      store,
    },
  );
  const { cluster, simulation, pathOf, act } = started;
  const bob = cluster.phone(bobUri);
  const call = bob.call(account);
  await cluster.run(500);
  await act((it) => add(it, 'n'));
  const holder = cluster.holderOf('acc');
  const target = pathOf(() => void delivered.push('fetch'), 'accother');
  /** Delays each confirmation by 60 ms, or by as much as is left of that. */
  const delay = () => {
    if (store === 'database') started.database.delayMs = 30;
    else for (const to of cluster.instances) simulation.congest(holder, to, 60);
  };
  const handle = (handler: (request: EmbeddedSipRequest) => unknown) => (onInvite = handler);
  return { ...started, bob, call, delivered, target, delay, handle };
}

type Site = Awaited<ReturnType<typeof site>>;
const dialogOf = (session: Session): Dialog => session.dialogs[0]!;

/** Each output follows a write. It returns the status that the module sees, and the function tells whether it has arrived. */
const outputs: Record<
  string,
  [
    (it: Session, context: ApplicationContext, site: Site) => Promise<{ status: number }>,
    (site: Site) => boolean,
  ]
> = {
  'context.fetch': [
    (_, context, { target }) => context.fetch('accother', target),
    (it) => it.delivered.length > 0,
  ],
  'context.send': [
    (_, context) => context.send({ method: 'MESSAGE', uri: bobUri }),
    (it) => it.bob.requests.length > 0,
  ],
  'context.call': [(_, context) => context.call({ uri: bobUri }), (it) => it.bob.calls.length > 0],
  'dialog.send': [
    (it) => dialogOf(it).send({ method: 'INFO' }),
    (it) => it.bob.requests.length > 0,
  ],
  'dialog.connect': [
    (it) => dialogOf(it).connect({ uri: bobUri }),
    (it) => it.bob.calls.length > 0,
  ],
};

describe('The output gate', () => {
  for (const [name, [send, hasArrived]] of Object.entries(outputs)) {
    it(`sends no ${name} after a write that was fenced`, async () => {
      const it = await site('database');
      it.writeBehind('n', 10);
      let status = 0;
      await it.act(async (session, _, context) => {
        add(session, 'n');
        await sleep(50);
        ({ status } = await send({ dialogs: session.dialogs } as Session, context, it));
      });
      assert.deepEqual([status, hasArrived(it)], [503, false]);
    });

    it(`holds ${name} until the commit`, async () => {
      const it = await site('database');
      it.delay();
      void it.act(
        (session, _, context) => (add(session, 'n'), send(session, context, it).then(() => 1)),
      );
      await it.cluster.run(55);
      assert.equal(hasArrived(it), false);
      await it.cluster.run(500);
      assert.equal(hasArrived(it), true);
    });

    it(`lets ${name} of a handler without values pass while the database is down`, async () => {
      const it = await site('database');
      it.cluster.stopDatabase();
      await it.act((session) => add(session, 'n'));
      await it.cluster.run(3_000);
      assert.equal(
        await it.act((session, _, context) =>
          send(session, context, it).then((answer) => answer.status),
        ),
        200,
      );
    });
  }

  for (const store of ['database', 'memory'] as const) {
    it(`lets no request or hang-up overtake a request that it holds, with ${store}`, async () => {
      const { cluster, act, call, delay } = await site(store);
      delay();
      void act((session) => {
        add(session, 'n');
        void dialogOf(session).send({ method: 'INFO' });
      });
      await cluster.run(10);
      await act((session) => {
        const dialog = dialogOf(session);
        void dialog.send({ method: 'MESSAGE' });
        void dialog.end();
      });
      await cluster.run(1_000);
      const sequences = call.requests.map((request) => request.header('CSeq')).sort();
      assert.deepEqual(sequences, ['1 INFO', '2 MESSAGE', '3 BYE']);
    });

    it(`holds WebSocket messages in their order, with ${store}`, async () => {
      const { cluster, pathOf, delay } = await site(store);
      const sentAtMs: number[] = [];
      const socket = await cluster.webSocket(
        pathOf((session): EmbeddedHttpResponse => ({
          status: 101,
          webSocket: (own) =>
            own.onMessage((text) => {
              own.send(text === 'write' ? `n=${add(session, 'n')}` : 'plain');
              sentAtMs.push(Date.now());
            }),
        })),
      );
      const confirmed = cluster.simulation.peer(cluster.holderOf('acc'));
      delay();
      socket.send('write');
      socket.send('other');
      assert.deepEqual([await socket.next(), await socket.next()], ['n=2', 'plain']);
      assert.equal(confirmed.application.sessions.status.uncopied, 0);
      assert.ok(cluster.now() - sentAtMs[0]! >= 60);
    });
  }

  it('closes a WebSocket instead of reporting a write that was not kept', async () => {
    for (const [fault, code] of [
      ['conflict', 1012],
      ['down', 1013],
    ] as const) {
      const { cluster, pathOf, writeBehind } = await site('database');
      const socket = await cluster.webSocket(
        pathOf((session): EmbeddedHttpResponse => ({
          status: 101,
          webSocket: (own) => own.onMessage(() => own.send(`${add(session, 'n')}`)),
        })),
      );
      if (fault === 'down') cluster.stopDatabase();
      else writeBehind('n', 10);
      socket.send('write');
      await cluster.run(3_000);
      assert.deepEqual([socket.messages, socket.closeCode], [[], code]);
    }
  });

  it('breaks an event stream instead of sending what another handler has failed to write', async () => {
    const { cluster, pathOf, act, writeBehind } = await site('database');
    let events!: ReadableStreamDefaultController<Buffer>;
    const body = new ReadableStream<Buffer>({ start: (controller) => void (events = controller) });
    const headers = [['Content-Type', 'text/event-stream']];
    const response = await cluster.fetch(pathOf(() => ({ status: 200, headers, body })));
    const reader = response.body!.getReader();
    const notify = (session: Session) => {
      events.enqueue(Buffer.from(`data: ${add(session, 'n')}\n\n`));
    };
    await act(notify);
    assert.equal(Buffer.from((await reader.read()).value as Uint8Array).toString(), 'data: 2\n\n');
    writeBehind('n', 10);
    assert.equal(await act(notify), '503');
    await assert.rejects(reader.read());
  });

  it('sends the events that it holds before it breaks a stream whose body has failed', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    const { cluster, pathOf } = await site('database');
    async function* events(session: Session) {
      await sleep(10);
      yield Buffer.from(`data: ${add(session, 'n')}\n\n`);
      throw new Error('the body has failed');
    }
    const headers = [['Content-Type', 'text/event-stream']];
    const response = await cluster.fetch(
      pathOf((it) => ({ status: 200, headers, body: events(it) })),
    );
    const reader = response.body!.getReader();
    assert.equal(Buffer.from((await reader.read()).value as Uint8Array).toString(), 'data: 2\n\n');
    await assert.rejects(reader.read());
  });

  it('replaces each kind of SIP response that rests on a lost state', async () => {
    const handlers: ((request: EmbeddedSipRequest) => unknown)[] = [
      (request) => {
        request.respond({ status: Number(request.session.get('n')) < 5 ? 402 : 486 });
      },
      (request) => {
        request.respond({ status: 200 });
        add(request.session, 'n');
      },
      (request) => (request.accept(), add(request.session, 'n')),
      (request) => (add(request.session, 'n'), request.connect({ uri: bobUri })),
      (request) => {
        add(request.session, 'n');
        request.respond({ status: 183 });
        request.accept();
      },
    ];
    for (const handler of handlers) {
      const { cluster, handle, writeBehind, bob } = await site('database');
      handle(handler);
      writeBehind('n', 10);
      const call = cluster.phone('sip:ann@192.0.2.1').call(account);
      await cluster.run(500);
      const statuses = call.responses.map(({ status }) => status).filter((status) => status > 100);
      assert.deepEqual([statuses, bob.calls.length], [[500], 0], String(handler));
    }
  });

  it('lets sync() guard any other effect, also in a timer', async () => {
    const { act, cluster, stored, writeBehind } = await site('database');
    const effects: unknown[] = [];
    await act((session) => {
      setInterval(() => {
        add(session, 'n');
        session.sync().then(
          () => effects.push(stored('n')),
          (error: unknown) => effects.push((error as Error).name),
        );
      }, 1_000);
    });
    await cluster.run(1_500);
    writeBehind('n', 10);
    await cluster.run(2_000);
    assert.deepEqual(effects, [2, 'SessionStoreError', 11]);
  });
});
