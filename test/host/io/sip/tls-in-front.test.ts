import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { request } from '../../../support/sip-text.ts';
import { sipClient } from './sip-client.ts';
import { listener, listening, nowhere, readText, tcpServer, unexpected } from './sip-rig.ts';

useIdleClock();

const host = '127.0.0.1';
const via = ['SIP/2.0/TLS phone.example.org:5061;branch=z9hG4bKa'];
const text = request({ via }).toString('latin1');

describe('A listener behind TLS that ends in front of it', () => {
  for (const [transport, advertisedTransport, seen, flow] of [
    ['tcp', 'tls', 'TLS', /^s0-/],
    ['ws', 'wss', 'WSS', /^x0-/],
  ] as const) {
    it(`is known as ${seen} at its advertised address alone, and answers over ${transport}`, async (t) => {
      const advertise = 'sip.example.org:5061';
      const rig = await listening(t, [listener({ transport, advertise, advertisedTransport })]);
      const client = await sipClient(t, { transport, address: host, port: rig.port() });
      client.send(text);
      const { arrival } = await rig.inbox.take();
      assert.equal(arrival.transport, seen);
      assert.match(arrival.flow, flow);
      const { transport: named, advertised, own } = arrival.listener;
      assert.deepEqual([named, advertised, own], [seen, advertise, advertise]);
      rig.answer(arrival.flow, 'answer');
      assert.equal(await client.read(6), 'answer');
      assert.ok(rig.listeners.sendOnFlow(arrival.flow, undefined, Buffer.from('next')));
      assert.equal(await client.read(4), 'next');
      assert.equal(rig.counters.get('sip_received', transport), 1);
    });
  }

  const inFront = listener({
    transport: 'tcp',
    advertise: 'sip.example.org:5061',
    advertisedTransport: 'tls',
  });

  it('dials no client whose connection is gone: in front there is a way in alone', async (t) => {
    const rig = await listening(t, [inFront]);
    const client = await sipClient(t, { transport: 'tcp', address: host, port: rig.port() });
    client.send(text);
    const { arrival } = await rig.inbox.take();
    client.destroy();
    const { port } = await tcpServer(t);
    while (rig.listeners.connectionCount > 0) await new Promise((next) => setImmediate(next));
    rig.answer(arrival.flow, 'answer', { address: host, port });
    assert.equal(rig.counters.get('sip_drops', 'flow-lost'), 1);
    assert.equal(rig.counters.get('sip_responses', 'flow-redialled'), 0);
  });

  it('sends no requests, neither as TLS nor as TCP', async (t) => {
    const rig = await listening(t, [inFront, listener({ transport: 'tcp' })]);
    const { port, accepted } = await tcpServer(t);
    const target = { address: host, port, serverName: '' };
    const tls = { ...target, transport: 'TLS' } as const;
    assert.equal(rig.listeners.names(tls), undefined);
    await new Promise<void>((failed) => rig.listeners.send(tls, Buffer.from(text), failed));
    const tcp = { ...target, transport: 'TCP' } as const;
    assert.deepEqual(
      rig.listeners.listenerNames.map(({ transport }) => transport),
      ['TCP', 'TLS'],
    );
    assert.equal(rig.listeners.names(tcp), rig.listeners.bound[1]!.names);
    rig.listeners.send(tcp, Buffer.from('plain'), unexpected);
    assert.equal(await readText(await accepted.take(), 5), 'plain');
    const alone = await listening(t, [inFront]);
    assert.equal(alone.listeners.names({ ...tcp, ...nowhere }), undefined);
  });
});
