import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { serverLimits } from '../../../../src/cluster/state/limits.ts';
import { HeartbeatListener } from '../../../../src/host/io/discovery/heartbeat-listener.ts';

const host = '127.0.0.1';

/** Status and body of the answer. */
async function post(port: number, body: string, headers = ''): Promise<[string, string]> {
  const socket = connect(port, host);
  // As Restcomm's servers do it: without Host.
  const head = `POST / HTTP/1.1\r\nConnection: close\r\n${headers}Content-Length: ${body.length}`;
  socket.write(`${head}\r\n\r\n${body}`);
  const pieces: Buffer[] = [];
  socket.on('data', (piece: Buffer) => pieces.push(piece));
  await once(socket, 'close');
  const [first = '', answer = ''] = Buffer.concat(pieces).toString().split('\r\n\r\n');
  return [first.slice(9, 12), answer];
}

describe('the listener for heartbeats', () => {
  it('takes JSON of those that may register', async (t) => {
    let allowed = host;
    const taken: unknown[] = [];
    const listener = new HeartbeatListener({
      listen: { address: host, port: 0 },
      isRegistrar: (address) => address === allowed,
      take: (message, address) => {
        taken.push([message, address]);
        return (message as { start?: object }).start && { start: 'OK' };
      },
      counters: new Counters(),
    });
    await listener.start();
    t.after(() => listener.stop());
    const { port } = listener;
    const [status, answer] = await post(port, '{"start":{}}');
    assert.equal(status, '200');
    assert.match(answer, /\{"start":"OK"\}/);
    assert.deepEqual(taken, [[{ start: {} }, host]]);
    assert.equal((await post(port, '{}'))[0], '400');
    assert.equal((await post(port, 'no JSON'))[0], '400');
    const long = JSON.stringify({ start: 'a'.repeat(serverLimits.heartbeatBytesMax) });
    assert.equal((await post(port, long))[0], '400');
    assert.equal((await post(port, '{"start":{}}', 'Origin: http://127.0.0.1\r\n'))[0], '403');
    allowed = '10.0.0.1';
    assert.equal((await post(port, '{"start":{}}'))[0], '403');
    assert.equal(taken.length, 2);
  });
});
