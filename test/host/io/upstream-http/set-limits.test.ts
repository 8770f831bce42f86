import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { upstreamHttp } from '../../../../src/host/config/sections/application.ts';
import type { ContextRoot } from '../../../../src/proxy/http-proxy/context-root.ts';
import { createUpstreamHttp } from '../../../../src/host/io/application/upstream.ts';
import type { UpstreamHttpPool } from '../../../../src/host/io/upstream-http/pool.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Inbox } from '../sip/sip-rig.ts';
import { get, listen } from './pool-rig.ts';

useIdleClock();

const never = 3_600_000;
const options = { timeout: 30_000 };

interface Rig {
  readonly pool: UpstreamHttpPool;
  /** Has a function for each request to `/hold`, which sends the response. */
  readonly held: Inbox<() => void>;
  readonly set: (keys: object, roots?: ContextRoot[]) => void;
}

/** Starts a pool whose server takes one request per connection, and responds with the connection's source port. */
async function start(t: TestContext, protocol: string, keys: object = {}): Promise<Rig> {
  const held = new Inbox<() => void>();
  const serve = (
    { url, socket }: { url?: string | undefined; socket: Socket },
    response: { end(body: string): unknown },
  ): void => {
    const respond = (): void => void response.end(String(socket.remotePort));
    if (url === '/hold') held.put(respond);
    else respond();
  };
  const port = await listen(
    t,
    protocol === 'http1'
      ? createServer(serve)
      : createHttp2Server({ settings: { maxConcurrentStreams: 1 } }, serve),
  );
  const base = {
    host: '127.0.0.1',
    port,
    protocol,
    timeouts: { responseMs: never, queueMs: never },
  };
  const tuning = { sweepIntervalMs: 5, softLimits: { initial: 1, connectingMax: 1 } };
  const pool = createUpstreamHttp({
    config: upstreamHttp.parse({ ...base, ...keys }),
    counters: new Counters(),
    log: { warn: () => undefined },
    ...tuning,
  });
  t.after(() => pool.stop());
  return {
    pool,
    held,
    set: (next, roots) => pool.setLimits(upstreamHttp.parse({ ...base, ...next }), roots),
  };
}

for (const protocol of ['http1', 'http2']) {
  describe(`Reloaded limits of an ${protocol} pool`, options, () => {
    it('apply a timeout to a connection that is already open', async (t) => {
      const { pool, set } = await start(t, protocol);
      await get(pool, 'a');
      set({ timeouts: { responseMs: 250 } });
      assert.equal(pool.connections, 1);
      assert.equal(await get(pool, 'a', '/hold'), 'timeout');
    });

    it("apply the timeouts of the envelope's context root", async (t) => {
      const { pool, set } = await start(t, protocol);
      set({}, [{ path: '/shop', kind: 'web', timeouts: { responseMs: 10 } }]);
      assert.equal(
        await get(pool, 'a', '/hold', { envelope: { contextRoot: '/shop' } }),
        'timeout',
      );
    });

    it('keep the queued requests, and send them when connectionsMax rises', async (t) => {
      const { pool, held, set } = await start(t, protocol, { connectionsMax: 1 });
      void get(pool, 'a', '/hold');
      await held.take();
      const queued = get(pool, 'a');
      set({ connectionsMax: 1, queueMax: 0 });
      assert.equal(await get(pool, 'a'), 'limit');
      set({ connectionsMax: 2 });
      assert.match(await queued, /^\d+$/);
    });

    it('retire surplus connections after their requests', async (t) => {
      const { pool, held, set } = await start(t, protocol, { connectionsMax: 3 });
      const running = [1, 2, 3].map(() => get(pool, 'a', '/hold'));
      const responses = [await held.take(), await held.take(), await held.take()];
      set({ connectionsMax: 1 });
      const later = [1, 2, 3, 4].map(() => get(pool, 'a'));
      for (const respond of responses) respond();
      assert.match((await Promise.all(running)).join(), /^[\d,]+$/);
      assert.match([...new Set(await Promise.all(later))].join(), /^\d+$/);
    });
  });
}

it('A reload of connectionsMax turns the soft limit on and off', options, async (t) => {
  const { pool, set } = await start(t, 'http1', { connectionsMax: 5 });
  set({});
  void get(pool, 'a', '/hold');
  void get(pool, 'a', '/hold');
  assert.equal(pool.waiting, 1);
  set({ connectionsMax: 5 });
  assert.equal(pool.waiting, 0);
});
