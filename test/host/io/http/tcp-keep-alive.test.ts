import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { it } from 'node:test';
import { tcpKeepAlive } from '../../../../src/host/io/http/limits.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { answering, ask, dial, startHttp2 } from './http2-rig.ts';

useIdleClock();

it('an HTTP listener turns on TCP keep-alive for each client', async (t) => {
  const { mock } = t.mock.method(Socket.prototype, 'setKeepAlive');
  const { port } = await startHttp2(t, answering().serve);
  await ask(dial(t, port));
  const { idleMs, intervalMs, probesMax } = tcpKeepAlive;
  const call = mock.calls.find((each) => (each.this as Socket).localPort === port);
  assert.deepEqual(call?.arguments, [true, idleMs, intervalMs, probesMax]);
});
