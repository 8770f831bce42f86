// The tests of queue.mjs, in a simulated cluster. Run them with `node queue.test.mjs`.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { simulate } from 'sailring/testing';
import { createApplication } from './queue.mjs';

const rules = readFileSync(new URL('queue.xml', import.meta.url), 'utf8');

async function start() {
  const cluster = await simulate(createApplication, { rules });
  const [ann, bob, eve, voicemail] = ['ann', 'bob', 'eve', 'voicemail'].map((user) =>
    cluster.phone(`sip:${user}@127.0.0.1:5091`),
  );
  async function dial(from, queue) {
    const call = cluster.phone(`sip:${from}@192.0.2.1`).call(`sip:${queue}@example.com`);
    await cluster.run(1_000);
    return call;
  }
  return { cluster, dial, ann, bob, eve, voicemail };
}

/** Summarises a message of the wallboard: for each queue, the agents' states and then the waiting callers. */
function summary(message) {
  return JSON.parse(message).map(({ agents, callers }) =>
    [...agents.map(({ state }) => state), ...callers.map(({ name }) => name)].join(' '),
  );
}

const shown = async (cluster) => summary(await (await cluster.webSocket('/live')).next());

test('an agent rests after a call, and then gets the caller who has waited longest', async () => {
  const { cluster, dial, eve } = await start();
  const { messages } = await cluster.webSocket('/live');
  const first = await dial('kim', 'support');
  await dial('lee', 'support');
  await dial('max', 'support');
  await dial('ned', 'sales');
  await first.hangUp();
  await cluster.run(4_000);
  assert.deepEqual(summary(messages.at(-1)), ['talking free', 'resting lee max']);
  await cluster.run(2_000);
  assert.deepEqual(summary(messages.at(-1)), ['talking free', 'talking max']);
  await eve.calls[1].hangUp();
  await cluster.run(1_000);
  assert.deepEqual(summary(messages.at(-1)), ['talking free', 'resting max']);
});

test('a call that one agent misses goes to the next', async () => {
  const { cluster, dial, ann } = await start();
  ann.whenCalled = 'ring';
  await dial('kim', 'sales');
  assert.deepEqual(await shown(cluster), ['ringing free kim', 'free']);
  await cluster.run(16_000);
  assert.deepEqual(await shown(cluster), ['resting talking', 'free']);
});

test('an agent whose caller gives up during the ringing rests before the next offer', async () => {
  const { cluster, dial, eve } = await start();
  eve.whenCalled = 'ring';
  const first = await dial('kim', 'support');
  await dial('lee', 'support');
  await first.hangUp();
  await cluster.run(1_000);
  assert.deepEqual(await shown(cluster), ['free free', 'resting lee']);
});

test('a call that rings during a crash is offered again', async () => {
  const { cluster, dial, eve } = await start();
  eve.whenCalled = 'ring';
  cluster.kill(cluster.holderOf(await dial('kim', 'support')));
  eve.whenCalled = 'answer';
  await cluster.run(15_000);
  assert.deepEqual(await shown(cluster), ['free free', 'talking']);
});

for (const fault of ['kill', 'drain']) {
  test(`a break and the overflow to voicemail survive a ${fault}`, async () => {
    const { cluster, dial, voicemail } = await start();
    await cluster.fetch('/queues/support/breaks/eve', { method: 'PUT' });
    cluster[fault](cluster.holderOf(await dial('kim', 'support')));
    await cluster.run(58_000);
    assert.deepEqual(await shown(cluster), ['free free', 'away kim']);
    await cluster.run(2_000);
    assert.deepEqual(
      voicemail.calls.map(({ state }) => state),
      ['established'],
    );
    assert.deepEqual(await shown(cluster), ['free free', 'away']);
  });
}

test('a report reaches the wallboard although its peer has just crashed', async () => {
  const { cluster, dial, eve } = await start();
  eve.whenCalled = 'ring';
  const call = await dial('kim', 'support');
  assert.notEqual(cluster.holderOf(call), cluster.holderOf('wallboard'));
  cluster.kill(cluster.holderOf('wallboard'));
  eve.calls[0].answer();
  await cluster.run(15_000);
  assert.deepEqual(await shown(cluster), ['free free', 'talking']);
});

test('a full queue is busy, and its callers are hung up if voicemail fails', async () => {
  const { cluster, dial, eve, voicemail } = await start();
  eve.whenCalled = voicemail.whenCalled = 480;
  const phone = cluster.phone(`sip:${'k'.repeat(400)}@192.0.2.1`);
  const calls = Array.from({ length: 50 }, () => phone.call('sip:support@example.com'));
  await cluster.run(1_000);
  assert.equal((await dial('lee', 'support')).status, 486);
  assert.equal((await shown(cluster))[1].match(/k+/g).length, 50);
  await cluster.run(60_000);
  assert.ok(calls.every(({ state }) => state === 'ended'));
});

test('clients cannot forge a report, add a destination or watch from another site', async () => {
  const { cluster, dial } = await start();
  const put = async (path) => (await cluster.fetch(path, { method: 'PUT', body: '{}' })).status;
  assert.equal(await put('/report'), 403);
  assert.equal(await put('/queues/sales/breaks/sip:900@example.com'), 404);
  assert.equal((await dial('kim', 'wallboard')).status, 404);
  const headers = { Origin: 'https://other.example' };
  await assert.rejects(cluster.webSocket('/live', { headers }), /403/);
});
