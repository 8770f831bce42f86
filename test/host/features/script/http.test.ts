import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { connect } from 'node:http2';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { acme } from '../../../../src/host/features/acme/index.ts';
import { script } from '../../../../src/host/features/script/index.ts';
import { scriptLimits } from '../../../../src/host/features/script/limits.ts';
import type { HttpScriptRequest } from '../../../../src/index.ts';
import { normalPath } from '../../../../src/proxy/http-proxy/request-path.ts';
import { WebSite } from '../../../sim/web-site.ts';
import { freeTcpPort } from '../../../support/free-port.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { startPeerHere } from '../../../support/peer-here.ts';
import { asked } from '../../../support/waiting.ts';
import { RawClient, startOrigin } from '../../io/http/http-rig.ts';

type Http = (request: HttpScriptRequest) => unknown;

const never = (): Promise<never> => new Promise(() => undefined);

/** Three simulated peers with the same script. */
function simulated(http: Http, options: ConstructorParameters<typeof WebSite>[0] = {}) {
  const site = new WebSite(options);
  const runs: HttpScriptRequest[] = [];
  const recorded: Http = (request) => (runs.push(request), http(request));
  for (const { core } of site.cluster.running)
    core.features.of(script).use({ http: recorded as never });
  return { site, runs };
}

describe('the path that a script compares', () => {
  const cases: [target: string, path: string | undefined][] = [
    ['/', '/'],
    ['*', '*'],
    ['/admin/?next=//a/../b', '/admin/'],
    ['/.well-known/a..b/...', '/.well-known/a..b/...'],
    ['/%61dmin', '/admin'],
    ['/ADMIN', '/admin'],
    ['/admin;x', '/admin'],
    ['/;x/admin;jsessionid=1/users', '/admin/users'],
    ['/./admin/.', '/admin/'],
    ['/%2fadmin', '/admin'],
    ['/%20admin%00', '/admin'],
    ['/api//admin', '/api/admin'],
    ['/api%2Fadmin', '/api/admin'],
    ['/api\\admin', '/api/admin'],
    ['/CAF%C3%89/voil%C3%A0/a%20b', '/café/voilà/a b'],
    ['/%2561dmin/100%', '/%2561dmin/100%25'],
    ['/a%3Fb%23c%0D%0Ad', '/a%3fb%23c%0d%0ad'],
    ['/a/../admin', undefined],
    ['/admin/%2e%2E/public', undefined],
    ['/a/..;/admin', undefined],
    ['/a%2f..%2fadmin', undefined],
    ['//admin', undefined],
    ['/\\host/admin', undefined],
    ['/api;%2fx/admin', undefined],
  ];
  for (const [target, path] of cases)
    it(`of ${target} is ${path ?? 'ambiguous'}`, () => assert.equal(normalPath(target), path));
});

describe('an HTTP script in a simulated cluster', () => {
  it('runs for a request with a stamp, and only at the ingress peer', () => {
    const { site, runs } = simulated(({ path }) =>
      path === '/admin' ? { status: 403 } : undefined,
    );
    const cookies = site.sessionAt('p2');
    runs.length = 0;
    assert.equal(site.fetch('p1', '/page', cookies).instance, 'p2');
    assert.equal(site.fetch('p1', '/%61dmin', cookies).status, 403);
    assert.equal(runs.length, 2);
  });

  it('is not shown an ambiguous path, and cannot write one', () => {
    const { site, runs } = simulated(({ parameter }) => ({
      target: `/files/${parameter('name')}`,
    }));
    assert.equal(site.fetch('p1', '/a/../admin').status, 400);
    assert.equal(runs.length, 0);
    assert.equal(site.fetch('p1', '/?name=../admin').status, 400);
    assert.equal(site.fetch('p1', '/?name=a%0d%0aX:%201').status, 500);
    assert.equal(site.deliveries.length, 0);
    site.fetch('p1', '/?name=%C3%A9+HTTP/1.1');
    assert.equal(site.deliveries[0]!.request.target, '/files/%C3%A9%20HTTP/1.1');
  });

  it('overrides the routing key, and a retry reuses its decision', () => {
    let room = '';
    const { site, runs } = simulated(() =>
      room ? { key: room, headers: { 'X-Run': `${runs.length}` } } : undefined,
    );
    room = String(site.roomAt('p2'));
    assert.equal(site.fetch('p1', `/page?room=${site.roomAt('p3')}`).instance, 'p2');
    site.stop('p2');
    assert.equal(site.fetch('p1', '/page', '', 'body').status, 200);
    assert.deepEqual(
      site.deliveries.map((it) => it.request.headers.get('x-run')),
      ['1', '2', '2'],
    );
  });

  it("does not see a module's own request", () => {
    const { site, runs } = simulated(() => ({ status: 403 }));
    site.remote = { ...site.remote, internal: { routingKey: 'room', pool: 'default' } };
    assert.equal(site.fetch('p1', '/page').status, 200);
    assert.equal(runs.length, 0);
  });

  it('does not see an ACME challenge', () => {
    const { site, runs } = simulated(() => ({ status: 403 }));
    const { features } = site.cluster.peer('p1').core;
    features.of(acme).certificates = { challengeResponse: () => 'proof' };
    assert.equal(site.fetch('p1', '/.well-known/acme-challenge/a').status, 200);
    assert.equal(runs.length, 0);
  });

  it("leaves the client's path in the access log, also with its own response", () => {
    const { site } = simulated(
      ({ path }) => (path === '/old' ? { target: '/page' } : { status: 410 }),
      {
        config: () => ({ log: { access: 'stdout' } }),
      },
    );
    for (const target of ['/old', '/gone']) site.fetch('p1', target);
    const lines = site.cluster.peer('p1').records.map(({ path, status }) => [path, status]);
    assert.deepEqual(lines, [
      ['/old', 200],
      ['/gone', 410],
    ]);
  });

  it('has its decision and duration in the access log, without secrets', async () => {
    const slow = Promise.withResolvers<undefined>();
    const headers = { 'X-User': 'secret' };
    const decisions: Record<string, unknown> = {
      '/own': { status: 401, headers, body: 'secret' },
      '/moved': {
        target: '/page;jsessionid=secret?a=secret',
        pool: 'default',
        key: 'secret',
        headers,
      },
      '/invalid': null,
      '/slow': slow.promise,
    };
    const { site } = simulated(({ path }) => decisions[path], {
      config: () => ({ log: { access: 'stdout' } }),
    });
    for (const target of ['/own', '/moved', '/invalid', '//a']) site.fetch('p1', target);
    site.send('p1', '/slow');
    site.run(120);
    slow.resolve(undefined);
    await turn();
    site.run(1_000);
    assert.deepEqual(
      site.cluster.peer('p1').records.map((it) => it.script),
      [
        'status 401, headers X-User (0 ms)',
        'pool default, routing key, path /page, headers X-User (0 ms)',
        'failed (0 ms)',
        'not run (0 ms)',
        'passed (120 ms)',
      ],
    );
  });

  it('logs a failure with the path, but without its parameters and query', (t) => {
    const { site } = simulated(() => assert.fail());
    const warn = t.mock.method(site.cluster.peer('p1').core.world.log, 'warn');
    site.fetch('p1', '/cart;jsessionid=secret?token=secret');
    assert.partialDeepStrictEqual(warn.mock.calls[0]!.arguments[0], {
      path: '/cart',
      failure: 'exception',
    });
  });

  it('creates no promise if it awaits nothing', () => {
    const { site } = simulated(() => ({ status: 204 }));
    let promises = 0;
    const hook = createHook({ init: (_, type) => void (promises += Number(type === 'PROMISE')) });
    hook.enable();
    const { status } = site.send('p1', '/');
    hook.disable();
    assert.deepEqual({ status, promises }, { status: 204, promises: 0 });
  });

  it('fails with 500 at its time limit, which aborts the signal', () => {
    const { site, runs } = simulated(never);
    const fetch = site.send('p1', '/page');
    site.run(scriptLimits.timeoutMs - 1);
    assert.deepEqual([fetch.status, runs[0]!.signal.aborted], [undefined, false]);
    site.run(2);
    assert.deepEqual([fetch.status, runs[0]!.signal.aborted], [500, true]);
    assert.equal(site.count('p1', 'script_runs', 'timeout'), 1);
  });

  it('delivers nothing for a client that has left', async () => {
    const decision = Promise.withResolvers<undefined>();
    const { site, runs } = simulated(() => decision.promise);
    site.send('p1', '/page').disconnect();
    assert.equal(runs[0]!.signal.aborted, true);
    decision.resolve(undefined);
    await turn();
    site.run(3_000);
    assert.deepEqual([site.deliveries.length, site.count('p1', 'script_runs', 'timeout')], [0, 0]);
  });

  it('gives 503 while too many requests wait, and frees the place of each that ends', (t) => {
    lowerLimits(t, scriptLimits, { httpWaitingMax: 20 });
    const { site } = simulated(never);
    const fill = () =>
      Array.from({ length: 25 }, () => site.send('p1', '/')).filter((it) => it.status !== 503);
    const waiting = fill();
    assert.equal(waiting.length, 20);
    assert.equal(site.count('p1', 'script_runs', 'full'), 5);
    for (const each of waiting) each.disconnect();
    assert.equal(fill().length, 20);
    site.run(3_000);
    assert.equal(fill().length, 20);
  });

  it('fails with 500 for an exception and for each invalid decision', () => {
    const reserved = [
      'Host',
      'Content_Length',
      'Transfer-Encoding',
      'Upgrade',
      'Expect',
      'X-Forwarded-For',
      'X-Forwarded-Ssl',
      'Client-Cert',
      'Proxy-Beroute',
    ];
    const invalid = [
      null,
      { staus: 403 },
      { status: 101 },
      { status: 600 },
      { status: 204, body: 'text' },
      { status: 200, body: {} },
      { status: 200, pool: 'a' },
      { status: 200, body: 'a'.repeat(scriptLimits.httpBodyBytesMax + 1) },
      { status: 302, headers: { Location: '/\r\nSet-Cookie: a=1' } },
      { status: 200, headers: { 'Content-Length': '1' } },
      { pool: undefined },
      { target: 'http://other.example/' },
      { target: `/${'é'.repeat(6_000)}` },
      { headers: { 'X-A': 'a\nb' } },
      { headers: { 'X-A': 'a'.repeat(scriptLimits.httpHeaderBytesMax) } },
      ...reserved.map((name) => ({ headers: { [name]: '1' } })),
    ];
    const { site } = simulated(({ path }) =>
      path === '/throw' ? assert.fail() : invalid[Number(path.slice(1))],
    );
    for (const at of [...invalid.keys(), 'throw'])
      assert.equal(site.fetch('p1', `/${at}`).status, 500, `${at}`);
    assert.equal(site.count('p1', 'script_runs', 'invalid'), invalid.length);
    assert.equal(site.count('p1', 'script_runs', 'exception'), 1);
    assert.equal(site.deliveries.length, 0);
  });
});

interface Delivered {
  readonly server: string;
  readonly target: string;
  readonly headers: IncomingHttpHeaders;
  readonly bodyBytes: number;
}

const token = 'a-token-of-the-tests-alone';
const rules = `<user-centric-rules><http-pools>
  <header name="X-Tier" return="constant.gold"><exist/></header>
</http-pools></user-centric-rules>`;

/** Starts a real peer with one server in the default pool and one in the pool `gold`. Its script calls `site.http`. */
async function realSite(t: TestContext) {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-script-'));
  const [file, scriptFile] = [join(folder, 'rules.xml'), join(folder, 'route.mjs')];
  await writeFile(file, rules);
  await writeFile(
    scriptFile,
    'const site = {}; export const http = (request) => process.emit("script", request, site) && site.result;',
  );
  const runs: HttpScriptRequest[] = [];
  let http: Http = () => undefined;
  const onScript = (request: HttpScriptRequest, shared: { result: unknown }): void => {
    runs.push(request);
    shared.result = http(request);
  };
  process.on('script', onScript);
  t.after(() => void process.off('script', onScript));
  const server = async (name: string, pool?: string) => {
    const port = await startOrigin(
      t,
      (request, response) => {
        const { url: target, headers } = request;
        void request.toArray().then((chunks: Buffer[]) => {
          if (target === '/hasty/never') return;
          response.setHeader('Set-Cookie', `session=${name}`);
          response.end(
            JSON.stringify({
              server: name,
              target,
              headers,
              bodyBytes: Buffer.concat(chunks).length,
            }),
          );
        });
      },
      (origin) =>
        origin.on('upgrade', ({ headers }, socket) =>
          socket.end(
            `HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nuser ${String(headers['x-user'])}.`,
          ),
        ),
    );
    return { name, http: `127.0.0.1:${port}`, pool };
  };
  const [port, redirectingPort] = [await freeTcpPort(), await freeTcpPort()];
  const peer = await startPeerHere(t, 'p1', {
    application: undefined,
    admin: { token },
    rules: { file, script: scriptFile, scriptTimeoutMs: 8_000 },
    instances: { list: [await server('plain'), await server('golden', 'gold')] },
    http: {
      trustedProxies: ['127.0.0.2'],
      listeners: [
        {
          address: '127.0.0.1',
          port,
          http2: true,
          requestHeaders: { set: { 'X-Site': 'configured', 'X-Gone': 'configured' } },
          responseHeaders: { set: { 'X-Frame-Options': 'DENY', 'X-Own': 'configured' } },
        },
        { address: '127.0.0.1', port: redirectingPort, redirectToHttpsPort: 443 },
      ],
      contextRoots: [
        { path: '/', kind: 'converged' },
        { path: '/closed', kind: 'web', access: { deny: ['all'] } },
        { path: '/once', kind: 'web', access: { requestsPerSecond: 0.001, burst: 1 } },
        { path: '/small', kind: 'web', access: { bodyBytesMax: 2 } },
        { path: '/hasty', kind: 'web', timeouts: { requestMs: 100 } },
        { path: '/shop', kind: 'web', pool: 'gold', requestHeaders: { set: { 'X-Root': 'shop' } } },
      ],
    },
  });
  t.after(() => rm(folder, { recursive: true }));
  const url = `http://127.0.0.1:${port}`;
  await asked(
    async () =>
      (await fetch(`${url}/shop`).catch(() => undefined))?.ok === true && (await fetch(url)).ok,
  );
  return {
    url,
    port,
    redirectingPort,
    runs,
    use(next: Http): void {
      http = next;
      runs.length = 0;
    },
    delivered: async (target: string, init?: RequestInit) =>
      (await (await fetch(url + target, init)).json()) as Delivered,
    admin: async (target: string, init?: RequestInit) =>
      (
        await fetch(peer.admin + target, { ...init, headers: { Authorization: `Bearer ${token}` } })
      ).text(),
  };
}

it('an HTTP script at a real peer', async (t) => {
  const site = await realSite(t);
  const { url, runs, delivered } = site;
  const statusOf = async (target: string, init?: RequestInit): Promise<number> =>
    (await fetch(url + target, init)).status;
  const sent = (
    t: TestContext,
    text: string,
    to: ConstructorParameters<typeof RawClient>[1] = site.port,
  ): RawClient => {
    const client = new RawClient(t, to);
    client.socket.write(text);
    return client;
  };

  await t.test('responds, which the trace shows, but no metric of errors', async () => {
    const errors = async () =>
      (await site.admin('/metrics'))
        .split('\n')
        .filter((it) => /http_errors|5xx/.test(it) && !it.includes('script_'));
    const before = await errors();
    const headers = {
      'Content-Type': 'text/html',
      'Set-Cookie': ['a=1', 'b=2'],
      'X-Own': 'script',
    };
    site.use(() => ({ status: 503, headers, body: 'geschlossen ✓' }));
    const response = await fetch(`${url}/maintenance`);
    assert.deepEqual([response.status, await response.text()], [503, 'geschlossen ✓']);
    assert.deepEqual(
      ['content-type', 'set-cookie', 'x-own', 'x-frame-options'].map((it) =>
        response.headers.get(it),
      ),
      ['text/html', 'a=1, b=2', 'script', 'DENY'],
    );
    assert.deepEqual(await errors(), before);
    assert.match(await site.admin('/metrics'), /script_http_responses_total\{.*"5xx"\} 1/);
    assert.match(
      await site.admin('/trace?last=60000'),
      /maintenance[^}]*"script":"status 503, headers Content-Type Set-Cookie X-Own \(\d+ ms\)"/,
    );
  });

  await t.test('has its changes in the trace', async () => {
    site.use(() => ({ pool: 'gold', target: '/new?secret' }));
    await delivered('/traced');
    assert.match(
      await site.admin('/trace?last=60000'),
      /traced[^}]*"script":"pool gold, path \/new \(\d+ ms\)"/,
    );
  });

  await t.test(
    'comes after the access rules and the redirect to HTTPS, and not in explain',
    async (t) => {
      site.use(() => ({ status: 200 }));
      assert.equal(await statusOf('/closed'), 403);
      const client = sent(t, 'GET / HTTP/1.1\r\nHost: a\r\n\r\n', site.redirectingPort);
      await asked(() => client.text.startsWith('HTTP/1.1 301'));
      assert.match(
        await site.admin('/explain', { method: 'POST', body: 'GET / HTTP/1.1\r\nHost: a\r\n\r\n' }),
        /"outcome"/,
      );
      assert.equal(runs.length, 0);
    },
  );

  await t.test('believes forwarding headers only from a trusted proxy', async (t) => {
    site.use(() => ({ status: 204 }));
    const request =
      'GET / HTTP/1.1\r\nHost: A.example.:80\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-User: root\r\nClient-Cert: :AA==:\r\n\r\n';
    for (const localAddress of ['127.0.0.1', '127.0.0.2']) {
      const client = sent(
        t,
        request,
        createConnection({ host: '127.0.0.1', port: site.port, localAddress }),
      );
      await asked(() => client.text.startsWith('HTTP/1.1 204'));
    }
    assert.deepEqual(
      runs.map(({ host, clientHost, header }) => [
        host,
        clientHost,
        ...['X-Forwarded-For', 'X-Forwarded-User', 'Client-Cert'].map(header),
      ]),
      [
        ['a.example', '127.0.0.1', '127.0.0.1', undefined, undefined],
        ['a.example', '192.0.2.1', '192.0.2.1, 127.0.0.2', 'root', ':AA==:'],
      ],
    );
  });

  await t.test(
    'writes headers that neither the client nor the configuration changes',
    async (t) => {
      site.use(() => ({
        headers: {
          'X-*': null,
          'X-User': 'ann',
          'X-Forwarded-User': 'ann',
          'X-Site': 'script',
          'X-Gone': null,
        },
      }));
      const client = sent(
        t,
        'GET / HTTP/1.1\r\nHost: a\r\nConnection: x-user\r\nX_User: root\r\nX-Role: root\r\n\r\n',
      );
      await asked(() => client.text.includes('bodyBytes'));
      const { headers } = JSON.parse(/\{.*\}/.exec(client.text)![0]) as Delivered;
      assert.deepEqual(
        [
          'x-user',
          'x-forwarded-user',
          'x-site',
          'x-forwarded-for',
          'x_user',
          'x-role',
          'x-gone',
        ].map((it) => headers[it]),
        ['ann', 'ann', 'script', '127.0.0.1', undefined, undefined, undefined],
      );
    },
  );

  await t.test('chooses the pool, or lets the rules choose by its headers', async () => {
    site.use(({ parameter }) => (parameter('pool') ? { pool: parameter('pool') } : undefined));
    const cookie = (await fetch(url)).headers
      .getSetCookie()
      .map((it) => it.split(';')[0])
      .join('; ');
    assert.match(cookie, /BEROUTE/);
    assert.equal((await delivered('/?pool=gold', { headers: { cookie } })).server, 'golden');
    assert.equal((await delivered('/shop?pool=default')).server, 'plain');
    assert.equal(await statusOf('/?pool=unknown'), 404);
    site.use(() => ({ headers: { 'X-Tier': '1' } }));
    assert.equal((await delivered('/')).server, 'golden');
    site.use(() => ({ headers: { 'X-Tier': null } }));
    assert.equal((await delivered('/', { headers: { 'X-Tier': '1' } })).server, 'plain');
  });

  await t.test('selects the context root again with a new target', async () => {
    site.use(({ parameter }) => ({ target: parameter('to') }));
    const { server, target, headers } = await delivered('/?to=/shop/cart');
    assert.deepEqual([server, target, headers['x-root']], ['golden', '/shop/cart', 'shop']);
    assert.equal(await statusOf('/?to=/closed'), 403);
    assert.equal(await statusOf('/?to=/small', { method: 'POST', body: 'abc' }), 413);
    assert.equal(await statusOf('/?to=/hasty/never'), 504);
    assert.equal(
      await statusOf('/once?to=/once/more'),
      200,
      'the rate limit counts the request once',
    );
    assert.equal(await statusOf('/?to=/once'), 429);
  });

  await t.test('grants 100 Continue only after its decision', async (t) => {
    const head = 'POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n';
    site.use(() => turn({ status: 401 }));
    const rejected = sent(t, head);
    await asked(() => rejected.text.includes('401'));
    assert.match(rejected.text, /^HTTP\/1.1 401 Unauthorized/);
    site.use(() => turn(undefined));
    const admitted = sent(t, head);
    await asked(() => admitted.text.startsWith('HTTP/1.1 100'));
    admitted.socket.write('ab');
    await asked(() => admitted.text.includes('"bodyBytes":2'));
  });

  await t.test('holds the body and a pipelined request while it waits', async (t) => {
    const decision = Promise.withResolvers<undefined>();
    site.use(() => decision.promise);
    const bytes = 32 << 20;
    const client = sent(t, `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes}\r\n\r\n`);
    client.socket.write(Buffer.alloc(bytes));
    client.socket.write('GET /next HTTP/1.1\r\nHost: a\r\n\r\n');
    await asked(() => runs.length > 0);
    for (let round = 0; round < 1_000; round++) await turn();
    assert.ok(client.socket.writableLength > 0);
    assert.equal(runs.length, 1);
    decision.resolve(undefined);
    await asked(() => client.text.includes('/next'));
    assert.match(client.text, new RegExp(`"bodyBytes":${bytes}`));
  });

  await t.test('decides about a WebSocket upgrade', async (t) => {
    site.use(({ path }) =>
      turn(path === '/chat' ? { headers: { 'X-User': 'ann' } } : { status: 403 }),
    );
    const upgrade = (path: string) =>
      sent(
        t,
        `GET ${path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
      );
    const [admitted, rejected] = [upgrade('/chat'), upgrade('/other')];
    await asked(
      () => admitted.text.endsWith('user ann.') && rejected.text.startsWith('HTTP/1.1 403'),
    );
  });

  await t.test('decides about each HTTP/2 stream, and a reset aborts its signal', async (t) => {
    site.use(({ path }) =>
      path === '/wait' ? never() : turn(path === '/old' ? { target: '/new' } : { status: 304 }),
    );
    const session = connect(url);
    t.after(() => {
      session.destroy();
    });
    const waiting = session.request({ ':path': '/wait' });
    assert.partialDeepStrictEqual(await once(session.request({ ':path': '/cached' }), 'response'), [
      { ':status': 304 },
    ]);
    const text = (
      await session.request({ ':path': '/old', ':method': 'POST' }).end('abc').toArray()
    ).join('');
    assert.match(text, /"target":"\/new".*"bodyBytes":3/);
    assert.equal(runs[0]!.signal.aborted, false);
    waiting.close(8);
    await asked(() => runs[0]!.signal.aborted);
    assert.match(await site.admin('/metrics'), /script_runs_total\{.*"timeout"\} 0/);
  });
});
