import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { AccessControl } from '../../../src/proxy/http-proxy/access-control.ts';
import { AccessRule, type AccessSettings } from '../../../src/proxy/http-proxy/access-rule.ts';
import { defaultHttpRouting } from '../../../src/proxy/http-proxy/routing.ts';
import { httpClient, httpRequest } from '../../support/http-journeys.ts';

const [office, outside, proxy] = ['10.1.2.3', '198.51.100.1', '10.9.9.9'];
const clock = { nowMs: 0 };

/** Returns a function that gives the reason for a request's rejection, or `ok`. */
function control(roots: Record<string, AccessSettings>, listener?: AccessSettings) {
  const contextRoots = Object.entries(roots).map(([path, access]) => ({
    path,
    access,
    kind: 'web' as const,
  }));
  const all = new AccessControl(
    { ...defaultHttpRouting, contextRoots, trustedProxies: [proxy] },
    () => clock.nowMs,
  );
  const access = listener && new AccessRule(listener);
  return (target: string, address = outside, headers = '', method = 'GET') => {
    const remote = { ...httpClient, address, access, isTrusted: address === proxy };
    const result = all.admit({ ...httpRequest(target, headers), method }, remote);
    return typeof result === 'object' ? result.reason : 'ok';
  };
}

describe('address lists', () => {
  const admit = control({
    '/admin/': { allow: ['10.0.0.0/8', 'fd00::/8'], deny: ['all', '10.6.0.0/16'] },
    '/admin/reports': { bodyBytesMax: 5 },
    '/admin/public': { allow: ['all'] },
  });

  it('let the smallest network decide', () => {
    for (const address of [office, `::ffff:${office}`, 'fd00::1'])
      assert.equal(admit('/admin', address), 'ok');
    for (const address of [outside, '10.6.0.1', '2001:db8::1'])
      assert.equal(admit('/admin', address), 'address');
    assert.equal(control({}, { allow: [office], deny: [office] })('/', office), 'address');
  });

  it('are inherited unless an inner context root decides, which never overrides the listener', () => {
    assert.equal(admit('/admin/reports/1'), 'address');
    assert.equal(admit('/admin/public/a.css'), 'ok');
    assert.equal(control({ '/a': { allow: ['all'] } }, { allow: [office] })('/a'), 'address');
  });

  it('read X-Forwarded-For only from a trusted proxy, and only up to the first other address', () => {
    assert.equal(admit('/admin', outside, `X-Forwarded-For: ${office}\r\n`), 'address');
    assert.equal(admit('/admin', proxy, `X-Forwarded-For: ${office}, ${outside}\r\n`), 'address');
    assert.equal(admit('/admin', proxy, `X-Forwarded-For: ${outside}, ${office}\r\n`), 'ok');
  });

  it("read the proxy's element of Forwarded, whatever the client has written before it", async () => {
    const piece = fc.constantFrom(`for=${office}`, 'x', 'x="', '"', '\\', ';', ',', ' ');
    const own = fc.constantFrom(
      `for=${outside}`,
      'for="[2001:db8::1]"',
      `for=${outside};host="\\",for=${office}"`,
    );
    await fc.assert(
      fc.property(
        fc.array(piece),
        fc.constantFrom(', ', '\r\nForwarded: '),
        own,
        (forged, joint, element) => {
          assert.equal(
            admit('/admin', proxy, `Forwarded: ${forged.join('')}${joint}${element}\r\n`),
            'address',
          );
        },
      ),
    );
    assert.equal(admit('/admin', proxy, `Forwarded: x=", for=${office}\r\n`), 'ok');
  });

  it('cover every spelling of the path', () => {
    for (const target of [
      '//admin',
      ...['//x/admin', '/\\x/admin', '///u@x:1\\Admin', '//x\\y/admin', '//x/;%2fy/admin'],
      ...['http://a//x/admin', '/admin%20/x', '/admin%00.css'],
      '/ADMIN/x',
      '/%61dmin',
      '/./admin',
      '/;a/admin',
      '/admin;a/b',
      '/;%2fx/admin',
      '/%3b%5cx/admin',
      '/admin%2fx',
      '/%5cadmin',
      '//admin/PUBLIC',
      'http://a/admin?x',
    ])
      assert.equal(admit(target), 'address', target);
    for (const target of ['/x/../admin', '/admin/public/..;/x', '/x/%2e%2E/admin', '/x/..%2fadmin'])
      assert.equal(admit(target), 'path', target);
    for (const target of [
      '/administrator',
      '/x/admin',
      '//x/y/admin',
      '/x//admin',
      '//x?/admin',
      '/x?next=/../admin',
      '/a..b/%zz',
      '/a%2Fb',
      '/login;next=%2Fadmin',
    ])
      assert.equal(admit(target), 'ok', target);
  });
});

describe('rate limits', () => {
  it('count each client behind a proxy and each IPv6 /64, and refill', () => {
    const admit = control({ '/login': { requestsPerSecond: 0.5 } });
    const behind = (address: string) => admit('/login', proxy, `X-Forwarded-For: ${address}\r\n`);
    assert.deepEqual([office, outside, office, 'fd00::1', 'fd00::2'].map(behind), [
      'ok',
      'ok',
      'rate',
      'ok',
      'rate',
    ]);
    assert.deepEqual([admit('//LOGIN'), admit('/page')], ['rate', 'ok']);
    clock.nowMs += 2_000;
    assert.deepEqual([office, office].map(behind), ['ok', 'rate']);
  });

  it('count CORS preflights apart, so that a script sees the 429 of its request', () => {
    const admit = control({ '/': { requestsPerSecond: 0.5, deny: [office] } });
    const cors = 'Origin: https://a.example\r\nAccess-Control-Request-Method: PUT\r\n';
    const results = ['OPTIONS', 'GET', 'OPTIONS', 'GET'].map((it) => admit('/', outside, cors, it));
    assert.deepEqual(results, ['ok', 'ok', 'ok', 'rate']);
    assert.deepEqual(
      [admit('/', outside, '', 'OPTIONS'), admit('/', office, cors, 'OPTIONS')],
      ['rate', 'address'],
    );
  });

  const preflight = 'Origin: https://a.example\r\nAccess-Control-Request-Method: PUT\r\n';

  it('pass the preflights of a browser that uses all of its rate', () => {
    const admit = control({ '/': { requestsPerSecond: 1, burst: 5 } });
    for (const count of [5, ...Array<number>(20).fill(1)]) {
      for (const method of ['OPTIONS', 'PUT'])
        for (let n = 0; n < count; n++)
          assert.equal(admit(`/?page=${n}`, outside, preflight, method), 'ok');
      clock.nowMs += 1_000;
    }
  });

  for (const [header, gain] of [
    ['Authorization: Basic YTpi', 0],
    ['Cookie: a=b', 0],
    ['Content-Length: 1', 0],
    ['Transfer-Encoding: chunked', 0],
    ['X-Api-Key: guess', 7],
  ] as const)
    it(`pass ${gain} further imitations of a preflight with ${header}`, () => {
      const admit = control({ '/': { requestsPerSecond: 1, burst: 5 } });
      const results = Array.from({ length: 100 }, (_, n) =>
        admit(`/?guess=${n}`, outside, `${preflight}${header}\r\n`, n % 2 ? 'OPTIONS' : 'POST'),
      );
      assert.equal(results.filter((it) => it === 'ok').length, 5 + gain);
    });

  it('count a request once, although its spelling matches two context roots', () => {
    const admit = control({
      '/': { requestsPerSecond: 1, burst: 2 },
      '/files': { bodyBytesMax: 5 },
    });
    assert.deepEqual(
      [1, 2, 3].map(() => admit('/FILES')),
      ['ok', 'ok', 'rate'],
    );
  });

  it("of the listener apply where an inner context root lifts an outer one's", () => {
    const admit = control(
      { '/': { requestsPerSecond: 1, burst: 1 }, '/static': { requestsPerSecond: 0 } },
      { requestsPerSecond: 1 },
    );
    assert.deepEqual(
      [1, 2, 3].map(() => admit('/static')),
      ['ok', 'ok', 'rate'],
    );
  });
});

it("the body size limit of a context root replaces the listener's", () => {
  const admit = control({ '/files': { bodyBytesMax: 0 } }, { bodyBytesMax: 10 });
  const post = (target: string, bytes: number) =>
    admit(target, outside, `Content-Length: ${bytes}\r\n`);
  assert.deepEqual([post('/', 10), post('/', 11), post('/files/a', 11)], ['ok', 'body-size', 'ok']);
});

it('the smallest body size limit applies if a spelling may match several context roots', () => {
  const admit = control(
    { '/files': { bodyBytesMax: 0 }, '/login': { bodyBytesMax: 5 } },
    { bodyBytesMax: 10 },
  );
  assert.equal(admit('/FILES/a', outside, 'Content-Length: 11\r\n'), 'body-size');
  assert.equal(admit('//login', outside, 'Content-Length: 6\r\n'), 'body-size');
});
