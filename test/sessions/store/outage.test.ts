import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  EmbeddedApplication,
  EmbeddedHttpResponse,
} from '../../../src/sessions/module/interface.ts';
import { account, add, storedSite } from './stored-site.ts';

const uri = 'sip:bob@192.0.2.2';

/** Starts a module with one value, and a call to it. If the module bridges that call, the callee rings. */
async function site(application: EmbeddedApplication) {
  const started = await storedSite(() => application);
  const { cluster, act } = started;
  await act((it) => add(it, 'credit', 60));
  const bob = cluster.phone(uri);
  bob.whenCalled = 'ring';
  const place = async () => {
    const call = cluster.phone('sip:ann@192.0.2.1').call(account);
    await cluster.run(1_000);
    return call;
  };
  const stop = async () => {
    cluster.stopDatabase();
    await cluster.run(5_000);
  };
  const restart = async () => {
    cluster.startDatabase();
    await cluster.run(3_000);
  };
  return { ...started, bob, place, stop, restart };
}

const accept: EmbeddedApplication['sip'] = (request) => void request.accept();

describe('During an outage of the database', () => {
  it('a call that is answered gets its values and its time limit', async () => {
    const { cluster, bob, place, stop, restart, stored } = await site({
      async sip(request) {
        await request.connect({ uri });
        add(request.session, 'answered');
        request.session.setAlarm('limit', Date.now() + 60_000);
      },
      alarm: (session) => session.dialogs[0]?.end(),
    });
    const call = await place();
    await stop();
    bob.calls[0]!.answer();
    await cluster.run(59_000);
    assert.equal(call.state, 'established');
    await cluster.run(2_000);
    assert.equal(call.state, 'ended');
    await restart();
    assert.equal(stored('answered'), 1);
  });

  it("a call's periodic alarm goes on charging, and fails no request without values", async () => {
    const { act, place, stop, restart, stored } = await site({
      sip(request) {
        request.accept();
        request.session.setAlarm('tick', Date.now() + 1_000);
      },
      alarm(session) {
        if (add(session, 'credit', -5) > 0) session.setAlarm('tick', Date.now() + 1_000);
        else void session.dialogs[0]?.end();
      },
    });
    const call = await place();
    await stop();
    for (let count = 0; count < 6; count++) assert.equal(await act(() => sleep(1_700, 'ok')), 'ok');
    assert.equal(call.state, 'ended');
    await restart();
    assert.equal(stored('credit'), 0);
  });

  it('a late ended handler knows when the call has ended', async () => {
    const { cluster, place, stop, restart, stored } = await site({
      sip: accept,
      ended({ session }, { at }) {
        session.set('endedAt', at);
      },
    });
    const call = await place();
    await stop();
    await call.hangUp();
    const atMs = cluster.now();
    cluster.kill(cluster.holderOf('acc'));
    await cluster.run(600_000);
    await restart();
    assert.ok(Math.abs(stored('endedAt')! - atMs) < 100);
  });

  it('a call whose step fails after accept is refused, and its ended handler cannot write', async () => {
    for (const isAsync of [false, true]) {
      const begin: EmbeddedApplication['sip'] = (request) => {
        request.accept();
        add(request.session, 'active');
      };
      const { place, stop, restart, stored } = await site({
        sip: isAsync ? (request) => sleep(1, request).then(begin) : begin,
        ended: ({ session }) => void add(session, 'active', -1),
      });
      await stop();
      const call = await place();
      await restart();
      assert.deepEqual([call.status, stored('active')], [500, undefined]);
    }
  });

  it('a request whose step fails after respond gets no success', async () => {
    const { cluster, stop } = await site({
      sip(request) {
        request.respond({ status: 200 });
        add(request.session, 'messages');
      },
    });
    await stop();
    const { status } = await cluster.phone(uri).send({ method: 'MESSAGE', uri: account });
    assert.equal(status, 500);
  });

  it('the hooks of a bridge can read, and a drain leaves their values with them', async () => {
    const { cluster, bob, place, stop } = await site({
      sip: async (request) => {
        await request.connect({ uri });
      },
      relayHeaders: (headers, { session }) => (session.get('credit') === 60 ? headers : []),
      relaySdp: (sdp, { session }) => (session.get('credit') === 60 ? sdp : ''),
      resumed: () => undefined,
    });
    const call = await place();
    await stop();
    bob.calls[0]!.answer();
    cluster.drain(cluster.holderOf('acc'));
    await cluster.run(20_000);
    assert.deepEqual([call.status, (await call.send({ method: 'INVITE' })).status], [200, 200]);
  });

  it('an asynchronous resumed handler runs again afterwards', async () => {
    const { cluster, place, stop, restart, stored } = await site({
      sip: accept,
      resumed: (session): unknown => sleep(10).then(() => add(session, 'resumed')),
    });
    await place();
    await stop();
    cluster.kill(cluster.holderOf('acc'));
    await cluster.run(20_000);
    await restart();
    assert.equal(stored('resumed'), 1);
  });

  it('a new call is hung up if its handler cannot set its time limit after the answer', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    const { cluster, bob, place, stop } = await site({
      async sip(request) {
        await request.connect({ uri });
        request.session.setAlarm('limit', Date.now() + 60_000);
      },
      alarm: () => undefined,
    });
    await cluster.run(120_000);
    await stop();
    const call = await place();
    bob.calls[0]!.answer();
    await cluster.run(1_000);
    assert.deepEqual([call.status, call.state, bob.calls[0]!.state], [200, 'ended', 'ended']);
  });

  it('the shutdown of the only peer waits until its ended calls are charged', async () => {
    const { cluster, simulation, stored } = await storedSite(
      () => ({ sip: accept, ended: ({ session }) => void add(session, 'ended') }),
      { peers: 1 },
    );
    const call = cluster.phone('sip:ann@192.0.2.1').call(account);
    await cluster.run(1_000);
    cluster.stopDatabase();
    await call.hangUp();
    void simulation.terminate('p1', 600_000);
    await cluster.run(120_000);
    assert.deepEqual(cluster.instances, ['p1']);
    cluster.startDatabase();
    await cluster.run(10_000);
    assert.deepEqual([stored('ended'), cluster.instances], [1, []]);
  });

  it('no event reports the write of another session', async () => {
    const { cluster, act, pathOf } = await storedSite(undefined, { peers: 1 });
    let events!: ReadableStreamDefaultController<Buffer>;
    const body = new ReadableStream<Buffer>({ start: (controller) => void (events = controller) });
    const headers = [['Content-Type', 'text/event-stream']];
    const response = await cluster.fetch(
      pathOf(() => ({ status: 200, headers, body }), 'accboard'),
    );
    await act((it) => add(it, 'n'));
    cluster.stopDatabase();
    await act((it) => {
      events.enqueue(Buffer.from(`data: ${add(it, 'n')}\n\n`));
    });
    await assert.rejects(response.body!.getReader().read());
  });

  it('no WebSocket message leaves before a write of the same step', async () => {
    const { cluster, pathOf } = await site({});
    const socket = await cluster.webSocket(
      pathOf((session): EmbeddedHttpResponse => ({
        status: 101,
        webSocket(own) {
          own.onMessage(() => {
            own.send('saved');
            add(session, 'n');
          });
        },
      })),
    );
    cluster.stopDatabase();
    socket.send('save');
    await cluster.run(3_000);
    assert.deepEqual([socket.messages, socket.closeCode], [[], 1013]);
  });
});
