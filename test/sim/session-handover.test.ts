import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { sessionLimits } from '../../src/sessions/replication/limits.ts';
import { simulate } from '../../src/testing/index.ts';
import { hostModule, moduleConfig } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import type { Call, Cluster, Phone } from '../../src/testing/interface.ts';

const rules = readFileSync(new URL('../../dcr-examples/conference.xml', import.meta.url), 'utf8');
const room = 'sip:42@example.com';

async function* events(text: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
  await new Promise((resolve) => signal.addEventListener('abort', resolve));
}

interface Site {
  readonly cluster: Cluster;
  readonly ann: Phone;
  readonly bob: Phone;
  /** An answered call, and the instance that was the primary of its session at the start. */
  readonly call: Call;
  readonly first: string;
  readonly resumedAt: string[];
}

async function site(seed = 1, peers = 3): Promise<Site> {
  const resumedAt: string[] = [];
  const module: CreateApplication = ({ instance }) => ({
    async sip(request) {
      if (request.method === 'INVITE') await request.connect({ uri: 'sip:bob@192.0.2.2' });
      if (request.method !== 'MESSAGE') return;
      const count = Number(request.session.get('count') ?? 0) + 1;
      request.session.set('count', count);
      request.respond({ status: 200, headers: [['X-Count', String(count)]] });
    },
    http: ({ signal }) => ({
      status: 200,
      headers: [['Content-Type', 'text/event-stream']],
      body: events(instance, signal),
    }),
    resumed: () => void resumedAt.push(instance),
  });
  const cluster = await simulate(module, { rules, seed, peers });
  const [ann, bob] = [cluster.phone('sip:ann@192.0.2.1'), cluster.phone('sip:bob@192.0.2.2')];
  const call = ann.call(room);
  await cluster.run(500);
  return { cluster, ann, bob, call, first: cluster.holderOf(call), resumedAt };
}

for (const seed of [1, 2]) {
  it(`a drain moves a session within seconds and loses no change (seed ${seed})`, async () => {
    const { cluster, ann, bob, call, first, resumedAt } = await site(seed);
    cluster.drain(first);
    await cluster.run(900);
    for (let count = 1; count <= 100; count++) {
      const response = await ann.send({ method: 'MESSAGE', uri: room });
      assert.equal(response.header('X-Count'), String(count));
    }
    await cluster.run(1_000);
    assert.notEqual(cluster.holderOf(call), first);
    assert.deepEqual(resumedAt, [cluster.holderOf(call)]);
    assert.equal((await call.send({ method: 'INFO' })).status, 200);
    cluster.leave(first);
    await cluster.run(1_000);
    assert.equal(await call.hangUp(), 200);
    await cluster.run(500);
    assert.equal(bob.calls[0]?.state, 'ended');
  });
}

it('an event stream without a routing key gets time for its result in a drain', async () => {
  async function* job(instance: string): AsyncGenerator<Uint8Array> {
    yield Buffer.from(instance);
    await new Promise((resolve) => setTimeout(resolve, 45_000));
    yield Buffer.from('result');
  }
  const headers = [['Content-Type', 'text/event-stream']] as const;
  const cluster = await simulate(({ instance }) => ({
    http: () => ({ status: 200, headers, body: job(instance) }),
  }));
  const reader = (await cluster.fetch('/')).body!.getReader();
  const next = async (): Promise<string> => String(Buffer.from((await reader.read()).value ?? ''));
  cluster.drain(await next());
  assert.equal(await next(), 'result');
});

it('an event stream ends when its session moves, and reopens at the new primary', async () => {
  const { cluster, call, first } = await site();
  const open = async (): Promise<[string, ReadableStreamDefaultReader]> => {
    const reader = (await cluster.fetch('/?ConferenceName=42')).body!.getReader();
    return [Buffer.from((await reader.read()).value as Uint8Array).toString(), reader];
  };
  const [before, reader] = await open();
  assert.equal(before, first);
  cluster.drain(first);
  assert.equal((await reader.read()).done, true);
  const [after] = await open();
  assert.deepEqual([after === first, after], [false, cluster.holderOf(call)]);
});

it('a session stays while a call from before the drain rings', async () => {
  const { cluster, ann, bob, call, first } = await site();
  bob.whenCalled = 'ring';
  const ringing = ann.call(room);
  await cluster.run(500);
  cluster.drain(first);
  await cluster.run(2 * sessionLimits.handoverPatienceMs);
  assert.equal(cluster.holderOf(call), first);
  bob.calls[1]!.answer();
  await cluster.run(1_000);
  assert.equal(ringing.state, 'established');
  assert.notEqual(cluster.holderOf(call), first);
});

it('a session in which a call always rings moves too, and its ringing calls complete', async () => {
  const { cluster, ann, bob, call, first } = await site();
  bob.whenCalled = 'ring';
  const early = ann.call(room);
  await cluster.run(500);
  cluster.drain(first);
  await cluster.run(2_000);
  const [answered, cancelled] = [ann.call(room), ann.call(room)];
  await cluster.run(500);
  await early.hangUp();
  await cluster.run(sessionLimits.ringingPatienceMs);
  assert.notEqual(cluster.holderOf(call), first);
  assert.equal(await cancelled.hangUp(), 200);
  await cluster.run(500);
  bob.calls.find(({ state }) => state === 'ringing')!.answer();
  await cluster.run(1_000);
  assert.deepEqual([answered.status, cancelled.status], [200, 487]);
  assert.notEqual(cluster.holderOf(call), first);
  cluster.leave(first);
  await cluster.run(1_000);
  assert.deepEqual([await call.hangUp(), await answered.hangUp()], [200, 200]);
  await cluster.run(500);
  assert.ok(bob.calls.every(({ state }) => state === 'ended' || state === 'refused'));
});

it('a session stays if every other instance drains too', async () => {
  const { cluster, call, first, resumedAt } = await site(1, 2);
  for (const instance of cluster.instances) cluster.drain(instance);
  await cluster.run(5_000);
  assert.deepEqual([cluster.holderOf(call), resumedAt], [first, []]);
});

it('a call that was handed over is counted at its new primary until it ends', async () => {
  const cluster = new SimulatedCluster(
    { seed: 1, peers: 2, sprayer: 'per-packet', config: moduleConfig },
    hostModule(
      () => ({ sip: (request) => void request.accept(), resumed: () => undefined }),
      () => undefined,
    ),
  );
  const time = new VirtualTime(cluster.clock);
  const counts = (): number[] => cluster.running.map(({ core }) => core.dialogs.size);
  await time.run(100);
  const call = cluster.phone().call({ uri: room });
  call.start();
  await time.run(500);
  const before = counts();
  cluster.drain(cluster.running[before.indexOf(1)]!.name);
  await time.run(60_000);
  assert.deepEqual(counts(), before.toReversed());
  call.bye();
  await time.run(500);
  assert.deepEqual(counts(), [0, 0]);
});

describe('a drain of a module without `resumed`', () => {
  const timerMs = 60_000;

  /** Hangs up each call after a minute, and marks a session a minute after a MESSAGE. */
  const timed: CreateApplication = ({ instance }) => ({
    sip(request) {
      const { method, session } = request;
      if (method === 'INVITE') {
        const dialog = request.accept();
        setTimeout(() => void dialog.end(), timerMs);
      } else if (method === 'MESSAGE') {
        session.set('state', 'waiting');
        setTimeout(() => session.set('state', 'due'), timerMs);
        request.respond({ status: 200, headers: [['X-Instance', instance]] });
      }
    },
    http: ({ method, session, signal }) =>
      method === 'POST'
        ? { status: 200, body: `${instance} ${String(session.get('state'))}` }
        : {
            status: 200,
            headers: [['Content-Type', 'text/event-stream']],
            body: events('data: open\n\n', signal),
          },
  });

  it('keeps a call that a running handler ends later', async () => {
    const awaiting: CreateApplication = () => ({
      async sip(request) {
        if (request.method !== 'INVITE') return;
        const dialog = request.accept();
        await new Promise((resolve) => setTimeout(resolve, 15_000));
        await dialog.end();
      },
    });
    const cluster = await simulate(awaiting, { rules });
    const call = cluster.phone('sip:ann@192.0.2.1').call(room);
    await cluster.run(500);
    cluster.drain(cluster.holderOf(call));
    await cluster.run(20_000);
    assert.equal(call.state, 'ended');
  });

  it('keeps a call and its event stream until the timer ends the call', async () => {
    const cluster = await simulate(timed, { rules });
    const call = cluster.phone('sip:ann@192.0.2.1').call(room);
    await cluster.run(500);
    const first = cluster.holderOf(call);
    const reader = (await cluster.fetch('/?ConferenceName=42')).body!.getReader();
    await reader.read();
    cluster.drain(first);
    assert.equal((await reader.read()).done, true);
    assert.equal(call.state, 'ended');
  });

  it('keeps a session without calls, whose values survive the end of the instance', async () => {
    const cluster = await simulate(timed, { rules });
    const ann = cluster.phone('sip:ann@192.0.2.1');
    const first = (await ann.send({ method: 'MESSAGE', uri: room })).header('X-Instance')!;
    const state = async (): Promise<string> =>
      (await cluster.fetch('/?ConferenceName=42', { method: 'POST' })).text();
    cluster.drain(first);
    await cluster.run(timerMs + 1_000);
    assert.equal(await state(), `${first} due`);
    cluster.leave(first);
    await cluster.run(1_000);
    assert.match(await state(), /^p\d due$/);
  });
});
