import assert from 'node:assert/strict';
import { constants, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { healthDefaults } from '../../config/defaults.ts';
import {
  createUpstreamHttp,
  UpstreamApplication,
} from '../../../../src/host/io/application/upstream.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { upstreamConfig } from '../http/http-rig.ts';
import { until } from '../http/listener-parts.ts';
import { Inbox } from '../sip/sip-rig.ts';
import { Asker, envelope, Http2Rig, RawHttp2, requestOf, startHttp2Origin } from './http2-rig.ts';

useIdleClock();

function answer(stream: ServerHttp2Stream): void {
  stream.respond({ ':status': 200 });
  stream.end('ok');
}

/** Asks for so much, some at one time, each answer making room for the next question. */
async function load(
  rig: Http2Rig,
  requests: number,
  atOnce: number,
): Promise<Map<unknown, number>> {
  const outcomes = new Map<unknown, number>();
  let left = requests;
  const lane = async (): Promise<void> => {
    while (left-- > 0) {
      const { code, text } = await rig.ask().over;
      outcomes.set(code ?? text, (outcomes.get(code ?? text) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, lane));
  return outcomes;
}

describe('an HTTP/2 server that kept failing', () => {
  it('is back once it answers a probe', async (t) => {
    let isFailing = true;
    const asked: unknown[] = [];
    const origin = await startHttp2Origin(t, (stream, headers) => {
      if (isFailing) return stream.close(constants.NGHTTP2_INTERNAL_ERROR);
      asked.push([headers[':method'], headers[':path'], headers[':authority']]);
      answer(stream);
    });
    const ejection = { failures: 1, baseMs: 3_600_000, maxMs: 3_600_000 };
    const upstream = createUpstreamHttp({
      config: upstreamConfig(origin.port, { protocol: 'http2', ejection }),
      health: { ...healthDefaults, probeMs: 5, path: '/healthz' },
      counters: new Counters(),
      log: { warn: () => undefined },
      sweepIntervalMs: 1,
    });
    t.after(() => upstream.stop());
    const asker = new Asker();
    upstream.serve(requestOf(), envelope, asker).end([]);
    await until(() => upstream.health === 'avoided');
    isFailing = false;
    await until(() => upstream.health === 'up');
    assert.deepEqual(asked, [['GET', '/healthz', `127.0.0.1:${origin.port}`]]);
  });
});

describe('sessions with an HTTP/2 server', () => {
  it('carry no more than streamsMax requests at once', async (t) => {
    const streams = new Inbox<ServerHttp2Stream>();
    const origin = await startHttp2Origin(t, (stream) => streams.put(stream));
    const rig = new Http2Rig(t, origin.port, { streamsMax: 1 });
    const outcomes = load(rig, 3, 3);
    for (const waiting of [2, 1, 0]) {
      const stream = await streams.take();
      assert.equal(rig.upstream.waiting, waiting);
      answer(stream);
    }
    assert.deepEqual([...(await outcomes)], [['ok', 3]]);
    assert.equal(rig.count('streams-full'), 2);
  });

  it('are few, although they carry 2,000 requests', async (t) => {
    const origin = await startHttp2Origin(t, answer);
    const rig = new Http2Rig(t, origin.port);
    assert.deepEqual([...(await load(rig, 2_000, 250))], [['ok', 2_000]]);
    // More than wait for one that opens made a few more.
    assert.ok(rig.count('connect') <= 3, `${rig.count('connect')} sessions`);
    await origin.empty();
  });

  it('are opened when the others carry what the server allows', async (t) => {
    const held = new Inbox<ServerHttp2Stream>();
    const origin = await startHttp2Origin(t, (stream) => held.put(stream), {
      settings: { maxConcurrentStreams: 2 },
    });
    const rig = new Http2Rig(t, origin.port);
    const askers: Asker[] = [];
    const streams: ServerHttp2Stream[] = [];
    const counts: number[] = [];
    for (let at = 0; at < 5; at++) {
      askers.push(rig.ask());
      streams.push(await held.take());
      counts.push(rig.upstream.connections);
    }
    assert.deepEqual(counts, [1, 1, 2, 2, 3]);
    streams.forEach(answer);
    await Promise.all(askers.map(({ over }) => over));
    rig.ask();
    await held.take();
    assert.equal(rig.count('connect'), 3);
  });

  it('are opened when many requests wait for the first', async (t) => {
    const origin = await startHttp2Origin(t, answer);
    const rig = new Http2Rig(t, origin.port, { limits: { openingMax: 2 } });
    const askers = [rig.ask(), rig.ask(), rig.ask()];
    assert.deepEqual([rig.upstream.connections, rig.upstream.waiting], [2, 3]);
    await Promise.all(askers.map(({ over }) => over));
    assert.deepEqual(
      askers.map(({ text }) => text),
      ['ok', 'ok', 'ok'],
    );
  });

  it('never carry more than the server allows, whatever waited for them', async (t) => {
    const origin = await startHttp2Origin(t, (stream) => setImmediate(answer, stream), {
      settings: { maxConcurrentStreams: 4 },
    });
    const rig = new Http2Rig(t, origin.port, { connectionsMax: 1 });
    assert.deepEqual([...(await load(rig, 200, 50))], [['ok', 200]]);
    assert.deepEqual([origin.streamsMost, rig.count('connect')], [4, 1]);
  });

  it('never carry more than is configured', async (t) => {
    const origin = await startHttp2Origin(t, (stream) => setImmediate(answer, stream));
    const limits = { streamsMax: 3 };
    const rig = new Http2Rig(t, origin.port, { connectionsMax: 1, limits });
    assert.deepEqual([...(await load(rig, 100, 20))], [['ok', 100]]);
    assert.equal(origin.streamsMost, 3);
  });

  it('let requests wait when all are full: so many, and so long', async (t) => {
    const held = new Inbox<ServerHttp2Stream>();
    const origin = await startHttp2Origin(t, (stream) => held.put(stream));
    const rig = new Http2Rig(t, origin.port, {
      connectionsMax: 1,
      queueMax: 1,
      limits: { streamsMax: 1 },
      timeouts: { queueMs: 300 },
    });
    const first = rig.ask();
    const stream = await held.take();
    const late = rig.ask();
    const tooMuch = rig.ask();
    assert.equal(rig.upstream.waiting, 1);
    await Promise.all([late.over, tooMuch.over]);
    assert.deepEqual([late.code, tooMuch.code], ['timeout', 'limit']);
    assert.deepEqual([rig.count('queue-timeout'), rig.count('queue-full')], [1, 1]);
    const next = rig.ask();
    answer(stream);
    await first.over;
    answer(await held.take());
    assert.equal((await next.over).text, 'ok');
  });

  it('have no place for requests whose asker went away', async (t) => {
    const held = new Inbox<ServerHttp2Stream>();
    const origin = await startHttp2Origin(t, (stream) => held.put(stream));
    const rig = new Http2Rig(t, origin.port, {
      connectionsMax: 1,
      queueMax: 1,
      limits: { streamsMax: 1, openingMax: 1 },
    });
    rig.ask().request.reset('cancelled');
    assert.equal(rig.upstream.waiting, 0);
    const first = rig.ask();
    const stream = await held.take();
    rig.ask().request.reset('cancelled');
    const next = rig.ask();
    assert.equal(rig.upstream.waiting, 1);
    answer(stream);
    await first.over;
    answer(await held.take());
    assert.equal((await next.over).text, 'ok');
    assert.equal(rig.count('queue-full'), 0);
  });

  it('close when they have been idle', async (t) => {
    const origin = await startHttp2Origin(t, answer);
    const rig = new Http2Rig(t, origin.port, { timeouts: { idleMs: 20 } });
    await rig.ask().over;
    const session = await origin.opened.take();
    await new Promise((resolve) => session.once('close', resolve));
    assert.equal((await rig.ask().over).text, 'ok');
    assert.equal(rig.count('connect'), 2);
  });

  it('are gone when they have been idle, even if the server keeps its end', async (t) => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      const origin = new RawHttp2(socket);
      void origin.next(1).then(({ stream }) => {
        origin.send(1, 5, stream, Buffer.of(0x88));
      });
      t.after(() => socket.destroy());
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    t.after(() => server.close());
    const { port } = server.address() as AddressInfo;
    const rig = new Http2Rig(t, port, { timeouts: { idleMs: 20 }, limits: { restMs: 20 } });
    assert.equal((await rig.ask().over).status, 200);
    await until(() => rig.upstream.connections === 0);
    assert.equal(rig.count('session-error'), 0);
  });

  it('are replaced before they run out of numbers', async (t) => {
    const origin = await startHttp2Origin(t, (stream) => setImmediate(answer, stream));
    const limits = { sessionRequestsMax: 10 };
    const rig = new Http2Rig(t, origin.port, { connectionsMax: 1, limits });
    assert.deepEqual([...(await load(rig, 100, 4))], [['ok', 100]]);
    assert.deepEqual([rig.count('connect'), rig.count('refused-stream')], [10, 0]);
  });

  it('end with the pool: what runs breaks, what waits is refused', async (t) => {
    const held = new Inbox<ServerHttp2Stream>();
    const origin = await startHttp2Origin(t, (stream) => held.put(stream));
    const limits = { streamsMax: 1 };
    const rig = new Http2Rig(t, origin.port, { connectionsMax: 1, limits });
    const running = rig.ask();
    await held.take();
    const waiting = rig.ask();
    await rig.upstream.stop();
    const late = rig.ask();
    assert.deepEqual([running.code, waiting.code, late.code], ['broken', 'refused', 'refused']);
    assert.equal(rig.upstream.connections, 0);
  });

  it('end with the pool while they open', async (t) => {
    const origin = await startHttp2Origin(t, answer);
    const rig = new Http2Rig(t, origin.port);
    const asker = rig.ask(requestOf({ method: 'POST', framing: { kind: 'chunked' } }));
    await rig.upstream.stop();
    assert.deepEqual([asker.code, rig.upstream.connections], ['refused', 0]);
  });

  it('are what an application has whose server is configured to speak HTTP/2', async (t) => {
    const origin = await startHttp2Origin(t, answer);
    const counters = new Counters();
    for (const protocol of ['http2', 'http1'] as const) {
      const config = upstreamConfig(origin.port, { protocol });
      const http = createUpstreamHttp({ config, counters, log: { warn: () => undefined } });
      const application = new UpstreamApplication({
        instance: 'a',
        sip: undefined,
        http,
        counters,
      });
      const asker = new Asker();
      application.serveHttp(requestOf(), envelope, asker).end([]);
      await asker.over;
      await application.stop();
      assert.equal(asker.code ?? asker.text, protocol === 'http2' ? 'ok' : 'broken');
    }
  });
});

describe('the gRPC health check', () => {
  for (const [name, message, code, rules, expected] of [
    ['SERVING', [8, 1], 0, {}, [200, 'up', false]],
    [
      'SERVING with other expected statuses',
      [8, 1],
      0,
      { expectedStatuses: 415 },
      [200, 'up', false],
    ],
    ['NOT_SERVING', [8, 2], 0, { statuses: [500] }, [503, 'avoided', false]],
    ['NOT_SERVING as a drain', [8, 2], 0, { drainStatuses: 503 }, [503, 'up', true]],
    ['UNKNOWN', [], 0, {}, [503, 'avoided', false]],
    ['a missing health service', undefined, 12, {}, [501, 'up', false]],
  ] as const)
    it(`reads ${name}`, async (t) => {
      const calls = new Inbox<unknown>();
      const origin = await startHttp2Origin(t, (stream, headers) => {
        stream.once('data', (body: Buffer) => {
          calls.put([headers[':method'], headers[':path'], headers['te'], String(body)]);
          const [type, status] = [{ 'content-type': 'application/grpc' }, { 'grpc-status': code }];
          if (message === undefined)
            return stream.respond({ ...type, ...status }, { endStream: true });
          stream.respond(type, { waitForTrailers: true });
          stream.once('wantTrailers', () => stream.sendTrailers(status));
          stream.end(Buffer.of(0, 0, 0, 0, message.length, ...message));
        });
      });
      const path = '/grpc.health.v1.Health/Check';
      const upstream = createUpstreamHttp({
        config: upstreamConfig(origin.port, { protocol: 'http2' }),
        health: { ...healthDefaults, probeUp: true, path: `${path}?service=mill`, ...rules },
        counters: new Counters(),
        log: { warn: () => undefined },
        sweepIntervalMs: 1,
      });
      t.after(() => upstream.stop());
      assert.deepEqual(await calls.take(), ['POST', path, 'trailers', '\0\0\0\0\x06\n\x04mill']);
      await until(() => upstream.lastProbe !== undefined);
      assert.deepEqual(
        [upstream.lastProbe?.status, upstream.health, upstream.isDraining],
        expected,
      );
      assert.match(upstream.warning ?? '', code === 0 ? /^$/ : /gRPC health service/);
    });
});
