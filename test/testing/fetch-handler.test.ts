import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { getCookie, setCookie } from 'hono/cookie';
import { cors } from 'hono/cors';
import { streamSSE } from 'hono/streaming';
import type { FetchBindings } from '../../src/sessions/module/interface.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';
import { keyedSite } from './keyed-site.ts';

async function honoSite() {
  const app = new Hono<{ Bindings: FetchBindings }>().use(cors());
  return { app, ...(await keyedSite(() => app)) };
}

describe('A Hono application', () => {
  it('gets the URL, the body, the cookies and a session', async () => {
    const { app, browser } = await honoSite();
    app.post('/notes/:id', bodyLimit({ maxSize: 100 }), async (c) => {
      const before = c.env.session.get('note');
      c.env.session.set('note', await c.req.json());
      for (const name of ['a', 'b']) setCookie(c, name, 'x,y');
      return c.json([c.req.url, c.req.param('id'), before, getCookie(c, 'b')]);
    });
    const post = (body: string) => browser.fetch('/notes/%C3%A4?q=1', { method: 'POST', body });
    await post('"grüß"');
    assert.deepEqual(await (await post('2')).json(), [
      'http://example.com/notes/%C3%A4?q=1',
      'ä',
      'grüß',
      'x,y',
    ]);
    assert.equal((await post('1'.repeat(101))).status, 413);
  });

  it('streams both bodies, and learns of a disconnect', async () => {
    const { app, browser, time } = await honoSite();
    const aborts = [];
    app.put('/echo', (c) => new Response(c.req.raw.body));
    app.get('/events', (c) =>
      streamSSE(c, async (stream) => {
        stream.onAbort(() => void aborts.push(c.req.raw.signal.reason));
        await stream.writeSSE({ data: 'first' });
        await sleep(60_000);
      }),
    );
    const body = 'abc'.repeat(100_000);
    assert.equal(await (await browser.fetch('/echo', { method: 'PUT', body })).text(), body);
    const reader = (await browser.fetch('/events')).body.getReader();
    assert.equal(String((await reader.read()).value), 'data: first\n\n');
    await reader.cancel();
    await time.run(100);
    assert.ok(aborts.length === 1 && aborts[0] instanceof DOMException);
    assert.match(String(aborts[0]), /^AbortError: The client went away/u);
  });

  it('lets virtual time pass during a stream that is always ready', async () => {
    const { app, browser, time } = await honoSite();
    let hasEnded = false;
    app.get('/events', (c) =>
      streamSSE(c, async (stream) => {
        for (let count = 0; count < 20_000 && !stream.aborted; count++)
          await stream.writeSSE({ data: 'next' });
        hasEnded = stream.aborted;
      }),
    );
    const reader = (await browser.fetch('/events')).body.getReader();
    assert.equal(String((await reader.read()).value), 'data: next\n\n');
    await reader.cancel();
    await time.run(100);
    assert.ok(hasEnded);
  });

  it('never sees another path than the rules', async () => {
    const { app, cluster, time, count } = await honoSite();
    app.all('*', (c) => c.text(c.req.path));
    const results = [];
    for (const target of ['/a/../b', '/a/%2E%2e?x', '//host/..a?x=/../']) {
      const answered = ({ status, body }) => results.push(status === 200 ? String(body) : status);
      const visit = {
        request: httpRequest(target),
        remote: httpClient,
        body: Buffer.alloc(0),
        answered,
      };
      cluster.peer('p1').application.web.enter(visit);
      await time.run(100);
    }
    assert.deepEqual(results, [400, 400, '//host/..a']);
    assert.equal(count('application_http', 'unsupported-request'), 2);
  });

  it('finishes the work of waitUntil before its session moves', async () => {
    const { app, browser, cluster, time } = await honoSite();
    app.post('/', ({ env: { session }, executionCtx, body }) => {
      session.set('state', 'begun');
      executionCtx.waitUntil(sleep(2_000).then(() => session.set('state', 'done')));
      return body(null);
    });
    app.get('/', (c) => c.json(c.env.session.get('state')));
    await browser.fetch('/?key=a', { method: 'POST' });
    cluster.disable(cluster.running.find((it) => it.application.sessions.status.held > 0).name);
    await time.run(4_000);
    assert.equal(await (await browser.fetch('/?key=a')).json(), 'done');
  });
});

describe('A fetch handler', () => {
  it('never takes a part of a body for the whole', async () => {
    const { app, browser, time, logs } = await honoSite();
    const results: unknown[] = [];
    app.post('/', (c) => {
      const read = sleep(50).then(() => c.req.text());
      c.executionCtx.waitUntil(read.then((it) => it.length, String).then((it) => results.push(it)));
      return c.body(null, 202);
    });
    app.get(
      '/',
      () => new Response(ReadableStream.from(['a', 'b']), { headers: { 'Content-Length': '3' } }),
    );
    for (const key of 'abc')
      await browser.fetch(`/?key=${key}`, { method: 'POST', body: 'x'.repeat(500_000) });
    await time.run(100);
    assert.equal(results.length, 3);
    for (const it of results)
      assert.match(String(it), /^500000$|read the body before you respond/u);

    await assert.rejects(browser.fetch('/'), /No response/u);
    assert.match(logs[0], /Content-Length 3, but its body has given 2 bytes/u);
  });

  it('must return a Response, and gives way to an http handler', async () => {
    const application = { fetch: () => ({ status: 200 }), http: undefined };
    const { browser, logs } = await keyedSite(() => application as never, { peers: 1 });
    assert.equal((await browser.fetch('/')).status, 500);
    assert.match(logs[0], /must return a Response/u);
    application.http = () => ({ status: 202 });
    assert.equal((await browser.fetch('/')).status, 202);
  });

  it('is not confused with the standard fetch, which a module keeps for its own requests', async (t) => {
    const fetch = t.mock.method(globalThis, 'fetch', () =>
      Promise.resolve(new Response('outside')),
    );
    const { browser } = await keyedSite(() => ({ fetch }) as never, { peers: 1 });
    assert.equal((await browser.fetch('/')).status, 404);
  });
});

describe('The WebSockets of a session', () => {
  async function chat() {
    const site = await honoSite();
    site.app.get('/', ({ env }) =>
      env.upgrade((socket) => {
        const sendAll = (message: string | Uint8Array): void =>
          env.session.webSockets.forEach((it) => it.send(message));
        const sendCount = (): void => sendAll(String(env.session.webSockets.length));
        socket.onMessage(sendAll);
        socket.onClose(sendCount);
        sendCount();
      }),
    );
    return site;
  }

  it('are those of its routing key that are open', async () => {
    const { browser, time } = await chat();
    const sockets = [];
    for (const query of ['key=a', 'key=a', 'key=b', '', ''])
      sockets.push(await browser.webSocket(`/?${query}`));
    const sent = ['ü'.repeat(100), new Uint8Array(70_000).fill(7)];
    for (const message of sent) sockets[1].send(message);
    await sockets[1].close(4000);
    await time.run(100);
    assert.deepEqual(sockets[0].messages, ['1', '2', ...sent, '1']);
    assert.deepEqual(
      sockets.slice(2).map(({ messages }) => messages),
      [['1'], ['1'], ['1']],
    );
    assert.deepEqual([sockets[0].closeCode, sockets[1].closeCode], [undefined, 4000]);
  });

  it('stay open while they are idle, and carry a document of several megabytes', async () => {
    const { browser, time } = await chat();
    const socket = await browser.webSocket('/?key=a');
    await time.run(200_000);
    const document = `a${'ü'.repeat(1_000_000)}`;
    socket.send(document);
    assert.equal(await socket.next(), '1');
    assert.ok((await socket.next()) === document);
  });

  it('close in a drain, and a client learns why a handshake fails', async () => {
    const { browser, cluster } = await chat();
    await assert.rejects(browser.webSocket('/other'), /handshake for \/other got 404/u);
    assert.equal((await browser.fetch('/')).status, 426);
    const socket = await browser.webSocket('/?key=a');
    assert.equal(await socket.next(), '1');
    for (const { name } of cluster.running) cluster.drain(name);
    await assert.rejects(socket.next(), /closed with code 1012/u);
  });
});
