import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { WebSocket } from 'ws';
import { TrustedProxies } from '../../../../src/host/peer/trusted-proxies.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { request } from '../../../support/sip-text.ts';
import { listener, listening, type ListenerRig } from './sip-rig.ts';

useIdleClock();

type Headers = Record<string, string>;

function open(t: TestContext, rig: ListenerRig, headers: Headers): WebSocket {
  const socket = new WebSocket(`ws://127.0.0.1:${rig.port()}/`, 'sip', { headers });
  socket.on('error', () => undefined);
  t.after(() => {
    socket.terminate();
  });
  return socket;
}

async function sourceOf(t: TestContext, rig: ListenerRig, headers: Headers): Promise<string> {
  const socket = open(t, rig, headers);
  await once(socket, 'open');
  socket.send(request({}));
  return (await rig.inbox.take()).arrival.address;
}

describe('SIP over WebSocket behind an HTTP proxy', () => {
  const listeners = [listener({ transport: 'ws' })];
  const trustedProxies = new TrustedProxies(['127.0.0.1']);

  it('takes the last untrusted address as the source', async (t) => {
    const rig = await listening(t, listeners, { trustedProxies });
    const cases: [Headers, string][] = [
      [{ 'X-Forwarded-For': '192.0.2.1, 203.0.113.8, 127.0.0.1' }, '203.0.113.8'],
      [{ 'X-Forwarded-For': '::ffff:203.0.113.8' }, '203.0.113.8'],
      [{ Forwarded: 'for="[2001:db8::1]:4711"' }, '2001:db8::1'],
      [{ 'X-Forwarded-For': '203.0.113.8;maddr=x' }, '127.0.0.1'],
      [{}, '127.0.0.1'],
    ];
    for (const [headers, source] of cases) assert.equal(await sourceOf(t, rig, headers), source);
  });

  it('ignores the headers of other senders', async (t) => {
    const rig = await listening(t, listeners, {
      trustedProxies: new TrustedProxies(['192.0.2.1']),
    });
    assert.equal(await sourceOf(t, rig, { 'X-Forwarded-For': '203.0.113.8' }), '127.0.0.1');
  });

  it('limits the connections of each client, not of the proxy', async (t) => {
    const rig = await listening(t, listeners, { trustedProxies, connections: { perSourceMax: 1 } });
    await sourceOf(t, rig, { 'X-Forwarded-For': '203.0.113.8' });
    await sourceOf(t, rig, { 'X-Forwarded-For': '203.0.113.9' });
    open(t, rig, { 'X-Forwarded-For': '203.0.113.8' });
    await rig.counted('sip_connections_lost', 'source-limit');
  });
});
