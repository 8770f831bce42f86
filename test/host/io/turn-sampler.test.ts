import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { it } from 'node:test';
import { sampleTurns } from '../../../src/host/io/turn-sampler.ts';
import { UdpTraffic } from '../../../src/host/io/udp/index.ts';

it('reports unread datagrams until Node has emptied the socket', async (t) => {
  const total = 100;
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  const sender = createSocket('udp4');
  await once(socket, 'listening');
  sender.connect(socket.address().port, '127.0.0.1');
  await once(sender, 'connect');
  let received = 0;
  const traffic = new UdpTraffic(socket, () => received++, null);
  t.after(() => Promise.all([traffic.close(), once(sender.close(), 'close')]));
  await new Promise(setImmediate);
  for (let at = 0; at < total; at++) sender.send('x');
  const emptied = Promise.withResolvers<number>();
  const turnEnded = (_beganMs: number, hasUnread: boolean): void => {
    if (!hasUnread) emptied.resolve(received);
  };
  t.after(sampleTurns({ turnEnded, stop: () => undefined }));
  assert.equal(await emptied.promise, total);
});
