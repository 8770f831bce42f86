import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel } from '../../../src/cluster/features.ts';
import { poolCookieLimits } from '../../../src/proxy/http-proxy/limits.ts';
import { CookieJar } from '../../support/cookie-jar.ts';
import { journeyOf, routed, viewWithRoutes } from '../../support/http-journeys.ts';

const view = viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''] });
const ofPage = 'Referer: http://shop.example/\r\n';

describe('The first requests of a page', () => {
  for (const [login, other, headers] of [
    ['sid=1', 'language=en', ''],
    ['sid=1', 'NEXT_LOCALE=de; HttpOnly', ''],
    ['sid=1', '.AspNetCore.Culture=c%3Den-US%7Cuic%3Den-US', ''],
    ['sid=1', 'variant=b', ofPage],
    ['ticket=0123456789abcdef', 'variant=b', ofPage],
    ['u=42', 'language=en', ''],
    ['u=42', 'language=en', ofPage],
    ['clang=42', 'i18next=en', ''],
    ['agriculture=0123456789abcdef; HttpOnly', 'language=en', ''],
    ['theme_session=0123456789abcdef', 'theme=dark', ''],
  ] as const)
    it(`keep the login ${login} beside ${other} in either order${headers && ', from a browser'}`, () => {
      for (const isLoginLast of [false, true]) {
        const site = [journeyOf({ view }).pipeline];
        const jar = new CookieJar();
        const responses = [login, other].map((it) => jar.send(site, [it], headers));
        assert.notEqual(responses[0]!.path, responses[1]!.path);
        for (const each of isLoginLast ? responses.toReversed() : responses) jar.receive(each);
        const next = [journeyOf({ view, routing: { stampMode: 'session' } }).pipeline];
        assert.deepEqual(jar.pathsAt(next), [responses[0]!.path]);
      }
    });

  it('fail over with the stamps of the login', () => {
    const { pipeline, setView } = journeyOf({ view });
    const jar = new CookieJar();
    for (const each of ['sid=1', 'variant=b'].map((it) => jar.send([pipeline], [it], ofPage)))
      jar.receive(each);
    const cookie = `Cookie: ${[...jar.cookies].map((pair) => pair.join('=')).join('; ')}\r\n`;
    const { held } = routed(pipeline, '/', cookie);
    setView(viewWithRoutes({ p2: ['ready', ''] }, 'p2'));
    assert.deepEqual(routed(pipeline, '/', cookie).held, held);
  });

  it('keep a login without any sign of a session through a drain, and a sure one gets the usual cookies', () => {
    const { pipeline, setView } = journeyOf({ view });
    const jar = new CookieJar();
    assert.equal(jar.receive(jar.send([pipeline], ['u=42'], ofPage)), 'p1');
    setView(viewWithRoutes({ p1: ['draining', ''], p2: ['ready', ''] }));
    assert.deepEqual(jar.pathsAt([pipeline]), ['p1']);
    jar.visit([pipeline], 'sid=1');
    assert.deepEqual([...jar.cookies.keys()], ['u', 'sid', 'BEKEY', 'BEROUTE']);
  });

  it('give the usual cookies, which can be evicted, to a browser with the reserves of many pools', () => {
    const jar = new CookieJar();
    for (let at = 0; at < poolCookieLimits.reservesMax; at++)
      jar.cookies.set(`BEROUTE_pool${at}_RESERVE`, 'stamps');
    jar.receive(jar.send([journeyOf({ view }).pipeline], ['u=42'], ofPage));
    assert.deepEqual([...jar.cookies.keys()].slice(-3), ['u', 'BEKEY', 'BEROUTE']);
  });

  for (const [situation, level, headers] of [
    ['a program', view.level, ''],
    ['a browser while an older peer runs', oldestLevel, ofPage],
  ] as const)
    it(`give the usual cookies to ${situation}`, () => {
      const jar = new CookieJar();
      jar.receive(jar.send([journeyOf({ view: { ...view, level } }).pipeline], ['u=42'], headers));
      assert.deepEqual([...jar.cookies.keys()], ['u', 'BEKEY', 'BEROUTE']);
    });
});

describe('WebSockets that open together', () => {
  const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n';
  const peers = [0, 1].map((turn) => journeyOf({ view, turn }).pipeline);
  const instancesOf = (headers: string): Set<string | undefined> =>
    new Set([...peers, ...peers].map((it) => routed(it, '/', headers).candidates[0]));

  it('meet at one instance if the client has a cookie, and different clients are spread', () => {
    const all = Array.from({ length: 20 }, (_, at) => instancesOf(`${upgrade}Cookie: a=${at}\r\n`));
    assert.ok(all.every(({ size }) => size === 1));
    assert.equal(all.reduce((one, other) => one.union(other)).size, 2);
  });

  it('take turns without a cookie, as ordinary requests do with one', () => {
    assert.deepEqual([instancesOf(upgrade).size, instancesOf('Cookie: a=1\r\n').size], [2, 2]);
  });
});
