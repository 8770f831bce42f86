import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { lendBytes, owned } from '../../../src/io/http/lent-bytes.ts';
import { asked } from '../../support/waiting.ts';

async function connection(t: TestContext): Promise<{ client: Socket; socket: Socket }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect({ host: '127.0.0.1', port, noDelay: true });
  const [socket] = (await once(server, 'connection')) as [Socket];
  server.close();
  t.after(() => {
    client.destroy();
    socket.destroy();
  });
  return { client, socket };
}

describe('Bytes that a socket lends', { timeout: 30_000 }, () => {
  it('are overwritten by the next ones, unless they are owned', async (t) => {
    const { client, socket } = await connection(t);
    const got: Buffer[] = [];
    lendBytes(socket, (bytes) => {
      if (got.push(bytes, owned(bytes)) === 2) client.end('two');
    });
    client.write('one');
    await once(socket, 'end');
    assert.deepEqual(got.map(String), ['two', 'one', 'two', 'two']);
    assert.equal(got[1]?.buffer.byteLength, 3);
  });

  it('keep their order through pauses, and no more wait than in any socket', async (t) => {
    const { client, socket } = await connection(t);
    const sent = randomBytes(8_000_000);
    const early = 50;
    for (let at = early; at > 0; at--) socket.unshift(sent.subarray(at - 1, at));
    const got: Buffer[] = [];
    let waitingMax = 0;
    lendBytes(socket, (bytes) => {
      waitingMax = Math.max(waitingMax, socket.readableLength);
      if (got.push(owned(bytes)) % 3 > 0) return;
      socket.pause();
      setImmediate(() => socket.resume());
    });
    client.end(sent.subarray(early));
    await once(socket, 'end');
    assert.ok(Buffer.concat(got).equals(sent));
    assert.ok(waitingMax <= socket.readableHighWaterMark + 65_536, `${waitingMax} bytes waited`);
  });

  for (const state of ['pause', 'resume'] as const)
    it(`end with a reset of the client, after ${state}()`, async (t) => {
      const { client, socket } = await connection(t);
      lendBytes(socket, () => socket[state]());
      client.write('one');
      await asked(() => socket.bytesRead > 0);
      client.resetAndDestroy();
      await assert.rejects(once(socket, 'close'), { code: 'ECONNRESET' });
    });
});
