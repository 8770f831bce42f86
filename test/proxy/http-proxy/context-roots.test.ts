import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { parseConfig } from '../../../src/host/config/index.ts';
import { HeaderBlock } from '../../../src/protocol/http/index.ts';
import { type ContextRoot, ContextRoots } from '../../../src/proxy/http-proxy/context-root.ts';
import { PoolPaths } from '../../../src/proxy/http-proxy/path-prefix.ts';
import { listenerRulesOf } from '../../../src/proxy/http-proxy/listener-rules.ts';
import { returnHead } from '../../../src/proxy/http-proxy/return-head.ts';
import { addressedBy, timeoutsByRoot } from '../../../src/proxy/http-proxy/root-timeouts.ts';
import { Simulation } from '../../sim/simulation.ts';
import { rulesOf } from '../../protocol/dcr/request.ts';
import { httpClient, httpRequest, httpResponse } from '../../support/http-journeys.ts';

/** Starts a peer with some pools, and returns a function that routes `HOST/PATH` there. */
function siteOf(contextRoots: object[], listener = {}) {
  const ofRules =
    '<header name="Host" return="constant.b"><match>^wiki$</match></header><request-uri><match>^/(files|docs|media)(?:[/?]|$)</match></request-uri>';
  const rules = rulesOf(
    `<user-centric-rules><http-pools>${ofRules}</http-pools></user-centric-rules>`,
  );
  const pool = { fallback: 'default' };
  const files = { ...pool, http: { replacePrefixes: { '/files': '/public' } } };
  const pools = { a: pool, b: pool, docs: pool, media: pool, files };
  const simulation = new Simulation({
    seed: 1,
    peers: 1,
    sprayer: 'per-flow',
    rules,
    config: () => ({ pools, http: { contextRoots } }),
  });
  const { core } = simulation.peer('p1');
  const { pipeline } = core.http;
  const roots = core.config.http.contextRoots;
  const withRules = listenerRulesOf(listener, [], () => 'id', roots);
  return (url: string) => {
    const { host, target } = addressedBy(url);
    const request = {
      ...httpRequest(target),
      host,
      headers: HeaderBlock.of([
        ['Host', host],
        ['X-User', 'forged'],
      ]),
    };
    const remote = withRules?.(httpClient, request) ?? httpClient;
    const admitted = pipeline.admit(request, remote);
    const decision = typeof admitted === 'object' ? admitted : pipeline.decide(request, remote);
    if (decision.kind === 'redirect') return { fate: `${decision.status} ${decision.location}` };
    if (decision.kind !== 'route')
      return { fate: 'reason' in decision ? decision.reason : decision.kind };
    const { contextRoot = decision.head.target } = pipeline.envelope(decision, 'p1', true);
    return {
      fate: `${decision.pool} ${decision.head.target}`,
      route: decision,
      response: returnHead(httpResponse(), request, remote, decision),
      timeouts: timeoutsByRoot(roots, {})?.(addressedBy(contextRoot)),
    };
  };
}

function assertFates(roots: object[], fates: Record<string, string>): void {
  const visit = siteOf(roots);
  assert.deepEqual(
    Object.fromEntries(Object.keys(fates).map((url) => [url, visit(url).fate])),
    fates,
  );
}

describe('a context root', () => {
  it('selects the pool by its host first, and then by its path', () =>
    assertFates(
      [
        { path: '/api', pool: 'a' },
        { host: '*.example', path: '/', pool: 'b' },
        { host: 'App.example', path: '/orders', pool: 'a', replacePrefix: '/' },
        { host: 'app.example', path: '/orders/slow', pool: 'a' },
        { host: 'example', path: '/', responseHeaders: {} },
        { host: 'app.example', path: '/api/slow' },
        { path: '/grafana', replacePrefix: '/' },
        { host: 'app.example', path: '/orders/images', pool: 'b' },
      ],
      {
        'APP.example.:8080/orders/1?a': 'a /1?a',
        'app.example/orders/slow/1': 'a /slow/1',
        'app.example/orders/images/1': 'b /orders/images/1',
        'app.example/api/slow': 'b /api/slow',
        'wiki/Grafana/..%2f': 'b /Grafana/..%2f',
        'app.example/api': 'b /api',
        'x.y.example/media': 'b /media',
        'example/api': 'a /api',
        'example/media': 'media /media',
        'example/API': 'default /API',
        'example/orders/../1': 'default /orders/../1',
        'example/api/a%2Fb;next=%2F': 'a /api/a%2Fb;next=%2F',
      },
    ));

  it('redirects, and never to a host that the request chooses', () =>
    assertFates(
      [
        { host: 'www.example', path: '/', redirect: 'https://example' },
        { host: 'www.example', path: '/.well-known' },
        { path: '/.well-known', replacePrefix: '/public' },
        { path: '/old', redirect: '/' },
        { path: '/blog', redirect: 'https://blog.example' },
        { path: '/v1', redirect: '/v2/' },
        { path: '/app', replacePrefix: '/', redirectToSlash: true },
      ],
      {
        'www.example/app?a=1': '301 https://example/app?a=1',
        'www.example/.well-known/a': 'default /public/a',
        '/old//other.example': '301 /other.example',
        '/blog;@other.example': '301 https://blog.example/;@other.example',
        '/v1': '301 /v2/',
        '/v1/a': '301 /v2/a',
        '/app?a=1': '301 /app/?a=1',
        '/app/': 'default /',
      },
    ));

  it("keeps to an access list for a longer path, although its host's root takes precedence", () =>
    assertFates(
      [
        { path: '/', access: { deny: ['all'] } },
        { path: '/admin', access: { deny: ['all'] } },
        { path: '/health', access: { allow: ['all'] } },
        { host: 'open', path: '/admin/login', access: { requestsPerSecond: 5 } },
        { host: 'open', pool: 'default', path: '/', access: { allow: ['all'] } },
        { host: 'closed', path: '/', access: { deny: ['all'] } },
      ],
      {
        'open/': 'default /',
        'open/admin': 'address',
        'closed/health': 'address',
        'closed/': 'address',
        'open/admin/login': 'address',
        'other/health': 'default /health',
      },
    ));

  it("does not lift the limits of a more specific host's root", () => {
    const closed = { deny: ['all'] };
    const limited = { requestsPerSecond: 0.01, burst: 1 };
    assertFates(
      [
        { host: 'admin.example', path: '/', access: closed },
        { host: 'login.example', path: '/', access: limited },
        { host: '*.example', path: '/api', access: { allow: ['all'], requestsPerSecond: 1_000 } },
      ],
      {
        'admin.example/api': 'address',
        'login.example/api/1': 'default /api/1',
        'login.example/api/2': 'rate',
        'other.example/api': 'default /api',
      },
    );
  });

  it("keeps its header rules and its pool for a host's root with the same path", () => {
    const requestHeaders = { remove: ['X-User'] };
    const visit = siteOf([
      { path: '/', pool: 'b', requestHeaders },
      { host: 'a', path: '/', pool: 'a' },
      { host: 'www', path: '/', redirect: 'https://a' },
      { host: 'www', path: '/login' },
      { host: 'a', path: '/api', pool: 'a' },
      { path: '/api', pool: 'a', replacePrefix: '/' },
    ]);
    const { fate, route } = visit('a/');
    assert.deepEqual([fate, route!.head.headers.get('x-user')], ['a /', undefined]);
    assert.deepEqual([visit('www/login').fate, visit('a/api/x').fate], ['b /login', 'a /api/x']);
  });

  it("guards a wildcard's header rule, which a host's pool hides only for the usual spelling", () => {
    const roots = [
      { host: '*.example', path: '/api/v1', requestHeaders: { remove: ['X-User'] } },
      { host: 'a.example', path: '/api', pool: 'a' },
    ];
    const fates = { 'a.example//api/v1/x': 'path', 'a.example/api/v1/x': 'a /api/v1/x' };
    assertFates(roots, fates);
    assertFates([...roots, { host: '*.example', path: '/', pool: 'b' }], fates);
  });

  it('changes headers after the listener and the enclosing root, and passes its timeouts on', () => {
    const visit = siteOf(
      [
        { path: '/app', replacePrefix: '/', requestHeaders: { set: { 'X-User': 'app' } } },
        { path: '/app/embed', responseHeaders: { remove: ['x-frame-options'] } },
        { host: '*.slow', path: '/', timeouts: { responseMs: 5 } },
      ],
      {
        requestHeaders: { set: { 'X-User': 'all', 'X-Forwarded-Prefix': { template: '$prefix' } } },
        responseHeaders: { set: { 'X-Frame-Options': 'deny' } },
      },
    );
    const seen = ['/', '/app/', '/app/embed'].map((url) => {
      const { route, response } = visit(url);
      const { headers } = route!.head;
      return [
        ...headers.all('x-user'),
        headers.get('x-forwarded-prefix'),
        response!.headers.get('x-frame-options'),
      ];
    });
    assert.deepEqual(seen, [
      ['all', '', 'deny'],
      ['app', '/app', 'deny'],
      ['app', '/app', undefined],
    ]);
    assert.deepEqual(
      [visit('a.slow/a').timeouts, visit('/a').timeouts],
      [{ responseMs: 5 }, undefined],
    );
  });

  for (const [roots, problem] of [
    [[{ host: 'a.example:80' }], /is not a host name/u],
    [[{ host: 'a' }, { host: 'b' }, {}], /^$/u],
    [[{ host: 'a' }, { host: 'A' }], /A\/ is listed twice/u],
    [[{ pool: 'orders' }], /unknown pool "orders"/u],
    [[{ redirect: 'https://a.example$request_uri' }], /without variables/u],
    [[{ redirect: 'https://b', replacePrefix: '/' }], /both redirects and forwards/u],
    [[{ host: 'a', redirect: 'https://a' }], /to itself/u],
    [[{ host: '*.a', redirect: 'https://www.a' }], /to itself/u],
    [[{ redirect: '/app/' }], /to itself/u],
    [[{ redirect: '/app/' }, { path: '/app' }], /^$/u],
    [[{ responseHeaders: { set: { Connection: 'close' } } }], /cannot be changed/u],
  ] as const)
    it(`is checked: ${JSON.stringify(roots)}`, () => {
      const http = { listeners: [{}], contextRoots: roots.map((it) => ({ path: '/', ...it })) };
      const parsed = parseConfig(
        JSON.stringify({ http, application: { kind: 'embedded', module: 'demo' } }),
        'peer.yaml',
      );
      assert.match(
        parsed.ok ? '' : parsed.problems.map((it) => `${it.message}; ${it.remedy}`).join(),
        problem,
      );
    });
});

it('a URL parser finds no guarded host or path that the peer has missed', () =>
  assertFates(
    [
      { host: 'admin.example', path: '/', access: { deny: ['all'] } },
      { host: '10.0.0.1', path: '/', access: { deny: ['all'] } },
      { host: 'www.example', path: '/app', requestHeaders: { remove: ['X-User'] } },
    ],
    {
      'ADMIN.example.:80/': 'address',
      '%61dmin.example/': 'path',
      '%61dmin.example:99999/': 'path',
      'admin%E3%80%82example/': 'path',
      '0xa.1/': 'path',
      'www.example//admin.example/': 'path',
      'www.example/\\u@admin.example.:1/': 'path',
      '%61dmin.example//x/': 'path',
      'www.example//x/app': 'path',
      'www.example//x/y': 'default //x/y',
      'www.example//': 'default //',
      '10.0.0.2/': 'default /',
    },
  ));

it('the work of a pool does not grow with the number of tenants', () => {
  let reads = 0;
  const count = { get: (root: ContextRoot, key: keyof ContextRoot) => (reads++, root[key]) };
  const tenants = Array.from(
    { length: 20 },
    (_, n) =>
      new Proxy<ContextRoot>(
        { host: `t${n}`, path: '/', kind: 'web', requestHeaders: {}, timeouts: { bodyMs: 1 } },
        count,
      ),
  );
  const roots = new ContextRoots(tenants);
  const request = { host: 't1', target: '/' };
  for (const _ of ['first pool', 'second pool']) {
    reads = 0;
    assert.equal(new PoolPaths(roots).evadesRoot(request, roots.of(request)), false);
    assert.deepEqual(timeoutsByRoot(tenants, {})?.(request), { bodyMs: 1 });
  }
  assert.ok(reads < tenants.length, `${reads} reads`);
});

describe('no spelling of a path', () => {
  /** Each server takes some of these steps in this order, and then resolves dot segments. */
  const steps: ((path: string) => string)[] = [
    (path) => path.replaceAll(/;[^/]*/gu, ''),
    (path) => decodeURI(path),
    (path) => decodeURIComponent(path),
    (path) => path.replaceAll('\\', '/'),
    (path) => path.replaceAll(/;[^/]*/gu, ''),
    (path) => path.replaceAll(/\/+/gu, '/'),
    (path) => path.toLowerCase(),
  ];
  const readingsOf = (path: string): string[] =>
    steps
      .reduce((all, step) => [...new Set([...all, ...all.map(step)])], [path])
      .map((it) => posix.normalize(it.replaceAll('%2e', '.').replaceAll(/\/(?=\/)/gu, '/empty')));
  const isIn = (prefix: string, path: string): boolean =>
    new RegExp(`^${prefix}(?:[/;]|$)`, 'u').test(path);

  async function check(
    name: string,
    root: object | undefined,
    holds: (path: string, pool: string, user?: string) => boolean,
  ): Promise<void> {
    const visit = siteOf([{ path: `/${name}`, ...root }]);
    const encoded = `%${name.charCodeAt(0).toString(16)}${name.slice(1)}`;
    const segment = fc.tuple(
      fc.constantFrom(name, name, name.toUpperCase(), encoded, 'x', '', '.', '..', '%2e%2e'),
      fc.constantFrom('', '', '', '', ';', ';x', '%3b'),
      fc.constantFrom('/', '/', '/', '%2f', '%5C', '\\'),
    );
    const fates = new Set<boolean>();
    await fc.assert(
      fc.property(fc.array(segment, { maxLength: 4 }), (segments) => {
        const { route } = visit(`/${segments.flat().join('')}a`);
        fates.add(route === undefined);
        if (route === undefined) return;
        for (const path of readingsOf(route.head.target))
          assert.ok(
            holds(path, route.pool, route.head.headers.get('x-user')),
            `${route.pool} reads ${route.head.target} as ${path}`,
          );
      }),
      { numRuns: 2_000 },
    );
    assert.equal(fates.size, 2);
  }

  const within = (prefix: string) => (path: string, pool: string) =>
    pool === 'default' || isIn(prefix, path);
  it("leaves a pool's new prefix", () => check('files', {}, within('/public')));
  it("leaves a context root's new prefix at the pool of a rule", () =>
    check('docs', { replacePrefix: '/public' }, within('/public')));
  it("leaves the path of a context root's pool", () =>
    check('orders', { pool: 'a' }, within('/orders')));
  it('leaves the path of a pool rule', () =>
    check('media', {}, (path, pool) =>
      within('/media')(decodeURI(path).replaceAll('/empty', ''), pool),
    ));
  it('evades an access list', () =>
    check('admin', { access: { deny: ['all'] } }, (path) => !isIn('/admin', path)));
  it('evades a header rule', () =>
    check(
      'admin',
      { requestHeaders: { remove: ['X-User'] } },
      (path, _, user) => isIn('/admin', path) === (user === undefined),
    ));
});
