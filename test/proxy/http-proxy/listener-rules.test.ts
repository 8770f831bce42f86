import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock, noBody } from '../../../src/protocol/http/index.ts';
import type { HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import {
  listenerRulesOf,
  type ListenerRulesSettings,
} from '../../../src/proxy/http-proxy/listener-rules.ts';
import { ownHead, returnHead } from '../../../src/proxy/http-proxy/return-head.ts';
import { httpClient, httpRequest, journeyOf, viewWithRoutes } from '../../support/http-journeys.ts';

const one = viewWithRoutes({ p1: ['ready', ''] });

function remoteOf(
  settings: ListenerRulesSettings,
  more: Partial<HttpRemote> = {},
  request = httpRequest('/'),
): HttpRemote {
  const connection = { ...httpClient, ...more };
  return (
    listenerRulesOf(settings, ['192.0.2.0/24'], () => 'id')?.(connection, request) ?? connection
  );
}

/** Headers that the application gets. */
function asked(
  settings: ListenerRulesSettings,
  headers = '',
  more: Partial<HttpRemote> = {},
): HeaderBlock {
  const { pipeline } = journeyOf({ view: one, routing: { viaName: 'shop' } });
  const remote = remoteOf(settings, more, httpRequest('/', headers));
  const decision = pipeline.decide(httpRequest('/', headers), remote);
  assert.ok(decision.kind === 'route');
  return decision.head.headers;
}

/** Headers that the client gets. */
function answered(
  settings: ListenerRulesSettings,
  headers: readonly (readonly [string, string])[],
  more: Partial<HttpRemote> = {},
  request = httpRequest('/'),
): readonly (readonly [string, string])[] {
  const head = { status: 302, reason: '', headers: HeaderBlock.of(headers), framing: noBody };
  const remote = remoteOf(settings, more);
  return returnHead(head, request, remote).headers.list();
}

describe('requests of a listener', () => {
  it('get what its configuration says, of the peer too', () => {
    const requestHeaders = {
      set: { Host: 'app.internal', 'X-Site': 'shop' },
      remove: ['X-Forwarded-Port', 'x-site', 'Via'],
    };
    const headers = asked({ requestHeaders }, 'X_Site: 1\r\nVia: 1.1 other\r\n');
    assert.deepEqual(headers.all('host'), ['app.internal']);
    assert.deepEqual(headers.all('x-site'), ['shop']);
    assert.equal(headers.get('x_site'), undefined);
    assert.equal(headers.get('x-forwarded-port'), undefined);
    assert.equal(headers.get('x-forwarded-host'), 'shop.example:8080');
    assert.deepEqual(headers.all('via'), ['1.1 shop']);
  });

  it('get only the X-Real-IP that it sets', () => {
    const requestHeaders = { set: { 'X-Real-IP': '198.51.100.1' } };
    for (const isTrusted of [false, true]) {
      const headers = asked({ requestHeaders }, 'X-Real-IP: 203.0.113.6\r\n', { isTrusted });
      assert.deepEqual(headers.all('x-real-ip'), ['198.51.100.1']);
    }
  });

  it('have come by HTTPS in all forms where one is set', () => {
    const requestHeaders = {
      set: { 'x-forwarded-proto': 'https', 'X-Forwarded-Host': 'shop.example' },
    };
    const believed = 'X-Forwarded-For: 192.0.2.9\r\nX-Forwarded-Proto: http\r\n';
    for (const isTrusted of [false, true]) {
      const headers = asked({ requestHeaders }, believed, { isTrusted });
      const first = isTrusted ? '192.0.2.9' : '192.0.2.7';
      const forwarded = `for=${first};proto=https;host="shop.example"`;
      assert.equal(headers.get('forwarded')!.split(', ')[0], forwarded);
      assert.deepEqual(headers.all('x-forwarded-proto'), ['https']);
      assert.equal(headers.get('x-forwarded-port'), '443');
    }
    const remote = {
      ...remoteOf({ requestHeaders }),
      redirectToHttpsPort: 443,
    };
    assert.equal(journeyOf({ view: one }).pipeline.decide(httpRequest('/'), remote).kind, 'route');
  });
});

describe('responses of a listener', () => {
  it('pass as they are where nothing is configured', () => {
    const head = { status: 200, reason: '', headers: HeaderBlock.empty, framing: noBody };
    const remote = remoteOf({});
    assert.equal(returnHead(head, httpRequest('/'), remote), head);
  });

  it('get the headers that its configuration says', () => {
    const responseHeaders = {
      set: { 'X-Frame-Options': 'DENY' },
      add: { Vary: 'Origin' },
      remove: ['Server'],
    };
    const given = [
      ['Server', 'a'],
      ['Vary', 'Accept'],
      ['x-frame-options', 'ALLOW'],
    ] as const;
    assert.deepEqual(answered({ responseHeaders }, given), [
      ['Vary', 'Accept'],
      ['X-Frame-Options', 'DENY'],
      ['Vary', 'Origin'],
    ]);
  });

  const locations = {
    'http://app.internal:8080': 'https://shop.example',
    'http://app.internal:8080/old/': '/new/',
    '/app/': '/',
  };
  const moved = [
    ['http://app.internal:8080/a?b', 'https://shop.example/a?b'],
    ['http://app.internal:8080', 'https://shop.example'],
    ['http://app.internal:8080/old/a', '/new/a'],
    ['/app/a', '/a'],
    ['/application', '/application'],
    ['http://app.internal:80801/', 'http://app.internal:80801/'],
    ['a/app/', 'a/app/'],
  ] as const;
  for (const [from, to] of moved)
    it(`sent to ${from} go to ${to}`, () => {
      assert.deepEqual(answered({ locations }, [['location', from]]).at(-1)?.[1], to);
    });

  const secured = [
    ['http://shop.example/a?b#c', 'https://shop.example:8080/a?b#c'],
    ['HTTP://SHOP.example:81', 'https://shop.example:8080'],
    ['http://other.example/', 'http://other.example/'],
    ['https://shop.example/', 'https://shop.example/'],
    ['/a', '/a'],
    ['http://', 'http://'],
  ] as const;
  for (const [from, to] of secured)
    it(`sent to ${from} over HTTPS go to ${to}`, () => {
      const given = [['Location', from]] as const;
      assert.deepEqual(answered({ httpsResponses: true }, given, { isTls: true }), [
        ['Location', to],
      ]);
      assert.deepEqual(answered({ httpsResponses: true }, given), given);
      assert.deepEqual(answered({}, given, { isTls: true }), given);
    });

  it('set cookies for HTTPS alone where a trusted proxy has it', () => {
    const given = [
      ['Set-Cookie', 'a=1; Path=/; secure'],
      ['Set-Cookie', 'b=secure'],
    ] as const;
    const request = httpRequest('/', 'X-Forwarded-Proto: https\r\n');
    const rules = { httpsResponses: true };
    assert.deepEqual(answered(rules, given, { isTrusted: true }, request), [
      given[0],
      ['Set-Cookie', 'b=secure; Secure'],
    ]);
    assert.deepEqual(answered(rules, given, {}, request), given);
  });
});

describe('header templates', () => {
  const template = '$remote_addr ${scheme}://$host $http_host $request_id $$host';
  const settings = { requestHeaders: { set: { A: { template }, B: template } } };
  const proxied =
    'X-Forwarded-For: 10.0.0.1, ::ffff:198.51.100.1, 192.0.2.9\r\nX-Forwarded-Proto: wss\r\n';

  it('are expanded, while plain values stay literal', () => {
    const headers = asked(settings, `${proxied}A: forged\r\n`);
    assert.deepEqual(headers.all('a'), [
      '192.0.2.7 http://shop.example shop.example:8080 id $host',
    ]);
    assert.equal(headers.get('b'), template);
  });

  it('describe the client behind trusted proxies', () => {
    const headers = asked(settings, `${proxied}X-Forwarded-Host: Www.example\r\n`, {
      isTrusted: true,
    });
    assert.equal(headers.get('a'), '198.51.100.1 https://www.example Www.example id $host');
  });

  it('leave out a host that holds a variable or a delimiter', () => {
    for (const host of ['$request_id', 'a;admin=1', "a'b", '$&']) {
      const { requestChanges } = remoteOf(settings, {}, { ...httpRequest('/'), host });
      assert.equal(
        requestChanges!.applyTo(HeaderBlock.empty).get('a'),
        '192.0.2.7 http://  id $host',
      );
    }
  });
});

it("the peer's own responses get the listener's headers, except those about content and caching", () => {
  const set = {
    'Content-Security-Policy': 'sandbox',
    'Cache-Control': 'max-age=9',
    'Content-Type': 'a/b',
  };
  const head = {
    status: 301,
    reason: '',
    headers: HeaderBlock.of([['Location', '/']]),
    framing: noBody,
  };
  const { headers } = ownHead(head, remoteOf({ responseHeaders: { set, remove: ['Location'] } }));
  assert.equal(headers.text, 'Location: /\r\nContent-Security-Policy: sandbox\r\n');
});
