import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { HeaderBlock, noBody } from '../../../../src/protocol/http/index.ts';
import { httpTimeouts } from '../../../../src/protocol/http/limits.ts';
import { UpstreamHttp } from '../../../../src/host/io/upstream-http/http1.ts';
import { softLimits } from '../../../../src/host/io/upstream-http/limits.ts';
import { emptyEnvelope } from '../../../../src/cluster/routing/envelope.ts';
import { healthDefaults } from '../../config/defaults.ts';
import { skipTime, useIdleClock } from '../../../support/idle-clock.ts';
import { upstreamConfig, type UpstreamOverrides } from '../http/http-rig.ts';
import { until } from '../http/listener-parts.ts';
import { get } from './pool-rig.ts';

useIdleClock();

const limits = { ...softLimits, initial: 4, longPauseMs: 50, retryMs: 20 };

/** A pool and its server, which holds every POST until `respond` is called. */
class Site {
  readonly counters = new Counters();
  readonly log: string[] = [];
  readonly held: ServerResponse[] = [];
  readonly server = createServer((request, response) => {
    if (request.method === 'POST') this.posts++;
    if (request.url === '/drop') {
      this.drops++;
      request.socket.destroy();
    } else if (request.headers.authorization !== undefined) response.end();
    else if (request.method === 'POST' && this.#isHolding) this.held.push(response);
    else response.end();
  });
  pool!: UpstreamHttp;
  posts = 0;
  drops = 0;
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

  /** Occupies connections with requests that the server holds. */
  async hold(requests: number): Promise<void> {
    const total = this.held.length + requests;
    void this.burst(requests);
    await until(() => this.held.length === total);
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
  it('gets no connection that carries no request, however many peers share it', async (t) => {
    const site = await new Site().start(t, {}, { sharers: () => 2 });
    site.server.maxConnections = 20;
    await site.hold(20);
    assert.equal(site.counted('connect'), 20);
    assert.deepEqual(site.log, []);
  });

  it('gets a limited number of connection attempts at once', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { ...limits, connectingMax: 6 } });
    const all = site.hold(20);
    assert.equal(site.counted('connect'), 6);
    await all;
  });

  it('gets a GET, and a POST on one of its first connections, without a pause', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { ...limits, pauseMs: 600_000 } });
    await site.hold(limits.initial);
    assert.equal(await get(site.pool, 'a'), '');
  });

  for (const way of ['closes', 'resets', 'refuses', 'sends 503 to'] as const)
    it(`loses no request if it ${way} further connections`, async (t) => {
      const site = await new Site().start(t, { ejection: { failures: 1 } });
      let accepted = 0;
      site.server.on('connection', (socket) => {
        if (++accepted === limits.initial && way === 'refuses') site.server.close();
        if (accepted <= limits.initial) return;
        if (way === 'closes') socket.destroy();
        else if (way === 'resets') socket.resetAndDestroy();
        else socket.end('HTTP/1.1 503 Full\r\nContent-Length: 0\r\n\r\n');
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
    const config = { queueMax: 0, timeouts: { queueMs: 1, idleMs: 1 } };
    const site = await new Site().start(t, config, { softLimits: { ...limits, connectingMax: 2 } });
    const outcomes = site.burst(20);
    await Promise.race([outcomes, until(() => site.held.length === 20)]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
  });

  it('loses no POST when other peers have taken a part of its connections', async (t) => {
    const site = await new Site().start(t, {}, { sharers: () => 1 });
    site.server.maxConnections = limits.initial / 2;
    site.respond();
    assert.deepEqual(await site.burst(limits.initial), new Set([200]));
  });

  it('loses no POST of a burst although it closes connections late', async (t) => {
    const tuning = { ...limits, connectingMax: 4, pauseMs: 1, longPauseMs: 200 };
    const site = await new Site().start(t, {}, { softLimits: tuning, sweepIntervalMs: 250 });
    let accepted = 0;
    site.server.on('connection', (socket) => {
      if (++accepted > limits.initial) setTimeout(() => socket.destroy(), 50);
    });
    const outcomes = site.burst(12);
    await Promise.race([outcomes, until(() => site.pool.waiting === 8 && site.log.length > 0)]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
    assert.equal(site.posts, 12);
  });

  it('gets a burst of POSTs on its first connections after the short pause, although peers share it', async (t) => {
    const tuning = { ...limits, connectingMax: 1, longPauseMs: 600_000 };
    const options = { softLimits: tuning, sweepIntervalMs: 250, sharers: () => 9 };
    const site = await new Site().start(t, {}, options);
    const outcomes = site.burst(limits.initial);
    await Promise.race([outcomes, until(() => site.held.length === limits.initial)]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
  });

  it('gets a POST of a burst on a connection that becomes free during its pause', async (t) => {
    const tuning = { ...limits, connectingMax: 4, pauseMs: 1, longPauseMs: 600_000 };
    const site = await new Site().start(t, {}, { softLimits: tuning, sweepIntervalMs: 250 });
    setTimeout(() => site.respond(), 50);
    assert.deepEqual(await site.burst(12), new Set([200]));
    assert.equal(site.pool.connections, limits.initial);
  });

  it('gets a GET again that it has closed unread, even with few connections', async (t) => {
    const site = await new Site().start(t);
    site.server.maxConnections = 1;
    await site.hold(1);
    const page = get(site.pool, 'a');
    await Promise.race([page, until(() => site.counted('soft-limit-held') > 0)]);
    site.respond();
    assert.equal(await page, '');
  });

  it('is not full because it drops the connection for one URL', async (t) => {
    const site = await new Site().start(t);
    await site.hold(limits.initial);
    assert.equal(await get(site.pool, 'a', '/drop'), 'broken');
    assert.deepEqual([site.drops, site.counted('soft-limit-held')], [2, 0]);
  });

  it('never gets a POST twice', async (t) => {
    const site = await new Site().start(t);
    await site.hold(limits.initial);
    site.server.on('request', ({ socket }) => socket.destroy());
    assert.equal(await site.post(), 'broken');
    assert.equal(site.posts, limits.initial + 1);
  });

  it('gets the waiting requests on new connections once it has room again', async (t) => {
    const site = await new Site().start(t);
    site.server.maxConnections = limits.initial;
    const all = site.hold(20);
    await until(() => site.pool.waiting === 16);
    assert.match(site.pool.warning!, /accepts no further connections.* connectionsMax/u);
    site.server.maxConnections = 20;
    await all;
    assert.ok(site.counted('soft-limit-raised') > 0);
    assert.equal(site.pool.warning, undefined);
  });

  it('lets a request time out that has tried new connections for too long', async (t) => {
    const waiting = { ...limits, queueMsMin: 100 };
    const site = await new Site().start(t, { timeouts: { queueMs: 1 } }, { softLimits: waiting });
    site.server.maxConnections = limits.initial;
    await site.hold(limits.initial);
    assert.equal(await site.post(), 'timeout');
    assert.ok(site.counted('soft-limit-held') > 1);
  });

  it('lets a request fail over at once when it shuts down with many connections', async (t) => {
    const site = await new Site().start(t, {}, { hasAlternative: () => true });
    await site.hold(2 * limits.initial);
    site.server.close();
    assert.equal(await site.post(), 'refused');
    assert.equal(site.counted('soft-limit-held'), 0);
  });

  it('gets all waiting requests without the long pause when it has restarted', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { ...limits, longPauseMs: 600_000 } });
    const { port } = site.server.address() as AddressInfo;
    await site.hold(1);
    site.server.close();
    const outcomes = site.burst(8);
    await until(() => site.pool.waiting === 8);
    site.server.listen(port, '127.0.0.1');
    await Promise.race([outcomes, until(() => site.held.length === 9)]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
  });

  it('loses no waiting POST when it has restarted with room for only some', async (t) => {
    const site = await new Site().start(t, {}, { softLimits: { ...limits, initial: 100 } });
    const { port } = site.server.address() as AddressInfo;
    await site.hold(1);
    site.server.close();
    const outcomes = site.burst(8);
    await until(() => site.pool.waiting === 8);
    site.server.maxConnections = 3;
    site.server.listen(port, '127.0.0.1');
    await Promise.race([outcomes, once(site.server, 'drop')]);
    site.respond();
    assert.deepEqual(await outcomes, new Set([200]));
  });

  for (const [way, health] of [
    ['refuses', 'avoided'],
    ['closes', 'up'],
  ] as const)
    it(`is ${health} if it ${way} connections and responds to nothing, and the queue fails over`, async (t) => {
      const site = await new Site().start(
        t,
        { ejection: { failures: 1 } },
        { hasAlternative: () => way === 'closes' },
      );
      await site.hold(limits.initial);
      if (way === 'refuses') site.server.close();
      else site.server.maxConnections = limits.initial;
      const outcomes = site.burst(3);
      await until(() => site.pool.waiting === 3);
      skipTime(httpTimeouts.upstreamQueueMs);
      assert.deepEqual(await outcomes, new Set(['refused']));
      assert.equal(site.pool.health, health);
    });

  it('is not ejected by the probes that it has no room for', async (t) => {
    const health = {
      ...healthDefaults,
      probeUp: true,
      path: '/',
      probeMs: 50,
      timeoutMs: 100,
      fall: 1,
    };
    const site = await new Site().start(t, {}, { health });
    await site.hold(limits.initial);
    site.server.maxConnections = 1;
    const before = site.counted('probe');
    await until(() => site.counted('probe') > before + 3);
    assert.deepEqual([site.counted('probe-failed'), site.pool.health], [0, 'up']);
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
