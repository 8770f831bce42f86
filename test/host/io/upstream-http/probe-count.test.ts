import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { upstreamHttp } from '../../../../src/host/config/sections/application.ts';
import { createUpstreamHttp } from '../../../../src/host/io/application/upstream.ts';
import { healthDefaults } from '../../config/defaults.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Inbox } from '../sip/sip-rig.ts';
import { get, listen } from './pool-rig.ts';

useIdleClock();

const never = 3_600_000;

describe('The count of requests for which a drain waits', { timeout: 30_000 }, () => {
  for (const protocol of ['http1', 'http2']) {
    it(`omits a running probe of an ${protocol} server`, async (t) => {
      const unanswered = new Inbox<string | undefined>();
      const hang = ({ url }: { url?: string | undefined }): void => unanswered.put(url);
      const server = protocol === 'http1' ? createServer(hang) : createHttp2Server(hang);
      const port = await listen(t, server);
      t.mock.timers.enable({ apis: ['setInterval'] });
      const pool = createUpstreamHttp({
        config: upstreamHttp.parse({ host: '127.0.0.1', port, protocol }),
        counters: new Counters(),
        log: { warn: () => undefined },
        health: { ...healthDefaults, probeUp: true, path: '/healthz', timeoutMs: never },
      });
      t.after(() => pool.stop());
      t.mock.timers.tick(healthDefaults.probeMs);
      assert.deepEqual([pool.connections, pool.exchanges], [1, 0], 'while it connects');
      assert.equal(await unanswered.take(), '/healthz');
      assert.equal(pool.exchanges, 0);
      void get(pool, 'a', '/page');
      assert.equal(pool.exchanges, 1);
      assert.equal(await unanswered.take(), '/page');
      assert.equal(pool.exchanges, 1);
    });
  }
});
