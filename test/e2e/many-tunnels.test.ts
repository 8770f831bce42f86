import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { MemoryTunnels } from '../support/memory-tunnels.ts';

// The sockets are in memory, so these tests cover the peer's own limits and not those of the kernel.
describe('With http.connections.max at 50,000', { timeout: 300_000 }, () => {
  for (const path of ['local', 'relayed'] as const) {
    it(`one process carries 50,000 ${path} WebSockets`, async (t) => {
      const tunnels = new MemoryTunnels();
      await tunnels.start(t, path, 50_000);
      const heapBytes = await tunnels.open(50_000);
      assert.equal(await tunnels.echoAll(), 50_000);
      t.diagnostic(`${Math.round(heapBytes)} bytes of heap for each tunnel`);
    });
  }
});
