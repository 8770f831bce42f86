import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { ServeHttp } from '../../../../src/host/io/http/index.ts';
import {
  HttpTraceBuffer,
  SipTraceBuffer,
  TraceResult,
  type Hop,
  type Wanted,
} from '../../../../src/observability/diagnostics/trace/index.ts';
import { httpRequest, journeyOf, routed } from '../../../support/http-journeys.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { clusterView } from '../../../support/pipeline-parts.ts';
import { exchange, startRig } from './http-rig.ts';
import { echoing, nothing } from './listener-parts.ts';

useIdleClock();

const host = '127.0.0.1';

const resetting: ServeHttp = (_, __, ___, response) => {
  response.reset('refused');
  return nothing;
};

interface Given {
  readonly ask: (target: string, lines?: string, method?: string) => Promise<string>;
  readonly find: (wanted?: Wanted) => readonly Hop[];
}

/** A listener before these instances, and what it keeps in mind: at most four offers. */
async function setUp(t: TestContext, ...instances: readonly ServeHttp[]): Promise<Given> {
  const traceBuffer = new HttpTraceBuffer(() => 1_000, [host], 4);
  const whole = new TraceResult(
    new SipTraceBuffer(() => 1_000, { callsKept: 1, requestsKept: 1 }),
    traceBuffer,
    () => 1_000,
  );
  const { port } = await startRig(t, {
    traceBuffer,
    instances: Object.fromEntries(instances.map((serve, at) => [`p${at + 1}`, serve])),
    listener: { trustedProxies: [host] },
  });
  return {
    ask: (target, lines = '', method = 'GET') =>
      exchange(
        t,
        port,
        `${method} ${target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n${lines}\r\n`,
      ),
    find: (web = {}) => whole.hops({ calls: [], web }).hops,
  };
}

/** What somebody who looks for a fault reads first. */
function brief({ name, taker, failure, answer, instead }: Hop): string {
  return [name, taker, failure, answer?.status, instead].filter((part) => part !== '').join(' ');
}

describe('HttpTrail', () => {
  it('tells which instances were asked, and how each of them ended', async (t) => {
    const unreached: ServeHttp = () => undefined;
    const { ask, find } = await setUp(t, unreached, resetting, echoing);
    await ask('/shop');
    assert.deepEqual(find().map(brief), [
      '/shop p1 unreached ',
      '/shop p2 refused  p1',
      '/shop p3  200 p1',
    ]);
    assert.equal(find()[0]?.reason, 'round-robin');
  });

  it('tells what the peer answers itself, with and without an instance', async (t) => {
    const { ask, find } = await setUp(t, resetting);
    await ask('/', 'Max-Forwards: 0\r\n', 'OPTIONS');
    await ask('/shop');
    assert.deepEqual(
      find().map(({ kind, method, answer }) => [kind, method, answer?.status]),
      [
        ['answered', 'OPTIONS', 200],
        ['given', 'GET', 502],
      ],
    );
  });

  it('keeps neither query nor session ids, cookies and logins', async (t) => {
    const { ask, find } = await setUp(t, echoing);
    const lines = 'Cookie: sid=secret\r\nAuthorization: Basic secret\r\n';
    await ask('/shop;jsessionid=secret?token=secret', lines);
    assert.equal(find()[0]?.name, '/shop');
    assert.ok(!JSON.stringify(find()).includes('secret'));
  });

  it('knows the client behind a trusted proxy, and finds by it and by path', async (t) => {
    const { ask, find } = await setUp(t, echoing);
    await ask('/shop/cart', 'X-Forwarded-For: 192.0.2.7\r\n');
    await ask('/news');
    const found = (wanted: Wanted): string =>
      find(wanted)
        .map(({ name }) => name)
        .join(' ');
    assert.equal(find()[0]?.source, '192.0.2.7');
    assert.equal(found({ address: '192.0.2.7' }), '/shop/cart');
    assert.equal(found({ path: '/shop' }), '/shop/cart');
    assert.equal(found({ text: '/n' }), '/news');
    assert.equal(found({ caller: 'bob' }), '');
  });

  it('keeps the last ones', async (t) => {
    const { ask, find } = await setUp(t, echoing);
    for (const name of ['a', 'b', 'c', 'd', 'e']) await ask(`/${name}`);
    assert.deepEqual(
      find()
        .map(({ name }) => name)
        .sort(),
      ['/b', '/c', '/d', '/e'],
    );
  });

  it('does not take what became of a forgotten request for that of a later one', () => {
    const traceBuffer = new HttpTraceBuffer(() => 1_000, [], 1);
    const { pipeline } = journeyOf({ view: clusterView('a', { a: 'ready' }) });
    const offer = (): number => traceBuffer.offered(httpRequest('/'), routed(pipeline, '/'), 'a');
    const [first, second] = [offer(), offer()];
    traceBuffer.failed(first, 'broken');
    traceBuffer.responded(first, 200);
    assert.deepEqual([traceBuffer.table.failure[0], traceBuffer.table.status[0]], [0, 0]);
    traceBuffer.responded(second, 204);
    assert.equal(traceBuffer.table.status[0], 204);
  });
});
