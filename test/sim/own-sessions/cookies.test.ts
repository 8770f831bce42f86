import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel, ownLevel } from '../../../src/cluster/features.ts';
import { digestOfCookie } from '../../../src/cluster/routing/routing-key.ts';
import { endOfDigest } from '../../../src/protocol/ring/index.ts';
import type { CreateApplication, Session } from '../../../src/sessions/module/interface.ts';
import { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { hostModule, moduleConfig } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { httpClient } from '../../support/http-journeys.ts';
import { announceLevel } from '../announce-level.ts';
import { Clients, type Jar } from './site.ts';

const actions: Record<string, (session: Session, text: string) => void> = {
  user: (session, text) => session.set('user', text),
  brief: (session, text) => session.set('user', text, { lifeMs: 1_000 }),
  cart: (session) => session.set('cart', 1),
  clear: (session) => session.clear(),
  delete: (session) => session.set('user', undefined),
  flash: (session) => session.set('flash', undefined),
  alarm: (session) => session.setAlarm('a', 2_000_000_000_000),
};

/** Each query parameter names an action. */
const module: CreateApplication = () => ({
  alarm: () => undefined,
  async http(request) {
    const { session, url, isWebSocket } = request;
    if (isWebSocket) return { status: 101, webSocket: () => undefined };
    const query = new URL(url).searchParams;
    for (const [name, text] of query)
      if (name === 'wait') await new Promise((resolve) => setTimeout(resolve, 1_000));
      else actions[name]?.(session, text);
    const headers: [string, string][] = [
      ['X-Cookies', request.header('cookie') ?? 'none'],
      ['X-Alarm', String(session.getAlarm('a'))],
      ['Cache-Control', query.get('cache') ?? 'no-store'],
    ];
    return { status: 200, headers, body: (session.get('user') as string | undefined) ?? 'nobody' };
  },
});

async function start(hasDatabase: boolean, pools: readonly string[] = ['default']) {
  const contextRoots = pools.map((pool) => ({ path: `/${pool}`, pool }));
  const config = (name: string) => ({
    ...moduleConfig(),
    pools: Object.fromEntries(pools.map((pool) => [pool, {}])),
    pool: pools[Number(name.slice(1)) % pools.length],
    http: { contextRoots },
  });
  const cluster = new SimulatedCluster(
    { seed: 1, sprayer: 'per-packet', peers: 2 * pools.length, config, hasDatabase },
    hostModule(module, () => undefined),
  );
  await Promise.all(cluster.running.map(({ application }) => application.started));
  const clients = new Clients(cluster);
  const visit = async (jar: Jar, query = '', pool = pools[0]) => {
    const page = await clients.http(jar, `/${pool}?${query}`);
    assert.equal(page.status, 200, query);
    return page;
  };
  const userOf = async (jar: Jar, pool?: string) => (await visit(new Map(jar), '', pool)).text;
  return { cluster, clients, visit, userOf };
}

const ownCookies = (jar: Jar) => [...jar].filter(([name]) => name.startsWith('SAILRING'));

for (const hasDatabase of [true, false])
  for (const pool of ['default', 'shop'])
    describe(`the cookie SAILRING in the pool ${pool}, ${hasDatabase ? 'with' : 'without'} a database,`, () => {
      for (const [login, logout, next] of [
        ['user=ann', 'clear', 'user=bob'],
        ['user=ann&alarm', 'delete', 'user=bob'],
        ['alarm&brief=ann', '', 'user=bob'],
        ['user=ann', '', 'clear&user=bob'],
        ['cart', '', 'clear&user=bob'],
        ['alarm', '', 'clear&user=bob'],
      ] as const)
        it(`of "${login}" and "${logout}" does not open the login "${next}"`, async () => {
          const { clients, visit, userOf } = await start(hasDatabase, [pool]);
          const jar: Jar = new Map();
          await visit(jar, login);
          const copy = new Map(jar);
          await clients.time.run(2_000);
          await visit(jar, logout);
          const planted = new Map(copy);
          await visit(jar, next);
          await visit(planted, next);
          assert.deepEqual(
            [await userOf(jar), await userOf(planted), await userOf(copy)],
            ['bob', 'bob', 'nobody'],
          );
        });

      it('is not accepted if the peer has not issued it', async () => {
        const { visit, userOf } = await start(hasDatabase, [pool]);
        const invented: Jar = new Map([['SAILRING', '0'.repeat(32)]]);
        const jar = new Map(invented);
        await visit(jar, 'user=ann');
        assert.deepEqual([await userOf(jar), await userOf(invented)], ['ann', 'nobody']);
      });

      it('stays while its session has a value, or has only ever had an alarm, also after a crash', async () => {
        const { clients, visit } = await start(hasDatabase, [pool]);
        const jar: Jar = new Map();
        await visit(jar, 'alarm');
        const issued = ownCookies(jar);
        await clients.crash('p1');
        for (const query of ['user=ann', 'delete&cart', 'user=bob']) await visit(jar, query);
        const { text, fields } = await visit(jar);
        assert.deepEqual(
          [text, fields.get('x-alarm'), ownCookies(jar)],
          ['bob', '2000000000000', issued],
        );
      });
    });

describe('the cookie SAILRING', () => {
  it('is Secure over HTTPS, also if the sticky cookies date from plain HTTP', async (t) => {
    const { visit } = await start(true);
    const jar: Jar = new Map();
    const securities = async (query: string) =>
      (await visit(jar, query)).fields
        .all('set-cookie')
        .flatMap((it) => (it.startsWith('SAILRING') ? it.endsWith('; Secure') : []));
    assert.deepEqual(await securities('cart'), [false]);
    t.mock.property(httpClient, 'isTls', true);
    assert.deepEqual(await securities('clear&user=ann'), [true]);
  });

  it("is each pool's own, and hidden from the modules of other pools", async () => {
    const pools = ['default', 'shop', 'bank'];
    const { visit, userOf } = await start(true, pools);
    const jar: Jar = new Map([['theme', 'dark']]);
    for (const pool of pools) await visit(jar, `user=${pool}`, pool);
    for (const [at, pool] of pools.entries()) {
      const seen = (await visit(jar, '', pool)).fields.get('x-cookies')!;
      assert.equal(await userOf(jar, pool), pool);
      assert.deepEqual(seen.match(/theme=dark|SAILRING[^;]*/g), [
        'theme=dark',
        ownCookies(jar)[at]!.join('='),
      ]);
    }
  });

  it('keeps the logins that several pools have under the plain name when the last older peer is upgraded', async () => {
    const pools = ['default', 'shop'];
    const { cluster, visit, userOf } = await start(true, pools);
    announceLevel(cluster, 'p1', oldestLevel);
    const jar: Jar = new Map();
    for (const pool of pools) await visit(jar, `user=${pool}`, pool);
    announceLevel(cluster, 'p1', ownLevel);
    assert.equal((await visit(jar, 'cache=public', 'shop')).text, 'shop');
    assert.equal(ownCookies(jar).length, 1, 'a shared cache must not get the secret');
    await visit(jar, '', 'shop');
    await visit(jar, 'clear&user=other', 'default');
    assert.deepEqual([await userOf(jar, 'default'), await userOf(jar, 'shop')], ['other', 'shop']);
  });

  for (const first of ['cart', 'clear&user=other'])
    it(`keeps a named pool's login under the plain name if the default pool replaces it first, with "${first}"`, async () => {
      const { cluster, visit, userOf } = await start(true, ['default', 'shop']);
      announceLevel(cluster, 'p1', oldestLevel);
      const jar: Jar = new Map();
      await visit(jar, 'user=ann', 'shop');
      announceLevel(cluster, 'p1', ownLevel);
      await visit(jar, first, 'default');
      await visit(jar, 'clear&user=bob', 'default');
      assert.deepEqual([await userOf(jar, 'default'), await userOf(jar, 'shop')], ['bob', 'ann']);
      await visit(jar, 'clear', 'shop');
      assert.equal(await userOf(jar, 'shop'), 'nobody');
    });

  it('does not get its own name from a slow request that a login has overtaken', async () => {
    const { cluster, clients, visit, userOf } = await start(true, ['shop']);
    announceLevel(cluster, 'p1', oldestLevel);
    const jar: Jar = new Map();
    await visit(jar, 'user=ann');
    announceLevel(cluster, 'p1', ownLevel);
    const slow = visit(jar, 'flash&wait');
    await clients.time.run(50);
    await visit(jar, 'clear&user=bob');
    await slow;
    assert.equal(await userOf(jar), 'bob');
  });

  for (const hasDatabase of [true, false])
    it(`is not matched by another secret with the same digest, ${hasDatabase ? 'with' : 'without'} a database`, async () => {
      const [issued, forged] = [80502177, 85125664].map((it) => String(it).padStart(32, '0')) as [
        string,
        string,
      ];
      assert.equal(endOfDigest(digestOfCookie(issued)), endOfDigest(digestOfCookie(forged)));
      const { cluster, clients, visit, userOf } = await start(hasDatabase, ['shop']);
      // An older peer accepts any secret, so the test can choose one.
      announceLevel(cluster, 'p1', oldestLevel);
      await visit(new Map([['SAILRING', issued]]), 'user=ann');
      announceLevel(cluster, 'p1', ownLevel);
      await clients.time.run(180_000);
      const users = [
        await userOf(new Map([['SAILRING', forged]])),
        await userOf(new Map([['SAILRING', issued]])),
      ];
      assert.deepEqual(users, ['nobody', 'ann']);
    });

  it('ends the WebSockets of its session at a logout', async () => {
    const cluster = new ModuleCluster(module, {});
    await cluster.started();
    const browser = cluster.browser();
    await browser.fetch('/?user=ann');
    const socket = await browser.webSocket('/');
    await browser.fetch('/?cart');
    assert.equal(socket.closeCode, undefined);
    await browser.fetch('/?clear');
    await cluster.run(100);
    assert.equal(socket.closeCode, 1012);
  });

  for (const slow of ['wait&user=ann', 'flash&wait'])
    it(`of a login survives the slow request "${slow}", which does not revive the former one`, async () => {
      const cluster = new ModuleCluster(module, {});
      await cluster.started();
      const browser = cluster.browser();
      const [cookie = ''] = (await browser.fetch('/?user=ann')).headers
        .getSetCookie()[0]!
        .split(';');
      const late = browser.fetch(`/?${slow}`);
      await cluster.run(50);
      await browser.fetch('/?clear&user=bob');
      assert.deepEqual((await late).headers.getSetCookie(), []);
      assert.equal(await (await browser.fetch('/')).text(), 'bob');
      assert.equal(await (await cluster.fetch('/', { headers: { cookie } })).text(), 'nobody');
    });

  it('is not replaced because the database is down', async () => {
    const cluster = new ModuleCluster(module, {});
    await cluster.started();
    const browser = cluster.browser();
    await browser.fetch('/?user=ann');
    await cluster.restart();
    cluster.stopDatabase();
    assert.equal((await browser.fetch('/?cart')).status, 503);
    cluster.startDatabase();
    await cluster.run(5_000);
    assert.equal(await (await browser.fetch('/')).text(), 'ann');
  });
});
