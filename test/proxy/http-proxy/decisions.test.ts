import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ConfigWorld, parseConfig } from '../../../src/host/config/index.ts';
import type { HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import type { HttpDecision } from '../../../src/proxy/http-proxy/pipeline.ts';
import { defaultHttpRouting, httpRoutingOf } from '../../../src/proxy/http-proxy/routing.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import {
  httpClient,
  httpRequest,
  journeyOf,
  routed,
  stampLine,
  viewWithRoutes,
} from '../../support/http-journeys.ts';

const one = viewWithRoutes({ p1: ['ready', ''] });
const none = viewWithRoutes({ p1: ['draining', ''], p2: ['disabled', ''] });
const redirect = { unavailableHost: { host: 'sorry.example:8080', mode: 'redirect' } } as const;
const proxy = { unavailableHost: { host: 'sorry.example:8080', mode: 'proxy' } } as const;

describe('a request when no instance is left', () => {
  it('is refused where nothing else is configured', () => {
    const { pipeline } = journeyOf({ view: none });
    assert.deepEqual(pipeline.decide(httpRequest('/'), httpClient), {
      kind: 'unavailable',
      retryAfterSeconds: 2,
    });
  });

  it('is sent to the other host, with its method', () => {
    const { pipeline, counters } = journeyOf({ view: none, routing: redirect });
    assert.deepEqual(pipeline.decide(httpRequest('/a?b', '', 'POST'), httpClient), {
      kind: 'redirect',
      status: 307,
      location: 'http://sorry.example:8080/a?b',
    });
    assert.equal(counters.get('http_redirects', 'unavailable'), 1);
  });

  it('is given to the other host as an instance would get it', () => {
    const headers =
      'Connection: X-Hop\r\nX-Hop: 1\r\nproxy-beroute: p3\r\nX-Forwarded-For: 1.1.1.1\r\nCookie: a=1\r\n';
    const { pipeline, counters } = journeyOf({ view: none, routing: proxy });
    const decision = pipeline.decide(httpRequest('/a?b', headers, 'POST'), httpClient);
    assert.ok(decision.kind === 'elsewhere');
    assert.equal(decision.host, 'sorry.example:8080');
    const { head } = decision;
    assert.deepEqual([head.method, head.target], ['POST', '/a?b']);
    const asRouted = journeyOf({ view: one, routing: { viaName: 'sailring' } }).pipeline.decide(
      httpRequest('/a?b', headers, 'POST'),
      httpClient,
    );
    assert.ok(asRouted.kind === 'route');
    assert.equal(head.headers.text, asRouted.head.headers.text);
    assert.equal(head.headers.get('x-forwarded-for'), '192.0.2.7');
    assert.doesNotMatch(head.headers.text, /proxy-|x-hop/i);
    assert.equal(counters.get('http_elsewhere', 'sent'), 1);
  });

  it('is known by its Via when it comes back, which instances do not get', () => {
    const decide = (view: ClusterView, viaName?: string): string | undefined => {
      const routing = { ...proxy, ...(viaName === undefined ? {} : { viaName }) };
      const decision = journeyOf({ view, routing }).pipeline.decide(httpRequest('/'), httpClient);
      assert.ok(decision.kind === 'route' || decision.kind === 'elsewhere');
      return decision.head.headers.get('via');
    };
    assert.deepEqual([decide(one), decide(none)], [undefined, '1.1 sailring']);
    assert.deepEqual([decide(one, 'shop'), decide(none, 'shop')], ['1.1 shop', '1.1 shop']);
    const { pipeline } = journeyOf({ view: none, routing: { ...proxy, viaName: 'shop' } });
    const returned = httpRequest('/', 'Via: 1.1 shop\r\n');
    assert.equal(pipeline.decide(returned, httpClient).kind, 'unavailable');
  });

  for (const via of ['1.1 sailring', '1.0 a, 1.1\tsailring (x) , 2 b', 'HTTP/1.1 sailring']) {
    it(`is not sent round and round: Via ${JSON.stringify(via)}`, () => {
      const { pipeline, counters } = journeyOf({ view: none, routing: proxy });
      const decision = pipeline.decide(httpRequest('/', `Via: ${via}\r\n`), httpClient);
      assert.equal(decision.kind, 'unavailable');
      assert.equal(counters.get('http_elsewhere', 'loop'), 1);
    });
  }

  for (const via of ['1.1 sailring2', '1.1 other (sailring)', 'sailring', '']) {
    it(`goes on behind others: Via ${JSON.stringify(via)}`, () => {
      const { pipeline } = journeyOf({ view: none, routing: proxy });
      const decision = pipeline.decide(httpRequest('/', `Via: ${via}\r\n`), httpClient);
      assert.equal(decision.kind, 'elsewhere');
    });
  }

  it('keeps its instance while that drains: a session is not sent away', () => {
    for (const routing of [redirect, proxy]) {
      const { pipeline } = journeyOf({ view: none, routing });
      const route = routed(pipeline, '/', stampLine(digestOf('x'), 'p1'));
      assert.deepEqual(route.candidates, ['p1']);
    }
  });
});

describe('a request that all its candidates refused', () => {
  it('has nothing left where nothing is configured', () => {
    const { pipeline } = journeyOf({ view: one });
    assert.equal(pipeline.whenAllRejected(httpRequest('/'), routed(pipeline, '/')), undefined);
  });

  it('is sent to the other host', () => {
    const { pipeline } = journeyOf({ view: one, routing: redirect });
    assert.deepEqual(pipeline.whenAllRejected(httpRequest('/a'), routed(pipeline, '/a')), {
      kind: 'redirect',
      status: 307,
      location: 'http://sorry.example:8080/a',
    });
  });

  it('is given to the other host with the head that it has', () => {
    const { pipeline } = journeyOf({ view: one, routing: { ...proxy, viaName: 'sailring' } });
    const route = routed(pipeline, '/a');
    assert.deepEqual(pipeline.whenAllRejected(httpRequest('/a'), route), {
      kind: 'elsewhere',
      host: 'sorry.example:8080',
      head: route.head,
    });
    const returned = httpRequest('/a', 'Via: 1.1 sailring\r\n');
    assert.equal(pipeline.whenAllRejected(returned, route), undefined);
  });
});

describe('a listener that is there for HTTPS alone', () => {
  const entry: HttpRemote = { ...httpClient, redirectToHttpsPort: 443 };
  const decide = (remote: HttpRemote, headers = '', method = 'GET'): HttpDecision =>
    journeyOf({ view: one, routing: { onInvalidStamp: 'reject' } }).pipeline.decide(
      httpRequest('/a?b', headers, method),
      remote,
    );

  it('sends every request there before anything else is looked at', () => {
    const expected = { kind: 'redirect', status: 301, location: 'https://shop.example/a?b' };
    assert.deepEqual(decide(entry), expected);
    assert.deepEqual(decide(entry, 'Cookie: BEROUTE=forged\r\n'), expected);
    const options = decide(entry, 'Max-Forwards: 0\r\n', 'OPTIONS');
    assert.deepEqual(options, { ...expected, status: 308 });
  });

  it('counts them', () => {
    const { pipeline, counters } = journeyOf({ view: none });
    pipeline.decide(httpRequest('/'), entry);
    assert.equal(counters.get('http_redirects', 'https'), 1);
    assert.equal(counters.entries().get('http_routed'), undefined);
  });

  it('serves what has come by HTTPS already, or it would go round', () => {
    assert.equal(decide({ ...entry, isTls: true }).kind, 'route');
    const line = 'X-Forwarded-Proto: https\r\n';
    assert.equal(decide({ ...entry, isTrusted: true }, line).kind, 'route');
    assert.equal(decide(entry, line).kind, 'redirect');
  });

  it('refuses a request without a host that a URL could have', () => {
    const { pipeline } = journeyOf({ view: one });
    for (const host of ['', ':80', 'a_b:x', "it's", 'a%0d%0ab']) {
      const decision = pipeline.decide({ ...httpRequest('/'), host }, entry);
      assert.deepEqual(decision, { kind: 'bad-request' }, host);
    }
  });
});

describe('the trace of a request', () => {
  const given = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
  const fresh = '00-1234567890abcdef1234567890abcdef-fedcba0987654321-01';
  const newTraceIds = (): string => `traceparent: ${fresh}\r\n`;
  const traceOf = (headers: string, isOn = true): readonly (string | undefined)[] => {
    const { pipeline } = journeyOf({ view: one, ...(isOn ? { newTraceIds } : {}) });
    const { head } = routed(pipeline, '/', headers);
    return [head.headers.get('traceparent'), head.headers.get('tracestate')];
  };

  it('begins here where the client has none', () => {
    assert.deepEqual(traceOf(''), [fresh, undefined]);
    assert.deepEqual(traceOf('traceparent: x\r\ntracestate: a=1\r\n'), [fresh, undefined]);
  });

  it('goes on where the client has one', () => {
    const lines = `traceparent: ${given}\r\ntracestate: a=1\r\n`;
    assert.deepEqual(traceOf(lines), [given, 'a=1']);
  });

  it('is not hidden by a client that names it in Connection', () => {
    const lines = `Connection: traceparent\r\ntraceparent: ${given}\r\ntracestate: a=1\r\n`;
    assert.deepEqual(traceOf(lines), [fresh, undefined]);
  });

  it('is left alone where that is configured', () => {
    assert.deepEqual(traceOf('', false), [undefined, undefined]);
    assert.deepEqual(traceOf('traceparent: x\r\ntracestate: y\r\n', false), ['x', 'y']);
  });
});

describe('routing as the configuration says', () => {
  const world: ConfigWorld = { hostname: 'test', env: {}, readFile: () => new Uint8Array() };

  it('takes over all that concerns it', () => {
    const text = `
stamps: { keys: [{ id: a, secret: 0123456789abcdef }] }
application: { kind: embedded, module: demo }
http:
  listeners: [{ port: 8080 }]
  affinityKeys: [call]
  via: shop
  contextRoots: [{ path: /x, kind: web }]
  cookies: { bekey: K, beroute: R, path: /x, maxAgeSeconds: 60, issue: always, sessionCookies: [s] }
  retries: { attemptsMax: 5 }
  unavailableHost: { host: "sorry.example:80", mode: proxy }
`;
    const result = parseConfig(text, 'peer.yaml', world);
    assert.ok(result.ok, JSON.stringify(result));
    assert.deepEqual(httpRoutingOf(result.config.http, 'reject'), {
      ...defaultHttpRouting,
      bekeyCookie: 'K',
      berouteCookie: 'R',
      stampCookies: result.config.http.cookies,
      contextRoots: [{ path: '/x', kind: 'web' }],
      affinityKeys: ['call'],
      viaName: 'shop',
      attemptsMax: 5,
      stampMode: 'always',
      sessionCookies: ['s'],
      onInvalidStamp: 'reject',
      unavailableHost: { host: 'sorry.example:80', mode: 'proxy' },
    });
  });
});
