import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { lendBytes, owned } from '../../../../src/host/io/node-internals/lent-bytes.ts';
import { socketPair } from '../../../support/socket-pair.ts';
import { asked } from '../../../support/waiting.ts';

describe('Bytes that a socket lends', { timeout: 30_000 }, () => {
  it('are overwritten by the next ones, unless they are owned', async (t) => {
    const [client, socket] = await socketPair(t);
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
    const [client, socket] = await socketPair(t);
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
      const [client, socket] = await socketPair(t);
      lendBytes(socket, () => socket[state]());
      client.write('one');
      await asked(() => socket.bytesRead > 0);
      client.resetAndDestroy();
      await assert.rejects(once(socket, 'close'), { code: 'ECONNRESET' });
    });
});
