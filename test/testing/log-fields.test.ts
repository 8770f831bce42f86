import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { ClusterOptions } from '../../src/testing/interface.ts';
import type { CreateApplication, Dialog } from '../../src/sessions/module/interface.ts';
import { recordLimits } from '../../src/observability/diagnostics/logs/limits.ts';
import { simulate } from '../../src/testing/index.ts';

const sdp = 'v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 0\r\n';
const offer = { headers: [['Content-Type', 'application/sdp']], body: sdp } as const;
const rules = `<user-centric-rules><sip-rules>
  <header name="To" return="request.to.uri.user"><exist/></header>
</sip-rules></user-centric-rules>`;

function fail(name: string): never {
  throw new Error(`fault in ${name}`);
}

async function start(t: TestContext, module: CreateApplication, options: ClusterOptions = {}) {
  t.mock.method(console, 'error', () => undefined);
  const cluster = await simulate(module, options);
  /** Returns the fields of the first line that names a fault. */
  const fieldsOf = (name: string) => {
    const line = cluster.logs.find(({ message }) => message.includes(`fault in ${name}`));
    assert.ok(line, `no line has the fault in ${name}`);
    const { instance: _instance, level: _level, message: _message, ...fields } = line;
    return fields;
  };
  return { cluster, fieldsOf, phone: cluster.phone('sip:alice@192.0.2.60') };
}

describe('a log line of a module', () => {
  for (const store of ['memory', undefined] as const)
    it(`names the call and the session, with the store ${store ?? 'in a database'}`, async (t) => {
      let keyDigest: string | undefined;
      const module: CreateApplication = (context) => ({
        async sip(request) {
          if (request.method === 'INFO') await Promise.resolve('sip').then(fail);
          if (request.method !== 'INVITE') return;
          keyDigest = request.session.key;
          request.accept();
          request.session.setAlarm('reminder', Date.now() + 100);
          setTimeout(() => context.report(new Error('fault in a timer')), 50);
          context.log('info', 'fault in the menu');
        },
        alarm(_session, _name, { failures }) {
          if (failures === 0) fail('alarm');
        },
        resumed: () => fail('resumed'),
        ended: () => fail('ended'),
      });
      const options = { rules, ...(store && { store }) };
      const { cluster, phone, fieldsOf } = await start(t, module, options);
      const call = phone.call('sip:pin-4711@example.com');
      await cluster.run(2_000);
      await call.send({ method: 'INFO' });
      cluster.kill(cluster.holderOf('pin-4711'));
      await cluster.run(10_000);
      await call.send({ method: 'BYE' });
      await cluster.run(1_000);
      for (const name of ['sip', 'a timer', 'the menu', 'alarm', 'resumed', 'ended'])
        assert.deepEqual(fieldsOf(name), { callId: call.callId, keyDigest }, name);
      assert.equal(cluster.logs[0].message, 'fault in the menu');
      assert.doesNotMatch(JSON.stringify(cluster.logs), /pin-4711/);
    });

  it('names the call in the handlers of a bridge', async (t) => {
    const { cluster, phone, fieldsOf } = await start(t, (context) => ({
      async sip(request) {
        await request.connect({ uri: 'sip:bob@192.0.2.61', progress: () => fail('progress') });
      },
      intercept: () => fail('intercept'),
      relayHeaders: (headers) => (context.log('info', 'fault in relayHeaders'), headers),
    }));
    const bob = cluster.phone('sip:bob@192.0.2.61');
    const call = phone.call('sip:bob@example.com', offer);
    await cluster.run(2_000);
    await call.send({ method: 'INFO' });
    for (const name of ['intercept', 'relayHeaders'])
      assert.equal(fieldsOf(name).callId, call.callId, name);
    assert.equal(fieldsOf('progress').callId, bob.calls[0].callId);
  });

  it('names the call in relaySdp and credentials', async (t) => {
    const { cluster, phone, fieldsOf } = await start(t, () => ({
      async sip(request) {
        await request.connect({ uri: 'sip:bob@192.0.2.61' });
      },
      credentials: () => fail('credentials'),
      relaySdp: (text) => (text === sdp ? Promise.resolve('relaySdp').then(fail) : text),
    }));
    const bob = cluster.phone('sip:bob@192.0.2.61');
    bob.whenCalled = {
      status: 401,
      headers: [['WWW-Authenticate', 'Digest realm="r", nonce="n"']],
    };
    const call = phone.call('sip:bob@example.com', offer);
    phone.call('sip:bob@example.com');
    await cluster.run(2_000);
    assert.equal(fieldsOf('relaySdp').callId, call.callId);
    assert.equal(fieldsOf('credentials').callId, bob.calls[0].callId);
  });

  it('names the dialog that report gets, and no call if an alarm has several', async (t) => {
    let first: Dialog | undefined;
    const module: CreateApplication = (context) => ({
      sip(request) {
        if (request.method !== 'INVITE') return;
        const dialog = request.accept();
        if ((first ??= dialog) === dialog) return;
        context.report(new Error('fault in the mixer'), first);
        context.report(new Error('fault in the argument'), 7 as never);
        request.session.setAlarm('reminder', Date.now() + 100);
      },
      alarm: () => context.log('warn', 'fault in alarm'),
    });
    const { cluster, phone, fieldsOf } = await start(t, module, { rules });
    for (let calls = 0; calls < 2; calls++) {
      phone.call('sip:room@example.com');
      await cluster.run(1_000);
    }
    const keyDigest = first!.session.key;
    assert.deepEqual(fieldsOf('the mixer'), { callId: first!.callId, keyDigest });
    assert.deepEqual(fieldsOf('the argument'), {});
    assert.deepEqual(fieldsOf('alarm'), { keyDigest });
  });

  it('names the method and the path of a request, without secrets and at a bounded length', async (t) => {
    let keyDigest: string | undefined;
    const sessionIds = [{ response: { header: 'X-Job' }, request: { path: '^/jobs/([^/]+)' } }];
    const module: CreateApplication = () => ({
      http({ target, session, method }) {
        if (target.startsWith('/jobs')) keyDigest = session.key;
        return fail(method);
      },
    });
    const settings = { http: { affinityKeys: ['token'], sessionIds } };
    const { cluster, fieldsOf } = await start(t, module, { settings });
    await cluster.fetch('/jobs/secret1/log;id=secret2?token=secret3', { method: 'PUT' });
    await cluster.fetch(`/${'x'.repeat(2_000)}`);
    assert.deepEqual(fieldsOf('PUT'), { keyDigest, method: 'PUT', path: '/jobs/*/log' });
    assert.equal(fieldsOf('GET').path!.length, recordLimits.textCharactersMax);
    assert.doesNotMatch(JSON.stringify(cluster.logs), /secret\d/);
  });

  it('names the request that has opened a WebSocket', async (t) => {
    const { cluster, fieldsOf } = await start(t, (context) => ({
      http: () => ({
        status: 101,
        webSocket: (socket) =>
          socket.onMessage(() => {
            context.log('info', 'fault in a message');
            fail('a listener');
          }),
      }),
    }));
    (await cluster.webSocket('/events?token=secret')).send('hello');
    await cluster.run(1_000);
    for (const name of ['a message', 'a listener']) assert.equal(fieldsOf(name).path, '/events');
  });

  it('names nothing outside the handlers', async (t) => {
    const { fieldsOf } = await start(
      t,
      (context) => (context.log('info', 'fault in the start'), {}),
    );
    assert.deepEqual(fieldsOf('the start'), {});
  });
});
