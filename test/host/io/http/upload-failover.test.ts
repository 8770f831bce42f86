import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { openHttp2 } from '../../../../src/host/io/http/http2-connection.ts';
import type { ServeHttp } from '../../../../src/host/io/http/index.ts';
import { UpstreamHttp2 } from '../../../../src/host/io/upstream-http/http2.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { linked, stopAll, TestPeer } from '../link/test-peer.ts';
import { exchange, startOrigin, startRawOrigin, startRig, upstreamConfig } from './http-rig.ts';
import { ask, dial, Stub } from './http2-rig.ts';
import { until } from './listener-parts.ts';

useIdleClock();

const body = randomBytes(1_000_000);

/** Each client uploads the body and returns the text of the response. */
const clients = {
  'HTTP/1.1': (t: TestContext, port: number) => {
    const head = `POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: ${body.length}`;
    return exchange(t, port, `${head}\r\n\r\n${body.toString('latin1')}`);
  },
  'HTTP/2': async (t: TestContext, port: number) =>
    (await ask(dial(t, port), { ':method': 'POST' }, body)).body.toString(),
};

/** Returns an instance whose connection never opens, because its server sends no SETTINGS. */
async function neverOpening(t: TestContext): Promise<ServeHttp> {
  const pool = new UpstreamHttp2({
    config: upstreamConfig(await startRawOrigin(t, () => undefined), {
      timeouts: { connectMs: 50 },
    }),
    counters: new Counters(),
    log: { warn: () => undefined },
    sweepIntervalMs: 10,
  });
  t.after(() => pool.stop());
  return (_, request, envelope, response) => pool.serve(request, envelope, response);
}

async function relayed(t: TestContext, serve: ServeHttp): Promise<ServeHttp> {
  const [a, b] = [new TestPeer('a'), new TestPeer('b')];
  await linked(a, b);
  t.after(() => stopAll(a, b));
  b.serve = (...request) => serve('p1', ...request)!;
  return (_, request, envelope, response) => a.links.openHttp('b', request, envelope, response);
}

/** Starts a listener that tries the given instance first, and then a server that checks the body. */
async function startWith(t: TestContext, p1: ServeHttp): Promise<number> {
  const p2 = await startOrigin(t, (request, response) => {
    void buffer(request).then((got) => response.end(got.equals(body) ? 'intact' : 'damaged'));
  });
  return (await startRig(t, { instances: { p1, p2 }, listener: { openHttp2 } })).port;
}

describe('a large upload', () => {
  for (const [version, upload] of Object.entries(clients)) {
    it(`over ${version} fails over while its connection has not opened`, async (t) => {
      const local = await neverOpening(t);
      for (const first of [local, await relayed(t, local)])
        assert.match(await upload(t, await startWith(t, first)), /intact$/);
    });
  }

  it('is no longer retained once the instance of another peer reads it', async (t) => {
    const stub = new Stub();
    const response = clients['HTTP/2'](t, await startWith(t, await relayed(t, stub.serve)));
    await until(() => stub.requests[0]?.trailers !== undefined);
    stub.requests[0]!.response.reset('refused');
    assert.match(await response, /^502 /);
  });
});
