import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Core } from '../../src/host/core/core.ts';
import { HeaderBlock, type HeaderList } from '../../src/protocol/http/index.ts';
import { httpTimeouts } from '../../src/protocol/http/limits.ts';
import { RetryBudget } from '../../src/proxy/http-proxy/retry.ts';
import { HttpWindows } from '../../src/proxy/overload/http-windows.ts';
import type { ServeHttp } from '../../src/proxy/http-proxy/exchange/ports.ts';
import { Clock } from '../../src/testing/clock.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import { WebEntry } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest, journeyOf, roomRules } from '../support/http-journeys.ts';
import { clusterView } from '../support/pipeline-parts.ts';

/** Returns the response time of a request that reaches a server at this time. */
type Server = (atMs: number, random: () => number) => number;

/** A server that handles one request at a time, with random service times. */
function limitedTo(perSecond: number): Server {
  let freeAtMs = 0;
  return (atMs, random) => {
    freeAtMs = Math.max(freeAtMs, atMs) + ((0.5 + random()) * 1_000) / perSecond;
    return freeAtMs - atMs;
  };
}

interface Reply {
  readonly status?: number;
  readonly headers?: HeaderList;
  readonly trailers?: HeaderList;
  readonly afterMs?: number;
}

interface Load {
  readonly reply?: (instance: string, random: () => number, target: string) => Reply;
  readonly peers?: number;
  readonly seconds?: number;
  readonly server: (instance: string) => Server;
  readonly perSecond: (atMs: number) => number;
  readonly target?: (random: () => number) => string;
}

interface Result {
  readonly atMs: number;
  readonly target: string;
  status?: number;
  tookMs?: number;
  instance?: string | undefined;
}

/** Sends Poisson traffic through the exchanges and pipelines of several peers to three instances. */
function run({ peers = 3, seconds = 30, server, perSecond, target, reply }: Load): Result[] {
  const clock = new Clock();
  const random = seededRandom(1);
  const startMs = clock.now();
  const now = (): number => clock.now() - startMs;
  const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready' });
  const servers = new Map(['a', 'b', 'c'].map((name) => [name, server(name)]));
  const ignore = (): void => undefined;
  const serve: ServeHttp = (instance, head, _envelope, response) => {
    const {
      status = 200,
      headers: more = [],
      trailers = [],
      afterMs,
    } = reply?.(instance, random, head.target) ?? {};
    const headers = HeaderBlock.of([['Server', instance], ...more]);
    const end = (): void => {
      clock.after(afterMs ?? servers.get(instance)!(now(), random), () => {
        response.head({ status, reason: 'OK', headers, framing: { kind: 'none' } });
        response.end(trailers);
      });
    };
    return { end, data: ignore, reset: ignore, pause: ignore, resume: ignore };
  };
  const routing = { affinityKeys: ['room'] };
  const entries = Array.from({ length: peers }, () => {
    const windows = new HttpWindows(now, () => view);
    const { pipeline, counters } = journeyOf({ view, windows, routing, rules: roomRules });
    const context = {
      pipeline,
      serve,
      counters,
      retries: new RetryBudget(0),
      passed: ignore,
      timeouts: httpTimeouts,
      get nowMs() {
        return now();
      },
    };
    return new WebEntry({
      http: { memoryContext: () => context },
      world: { counters, clock: { now, unixMs: now, schedule: () => () => undefined } },
    } as unknown as Core);
  });
  const results: Result[] = [];
  const arrive = (): void => {
    const result: Result = { atMs: now(), target: target?.(random) ?? '/' };
    results.push(result);
    entries[Math.floor(random() * peers)]!.enter({
      request: httpRequest(result.target),
      body: Buffer.alloc(0),
      remote: httpClient,
      answered: (page) => {
        result.status = page?.status ?? 0;
        result.tookMs = now() - result.atMs;
        result.instance = page?.headers.find(([name]) => name === 'Server')?.[1];
      },
    });
    if (now() < seconds * 1_000)
      clock.after((-Math.log(1 - random()) * 1_000) / perSecond(now()), arrive);
  };
  arrive();
  clock.run(seconds * 1_000 + 300_000);
  return results;
}

const isRejected = ({ status }: Result): boolean => status === 503;
const isTimely = ({ status, tookMs = Infinity }: Result, limitMs = 1_000): boolean =>
  status === 200 && tookMs < limitMs;
const after = (results: Result[], seconds: number): Result[] =>
  results.filter(({ atMs }) => atMs >= seconds * 1_000);

describe('HTTP steering', () => {
  for (const [peers, limitMs] of [
    [3, 1_000],
    [50, 3_000],
  ] as const) {
    it(`gives a slow instance fewer new sessions, ${peers} peers`, () => {
      const server = (name: string): Server => limitedTo(name === 'b' ? 40 : 200);
      const results = run({ peers, server, perSecond: () => 300 });
      const settled = after(results, 15);
      const late = settled.filter((it) => !isTimely(it, limitMs)).length;
      assert.equal(results.filter(isRejected).length, 0);
      assert.ok(late <= settled.length * 0.02, `${late} of ${settled.length} were late`);
    });
  }

  it('moves neither sessions nor routing keys', () => {
    const targets = ['/;jsessionid=0123456789abcdef', '/?room=1', ...Array<string>(18).fill('/')];
    const target = (random: () => number): string => targets[Math.floor(random() * 20)]!;
    const server = (name: string): Server => limitedTo(name === 'b' ? 200 : 20);
    const results = run({ seconds: 10, server, perSecond: () => 200, target });
    const [session = [], keyed = []] = targets
      .slice(0, 2)
      .map((one) => results.filter((it) => it.target === one));
    assert.ok(!results.some(isRejected));
    for (const bound of [session, keyed]) {
      assert.equal(new Set(bound.flatMap(({ instance }) => instance ?? [])).size, 1);
    }
  });
});

describe('error responses', () => {
  const load = { peers: 1, seconds: 15, perSecond: () => 40 };
  const shareOfA = (results: readonly Result[]): number =>
    results.filter(({ instance }) => instance === 'a').length / results.length;
  const unavailable: HeaderList = [['grpc-status', '14']];

  for (const error of [
    { status: 404 },
    { status: 429 },
    { status: 500 },
    { headers: unavailable },
    { trailers: unavailable },
  ])
    for (const rate of [1, 0.3])
      it(`attract no requests: ${JSON.stringify(error)} at a rate of ${rate}`, () => {
        const results = run({
          ...load,
          server: () => () => 1_000,
          reply: (instance, random) =>
            instance === 'a' && random() < rate ? { ...error, afterMs: 1 } : {},
        });
        assert.ok(shareOfA(results) < 0.35, String(shareOfA(results)));
      });

  for (const rate of [1, 0.5])
    it(`keep no requests at a slow server if all servers send them at a rate of ${rate}`, () => {
      const results = run({
        ...load,
        server: (instance) => () => (instance === 'a' ? 1_000 : 10),
        reply: (_, random) => (random() < rate ? { status: 404 } : {}),
      });
      assert.ok(shareOfA(results) < 0.12, String(shareOfA(results)));
    });

  it('keep no requests at a server that has never responded', () => {
    const results = run({
      ...load,
      server: (instance) => () => (instance === 'a' ? 20_000 : 10),
      reply: (_, random) => (random() < 0.2 ? { status: 404 } : {}),
    });
    assert.ok(shareOfA(results) < 0.12, String(shareOfA(results)));
  });

  it('keep no requests at a slow server if they go to the bound clients of the others', () => {
    const results = run({
      ...load,
      server: (instance) => () => (instance === 'a' ? 1_000 : 10),
      target: (random) => (random() < 0.3 ? `/?room=${Math.floor(random() * 30)}` : '/'),
      reply: (instance, _, target) => (instance !== 'a' && target !== '/' ? { status: 429 } : {}),
    }).filter(({ target }) => target === '/');
    assert.ok(shareOfA(results) < 0.12, String(shareOfA(results)));
  });
});
