import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { useIdleClock } from '../../support/idle-clock.ts';
import { MemoryTunnels } from '../../support/memory-tunnels.ts';

useIdleClock();

describe('An open tunnel', { timeout: 180_000 }, () => {
  for (const path of ['local', 'relayed'] as const) {
    it(`retains neither its request nor its response when it is ${path}`, async (t) => {
      const paddingBytes = 12_000;
      const tunnels = new MemoryTunnels();
      await tunnels.start(t, path, 2_000);
      // The first tunnels also pay for compiled code and shared buffers.
      await tunnels.open(400, paddingBytes);
      const plainBytes = await tunnels.open(400);
      const paddedBytes = await tunnels.open(400, paddingBytes);
      assert.ok(
        paddedBytes - plainBytes < paddingBytes / 2,
        `${paddedBytes} against ${plainBytes} bytes`,
      );
      assert.equal(await tunnels.echoAll(), 1_200);
    });
  }

  it('is logged with the fields of its request when it ends', async (t) => {
    const tunnels = new MemoryTunnels();
    await tunnels.start(t, 'local', 10);
    await tunnels.open(1);
    await tunnels.echoAll();
    await tunnels.closeAll();
    assert.partialDeepStrictEqual(tunnels.logged.at(-1), {
      host: 'rooms.example.com',
      path: '/conference/socket',
      userAgent: 'an in-memory client',
      pool: 'default',
      instance: 'owner',
      status: 101,
      responseBytes: 4,
    });
  });
});
