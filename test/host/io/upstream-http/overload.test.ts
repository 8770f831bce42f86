import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { HeaderBlock, noBody, type RequestReceiver } from '../../../../src/protocol/http/index.ts';
import { UpstreamHttp } from '../../../../src/host/io/upstream-http/http1.ts';
import { UpstreamHttp2 } from '../../../../src/host/io/upstream-http/http2.ts';
import type { UpstreamHttpPool } from '../../../../src/host/io/upstream-http/pool.ts';
import { queueGrowthLimits } from '../../../../src/proxy/overload/http-limits.ts';
import { emptyEnvelope } from '../../../../src/cluster/routing/envelope.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { upstreamConfig } from '../http/http-rig.ts';
import { until } from '../http/listener-parts.ts';

useIdleClock();

type Response = Pick<ServerResponse, 'socket'> & { end(): void };

const ignore = (): void => undefined;

/** A pool whose server has responded ever later, until all clients have left. Its clock can jump ahead. */
class Site {
  readonly counters = new Counters();
  /** The query of each request that the server has received, and its response. */
  readonly received = new Map<string, Response>();
  readonly outcomes = new Map<string, number | string>();
  pool!: UpstreamHttpPool;
  aheadMs = 0;

  async start(t: TestContext, isHttp2: boolean, limitsOverload = true): Promise<this> {
    const now = performance.now.bind(performance);
    t.mock.method(performance, 'now', () => now() + this.aheadMs);
    const server: Server = isHttp2 ? createHttp2Server() : createServer();
    server.on('request', ({ url = '' }: IncomingMessage, response: Response) => {
      this.received.set(url.slice(2), response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    this.pool = new (isHttp2 ? UpstreamHttp2 : UpstreamHttp)({
      config: upstreamConfig(port, {
        timeouts: { responseMs: 60_000, connectMs: 60_000 },
        ejection: { failures: 1 },
      }),
      counters: this.counters,
      log: { warn: ignore },
      sweepIntervalMs: 5,
      limitsOverload,
    });
    t.after(async () => {
      await this.pool.stop();
      server.close();
    });
    this.get('usual');
    await this.respond('usual');
    const lost: RequestReceiver[] = [];
    const late = ['late-1', 'late-2', 'late-3'];
    for (const name of late) this.get(name);
    for (const [step, name] of late.entries()) {
      while (lost.length < (step + 1) * queueGrowthLimits.evidenceMin)
        lost.push(this.get(`${lost.length}`));
      await until(() => this.received.size === 1 + late.length + lost.length);
      this.aheadMs += 10_000;
      await this.respond(name);
    }
    this.aheadMs += 10_000;
    for (const request of lost) {
      this.aheadMs += queueGrowthLimits.losingMs;
      request.reset('cancelled');
    }
    return this;
  }

  get(name: string, accept = '*/*'): RequestReceiver {
    const headers = HeaderBlock.of([
      ['Host', 'a'],
      ['Accept', accept],
    ]);
    const head = { method: 'GET', target: `/?${name}`, headers, framing: noBody };
    const request = this.pool.serve(head, emptyEnvelope, {
      ...{ data: ignore, end: ignore, pause: ignore, resume: ignore },
      head: ({ status }) => this.outcomes.set(name, status),
      reset: (code) => this.outcomes.set(name, code),
    });
    request.end([]);
    return request;
  }

  async respond(name: string): Promise<void> {
    await until(() => this.received.has(name));
    this.received.get(name)!.end();
    await until(() => this.outcomes.get(name) === 200);
  }
}

describe('An HTTP server whose queue has outgrown its clients', { timeout: 60_000 }, () => {
  for (const isHttp2 of [false, true]) {
    it(`gets the newest waiting request first, over HTTP/${isHttp2 ? 2 : 1.1}`, async (t) => {
      const site = await new Site().start(t, isHttp2);
      assert.equal(site.counters.get('http_upstream', 'overload-limited'), 1);
      for (const name of ['first', 'old', 'new']) site.get(name);
      site.get('gone').reset('cancelled');
      site.get('events', 'text/event-stream');
      await until(() => site.received.has('events'));
      assert.deepEqual([site.pool.limit?.size, site.pool.limit?.waiting], [1, 2]);
      for (const name of ['first', 'new', 'old']) await site.respond(name);
      assert.ok(!site.received.has('gone'));
    });
  }

  it('has its waiting requests time out, and counts them', async (t) => {
    const site = await new Site().start(t, false);
    for (const name of ['first', 'late']) site.get(name);
    site.aheadMs += 31_000;
    await until(() => site.outcomes.get('late') === 'timeout');
    assert.equal(site.counters.get('http_overload_rejections', 'all-full'), 1);
  });

  it('lets its waiting requests fail over when the pool stops', async (t) => {
    const site = await new Site().start(t, false);
    for (const name of ['first', 'waiting']) site.get(name);
    await site.pool.stop();
    assert.equal(site.outcomes.get('waiting'), 'refused');
  });

  it('lets its waiting requests fail over when it is ejected', async (t) => {
    const site = await new Site().start(t, false);
    for (const name of ['first', 'old', 'new']) site.get(name);
    await until(() => site.received.has('first'));
    site.received.get('first')!.socket!.end('not HTTP\r\n\r\n');
    await until(() => site.outcomes.get('old') === 'refused');
  });

  it('gets every request at once if overload control is off', async (t) => {
    const site = await new Site().start(t, false, false);
    for (const name of ['first', 'second']) site.get(name);
    await site.respond('second');
  });
});
