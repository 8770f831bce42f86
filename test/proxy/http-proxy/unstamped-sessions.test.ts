import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock, type ResponseHead } from '../../../src/protocol/http/index.ts';
import { poolCookieLimits } from '../../../src/proxy/http-proxy/limits.ts';
import type { HttpRouting } from '../../../src/proxy/http-proxy/routing.ts';
import { suitsSharedCache } from '../../../src/proxy/http-proxy/shared-cache.ts';
import {
  httpRequest,
  httpResponse,
  journeyOf,
  routed,
  stampLine,
  stampsOf,
  viewWithRoutes,
} from '../../support/http-journeys.ts';

function response(headers: Record<string, string>, status = 200): ResponseHead {
  return { ...httpResponse(), status, headers: HeaderBlock.of(Object.entries(headers)) };
}

describe('A shared cache', () => {
  const date = 'Tue, 05 Jan 2027 10:00:00 GMT';
  for (const [request, status, headers, isStored] of [
    ['GET /me', 200, {}, false],
    ['GET /index.php?file=a.png', 200, { 'Content-Type': 'text/html' }, false],
    ['GET /v1.2/me', 200, { 'Content-Type': 'application/json', ETag: '"1"' }, false],
    ['GET /a.png', 200, { 'Cache-Control': 'max-age=60, Private' }, false],
    ['GET /a.png', 200, { 'Cache-Control': 'no-store', 'Last-Modified': date }, false],
    ['GET /me', 200, { 'Cache-Control': 'no-cache', Expires: '0' }, false],
    ['GET /me', 200, { 'Cache-Control': 'max-age=0' }, false],
    ['POST /a.png', 200, { 'Last-Modified': date }, false],
    ['POST /search', 200, { 'Cache-Control': 'max-age=60' }, true],
    ['GET /me', 200, { 'Cache-Control': 'max-age=0, s-maxage=60' }, true],
    ['GET /me', 200, { 'Cache-Control': 'public' }, true],
    ['GET /me', 200, { 'Cache-Control': 'private="X-User", max-age=60' }, true],
    ['GET /me', 200, { 'Cache-Control': 'no-store', 'CDN-Cache-Control': 'max-age=60' }, true],
    ['GET /me', 200, { 'Cache-Control': 'no-cache', ETag: '"1"' }, true],
    ['GET /me', 200, { Expires: date }, true],
    ['HEAD /me', 200, { 'Last-Modified': date }, true],
    ['GET /me', 304, {}, true],
    ['GET /font.woff2?v=1', 200, {}, true],
    ['GET /avatar', 200, { 'Content-Type': 'image/svg+xml' }, true],
  ] as const)
    it(`${isStored ? 'may store' : 'passes'} ${request} with ${status} ${JSON.stringify(headers)}`, () => {
      const [method, target] = request.split(' ');
      const head = response(headers, status);
      assert.equal(suitsSharedCache(httpRequest(target!, '', method), head), isStored);
    });
});

describe('A client that has cookies but no stamps', () => {
  const view = viewWithRoutes({ p1: ['ready', 'r1'], p2: ['ready', 'r2'] });
  const [login, theme] = ['Cookie: a=1; sessionid=1\r\n', 'Cookie: sidebar=1; theme=session\r\n'];
  const named = { sessionCookies: ['theme'] };
  const plain = httpResponse();
  const rows: [string, boolean, string, string, Partial<HttpRouting>?, ResponseHead?][] = [
    ['by default', true, '/', theme],
    ['with an invalid stamp', true, '/', 'Cookie: BEROUTE=p1.old.mac\r\n'],
    ['with a configured session cookie', true, '/', theme, named],
    ['without a configured session cookie', false, '/', login, named],
    ['without cookies', false, '/', ''],
    ['a second time', false, '/', login + stampLine('a'.repeat(22), 'p1')],
    ['with `issue: session`', false, '/', login, { stampMode: 'session' }],
    ['by a request with a routing key', false, '/?room=1', login, { affinityKeys: ['room'] }],
    ['by a static file', false, '/a.css', login],
    ['by a failing server', false, '/', login, {}, response({}, 500)],
  ];
  for (const [name, isStamped, target, headers, routing = {}, head = plain] of rows)
    it(`gets ${isStamped ? 'a hint' : 'no hint'} ${name}`, () => {
      const { pipeline } = journeyOf({ view, routing });
      const route = routed(pipeline, target, headers);
      assert.deepEqual(stampsOf(pipeline, route, 'p1', head), isStamped ? ['BEROUTE_HINT=p1'] : []);
    });

  it('gets none if the peer itself makes the response cacheable', () => {
    const { pipeline } = journeyOf({ view });
    const changed = response({ 'Cache-Control': 'public' });
    const cookies = pipeline.responseCookies(routed(pipeline, '/', login), 'p1', plain, changed);
    assert.deepEqual(cookies.list(), []);
  });

  it('follows its hint, unless that instance drains or a session has begun meanwhile', () => {
    const { pipeline } = journeyOf({ view });
    const [line] = pipeline
      .responseCookies(routed(pipeline, '/', login), 'p2', plain)
      .all('set-cookie');
    const hinted = `${login}Cookie: ${line.split(';')[0]}\r\n`;
    const firstOf = (headers: string, at = pipeline) => routed(at, '/', headers).candidates[0];
    assert.deepEqual([firstOf(hinted), firstOf(hinted)], ['p2', 'p2']);
    assert.deepEqual(stampsOf(pipeline, routed(pipeline, '/', hinted), 'p2'), []);
    assert.equal(firstOf(hinted + stampLine('a'.repeat(22), 'p1')), 'p1');
    const draining = viewWithRoutes({ p1: ['ready', 'r1'], p2: ['draining', 'r2'] });
    assert.equal(firstOf(hinted, journeyOf({ view: draining }).pipeline), 'p1');
  });

  it('gets hints for a limited number of pools', () => {
    const { pipeline } = journeyOf({ view });
    const countWith = (poolCount: number): number => {
      const hints = `Cookie: ${'BEROUTE_a_HINT=1; '.repeat(poolCount)}a=1\r\n`;
      return stampsOf(pipeline, routed(pipeline, '/', hints), 'p1').length;
    };
    const { hintsMax } = poolCookieLimits;
    assert.deepEqual([countWith(hintsMax - 1), countWith(hintsMax)], [1, 0]);
  });
});
