import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import type { ProbedPort } from '../../../src/observability/diagnostics/paths/ports.ts';
import { probePort } from '../../../src/host/io/port-probe.ts';
import { answerStun } from '../../../src/protocol/sip/index.ts';

const target = (port: number, more: Partial<ProbedPort>): ProbedPort => ({
  ...{ role: 'client', transport: 'udp', address: '127.0.0.1', port },
  ...{ isFloating: false, isRequired: false, ...more },
});

async function udpSocket(t: TestContext, address = '127.0.0.1') {
  const socket = createSocket('udp4').bind(0, address);
  await once(socket, 'listening');
  t.after(() => socket.close());
  return socket;
}

describe('A probe of a port', () => {
  it('connects over TCP, and reports a closed port', async () => {
    const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const tcp = target((server.address() as AddressInfo).port, { transport: 'tcp' });
    assert.equal(await probePort(tcp), undefined);
    await once(server.close(), 'close');
    assert.equal(await probePort(tcp), 'connection refused');
  });

  it('repeats its STUN request if the first one is lost', async (t) => {
    const socket = await udpSocket(t);
    let count = 0;
    socket.on('message', (bytes, { address, port }) => {
      if (++count > 1) socket.send(answerStun(bytes, address, port)!, port, address);
    });
    assert.equal(await probePort(target(socket.address().port, {})), undefined);
  });

  it('sends OPTIONS to a SIP server, and accepts any response', async (t) => {
    const socket = await udpSocket(t);
    const probed = probePort(target(socket.address().port, { role: 'server' }));
    const [bytes, { address, port }] = (await once(socket, 'message')) as [Buffer, AddressInfo];
    socket.send('SIP/2.0 403 Forbidden\r\n\r\n', port, address);
    assert.match(bytes.toString(), /^OPTIONS .*\r\nMax-Forwards: 0\r\n/su);
    assert.equal(await probed, undefined);
  });

  it('accepts a response from another socket only for the proxy', async (t) => {
    const [socket, other] = [await udpSocket(t), await udpSocket(t)];
    socket.on('message', (bytes, { address, port }) => other.send(bytes, port, address));
    const causes = (['proxy', 'client'] as const).map((role) =>
      probePort(target(socket.address().port, { role })),
    );
    assert.deepEqual(await Promise.all(causes), [undefined, 'no response']);
  });
});
