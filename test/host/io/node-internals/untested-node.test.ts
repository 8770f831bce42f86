import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import { GCProfiler } from 'node:v8';
import { socketPair } from '../../../support/socket-pair.ts';

// The version is read when the modules load, so they are imported after it has been replaced.
Object.defineProperty(process.versions, 'node', { value: '99.0.0' });
const { minorCollection } =
  await import('../../../../src/host/io/node-internals/buffer-collector.ts');
const { DirectWriter } = await import('../../../../src/host/io/node-internals/direct-write.ts');
const { lendBytes } = await import('../../../../src/host/io/node-internals/lent-bytes.ts');
const { isUdpBatched, readWithDestination, UdpTraffic } =
  await import('../../../../src/host/io/udp/index.ts');

describe('On an untested major version of Node', { timeout: 30_000 }, () => {
  it('text is written through the stream', async (t) => {
    const [socket, other] = await socketPair(t);
    new DirectWriter(socket).write('one');
    assert.equal(socket.bytesWritten, 3);
    socket.end();
    assert.equal(await text(other), 'one');
  });

  it('each read has its own buffer', async (t) => {
    const [client, socket] = await socketPair(t);
    const reads: Buffer[] = [];
    lendBytes(socket, (bytes) => {
      if (reads.push(bytes) === 1) client.end('two');
    });
    client.write('one');
    await once(socket, 'end');
    assert.deepEqual(reads.map(String), ['one', 'two']);
  });

  it('no garbage collection is forced', () => {
    const collect = minorCollection();
    const calls = 100;
    const profiler = new GCProfiler();
    profiler.start();
    for (let call = 0; call < calls; call++) collect();
    const collections = profiler.stop().statistics.length;
    // V8 may start a collection of its own at any time, so the count need not be zero.
    assert.ok(collections < calls / 10, `${calls} calls caused ${collections} collections`);
  });

  it('datagrams pass one at a time', async (t) => {
    const socket = createSocket('udp4').bind(0, '127.0.0.1');
    await once(socket, 'listening');
    const received: string[] = [];
    const traffic = new UdpTraffic(socket, (message) => received.push(String(message)));
    t.after(() => traffic.close());
    assert.deepEqual([isUdpBatched, traffic.isBatched], [false, false]);
    assert.equal(
      readWithDestination(socket, () => undefined),
      undefined,
    );
    traffic.send(Buffer.from('one'), () => undefined, socket.address().port, '127.0.0.1');
    await once(socket, 'message');
    assert.deepEqual(received, ['one']);
  });
});
