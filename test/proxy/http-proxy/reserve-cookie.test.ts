import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel } from '../../../src/cluster/features.ts';
import type { HttpPipeline } from '../../../src/proxy/http-proxy/pipeline.ts';
import type { HttpRouting } from '../../../src/proxy/http-proxy/routing.ts';
import { CookieJar } from '../../support/cookie-jar.ts';
import { journeyOf, viewWithRoutes } from '../../support/http-journeys.ts';

/** Returns a cluster whose round robin starts at a position that depends on its signing key. */
function cluster(secret: number, routing: Partial<HttpRouting> = {}, prefix = 'p'): HttpPipeline {
  const instances = Object.fromEntries(
    [1, 2, 3].map((it) => [`${prefix}${it}`, ['ready', ''] as const]),
  );
  const stampKeys = [{ id: 'k1', secret: Buffer.alloc(32, secret) }];
  const view = viewWithRoutes(instances, `${prefix}1`);
  return journeyOf({ view, stampKeys, routing, turn: secret }).pipeline;
}

/** Without hints, only the stamps keep a client at its instance. */
const noHints = { stampMode: 'session' } as const;
const login = 'ticket=0123456789abcdef0123';

describe('Clusters that one browser sees', () => {
  it('keep four sessions through further logins', () => {
    const jar = new CookieJar();
    const sites = [1, 2, 3, 4].map((it) => [cluster(it, noHints)]);
    const homes = sites.map((site) => [jar.visit(site, login)]);
    for (const site of sites) {
      jar.visit(site, `${login}; Max-Age=600`);
      assert.deepEqual(
        sites.map((it) => jar.pathsAt(it)),
        homes,
      );
    }
    assert.equal(jar.cookies.size, 4);
  });

  for (const [name, tiers] of [
    ['two tiers', [cluster(1, noHints), cluster(2, noHints)]],
    ['three tiers', [cluster(1, noHints), cluster(2, noHints), cluster(3, noHints)]],
    ['two tiers with one signing key', [cluster(1, noHints, 'zone'), cluster(1, noHints)]],
  ] as const)
    it(`keep a session behind ${name}`, () => {
      const jar = new CookieJar();
      const home = jar.visit(tiers, login);
      assert.deepEqual(jar.pathsAt(tiers), [home]);
      jar.visit(tiers, `${login}; Max-Age=600`);
      assert.deepEqual(jar.pathsAt(tiers), [home]);
    });

  it('keep the outer stamps when the inner tier sets its first ones', () => {
    const jar = new CookieJar();
    const tiers = [cluster(1, noHints), cluster(2, { stampMode: 'always' })];
    const outer = jar.visit(tiers.slice(0, 1), login);
    const home = jar.visit(tiers);
    assert.ok(home.startsWith(outer));
    assert.deepEqual(jar.pathsAt(tiers), [home]);
  });

  it('keep tentative outer stamps when an inner tier with the same signing key sets its own', () => {
    const jar = new CookieJar();
    const tiers = [cluster(1, noHints, 'zone'), cluster(1, noHints)];
    jar.receive(jar.send(tiers.slice(0, 1), ['variant=b'], 'Referer: http://shop.example/\r\n'));
    const home = jar.visit(tiers, login);
    assert.deepEqual(jar.pathsAt(tiers), [home]);
  });

  it('keep a session while a page of another cluster gets tentative stamps beside its login', () => {
    for (const isLoginLast of [false, true]) {
      const jar = new CookieJar();
      const [first, second] = [[cluster(1, noHints)], [cluster(2, noHints)]];
      const home = jar.visit(first, login);
      const responses = [login, 'variant=b'].map((it) =>
        jar.send(second, [it], 'Referer: http://shop.example/\r\n'),
      );
      for (const each of isLoginLast ? responses.toReversed() : responses) jar.receive(each);
      assert.deepEqual([jar.pathsAt(first), jar.pathsAt(second)], [[home], [responses[0]!.path]]);
    }
  });

  it('keep their hints', () => {
    const jar = new CookieJar();
    jar.cookies.set('earlier', '1');
    const sites = [[cluster(1)], [cluster(2)]];
    const homes = sites.map((site) => [jar.visit(site)]);
    assert.deepEqual(
      sites.map((it) => jar.pathsAt(it)),
      homes,
    );
  });

  it('keep displaced stamps for their own lifetime', () => {
    const jar = new CookieJar();
    jar.visit([cluster(1)], `${login}; Max-Age=86400`);
    const { lines } = jar.send([cluster(2)], [`${login}; Max-Age=60`]);
    assert.match(
      lines.find((it) => it.startsWith('BEROUTE_RESERVE='))!,
      /Max-Age=86400/,
    );
  });

  it('keep Secure on displaced stamps beside stamps without it', () => {
    const jar = new CookieJar();
    jar.visit([cluster(1)], `${login}; Secure`);
    jar.visit([cluster(2)], login);
    const { lines } = jar.send([cluster(3)], [login]);
    assert.match(
      lines.find((it) => it.startsWith('BEROUTE_RESERVE='))!,
      /; Secure/,
    );
  });

  it('copy no text that is not a stamp', () => {
    const jar = new CookieJar();
    jar.cookies.set('BEKEY', 'a b').set('BEROUTE', 'p1').set('BEROUTE_RESERVE', ':|a:b');
    const names = jar.send([cluster(1)], [login]).lines.map((it) => it.split('=')[0]);
    assert.deepEqual(names, ['ticket', 'BEKEY', 'BEROUTE']);
  });
});

describe('A cluster with an older peer, which reads only BEKEY and BEROUTE,', () => {
  const view = { ...viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''] }), level: oldestLevel };
  const site = [journeyOf({ view, routing: noHints }).pipeline];

  it('puts a login there after another cluster has displaced its stamps', () => {
    const jar = new CookieJar();
    jar.visit(site, login);
    jar.visit([cluster(7)], login);
    const home = jar.visit(site, login);
    jar.cookies.delete('BEROUTE_RESERVE');
    assert.deepEqual(jar.pathsAt(site), [home]);
  });

  it('puts a login there in front of another cluster', () => {
    const jar = new CookieJar();
    const [home] = jar.visit([...site, cluster(7)], login).split('/');
    jar.cookies.delete('BEROUTE_RESERVE');
    assert.deepEqual(jar.pathsAt(site), [home]);
  });
});

describe('A cluster whose signing key is regenerated', () => {
  it('renews BEROUTE and BEKEY, which suffice, and adds one cookie of a bounded size', () => {
    const jar = new CookieJar();
    for (let secret = 1; secret < 10; secret++) {
      const site = [cluster(secret, noHints)];
      const home = jar.visit(site, login);
      const program = new CookieJar();
      for (const name of ['BEKEY', 'BEROUTE']) program.cookies.set(name, jar.cookies.get(name)!);
      assert.deepEqual([jar.pathsAt(site), program.pathsAt(site)], [[home], [home]]);
    }
    assert.equal(jar.cookies.size, 4);
    assert.ok(jar.cookies.get('BEROUTE_RESERVE')!.length < 400);
  });

  it('leaves the session at another cluster alone', () => {
    const jar = new CookieJar();
    const other = [cluster(9, noHints)];
    const home = jar.visit(other, login);
    for (const secret of [1, 2, 3]) jar.visit([cluster(secret)], login);
    assert.deepEqual(jar.pathsAt(other), [home]);
  });
});
