import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { it, type TestContext } from 'node:test';
import { WebSocket } from 'ws';
import { ModuleSite } from '../support/module-site.ts';
import type { Line } from '../support/phone-lines.ts';
import { Phone } from '../support/phone.ts';
import { requireTool } from '../support/tools.ts';

const rules = readFileSync(new URL('../fixtures/registrar/registrar.xml', import.meta.url), 'utf8');

/** Registers a phone for Bob that is reachable only on its WebSocket. It rings but never answers. */
async function browserPhone(t: TestContext, address: string): Promise<Phone> {
  const socket = new WebSocket(`ws://${address}`, 'sip');
  t.after(() => {
    socket.terminate();
  });
  await once(socket, 'open');
  const line: Line = {
    transport: 'WSS',
    own: 'browser.invalid',
    send: (message) => socket.send(message.toString()),
    receive: () => undefined,
    needsRetransmission: () => false,
  };
  socket.on('message', (message: Buffer) => line.receive(message));
  const phone = new Phone({ user: 'bob', domain: '127.0.0.1', password: 'secret-of-bob', line });
  phone.isAnswering = false;
  assert.equal(await phone.register(), 200);
  return phone;
}

it('a registrar module rings real phones through a crash and a rolling restart', async (t) => {
  if (!requireTool('baresip', t) || !requireTool('linphonec', t)) return;
  const env = { REALM: '127.0.0.1', USERS: 'ann:secret-of-ann,bob:secret-of-bob' };
  const site = await ModuleSite.start(t, {
    module: 'test/fixtures/registrar/registrar.mjs',
    rules,
    env,
  });
  const [ann, desk, laptop, browser] = await Promise.all([
    site.baresip('ann'),
    site.baresip('bob'),
    site.linphone('bob'),
    browserPhone(t, site.peers.get('peer-1')!.sip.ws!),
  ]);
  ann.dial('bob');
  const [{ callId }] = await Promise.all([browser.rings(), desk.reaches('ringing')]);
  await laptop.answer();
  await Promise.all([
    ann.reaches('established'),
    desk.reaches('idle'),
    browser.hear('CANCEL', callId),
  ]);

  await site.killHolder();
  await site.rollingRestart();
  assert.equal(await ann.hangUp(), 200);
  await laptop.reaches('idle');

  // No phone has registered again, and the WebSocket is gone.
  laptop.dial('ann');
  await ann.answer();
  assert.equal(await laptop.hangUp(), 200);
  await ann.reaches('idle');
  ann.dial('bob');
  await laptop.reaches('ringing');
  await desk.answer();
  await laptop.reaches('idle');
  assert.equal(await desk.hangUp(), 200);
  assert.doesNotMatch(site.log(), /the application failed|drain timed out/);
});
