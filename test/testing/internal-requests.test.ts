import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  ApplicationContext,
  EmbeddedApplication,
  Session,
} from '../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../src/sessions/module/limits.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { keyedSite } from './keyed-site.ts';

const append: EmbeddedApplication['fetch'] = async (request, { session, isInternal }) => {
  const added = await request.text();
  session.set('text', ((session.get('text') as string | undefined) ?? '') + added);
  return Response.json([session.get('text'), isInternal], { headers: { 'Set-Cookie': 'a=1' } });
};

async function site(fetch = append, http = {}) {
  const contexts = new Map<string, ApplicationContext>();
  const started = await keyedSite(
    (context) => (contexts.set(context.instance, context), { fetch, resumed: () => undefined }),
    { http },
  );
  const settled = async <Result>(promise: Promise<Result>): Promise<Result> => {
    let isOver = false;
    void Promise.allSettled([promise]).then(() => (isOver = true));
    assert.ok(await started.time.until(() => isOver, 60_000));
    return promise;
  };
  const send = (from: string, init = {}, path = '/') =>
    settled(contexts.get(from).fetch('a', path, { method: 'POST', ...init }));
  const primary = () =>
    started.cluster.running.find((it) => it.application.sessions.status.held > 0).name;
  return { ...started, contexts, settled, send, primary };
}

describe('context.fetch', () => {
  it("reaches a client's session from every peer, and only it is internal", async () => {
    const { browser, send, settled } = await site();
    for (const from of ['p1', 'p2', 'p3']) {
      const response = await send(from, { body: from }, '/?key=other');
      assert.deepEqual(response.headers.getSetCookie(), ['a=1']);
      assert.equal((await settled(response.json()))[1], true);
    }
    assert.deepEqual(await (await browser.fetch('/?key=a')).json(), ['p1p2p3', false]);
  });

  it('passes the access rules and redirects that are meant for clients', async () => {
    const contextRoots = [
      { path: '/closed', kind: 'web', access: { allow: ['192.0.2.1'] } },
      { path: '/moved', kind: 'web', redirect: '/' },
    ];
    const { browser, send } = await site(append, { contextRoots });
    for (const { path } of contextRoots)
      assert.deepEqual(
        [(await browser.fetch(path)).ok, (await send('p1', {}, path)).ok],
        [false, true],
      );
  });

  it('finds the session after a crash', async () => {
    const { cluster, time, send, settled, primary } = await site();
    await send('p1', { body: '1' });
    cluster.kill(primary(), 'process', 3_000);
    await time.run(50);
    const response = await send(cluster.running[0].name, { body: '2' });
    assert.deepEqual(await settled(response.json()), ['12', true]);
  });

  it('resolves with 502 if its own peer stops', async () => {
    const { cluster, time, send } = await site(() => new Promise(() => undefined));
    const response = send('p1');
    await time.run(100);
    cluster.leave('p1');
    assert.equal((await response).status, 502);
  });

  it('names a missing routing key', async () => {
    const { contexts } = await site();
    await assert.rejects(
      contexts.get('p1').fetch('/path', { method: 'PUT' } as never),
      /needs a routing key and a path/u,
    );
  });

  it('sends nothing for a session that has moved away', async () => {
    const sessions: Session[] = [];
    const { cluster, time, send, primary } = await site(
      (...request) => (sessions.push(request[1].session), append(...request)),
    );
    await send('p1');
    const former = primary();
    assert.equal((await send(former, { session: sessions[0] })).status, 200);
    cluster.drain(former);
    await time.run(3_000);
    assert.deepEqual(
      [(await send(former, { session: sessions[0] })).status, sessions.length],
      [503, 2],
    );
  });

  it('carries a body up to its limit', async () => {
    const { send, settled, count } = await site((request) => new Response(request.body));
    const body = 'x'.repeat(applicationLimits.internalBodyBytesMax);
    for (const from of ['p1', 'p2', 'p3'])
      assert.ok((await settled((await send(from, { body })).text())) === body);
    await assert.rejects(send('p1', { body: `${body}x` }), /exceeds 1048576 bytes/u);
    assert.equal(count('application_http', 'internal-body-limit'), 1);
  });

  it('ends a request that is aborted, gets no response or is not read', async (t) => {
    lowerLimits(t, applicationLimits, { internalResponseMs: 2_000 });
    const signals: AbortSignal[] = [];
    const { send, time, count } = await site(({ url, signal }) => {
      signals.push(signal);
      return url.endsWith('/long')
        ? new Response(
            new ReadableStream({
              start(body) {
                body.enqueue(new Uint8Array(url.includes('full') ? 200_000 : 1));
              },
            }),
          )
        : new Promise(() => undefined);
    });
    const abort = new AbortController();
    const aborted = assert.rejects(send('p1', { signal: abort.signal }), { name: 'AbortError' });
    assert.equal((await send('p1')).status, 504);
    const unread = await send('p1', {}, '/long');
    (await send('p1', {}, '/full/long')).body.getReader();
    abort.abort();
    await aborted;
    await time.run(3_000);
    await assert.rejects(unread.text(), /was not read for 2 s/u);
    assert.deepEqual(
      signals.map((it) => it.aborted),
      [true, true, true, true],
    );
    assert.equal(count('application_http', 'internal-timeout'), 3);
  });

  it('ends a loop that branches, and then serves requests whose responses nobody reads', async (t) => {
    lowerLimits(t, applicationLimits, { internalRequestsMax: 5 });
    let runs = 0;
    const { send, time, contexts, logs, count } = await site(async ({ url }) => {
      const keys = url.endsWith('/loop') && ++runs < 100 ? ['a', 'b'] : [];
      await Promise.all(keys.map((key) => contexts.get('p1').fetch(key, '/loop')));
      return new Response('short');
    });
    await send('p1', {}, '/loop');
    await time.run(applicationLimits.internalBarMs + 100);
    assert.deepEqual([runs, count('application_http', 'internal-request-limit')], [5, 6]);
    assert.match(logs[0], /has reached 5 open requests.*in a loop/u);
    for (let round = 0; round < 6; round++) assert.equal((await send('p1')).status, 200);
  });

  it('takes a Request as its options, and stops reading a body at the signal', async () => {
    const { contexts, send, settled } = await site();
    const request = new Request('http://a/', { method: 'PUT', body: 'x' });
    const response = await settled(contexts.get('p1').fetch('a', '/', request));
    assert.deepEqual(await settled(response.json()), ['x', true]);
    const stalled = { body: new ReadableStream(), signal: AbortSignal.abort() };
    await assert.rejects(send('p1', stalled), { name: 'AbortError' });
  });

  it('lets timers run while it reads a stream that is always ready', async () => {
    const chunks = Array.from({ length: 600 }, () => Buffer.from('x'));
    const { cluster, send, settled } = await site(() => new Response(ReadableStream.from(chunks)));
    for (const from of ['p1', 'p2', 'p3']) {
      const response = await send(from);
      let hasRun = false;
      cluster.clock.after(0, () => (hasRun = true));
      assert.deepEqual(await settled(response.text().then((it) => [it.length, hasRun])), [
        600,
        true,
      ]);
    }
  });

  it('lets timers run while the module generates a request body, even of empty chunks', async () => {
    const { cluster, send, settled } = await site();
    let hasRun = false;
    cluster.clock.after(0, () => (hasRun = true));
    function* chunks() {
      for (let count = 0; count < 10_000; count++) if (!hasRun) yield Buffer.alloc(0);
      yield Buffer.from(String(hasRun));
    }
    const response = await send('p1', { body: ReadableStream.from(chunks()) });
    assert.deepEqual(await settled(response.json()), ['true', true]);
  });
});
