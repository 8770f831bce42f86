import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

/** Answers calls at once, and responds to a MESSAGE only after 3 s, as a gateway to a slow service would. */
const gateway: CreateApplication = () => ({
  async sip(request) {
    if (request.method === 'INVITE') return void request.accept();
    if (request.method === 'MESSAGE') await new Promise((resolve) => setTimeout(resolve, 3_000));
    if (request.method !== 'ACK') request.respond({ status: 200 });
  },
});

it('slow handlers do not pass for overload', async () => {
  const cluster = await simulate(gateway);
  const phone = cluster.phone('sip:ann@192.0.2.1');
  const messages = [];
  const calls = [];
  for (let step = 0; step < 150; step++) {
    for (let count = 0; count < 6; count++)
      messages.push(phone.send({ method: 'MESSAGE', uri: 'sip:bob@example.com' }));
    if (step % 5 === 0) calls.push(phone.call('sip:bob@example.com'));
    await cluster.run(100);
    assert.equal(calls.at(-1)!.status, 200);
  }
  const statuses = (await Promise.all(messages)).map(({ status }) => status);
  assert.deepEqual(new Set(statuses), new Set([200]));
});
