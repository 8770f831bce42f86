import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Cluster, Phone, ReceivedResponse } from '../../src/testing/interface.ts';

process.env['USERS'] = 'ann:a,bob:b:b';
const file = new URL('../fixtures/registrar/registrar.mjs', import.meta.url);
const { createApplication } = (await import(file.href)) as { createApplication: CreateApplication };
const rules = readFileSync(new URL('registrar.xml', file), 'utf8');
const bob = 'sip:bob@example.com';

function register(
  phone: Phone,
  contact = `<${phone.uri}>`,
  seconds = 120,
): Promise<ReceivedResponse> {
  const headers = [
    ['To', `<${bob}>`],
    ['Contact', contact],
    ['Expires', String(seconds)],
  ] as const;
  return phone.send({ method: 'REGISTER', uri: 'sip:example.com', headers });
}

/** Ann, and Bob's two registered phones, of which the second is behind NAT. */
async function site(): Promise<{ cluster: Cluster; ann: Phone; desk: Phone; home: Phone }> {
  const cluster = await simulate(createApplication, { rules });
  const ann = cluster.phone('sip:ann@192.0.2.1');
  const [desk, home] = [cluster.phone('sip:bob@192.0.2.2'), cluster.phone('sip:bob@192.0.2.3')];
  ann.credentials = { user: 'ann', password: 'a' };
  desk.credentials = home.credentials = { user: 'bob', password: 'b:b' };
  desk.whenCalled = home.whenCalled = 'ring';
  assert.equal((await register(desk)).status, 200);
  assert.equal((await register(home, '<sip:bob@192.168.1.9>')).headers('Contact').length, 2);
  return { cluster, ann, desk, home };
}

it('the registrar rings all phones, and keeps calls and bindings through a crash and a drain', async () => {
  const { cluster, ann, desk, home } = await site();
  const call = ann.call(bob);
  await cluster.run(1_000);
  home.calls[0]!.answer();
  await cluster.run(1_000);
  assert.deepEqual([call.state, desk.calls[0]?.state], ['established', 'ended']);
  assert.equal(home.calls[0]!.invite?.header('Authorization'), undefined);
  cluster.kill(cluster.holderOf(call));
  await cluster.run(5_000);
  const second = cluster.holderOf(call);
  cluster.drain(second);
  await cluster.run(2_000);
  cluster.leave(second);
  await cluster.run(2_000);
  assert.equal(await call.hangUp(), 200);
  await cluster.run(60_000);
  assert.equal(home.calls[0]!.state, 'ended');
  const later = ann.call(bob);
  await cluster.run(1_000);
  assert.deepEqual([desk.calls[1]?.state, home.calls[1]?.state], ['ringing', 'ringing']);
  await later.hangUp();
  await cluster.run(60_000);
  const tooLate = ann.call(bob);
  await cluster.run(1_000);
  assert.deepEqual([later.status, tooLate.status], [487, 480]);
});

it('the registrar reports busy and decline, whatever the other phone does', async () => {
  const { cluster, ann, desk } = await site();
  for (const [status, waitMs] of [
    [603, 1_000],
    [486, 31_000],
  ] as const) {
    desk.whenCalled = status;
    const call = ann.call(bob);
    await cluster.run(waitMs);
    assert.equal(call.status, status);
  }
});
