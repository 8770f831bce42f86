import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  Content,
  CreateApplication,
  EmbeddedApplication,
  EmbeddedSipRequest,
} from '../../src/sessions/module/interface.ts';
import { Clock } from '../../src/testing/clock.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Call } from '../../src/testing/interface.ts';
import { phoneMedia, SimulatedPhone } from '../../src/testing/phone.ts';
import { UserAgent } from '../../src/testing/user-agent.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';

const bobUri = 'sip:bob@phones.example.com';
const text = (body?: Uint8Array): string => Buffer.from(body ?? []).toString();

const bridge: CreateApplication = () => ({
  async sip(request) {
    if (request.method === 'INVITE') await request.connect({ uri: bobUri });
  },
});

async function phonesOf(module: CreateApplication) {
  const cluster = await simulate(module);
  return { cluster, ann: cluster.phone('sip:ann@example.com'), bob: cluster.phone(bobUri) };
}

describe('a simulated phone', () => {
  it('sends headers and a body, and shows the responses', async () => {
    const { cluster, ann } = await phonesOf(() => ({
      async sip(request) {
        if (request.method !== 'INVITE') return;
        const seen = ['From', 'To', 'Supported', 'Content-Type'].map((name) =>
          request.headers(name).join(),
        );
        request.respond({ status: 180 });
        await sleep(100);
        request.respond({
          status: 488,
          reason: 'Bad SDP',
          headers: [['X-Seen', seen.join('|')]],
          body: request.body,
        });
      },
    }));
    const headers = [
      ['From', '"A" <sip:a@x>'],
      ['To', '<sip:b@y>'],
      ['Supported', 'timer'],
    ] as const;
    const call = ann.call(bobUri, { headers, body: 'v=1' });
    await cluster.run(1_000);
    assert.deepEqual(
      [call.status, call.reason, text(call.response?.body)],
      [488, 'Bad SDP', 'v=1'],
    );
    assert.match(
      call.response?.header('X-Seen') ?? '',
      /^"A" <sip:a@x>;tag=[^|]+\|<sip:b@y>\|timer\|application\/sdp$/,
    );
    assert.deepEqual(call.responses.map(({ status }) => status).slice(-2), [180, 488]);
  });

  it('sends in-dialog requests from both ends, and chooses their responses', async () => {
    const { cluster, ann, bob } = await phonesOf(bridge);
    const call = ann.call(bobUri, { headers: [['Subject', 'Lunch']] });
    await cluster.run(1_000);
    const called = bob.calls[0]!;
    assert.equal(called.invite?.header('Subject'), 'Lunch');
    const hold = `${phoneMedia}a=sendonly\r\n`;
    for (const [from, to] of [
      [call, called],
      [called, call],
    ] as const) {
      for (const method of ['INFO', 'UPDATE', 'INVITE']) {
        assert.equal((await from.send({ method, body: hold })).status, 200);
        assert.match(
          text(to.requests.findLast((each) => each.method === method)?.body),
          /sendonly/,
        );
        await cluster.run(100);
      }
      assert.equal(to.requests.at(-1)?.method, 'ACK');
    }
    bob.whenRequested = ({ method }) => (method === 'REFER' ? { status: 603 } : undefined);
    assert.equal(
      (await call.send({ method: 'REFER', headers: [['Refer-To', '<sip:c@x>']] })).status,
      603,
    );
    assert.equal(await called.hangUp(), 200);
    await cluster.run(100);
    assert.deepEqual([call.state, call.requests.at(-1)?.method], ['ended', 'BYE']);
  });

  it('adds headers to CANCEL and BYE, and vanishes when it is unplugged', async () => {
    // The phones are wired to each other, so that no bridge decides which headers arrive.
    const clock = new Clock();
    const time = new VirtualTime(clock);
    const agents = new Map<string, UserAgent>();
    const send = (bytes: Buffer, to: string): void =>
      void clock.after(1, () => agents.get(to)?.receive(bytes));
    const phone = (name: string, address: string, proxy: string): SimulatedPhone =>
      new SimulatedPhone(`sip:${name}@example.com`, time, (options) => {
        const agent = new UserAgent({
          ...options,
          name,
          address,
          proxy,
          clock,
          random: () => 0,
          sendRequest: send,
          sendResponse: send,
        });
        agents.set(address, agent);
        return agent;
      });
    const ann = phone('ann', '192.0.2.1:5060', '192.0.2.2:5060');
    const bob = phone('bob', '192.0.2.2:5060', '192.0.2.1:5060');
    for (const [whenCalled, method] of [
      ['ring', 'CANCEL'],
      ['answer', 'BYE'],
    ] as const) {
      bob.whenCalled = whenCalled;
      const call = ann.call(bob.uri);
      await time.run(1_000);
      assert.equal(await call.hangUp({ headers: [['Reason', 'Q.850;cause=16']] }), 200);
      const request = bob.calls.at(-1)?.requests.find((each) => each.method === method);
      assert.equal(request?.header('Reason'), 'Q.850;cause=16');
    }
    bob.unplug();
    assert.equal((await ann.send({ method: 'OPTIONS', uri: bob.uri })).status, 408);
  });

  it('stays silent, or sends the responses that the test chooses', async () => {
    const { cluster, ann, bob } = await phonesOf(bridge);
    bob.whenCalled = 'silent';
    const ignored = ann.call(bobUri);
    await cluster.run(40_000);
    assert.deepEqual([ignored.status, bob.calls.length], [408, 1]);

    bob.whenCalled = { status: 486 };
    const rejected = ann.call(bobUri);
    await cluster.run(1_000);
    assert.equal(rejected.status, 486);
    assert.throws(() => bob.calls[1]?.respond({ status: 200 }), /the call is refused/);

    bob.whenCalled = 'wait';
    const call = ann.call(bobUri);
    await cluster.run(1_000);
    bob.calls[2]?.respond({ status: 183, toTag: 'first', body: phoneMedia });
    await cluster.run(1_000);
    bob.calls[2]?.respond({ status: 200, toTag: 'second', body: `${phoneMedia}a=ptime:30\r\n` });
    await cluster.run(1_000);
    assert.ok(call.responses.some(({ status }) => status === 183));
    assert.match(text(call.response?.body), /ptime:30/);
    bob.whenRequested = () => 'silent';
    assert.equal((await call.send({ method: 'INFO' })).status, 408);
  });

  it('answers digest challenges, but not forever', async () => {
    const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
    const isAuthentic = (request: EmbeddedSipRequest): boolean => {
      const digest = md5(md5('ann', 'r', 'secret'), 'n', md5(request.method, request.requestUri));
      return request.user !== 'stale' && (request.header('Authorization') ?? '').includes(digest);
    };
    const { cluster, ann } = await phonesOf(() => ({
      sip(request) {
        if (request.method === 'ACK') return;
        const challenge = `Digest realm="r", nonce="n", stale=${request.user === 'stale'}`;
        if (!isAuthentic(request))
          request.respond({ status: 401, headers: [['WWW-Authenticate', challenge]] });
        else if (request.user === 'ring') request.respond({ status: 180 });
        else if (request.method === 'INVITE') request.accept();
        else request.respond({ status: 200 });
      },
    }));
    const register = async (uri = ann.uri): Promise<number> =>
      (await ann.send({ method: 'REGISTER', uri })).status;
    assert.equal(await register(), 401);
    ann.credentials = { user: 'ann', password: 'wrong' };
    assert.equal(await register(), 401);
    ann.credentials = { user: 'ann', password: 'secret' };
    assert.equal(await register(), 200);
    assert.equal(await register('sip:stale@example.com'), 401);
    const [call, ringing] = [ann.call(bobUri), ann.call('sip:ring@example.com')];
    await cluster.run(60_000);
    assert.equal(call.state, 'established');
    assert.ok(cluster.instances.includes(cluster.holderOf(call)));
    assert.deepEqual([await call.hangUp(), await ringing.hangUp()], [200, 200]);
    await cluster.run(100);
    assert.equal(ringing.status, 487);
  });
});

describe('the probes of a call', () => {
  async function called(settings: Pick<EmbeddedApplication, 'probeIntervalMs'>, content?: Content) {
    const { cluster, ann } = await phonesOf(() => ({
      ...settings,
      sip(request) {
        const dialog = request.accept();
        if (request.user === 'ping')
          setTimeout(() => void dialog.send({ method: 'OPTIONS' }), 1_000);
      },
    }));
    return { cluster, ann, call: ann.call('sip:42@example.com', content) };
  }
  const methods = ({ requests }: Pick<Call, 'requests'>): string[] =>
    requests.map(({ method }) => method);

  it('are not among the requests of a phone by default, unlike an OPTIONS of the module', async () => {
    const { cluster, ann, call } = await called({});
    ann.call('sip:ping@example.com');
    await cluster.run(310_000);
    assert.deepEqual([methods(ann), methods(call)], [['OPTIONS'], ['OPTIONS']]);
    assert.notEqual(ann.requests[0]?.header('Call-ID'), call.callId);
  });

  it('are among them if the module sets their interval', async () => {
    const { cluster, ann } = await called({ probeIntervalMs: 60_000 });
    await cluster.run(70_000);
    assert.deepEqual(methods(ann), ['OPTIONS']);
  });

  it('are among them if the test chooses the responses, and end a call that ignores them', async () => {
    const { cluster, ann, call } = await called({});
    ann.whenRequested = () => 'silent';
    await cluster.run(450_000);
    assert.deepEqual([methods(ann), call.state], [['OPTIONS', 'UPDATE', 'INFO'], 'ended']);
  });

  for (const [settings, state] of [
    [{}, 'established'],
    [{ probeIntervalMs: 300_000 }, 'ended'],
  ] as const) {
    it(`leave the call of a silent phone behind NAT ${state} with ${JSON.stringify(settings)}`, async () => {
      const { cluster, ann, call } = await called(settings, {
        headers: [['Contact', '<sip:ann@10.0.0.9>']],
      });
      ann.whenRequested = () => 'silent';
      await cluster.run(450_000);
      assert.equal(call.state, state);
    });
  }
});

describe('a streamed response in a simulated cluster', () => {
  /** Returns a cluster whose response takes a second, and a list of the steps that the module has completed. */
  async function slowPage(type: string, last: () => Uint8Array = () => Buffer.from('b')) {
    const steps: string[] = [];
    async function* body(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('a');
      await sleep(1_000);
      yield last();
      steps.push('done');
    }
    const cluster = await simulate(() => ({
      http: () => ({ status: 200, headers: [['Content-Type', type]], body: body() }),
    }));
    return { cluster, steps };
  }

  it('is complete when fetch resolves, and can be read after a crash', async () => {
    const { cluster, steps } = await slowPage('text/csv');
    const page = await cluster.fetch('/');
    assert.deepEqual(steps, ['done']);
    for (const instance of cluster.instances) cluster.kill(instance);
    assert.equal(await page.text(), 'ab');
  });

  it('makes fetch reject if it breaks meanwhile', async () => {
    const { cluster } = await slowPage('text/csv', () => assert.fail('the export has failed'));
    await assert.rejects(cluster.fetch('/'), /No response to GET \/.*No answer to GET \//);
  });

  it('is not awaited if it is an event stream', async () => {
    const { cluster, steps } = await slowPage('text/event-stream');
    const page = await cluster.fetch('/');
    assert.deepEqual(steps, []);
    assert.equal(await page.text(), 'ab');
  });

  async function openStream() {
    const signals: AbortSignal[] = [];
    async function* ticks(): AsyncGenerator<Uint8Array> {
      for (let tick = 0; ; tick++) {
        yield Buffer.from(`data: ${tick}\n\n`);
        await sleep(5_000);
      }
    }
    const cluster = await simulate(() => ({
      http({ signal }) {
        signals.push(signal);
        return { status: 200, body: ticks() };
      },
    }));
    const reader = ((await cluster.fetch('/')).body as ReadableStream<Uint8Array>).getReader();
    assert.equal(text((await reader.read()).value), 'data: 0\n\n');
    return { cluster, reader, signals };
  }

  it('arrives chunk by chunk until the client disconnects', async () => {
    const { cluster, reader, signals } = await openStream();
    assert.equal(text((await reader.read()).value), 'data: 1\n\n');
    await reader.cancel();
    await cluster.run(100);
    assert.equal(signals[0]?.aborted, true);
  });

  it('fails when its peer crashes', async () => {
    const { cluster, reader } = await openStream();
    for (const instance of cluster.instances) cluster.kill(instance);
    await assert.rejects(reader.read(), /connection broke/);
  });
});
