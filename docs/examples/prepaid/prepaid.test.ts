// The tests of the prepaid service, in a simulated cluster with the real rules and settings. Run them with `npm test`.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { simulate, type Browser } from 'sailring/testing';
import { createApplication } from './main.ts';
import type { stateOf } from './tenant.ts';

type State = ReturnType<typeof stateOf>;

const read = (name: string): string => readFileSync(new URL(name, import.meta.url), 'utf8');
const [rules, settings] = [read('rules.xml'), read('settings.yaml')];
const token = (process.env['OPERATOR_TOKEN'] = 'the-token-of-the-operator-in-the-tests');
const password = 'a long password';
const json = { 'Content-Type': 'application/json' };
const operator = { ...json, Authorization: `Bearer ${token}` };
/** This number costs one cent for each step of 6 s. */
const number = '+15550100';

const logIn = (browser: Browser, body = { password }, tenant = 'acme') =>
  browser.fetch(`/tenants/${tenant}/login`, {
    method: 'POST',
    headers: json,
    body: JSON.stringify(body),
  });

/** Starts a cluster with the tenant acme, its users ann and bob, and this much credit. */
async function start(cents: number) {
  const cluster = await simulate(createApplication, { rules, settings });
  async function put(path: string, body: object, headers: Record<string, string> = operator) {
    const request = { method: 'PUT', headers, body: JSON.stringify(body) };
    return (await cluster.fetch(`/tenants/${path}`, request)).status;
  }
  const today = new Date(cluster.now()).toISOString().slice(0, 10);
  const topUp = (id: string, cents: unknown) => put(`acme/top-ups/${today}-${id}`, { cents });
  function phone(user: string, tenant = 'acme') {
    const it = cluster.phone(`sip:${user}@${tenant}.example.com`);
    it.credentials = { user, password };
    return it;
  }
  for (const path of ['acme', 'acme/users/ann', 'acme/users/bob'])
    assert.equal(await put(path, { password }), 204);
  assert.equal(await topUp('first', cents), 200);
  const [ann, bob, carrier] = [phone('ann'), phone('bob'), cluster.trunk('carrier')];
  const browser = cluster.browser();
  await logIn(browser);

  async function dial(callee = number, from = ann) {
    const call = from.call(`sip:${callee}@acme.example.com`);
    await cluster.run(1_000);
    return call;
  }
  /** Returns the credit, followed by the cost of each call. */
  async function money(): Promise<number[]> {
    const { credit, calls } = (await (await browser.fetch('/tenants/acme/state')).json()) as State;
    return [credit, ...calls.map((call) => call.cents)];
  }
  const atCarrier = () => carrier.calls.map(({ state }) => state);
  return { cluster, put, topUp, phone, ann, bob, carrier, browser, dial, money, atCarrier };
}

test('the service does not start without its token', async (t) => {
  t.after(() => (process.env['OPERATOR_TOKEN'] = token));
  process.env['OPERATOR_TOKEN'] = '';
  await assert.rejects(simulate(createApplication), /set OPERATOR_TOKEN/);
});

test('a call pays for each step that has begun, and the page shows it live', async () => {
  const { cluster, carrier, browser, dial, money } = await start(100);
  const { messages } = await browser.webSocket('/tenants/acme/live');
  const call = await dial('+442079460123');
  await cluster.run(12_000);
  carrier.whenRequested = () => 'silent'; // The tenant must not pay while the BYE has no response.
  await call.hangUp();
  await cluster.run(60_000);
  const shown = messages.map((message) => JSON.parse(message as string) as State);
  assert.deepEqual(
    shown.map(({ credit, calls }) => `${credit} ${calls[0]?.isRunning}`),
    ['100 undefined', '98 true', '96 true', '94 true', '94 false'],
  );
  carrier.whenCalled = 486;
  assert.equal((await dial()).status, 486);
  assert.deepEqual(await money(), [94, 6]);
});

test('concurrent calls share the credit, and a top-up extends them', async () => {
  const { cluster, topUp, bob, dial, money, atCarrier } = await start(4);
  await dial();
  await dial(number, bob);
  await cluster.run(8_000);
  await topUp('second', 2);
  await cluster.run(7_000);
  assert.deepEqual(atCarrier(), ['established', 'established']);
  await cluster.run(3_000);
  assert.deepEqual(atCarrier(), ['ended', 'ended']);
  assert.deepEqual(await money(), [0, 3, 3]);
  assert.equal((await dial()).status, 402);
});

test('a call that is answered after the credit has run out is hung up at once', async () => {
  const { cluster, carrier, dial, money, atCarrier } = await start(1);
  carrier.whenCalled = 'ring';
  await dial();
  await dial();
  for (const call of carrier.calls) call.answer();
  await cluster.run(1_000);
  assert.deepEqual(atCarrier().sort(), ['ended', 'established']);
  assert.deepEqual(await money(), [0, 1, 0]);
});

test('a top-up counts once, and only in whole cents', async () => {
  const { put, topUp, money } = await start(100);
  assert.deepEqual([await topUp('first', 100), await topUp('first', 200)], [200, 409]);
  for (const cents of [0.5, -1, '5', 1e21]) assert.equal(await topUp('second', cents), 400);
  assert.equal(await put('acme/top-ups/2020-01-01-forgotten', { cents: 5 }), 400);
  assert.deepEqual(await money(), [100]);
});

for (const fault of ['kill', 'drain', 'partition', 'stopDatabase'] as const) {
  test(`a call is cut on time after ${fault}`, async () => {
    const { cluster, dial, money, atCarrier } = await start(10);
    const primary = cluster.holderOf(await dial());
    if (fault === 'partition') cluster.partition([primary]);
    else cluster[fault](primary);
    await cluster.run(58_000);
    assert.deepEqual(atCarrier(), ['established']);
    await cluster.run(2_000);
    assert.deepEqual(atCarrier(), ['ended']);
    cluster.heal();
    cluster.startDatabase();
    await cluster.run(20_000);
    assert.deepEqual(await money(), [0, 10]);
  });
}

for (const isHealed of [true, false]) {
  test(`a call that begins in a ${isHealed ? 'short' : 'long'} partition does not outlast the credit`, async () => {
    const { cluster, dial, atCarrier } = await start(10);
    cluster.partition(['p3']);
    await cluster.run(10_000);
    assert.equal((await dial()).status, 200);
    await cluster.run(10_000);
    if (isHealed) cluster.heal();
    await cluster.run(48_000);
    if (isHealed) assert.deepEqual(atCarrier(), ['established']);
    await cluster.run(3_000);
    assert.deepEqual(atCarrier(), ['ended']);
  });
}

test('an outage of the database rejects new business, and bills a call until its real end', async () => {
  const { cluster, topUp, dial, money } = await start(100);
  const call = await dial();
  cluster.stopDatabase();
  await cluster.run(8_000);
  await call.hangUp();
  assert.equal(await topUp('second', 50), 503);
  assert.equal((await dial()).status, 500);
  await cluster.run(60_000);
  cluster.startDatabase();
  await cluster.run(10_000);
  assert.equal(await topUp('second', 50), 200);
  assert.deepEqual(await money(), [148, 2]);
});

test('a call that is answered during an outage is hung up at once', async () => {
  const { cluster, carrier, dial, atCarrier } = await start(100);
  carrier.whenCalled = 'ring';
  await dial();
  cluster.stopDatabase();
  carrier.calls[0]!.answer();
  await cluster.run(3_000);
  assert.deepEqual(atCarrier(), ['ended']);
});

test('a call that cannot be charged after a crash during an outage is hung up', async () => {
  const { cluster, dial, money, atCarrier } = await start(100);
  const call = await dial();
  cluster.stopDatabase();
  cluster.kill(cluster.holderOf(call));
  await cluster.run(45_000);
  assert.deepEqual(atCarrier(), ['ended']);
  cluster.startDatabase();
  await cluster.run(20_000);
  assert.deepEqual(await money(), [94, 6]);
});

test('a restart of all peers keeps the tenant, and a lost call costs no more', async () => {
  const { cluster, dial, money } = await start(100);
  await dial();
  await cluster.run(6_000);
  await cluster.restart();
  await cluster.run(120_000);
  assert.deepEqual(await money(), [98, 2]);
  assert.equal((await dial()).status, 200);
});

test('a tenant has at most 20 calls at once, and keeps its latest 200', async () => {
  const { cluster, ann, dial, money } = await start(1_000);
  const long = await dial();
  for (let round = 0; round < 11; round++) {
    const calls = Array.from({ length: 20 }, () => ann.call(`sip:${number}@acme.example.com`));
    await cluster.run(1_000);
    assert.equal(calls.filter(({ status }) => status === 486).length, 1);
    for (const call of calls.filter(({ status }) => status === 200)) await call.hangUp();
  }
  await long.hangUp();
  await cluster.run(1_000);
  const [credit, ...costs] = await money();
  assert.deepEqual([credit, costs.length], [1_000 - 11 * 19 - Math.max(...costs), 200]);
});

test('a colleague is called for free, at the address that has registered', async () => {
  const { bob, carrier, dial, money } = await start(100);
  assert.equal((await dial('bob')).status, 480);
  assert.equal((await bob.register()).status, 200);
  assert.equal((await dial('bob')).status, 200);
  for (const host of ['carrier.trunk.invalid', '127.0.0.1:5091']) {
    const headers = [
      ['To', `<${bob.uri}>`],
      ['Contact', `<sip:${number}@${host}>`],
      ['Path', `<sip:${host};lr>`],
    ] as const;
    await bob.send({ method: 'REGISTER', uri: 'sip:acme.example.com', headers });
    await dial('bob');
  }
  assert.deepEqual([bob.calls.length, carrier.calls.length, await money()], [3, 0, [100]]);
  for (const expires of [60, 0]) await bob.register({ expires });
  assert.equal((await dial('bob')).status, 480);
});

test('only a user of the tenant reaches the carrier, and only for a number with a price', async () => {
  const { cluster, put, phone, ann, bob, carrier, dial } = await start(100);
  assert.equal(await put('evil', { password }, json), 401);
  assert.equal(await put('evil/users/ann', { password }), 404);
  for (const stranger of [phone('eve'), phone('ann', 'evil')]) {
    assert.equal((await stranger.register()).status, 401);
    assert.equal((await dial(number, stranger)).status, 401);
  }
  bob.credentials = ann.credentials;
  assert.equal((await dial(number, bob)).status, 403);
  assert.equal((await dial('+19005550100')).status, 404);
  assert.equal(carrier.calls.length, 0);
  assert.deepEqual(await (await cluster.fetch('/tenants', { headers: operator })).json(), ['acme']);

  const call = ann.call(`sip:${number}@acme.example.com`, { headers: [['X-Account', 'other']] });
  await cluster.run(1_000);
  assert.equal(carrier.calls[0]!.invite!.header('X-Account'), undefined);
  const headers = [['Refer-To', '<sip:+19005550100@example.com>']] as const;
  assert.equal((await call.send({ method: 'REFER', headers })).status, 403);
});

test('a caller cannot name a trunk as its domain', async () => {
  const { ann, cluster } = await start(100);
  const headers = [['From', '<sip:ann@acme.trunk.invalid>'] as const];
  const call = ann.call('sip:bob@acme.example.com', { headers });
  await cluster.run(1_000);
  assert.equal(call.status, 403);
});

test('a login opens one tenant until its password changes, and guesses are limited', async () => {
  const { cluster, put, browser } = await start(100);
  await put('other', { password });
  const cookies = (await logIn(browser)).headers.getSetCookie();
  const headers = { Cookie: cookies.find((it) => it.startsWith('login='))!.split(';')[0]! };
  const status = async (tenant: string) =>
    (await cluster.fetch(`/tenants/${tenant}/state`, { headers })).status;
  assert.deepEqual([await status('acme'), await status('other')], [200, 401]);
  await assert.rejects(cluster.webSocket('/tenants/acme/live'), /401/);
  const foreign = { headers: { Origin: 'https://other.example' } };
  await assert.rejects(browser.webSocket('/tenants/acme/live', foreign), /403/);
  await put('acme', { password });
  assert.equal(await status('acme'), 401);

  await cluster.run(60_000 - (cluster.now() % 60_000));
  const guesser = cluster.browser({ address: '203.0.113.7' });
  for (let guess = 0; guess < 10; guess++)
    assert.equal((await logIn(guesser, { password: 'a wrong password' })).status, 401);
  assert.deepEqual([(await logIn(guesser)).status, (await logIn(browser)).status], [429, 204]);
});
