import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, Server } from 'node:http';
import { connect } from 'node:http2';
import type { Socket } from 'node:net';
import { buffer, json } from 'node:stream/consumers';
import { it } from 'node:test';
import { exchange, RawClient, startOrigin } from '../host/io/http/http-rig.ts';
import { startHttpPeers } from '../support/http-cluster.ts';
import { reloadPeerProcess } from '../support/peers.ts';

interface Seen {
  name: string;
  url: string;
  sha1: string;
  headers: Record<string, string>;
}

const id = { 'X-Id': { template: '$request_id' } };
const listener = {
  address: '127.0.0.1',
  port: 0,
  http2: true,
  requestHeaders: { set: id },
  responseHeaders: { set: id },
  access: { bodyBytesMax: 5 },
};
const http = {
  listeners: [listener],
  affinityKeys: ['tab'],
  contextRoots: [
    { path: '/app', kind: 'web', replacePrefix: '/', jsonKey: 'tab', access: { bodyBytesMax: 0 } },
    { path: '/login', kind: 'web', access: { requestsPerSecond: 0.001 } },
  ],
};

it('applies and reloads the rules of a web application at two sidecar peers', async (t) => {
  const servers = new Map<string, Server>();
  const start = (name: string) =>
    startOrigin(
      t,
      (request, response) => {
        const { url, headers } = request;
        if (url === '/hang') return;
        buffer(request).then(
          (body) =>
            response
              .setHeader('Location', '/next')
              .end(JSON.stringify({ name, url, headers, sha1: hash('sha1', body) })),
          () => undefined,
        );
      },
      (server) => {
        servers.set(name, server);
        server.on('upgrade', (_: IncomingMessage, socket: Socket) => {
          socket
            .on('error', () => undefined)
            .write('HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n');
          socket.pipe(socket);
        });
      },
    );
  const applications = [await start('a'), await start('b')].map((port) => ({
    host: '127.0.0.1',
    port,
  }));
  const peers = await startHttpPeers(t, applications, { http, log: { level: 'error' } });
  const first = peers[0]!;
  const port = Number(first.http.split(':')[1]);
  const seen = async (path: string, body?: string, peer = first) =>
    (await (
      await fetch(`http://${peer.http}${path}`, body === undefined ? {} : { method: 'POST', body })
    ).json()) as Seen;
  const job = (before: number, after = 0) =>
    JSON.stringify({ a: 'a'.repeat(before), tab: 'é 1', b: 'b'.repeat(after) });
  const { name: owner } = await seen('/app/data?tab=%C3%A9+1');

  await t.test(
    'a body reaches the owner of its key unchanged, over both HTTP versions',
    async () => {
      for (const peer of peers) {
        const session = connect(`http://${peer.http}`);
        for (const body of [job(0), job(1_040_000), job(200_000, 3_000_000)]) {
          const overHttp2 = (await json(
            session.request({ ':method': 'POST', ':path': '/app/join' }).end(body),
          )) as Seen;
          for (const { name, url, sha1 } of [overHttp2, await seen('/app/join', body, peer)])
            assert.deepEqual([name, url, sha1], [owner, '/join', hash('sha1', body)]);
        }
        session.close();
        for (const body of ['', 'text', '{}', job(2_000_000)])
          assert.equal((await seen('/app/join', body, peer)).sha1, hash('sha1', body));
      }
    },
  );

  await t.test(
    'a client that expects 100 Continue gets it once, and can pipeline',
    async (inner) => {
      const client = new RawClient(inner, port);
      client.send(
        'POST /app HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n',
      );
      await client.until(/100 Continue/u);
      client.send('{"tab":1}GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
      assert.equal((await client.end()).match(/(?<=HTTP\/1.1 )\d+/gu)!.join(), '100,200,200');
    },
  );

  await t.test('the response has the public path and the ID of its request', async () => {
    const response = await fetch(`http://${first.http}/app`);
    assert.equal(response.headers.get('location'), '/app/next');
    assert.equal(response.headers.get('x-id'), ((await response.json()) as Seen).headers['x-id']);
  });

  await t.test("rejections have the listener's headers", async (inner) => {
    await seen('/login');
    for (const [request, expected] of [
      ['GET /login HTTP/1.0\r\n\r\n', /^HTTP\/1.1 429.*Retry-After: 1000\r/su],
      [
        'PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 6\r\n\r\n',
        /^HTTP\/1.1 413/u,
      ],
      [
        'PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n6\r\n123456\r\n0\r\n\r\n',
        /^HTTP\/1.1 413/u,
      ],
      ['nonsense\r\n\r\n', /^HTTP\/1.1 400/u],
    ] as const) {
      const response = await exchange(inner, port, request);
      assert.match(response, expected);
      assert.match(response, /X-Id: [\da-f]{32}\r/u);
    }
  });

  await t.test('a reload reaches open connections, and keeps tunnels', async (inner) => {
    const [tunnel, client] = [new RawClient(inner, port), new RawClient(inner, port)];
    tunnel.send('GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n');
    client.send('GET /new HTTP/1.1\r\nHost: a\r\n\r\n');
    await Promise.all([tunnel.until(/101/u), client.until(/sha1/u)]);
    const { changed, needsRestart } = await reloadPeerProcess(first, {
      http: {
        ...http,
        listeners: [{ ...listener, responseHeaders: { set: { 'X-New': 'yes' } } }],
        contextRoots: [{ path: '/new', kind: 'web', access: { deny: ['all'] } }],
        timeouts: { responseMs: 250 },
        connections: { max: 1 },
      },
    });
    assert.equal(
      changed.join(),
      'http.connections.max,http.contextRoots,http.listeners,http.timeouts.responseMs',
    );
    assert.deepEqual(needsRestart, []);
    client.send('GET /new HTTP/1.1\r\nHost: a\r\n\r\nGET /hang HTTP/1.1\r\nHost: a\r\n\r\n');
    await client.until(/403 Forbidden.*X-New: yes.*504 Gateway/su);
    assert.equal(await exchange(inner, port, 'GET / HTTP/1.0\r\n\r\n'), '');
    tunnel.send('longer than the body limit');
    await tunnel.until(/body limit/u);
    const second = await reloadPeerProcess(first, {
      http: { ...http, listeners: [{ ...listener, http2: false }] },
    });
    assert.deepEqual(second.needsRestart, ['http.listeners']);
  });

  await t.test('a searched body fails over if its owner refuses the connection', async () => {
    await once(servers.get(owner)!.close(), 'close');
    for (const peer of peers)
      assert.equal((await seen('/app', job(500_000), peer)).sha1, hash('sha1', job(500_000)));
  });
});
