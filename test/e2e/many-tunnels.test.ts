import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { MemoryTunnels } from '../support/memory-tunnels.ts';

/** Both numbers are above the default limits. */
const count = process.env['SAILRING_FULL'] === '1' ? 50_000 : 17_000;

// The sockets are in memory, so these tests cover the peer's own limits and not those of the kernel.
describe(`With http.connections.max at ${count}`, () => {
  for (const path of ['local', 'relayed'] as const) {
    it(`one process carries ${count} ${path} WebSockets`, async (t) => {
      const tunnels = new MemoryTunnels();
      await tunnels.start(t, path, count);
      const heapBytes = await tunnels.open(count);
      assert.equal(await tunnels.echoAll(), count);
      t.diagnostic(`${Math.round(heapBytes)} bytes of heap for each tunnel`);
    });
  }
});
