import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { HeaderBlock, noBody } from '../../../src/http/index.ts';
import { UpstreamHttp } from '../../../src/io/upstream-http/http1.ts';
import { softLimits } from '../../../src/io/upstream-http/limits.ts';
import { emptyEnvelope } from '../../../src/routing/envelope.ts';
import { healthDefaults } from '../../config/defaults.ts';
import { useIdleClock } from '../../support/idle-clock.ts';
import { upstreamConfig, type UpstreamOverrides } from '../http/http-rig.ts';
import { until } from '../http/listener-parts.ts';

useIdleClock();

const limits = { ...softLimits, initial: 4, stepMin: 4, headroom: 1, patienceMs: 0 };

/** A pool and its server, which holds every POST until `respond` is called. */
class Site {
  readonly counters = new Counters();
  readonly log: string[] = [];
  readonly held: ServerResponse[] = [];
  readonly server = createServer((request, response) => {
    if (request.method === 'POST') this.posts++;
    if (request.headers.authorization !== undefined) response.end();
    else if (request.method === 'POST' && this.#isHolding) this.held.push(response);
    else response.end();
  });
  pool!: UpstreamHttp;
  posts = 0;
  #isHolding = true;

  async start(
    t: TestContext,
    config: UpstreamOverrides = {},
    options: Partial<ConstructorParameters<typeof UpstreamHttp>[0]> = {},
  ): Promise<this> {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    this.pool = new UpstreamHttp({
      config: upstreamConfig((this.server.address() as AddressInfo).port, config),
      counters: this.counters,
      log: { warn: (_, message) => this.log.push(message) },
      sweepIntervalMs: 5,
      softLimits: limits,
      ...options,
    });
    t.after(async () => {
      await this.pool.stop();
      this.server.close().closeAllConnections();
    });
    return this;
  }

  /** Resolves to the status of the response, or to the reset code. `client` logs in with NTLM. */
  post(client?: string): Promise<number | string> {
    const login = client === undefined ? [] : [['Authorization', 'NTLM abcd'] as const];
    const headers = HeaderBlock.of([['Host', 'a'], ...login]);
    const envelope = client === undefined ? emptyEnvelope : { ...emptyEnvelope, client };
    const ignore = (): void => undefined;
    return new Promise((resolve) => {
      const response = { data: ignore, end: ignore, pause: ignore, resume: ignore, reset: resolve };
      this.pool
        .serve({ method: 'POST', target: '/', headers, framing: noBody }, envelope, {
          ...response,
          head: ({ status }) => resolve(status),
        })
        .end([]);
    });
  }

  async burst(requests: number): Promise<Set<number | string>> {
    return new Set(await Promise.all(Array.from({ length: requests }, () => this.post())));
  }

  respond(): void {
    this.#isHolding = false;
    for (const response of this.held) response.end();
  }

  counted(reason: string): number {
    return this.counters.get('http_upstream', reason);
  }
}

describe('An HTTP server without a configured connectionsMax', { timeout: 60_000 }, () => {
  it('gets 256 connections for a burst that it serves quickly', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { patienceMs: Infinity } });
    site.server.maxConnections = 300;
    site.respond();
    assert.deepEqual(await site.burst(600), new Set([200]));
    assert.equal(site.counted('connect'), 256);
    assert.equal(site.counted('soft-limit-reached'), 344);
  });

  for (const way of ['closes', 'resets', 'refuses'] as const)
    it(`loses no request if it ${way} further connections`, async (t) => {
      const site = await new Site().start(t, { ejection: { failures: 1 } });
      let accepted = 0;
      site.server.on('connection', (socket) => {
        if (++accepted === limits.initial && way === 'refuses') site.server.close();
        if (accepted <= limits.initial) return;
        if (way === 'closes') socket.destroy();
        else socket.resetAndDestroy();
      });
      // Closing a server also closes its connections that have not yet carried a request.
      site.server.closeIdleConnections = () => undefined;
      const outcomes = site.burst(12);
      await until(() => site.counted('soft-limit-held') > 0);
      site.respond();
      assert.deepEqual(await outcomes, new Set([200]));
      assert.equal(site.posts, 12);
      assert.equal(site.pool.health, 'up');
      assert.equal(site.log.length, 1);
      assert.match(site.log[0]!, /accepts no further connections/u);
    });

  it('gets a connection for each long poll, whatever the limits of the queue', async (t) => {
    // A test lasts longer than a request may be queued, or a connection may be idle.
    const site = await new Site().start(t, { queueMax: 0, timeouts: { queueMs: 1, idleMs: 1 } });
    const outcomes = site.burst(20);
    await Promise.race([outcomes, until(() => site.held.length === 20)]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
    assert.ok(site.counted('soft-limit-raised') > 0);
  });

  it('gets a short request before all the long polls that were queued earlier', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { ...limits, stepMax: 4 } });
    void site.burst(20);
    // The server responds to a login at once.
    assert.equal(await site.post('client'), 200);
    assert.ok(site.pool.waiting > 0);
  });

  it('lets a request time out that has waited too long for the soft limit', async (t) => {
    const waiting = { ...limits, patienceMs: Infinity, queueMsMin: 1 };
    const site = await new Site().start(t, { timeouts: { queueMs: 1 } }, { softLimits: waiting });
    void site.burst(limits.initial);
    assert.equal(await site.post(), 'timeout');
    assert.equal(site.counted('queue-timeout'), 1);
  });

  it('is ejected if it neither connects nor responds, and the queue fails over', async (t) => {
    const config = { timeouts: { queueMs: 1 }, ejection: { failures: 1 } };
    const site = await new Site().start(t, config, { softLimits: { ...limits, silentMsMin: 1 } });
    void site.burst(limits.initial);
    await until(() => site.held.length === limits.initial);
    site.server.close();
    assert.equal(await site.post(), 'refused');
    assert.equal(site.pool.health, 'avoided');
  });

  it('is probed while requests wait for the soft limit', async (t) => {
    const health = { ...healthDefaults, probeUp: true, path: '/' };
    const waiting = { ...limits, patienceMs: Infinity };
    const site = await new Site().start(t, {}, { health, softLimits: waiting });
    void site.burst(limits.initial + 1);
    await until(() => site.counted('probe') > 0);
    assert.equal(site.pool.waiting, 1);
  });

  for (const [accepts, outcome, loginsLeft] of [
    [100, 'keeps the connections of NTLM clients if it accepts more', true],
    [limits.initial, 'loses the connection of an NTLM client if it accepts no more', false],
  ] as const)
    it(outcome, async (t) => {
      const site = await new Site().start(t);
      site.server.maxConnections = accepts;
      site.respond();
      let closedLogins = 0;
      site.server.on('request', ({ socket, headers }) => {
        if (headers.authorization !== undefined) socket.on('end', () => closedLogins++);
      });
      for (let client = 0; client < limits.initial; client++) await site.post(String(client));
      assert.equal(await site.post(), 200);
      assert.equal(closedLogins, loginsLeft ? 0 : 1);
    });
});

describe('An HTTP server with a configured connectionsMax', () => {
  it('gets that many connections at once, even if the value is the default', async (t) => {
    const site = await new Site().start(t, { connectionsMax: 16_384 });
    void site.burst(20);
    assert.equal(site.counted('connect'), 20);
    assert.equal(site.pool.waiting, 0);
  });

  it('loses the connection of only one NTLM client for one waiting request', async (t) => {
    const site = await new Site().start(t, { connectionsMax: 2 });
    site.respond();
    for (const client of ['a', 'b']) await site.post(client);
    const waiting = site.post();
    // The pool looks at its queue again before the first connection has closed.
    site.pool.fill();
    assert.equal(await waiting, 200);
    assert.equal(await site.post('b'), 200);
    const open = await new Promise((resolve) => site.server.getConnections((_, n) => resolve(n)));
    assert.deepEqual([open, site.counted('connect')], [2, 3]);
  });
});
