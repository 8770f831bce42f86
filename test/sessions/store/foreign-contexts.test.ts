import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimitedLog } from '../../../src/base/limited-log.ts';
import { parseRequestHead } from '../../../src/protocol/http/index.ts';
import type {
  ApplicationContext,
  Dialog,
  EmbeddedHttpResponse,
  EmbeddedSipRequest,
  EmbeddedWebSocket,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { account, add, storedSite } from './stored-site.ts';

const bobUri = 'sip:bob@192.0.2.2';
/** The time that a commit or a replica takes once the site is slow. */
const confirmationMs = 60;

/** The owners of the context in which a library calls back: who has opened its connection, and whether that still runs. */
const openers = ['nobody', 'an ended handler', 'a running handler', 'a running neighbour'] as const;
type Opener = (typeof openers)[number];

/** Starts a site whose account has a call, and which has a WebSocket and an event stream at the account's instance. */
async function site(store: 'database' | 'memory', opener: Opener = 'nobody') {
  let runForeign = AsyncLocalStorage.snapshot();
  let onInvite = (request: EmbeddedSipRequest): unknown => request.accept();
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
  const holder = cluster.holderOf('acc');
  const names: string[] = [];
  for (let at = 0; names.length < 3; at++)
    if ((await act((_, __, it) => it.instance, `acc${at}`)) === holder) names.push(`acc${at}`);
  const [neighbour, board, sink] = names as [string, string, string];
  for (const name of ['acc', neighbour]) await act((it) => add(it, 'n'), name);
  let dialog!: Dialog;
  let context!: ApplicationContext;
  await act((it, _, given) => void ([dialog, context] = [it.dialogs[0]!, given]));

  const connect = async (name: string) => {
    let own!: EmbeddedWebSocket;
    let session!: Session;
    const upgrade = (given: Session): EmbeddedHttpResponse => ({
      status: 101,
      webSocket: (socket) => void ([own, session] = [socket, given]),
    });
    return { client: await cluster.webSocket(pathOf(upgrade, name)), own, session };
  };
  const sockets = { own: await connect('acc'), board: await connect(board) };
  let events!: ReadableStreamDefaultController<Buffer>;
  const body = new ReadableStream<Buffer>({ start: (controller) => void (events = controller) });
  const headers = [['Content-Type', 'text/event-stream']];
  const arrived = { event: false, fetch: false };
  const path = pathOf(() => ({ status: 200, headers, body }), board);
  const parsed = parseRequestHead(Buffer.from(`GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`));
  assert.equal(parsed.kind, 'head');
  // A pending read of `cluster.fetch` would advance the time by itself.
  const stream = simulation.peer(holder).application.web.open({
    request: parsed.head,
    body: Buffer.alloc(0),
    remote: { address: '192.0.2.1', port: 1_024, isTls: false, isTrusted: false },
    reader: { head: () => undefined, data: () => void (arrived.event = true) },
    answered: () => undefined,
  });
  simulation.peer(holder).run(() => stream.begin());
  const target = pathOf(() => void (arrived.fetch = true), sink);

  if (opener !== 'nobody') {
    const { own, client } = await connect(opener === 'a running neighbour' ? neighbour : 'acc');
    own.onMessage(async () => {
      runForeign = AsyncLocalStorage.snapshot();
      if (opener !== 'an ended handler') await sleep(20_000);
    });
    client.send('open');
  }
  await cluster.run(200);
  return {
    ...started,
    ...{ bob, call, dialog, context, neighbour, sockets, events, arrived, sink, target },
    /** Calls back after 10 ms in the opener's context, as a pooled client does. */
    query: (callback: () => unknown) => sleep(10).then(() => void runForeign(callback)),
    handle: (handler: typeof onInvite) => (onInvite = handler),
    slowDown: () => {
      if (store === 'database') started.database.delayMs = confirmationMs / 2;
      else for (const to of cluster.instances) simulation.congest(holder, to, confirmationMs);
    },
  };
}

type Site = Awaited<ReturnType<typeof site>>;
type Output = readonly [send: (site: Site) => unknown, hasArrived: (site: Site) => boolean];

const hasRung = (it: Site) => it.bob.calls.length > 0;
const hasRequest = (it: Site) => it.bob.requests.length > 0;

const ofSession: Record<string, Output> = {
  'a WebSocket message': [
    (it) => {
      it.sockets.own.own.send('paid');
    },
    (it) => it.sockets.own.client.messages.length > 0,
  ],
  'a WebSocket close': [
    (it) => {
      it.sockets.own.own.close(4_000);
    },
    (it) => it.sockets.own.client.closeCode === 4_000,
  ],
  'dialog.send': [(it) => it.dialog.send({ method: 'INFO' }), hasRequest],
};
const ofOthers: Record<string, Output> = {
  "a message on another session's WebSocket": [
    (it) => {
      it.sockets.board.own.send('paid');
    },
    (it) => it.sockets.board.client.messages.length > 0,
  ],
  "an event of another session's stream": [
    (it) => {
      it.events.enqueue(Buffer.from('data: paid\n\n'));
    },
    (it) => it.arrived.event,
  ],
  'context.fetch': [(it) => it.context.fetch(it.sink, it.target), (it) => it.arrived.fetch],
  'context.send': [(it) => it.context.send({ method: 'MESSAGE', uri: bobUri }), hasRequest],
};
const calls: Record<string, Output> = {
  'context.call': [(it) => it.context.call({ uri: bobUri }), hasRung],
  'dialog.connect': [(it) => it.dialog.connect({ uri: bobUri }), hasRung],
};
const hangUp: Output = [(it) => it.dialog.end(), (it) => it.call.state === 'ended'];
const outputs = { ...ofSession, ...ofOthers, ...calls };

/** Lets a request write, and report that in a callback for which it waits. */
function pay(it: Site, send: Output[0]): void {
  void it.act((session) => (add(session, 'n'), it.query(() => send(it))));
}

async function assertHeld(it: Site, hasArrived: Output[1], message = ''): Promise<void> {
  await it.cluster.run(confirmationMs - 5);
  assert.equal(hasArrived(it), false, message);
  await it.cluster.run(1_000);
  assert.equal(hasArrived(it), true, message);
}

describe('A report from a foreign asynchronous context', () => {
  for (const [name, [send, hasArrived]] of Object.entries({ ...outputs, 'a hang-up': hangUp }))
    for (const store of ['database', 'memory'] as const)
      it(`waits for the write, as ${name} with ${store}`, async () => {
        for (const opener of openers) {
          const it = await site(store, opener);
          it.slowDown();
          pay(it, send);
          await assertHeld(it, hasArrived, opener);
        }
      });

  for (const [name, [send, hasArrived]] of Object.entries(outputs)) {
    it(`is not sent as ${name} if the write is not kept`, async () => {
      for (const fault of ['conflict', 'outage']) {
        const it = await site('database', fault === 'outage' ? 'nobody' : 'an ended handler');
        if (fault === 'outage') it.cluster.stopDatabase();
        else it.writeBehind('n', 10);
        pay(it, send);
        await it.cluster.run(5_000);
        assert.equal(hasArrived(it), false, fault);
      }
    });

    it(`waits as ${name} for the write of a shared promise`, async () => {
      const it = await site('database');
      let shared!: Promise<unknown>;
      await it.act((session) => void (shared = sleep(10).then(() => add(session, 'n'))));
      it.slowDown();
      void it.act(() => shared.then(() => void send(it)));
      await assertHeld(it, hasArrived);
    });
  }

  for (const [name, [send, hasArrived]] of Object.entries({ ...ofSession, ...ofOthers }))
    if (!name.includes('another session'))
      it(`is not sent as ${name} after a listener has written during an outage`, async () => {
        const it = await site('database');
        const { own, client, session } = it.sockets.own;
        own.onMessage(() => void (add(session, 'n'), it.query(() => send(it))));
        it.cluster.stopDatabase();
        await it.cluster.run(5_000);
        client.send('pay');
        await it.cluster.run(5_000);
        assert.equal(hasArrived(it), false);
      });

  it('is not sent on a WebSocket whose session was written in a callback during an outage', async () => {
    const it = await site('database');
    const { own, client, session } = it.sockets.own;
    own.onMessage(async () => {
      await it.query(() => add(session, 'n'));
      await sleep(10);
      own.send('paid');
    });
    it.cluster.stopDatabase();
    await it.cluster.run(5_000);
    client.send('pay');
    await it.cluster.run(5_000);
    assert.deepEqual([client.messages, client.closeCode], [[], 1013]);
  });

  it('is not sent in its dialog after its handler has failed', async () => {
    const it = await site('database');
    it.writeBehind('n', 10);
    assert.equal(await it.act((session) => add(session, 'n')), '503');
    for (const hasLeft of [false, true]) {
      await it.act(() => it.query(() => it.dialog.send({ method: 'INFO' })), it.neighbour);
      await it.cluster.run(3_000);
      assert.equal(hasRequest(it), hasLeft);
    }
  });

  it('waits for a write that many others have followed', async () => {
    const it = await site('database', 'a running neighbour');
    const [send, hasArrived] = ofOthers['context.send']!;
    it.slowDown();
    void it.act(async (session) => {
      for (let count = 0; count < 5_000; count++) add(session, 'n');
      await it.query(() => send(it));
    });
    await assertHeld(it, hasArrived);
  });

  it('waits as a response for a write that is older than its request', async () => {
    const it = await site('database');
    it.slowDown();
    await it.act((session) => void sleep(10).then(() => add(session, 'n')));
    await it.cluster.run(15);
    assert.deepEqual([await it.act(() => 'paid'), it.stored('n')], ['paid', 2]);
  });

  const responses: Record<number, (request: EmbeddedSipRequest) => unknown> = {
    183: (request) => {
      request.respond({ status: 183 });
    },
    200: (request) => request.accept(),
    486: (request) => {
      request.respond({ status: 486 });
    },
  };
  for (const [status, respond] of Object.entries(responses))
    it(`waits as a SIP ${status} for the write of a shared promise`, async () => {
      const it = await site('database');
      let shared!: Promise<unknown>;
      await it.act((session) => void (shared = sleep(10).then(() => add(session, 'n'))));
      it.handle((request) => shared.then(() => respond(request)));
      it.slowDown();
      const call = it.cluster.phone('sip:ann@192.0.2.1').call(account);
      await assertHeld(it, () => call.responses.some((each) => each.status === Number(status)));
    });
});

describe('Code that uses no value', () => {
  const senders: Record<string, (it: Site, send: () => unknown) => unknown> = {
    handler: (it, send) => it.act(() => void send()),
    callback: (it, send) => it.act(() => it.query(send)),
  };
  for (const [name, [send, hasArrived]] of Object.entries({ ...outputs, 'a hang-up': hangUp }))
    it(`sends ${name} although the write of another session is not kept`, async () => {
      for (const [sender, run] of Object.entries(senders))
        for (const fault of ['conflict', 'outage']) {
          const it = await site('database');
          it.slowDown();
          if (fault === 'outage') it.cluster.stopDatabase();
          else it.writeBehind('n', 10, it.neighbour);
          const failed = it.act((session) => add(session, 'n'), it.neighbour);
          await it.cluster.run(5);
          void run(it, () => send(it));
          await it.cluster.run(3_000);
          assert.deepEqual([await failed, hasArrived(it)], ['503', true], `${sender}, ${fault}`);
        }
    });

  for (const [name, [send, hasArrived]] of Object.entries({ ...calls, 'a hang-up': hangUp }))
    it(`sends ${name} at once in an outage, while the writes of listeners wait`, async () => {
      const it = await site('database');
      const { own, client, session } = it.sockets.board;
      own.onMessage(() => void add(session, 'n'));
      it.cluster.stopDatabase();
      await it.cluster.run(5_000);
      client.send('write');
      await it.act(() => it.query(() => send(it)));
      await it.cluster.run(100);
      assert.equal(hasArrived(it), true);
    });

  for (const fault of ['conflict', 'outage'])
    it(`keeps its connections in a ${fault} of a listener that never replies`, async () => {
      const it = await site('database');
      const { own, client, session } = it.sockets.own;
      own.onMessage(() => void add(session, 'n'));
      it.slowDown();
      if (fault === 'outage') it.cluster.stopDatabase();
      else it.writeBehind('n', 10);
      client.send('position');
      await it.cluster.run(20);
      const [message, event] = Object.values(ofOthers) as [Output, Output];
      void it.act(() => it.query(() => [message[0](it), event[0](it)]), it.neighbour);
      await it.cluster.run(3_000);
      assert.deepEqual([message[1](it), event[1](it)], [true, true]);
    });

  it("does not keep the loss of a timer's write out of the log", async (t) => {
    const warn = t.mock.method(LimitedLog.prototype, 'warn');
    const it = await site('database');
    it.slowDown();
    it.writeBehind('n', 10);
    await it.act((session) => void sleep(10).then(() => add(session, 'n')));
    await it.cluster.run(15);
    await it.act(() => it.context.fetch(it.sink, it.target).then(() => 'sent'), it.neighbour);
    assert.deepEqual([it.arrived.fetch, it.count('conflict')], [true, 1]);
    assert.ok(warn.mock.calls.some((call) => call.arguments[1].includes('were lost')));
  });

  it("replies on its own WebSocket without waiting for another session's write", async () => {
    const it = await site('database');
    const { own, client } = it.sockets.board;
    own.onMessage((text) => own.send(text));
    it.slowDown();
    await it.act((session) => void sleep(10).then(() => add(session, 'n')));
    await it.cluster.run(15);
    client.send('echo');
    assert.deepEqual([await client.next(), it.stored('n')], ['echo', 1]);
  });
});
