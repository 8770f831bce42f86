import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import { TLSSocket } from 'node:tls';
import { DirectWriter } from '../../../../src/host/io/node-internals/direct-write.ts';
import { socketPair } from '../../../support/socket-pair.ts';

describe('A direct writer', { timeout: 30_000 }, () => {
  it('gives a text to the system past the stream, a byte for each character', async (t) => {
    const [socket, other] = await socketPair(t);
    assert.equal(new DirectWriter(socket).write('caf\xe9'), true);
    assert.equal(socket.bytesWritten, 0);
    socket.end();
    assert.deepEqual([...(await buffer(other))], [0x63, 0x61, 0x66, 0xe9]);
  });

  for (const pieceBytes of [1_000, 9_000_000]) {
    it(`loses nothing and keeps the order when pieces of ${pieceBytes} bytes find no room`, async (t) => {
      const [socket, other] = await socketPair(t);
      const writer = new DirectWriter(socket);
      const sent = randomBytes(27_000_000);
      const received = buffer(other);
      let waits = 0;
      for (let at = 0; at < sent.length; at += pieceBytes) {
        const piece = sent.subarray(at, at + pieceBytes);
        if (writer.write(at % 7 === 1 ? piece : piece.toString('latin1'))) continue;
        waits++;
        await once(socket, 'drain');
      }
      socket.end();
      assert.ok((await received).equals(sent));
      assert.ok(waits > 0);
    });
  }

  it('keeps text and tail in order when the kernel accepts only a part', async (t) => {
    const [socket, other] = await socketPair(t);
    const writer = new DirectWriter(socket);
    const sent = randomBytes(27_000_000);
    for (let at = 0; at < sent.length; at += 9_000) {
      writer.write(sent.toString('latin1', at, at + 4_000), sent.subarray(at + 4_000, at + 9_000));
    }
    assert.ok(socket.writableLength > 0);
    socket.end();
    assert.ok((await buffer(other)).equals(sent));
  });

  it('does not overtake what waits in the stream', async (t) => {
    const [socket, other] = await socketPair(t);
    socket.cork();
    socket.write('one');
    new DirectWriter(socket).write('two');
    socket.end();
    assert.equal(String(await buffer(other)), 'onetwo');
  });

  it('leaves a broken connection to the error of its socket', async (t) => {
    const [socket, other] = await socketPair(t);
    const failed = once(socket, 'error');
    other.resetAndDestroy();
    new DirectWriter(socket).write('late');
    await failed;
    assert.ok(socket.destroyed);
  });

  it('writes nothing to who has the number of its closed socket now', async (t) => {
    const [socket] = await socketPair(t);
    const writer = new DirectWriter(socket);
    writer.write('first');
    await once(socket.destroy(), 'close');
    // The system gives the lowest free number to the next socket.
    const later = [await socketPair(t), await socketPair(t), await socketPair(t)];
    writer.write('secret');
    const sockets = later.flat();
    const received = await Promise.all(sockets.map((each) => buffer(each.end())));
    assert.equal(received.join(''), '');
  });

  it('writes no clear text into TLS', async (t) => {
    const [socket, other] = await socketPair(t);
    const secure = new TLSSocket(socket, { isServer: true });
    new DirectWriter(secure).write('secret');
    secure.destroy();
    assert.equal(String(await buffer(other)), '');
  });
});
