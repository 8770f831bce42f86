import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HeaderBlock } from '../../../src/protocol/http/index.ts';
import { returnHead } from '../../../src/proxy/http-proxy/return-head.ts';
import { ContextRoots } from '../../../src/proxy/http-proxy/context-root.ts';
import { PoolPaths, withPublicPaths } from '../../../src/proxy/http-proxy/path-prefix.ts';
import {
  httpClient,
  httpRequest,
  httpResponse,
  journeyOf,
  routed,
  viewWithRoutes,
} from '../../support/http-journeys.ts';

const contextRoots = [
  { path: '/api/', kind: 'web', replacePrefix: '/' },
  { path: '/api/slow', kind: 'web' },
  { path: '/old', kind: 'web', replacePrefix: '/v2/' },
  { path: '/', kind: 'web', replacePrefix: '/app' },
] as const;
const { pipeline } = journeyOf({
  view: viewWithRoutes({ p1: ['ready', ''] }),
  routing: { contextRoots },
});

it('replaces whole segments of the request path, and leaves the rest as it is', () => {
  const targets = {
    '/api': '/',
    '/api?a=/api': '/?a=/api',
    '/api/a%2Fb//c': '/a%2Fb//c',
    '/api//a.example': '/a.example',
    '/api/slow/1': '/slow/1',
    '/old;jsessionid=1': '/v2;jsessionid=1',
    '/apiary': '/app/apiary',
    '/': '/app/',
  };
  for (const [target, expected] of Object.entries(targets))
    assert.equal(routed(pipeline, target).head.target, expected);
});

it('rejects a path that would leave the new prefix', () => {
  assert.deepEqual(pipeline.decide(httpRequest('/old/%2e./secret'), httpClient), {
    kind: 'denied',
    reason: 'path',
  });
});

it('names the original context root in the envelope, for its timeouts', () => {
  assert.equal(
    pipeline.envelope(routed(pipeline, '/api/slow/1'), 'p1', true).contextRoot,
    '/api/slow',
  );
});

it("prefers a pool's rule to a context root's", () => {
  const roots = new ContextRoots(contextRoots);
  const paths = new PoolPaths(roots, { '/api': '/pool' });
  assert.deepEqual(
    ['/api/1', '/old/1']
      .map((it) => httpRequest(it))
      .map((it) => paths.prefixOf(it, roots.of(it))!.to),
    ['/pool', '/v2'],
  );
});

for (const [target, name, value, expected = value] of [
  ['/api/a', 'Location', '/login?next=/a', '/api/login?next=/a'],
  ['/api/a', 'Location', '/', '/api/'],
  ['/api/a', 'location', 'https://SHOP.example:8080/b#c', 'https://SHOP.example:8080/api/b#c'],
  ['/api/a', 'Location', 'http://shop.example:9000/login'],
  ['/api/a', 'Location', '//shop.example:8080', '//shop.example:8080/api'],
  ['/api/a', 'Location', 'https://login.example/b'],
  ['/api/a', 'Location', '//login.example/b'],
  ['/api/a', 'Location', '?page=2'],
  ['/api/a', 'Location', '/api/login'],
  ['/api/api/a', 'Location', '/api/a/', '/api/api/a/'],
  ['/old', 'Content-Location', '/v2/a', '/old/a'],
  ['/old', 'Location', '/v22'],
  ['/a', 'Location', '/app//login.example', '/login.example'],
  ['/api', 'Set-Cookie', 'a=path=/; Path=/; Secure', 'a=path=/; Path=/api; Secure'],
  ['/api', 'Set-Cookie', '__Host-a=1; Path=/'],
  ['/old', 'Set-Cookie', 'a=1;path=/v2/b', 'a=1;path=/old/b'],
  ['/old', 'Set-Cookie', 'a=1; Path=/'],
  ['/a', 'Set-Cookie', 'a=1; Path=/app', 'a=1; Path=/'],
] as const) {
  it(`returns "${name}: ${value}" for ${target} as "${expected}"`, () => {
    const { prefix, head } = routed(pipeline, target);
    const response = { ...httpResponse(), headers: HeaderBlock.of([[name, value]]) };
    assert.deepEqual(withPublicPaths(response, prefix!, head.headers).headers.list(), [
      [name, expected],
    ]);
  });
}

it('leaves the result of `locations` unchanged', () => {
  const responseRules = {
    changes: undefined,
    isForHttps: false,
    locations: [['http://sso/', '/sso/']],
  } as const;
  const response = { ...httpResponse(), headers: HeaderBlock.of([['Location', 'http://sso/a']]) };
  const { headers } = returnHead(
    response,
    httpRequest('/api'),
    { ...httpClient, responseRules },
    routed(pipeline, '/api'),
  );
  assert.equal(headers.get('location'), '/sso/a');
});
