import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { useIdleClock } from './idle-clock.ts';

useIdleClock();

function pauseProcess(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

async function connectToEcho(t: TestContext): Promise<Socket> {
  const server = createServer((socket) => socket.on('error', () => undefined).pipe(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  t.after(() => {
    client.destroy();
    server.close();
  });
  return client;
}

describe('The idle clock', { timeout: 60_000 }, () => {
  it('fires no timeout while a paused process still has I/O to do', async (t) => {
    const client = await connectToEcho(t);
    const fired: string[] = [];
    const timeouts = [
      new Promise((resolve) => setTimeout(resolve, 20)).then(() => fired.push('timer')),
      sleep(20).then(() => fired.push('sleep')),
      once(AbortSignal.timeout(20), 'abort').then(() => fired.push('signal')),
      once(client.setTimeout(20), 'timeout').then(() => fired.push('socket')),
    ];
    for (let round = 0; round < 3; round++) {
      client.write('x');
      pauseProcess(30);
      await once(client, 'data');
    }
    await readFile(import.meta.filename);
    assert.deepEqual(fired, []);
    await Promise.all(timeouts);
  });

  it('fires a timeout during traffic that never pauses', async (t) => {
    const client = await connectToEcho(t);
    client.pipe(client).write('x');
    await sleep(2);
  });

  it('fires timers in order, and skips one that an earlier timer has cleared', async () => {
    const fired: string[] = [];
    const startMs = performance.now();
    const interval = setInterval(() => fired.push('interval'), 4);
    setTimeout(() => queueMicrotask(() => clearTimeout(cleared)), 2);
    const cleared = setTimeout(() => fired.push('cleared'), 2);
    setTimeout(() => fired.push('timeout'), 6);
    await sleep(11);
    clearInterval(interval);
    assert.deepEqual(fired, ['interval', 'timeout', 'interval']);
    assert.ok(performance.now() - startMs >= 11);
  });

  it('is unchanged by a further file of the process, and rejects one with another speed', () => {
    const nowMs = performance.now();
    useIdleClock();
    assert.equal(performance.now(), nowMs);
    assert.throws(() => {
      useIdleClock({ isFast: true });
    }, /other speed/u);
  });

  it('keeps the process alive only for a pending timer that is referenced', async () => {
    const timers = (): number =>
      process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
    await nextTurn();
    const before = timers();
    const timer = setTimeout(() => undefined, 60_000);
    assert.equal(timers(), before + 1);
    timer.unref();
    assert.equal(timers(), before);
    clearTimeout(timer.ref());
    assert.equal(timers(), before);
  });
});
