import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Rules } from '../../src/protocol/dcr/index.ts';
import { HeaderBlock, type HeaderList } from '../../src/protocol/http/index.ts';
import type { HttpRemote } from '../../src/proxy/http-proxy/forward.ts';
import { poolCookieLimits } from '../../src/proxy/http-proxy/limits.ts';
import { defaultHttpRouting } from '../../src/proxy/http-proxy/routing.ts';
import { cookieNamesOf } from '../../src/proxy/http-proxy/stamp-cookies.ts';
import { ClientLogin } from '../../src/host/io/http/client-login.ts';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { digestInPool } from '../../src/protocol/ring/index.ts';
import { emptyEnvelope } from '../../src/cluster/routing/envelope.ts';
import { locateNew } from '../../src/cluster/routing/locate.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { SimulatedBrowser } from '../../src/testing/browser.ts';
import { hostModule, moduleConfig } from '../../src/testing/module-host.ts';
import type { Hosted } from '../../src/testing/peer.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { WebEntry, type Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';
import { seedsBySuite } from '../support/suite.ts';

const ignore = (): void => undefined;
const tenantOf = (target: string): string => target.split('/')[1]!;

/** The first path segment names the pool, and the parameter `room` is the routing key. */
const rules: Rules = {
  kind: 'rule',
  selectsOnlyPools: true,
  sipKey: () => null,
  httpKey: () => null,
  httpPool: ({ target }) => tenantOf(target),
};

interface Visit {
  readonly jar?: Map<string, string>;
  readonly headers?: string;
  readonly remote?: HttpRemote;
  readonly through?: string;
}

/** A cluster whose servers respond with their name. `/login` starts a session, and `/wait` never responds. */
class Site {
  readonly cluster: SimulatedCluster<WebEntry>;
  /** The further configuration keys of each peer, which apply at its next start. */
  readonly keys: Record<string, object>;
  readonly deliveries: { target: string; instance: string; pool: string }[] = [];
  readonly refusing = new Set<string>();

  constructor(keys: Record<string, object>, shared: object = {}, seed = 1) {
    this.keys = keys;
    const config = (name: string) => ({
      http: { affinityKeys: ['room', 'sid'] },
      ...shared,
      ...keys[name],
    });
    const options = {
      seed,
      sprayer: 'per-packet',
      peers: Object.keys(keys).length,
      config,
      rules,
    } as const;
    this.cluster = new SimulatedCluster(options, ({ core }): Hosted<WebEntry> => ({
      application: new WebEntry(core),
      take: () => true,
      stop: ignore,
      http: ({ target }, { instance }, response) => {
        this.deliveries.push({ target, instance, pool: core.config.pool ?? 'default' });
        const end = (): void => {
          if (this.refusing.has(instance)) return response.reset('refused');
          if (target.includes('/wait')) return;
          const headers = HeaderBlock.of(headersFor(target, instance));
          response.head({ status: 200, reason: '', headers, framing: { kind: 'chunked' } });
          response.data(Buffer.from(instance));
          response.end([]);
        };
        return { end, data: ignore, reset: ignore, pause: ignore, resume: ignore };
      },
    }));
  }

  /** Sends a request through a random peer. Returns the instance that responded, or else the status. */
  get(target: string, { jar, headers = '', remote = httpClient, through }: Visit = {}): string {
    const { running, random, clock } = this.cluster;
    const peer =
      running.find(({ name }) => name === through) ??
      running[Math.floor(random() * running.length)]!;
    const cookies = [...(jar ?? [])].map((pair) => pair.join('=')).join('; ');
    const request = httpRequest(target, headers + (cookies && `Cookie: ${cookies}\r\n`));
    let result = 'none';
    const answered = (page: Page | undefined): void => {
      result = page?.status === 200 ? page.body.toString() : String(page?.status);
      for (const [name, value] of page?.headers ?? []) if (name === 'Set-Cookie') store(jar, value);
    };
    peer.run(() => peer.application.enter({ request, remote, answered, body: Buffer.alloc(0) }));
    clock.run(20);
    return result;
  }

  /** Returns the distinct results of 30 equal requests. */
  spread(target: string, visit?: Visit): string[] {
    return [...new Set(Array.from({ length: 30 }, () => this.get(target, visit)))].sort();
  }

  stop(...names: string[]): void {
    for (const name of names) this.cluster.leave(name);
    this.cluster.settle();
  }
}

function headersFor(target: string, instance: string): HeaderList {
  if (target.includes('/mcp')) return [['Mcp-Session-Id', 'the-same-in-all-pools']];
  return target.includes('/login') ? [['Set-Cookie', `sid=${instance}`]] : [];
}

function store(jar: Map<string, string> | undefined, field: string): void {
  const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(field) ?? [];
  if (field.includes('Max-Age=0')) jar?.delete(name);
  else jar?.set(name, value);
}

/** Returns a cookie jar in which the stamps of one pool have the cookie names of another. */
function renamed(jar: Map<string, string>, from: string, to: string): Map<string, string> {
  const [source, target] = [from, to].map((pool) => cookieNamesOf(defaultHttpRouting, pool));
  return new Map(
    (['bekeyCookie', 'berouteCookie'] as const).map((it) => [
      target![it],
      jar.get(source![it]) ?? '',
    ]),
  );
}

const tenants = (): Record<string, object> => ({
  p1: { pool: 'a' },
  p2: { pool: 'a' },
  p3: { pool: 'b' },
  p4: { pool: 'b' },
  p5: {},
});

describe('HTTP pools', () => {
  it('have their own round robin, 404 if unknown, and 503 without an instance', () => {
    const site = new Site(tenants());
    const alternating = Array.from({ length: 40 }, (_, at) => site.get(at % 2 ? '/a/' : '/b/'));
    assert.deepEqual([...new Set(alternating)].sort(), ['p1', 'p2', 'p3', 'p4']);
    assert.deepEqual(site.spread('/default/'), ['p5']);
    assert.deepEqual(site.spread('/nobody/'), ['404']);
    site.stop('p1', 'p2');
    assert.deepEqual(site.spread('/a/'), ['503']);
    assert.deepEqual(new Site({ p1: {} }).spread('/a/'), ['404']);
  });

  it('keep the sessions of one browser apart, and fail them over within the pool', () => {
    const site = new Site(tenants());
    const jar = new Map<string, string>();
    const pools = ['a', 'b', 'default'];
    const homes = pools.map((pool) => [site.get(`/${pool}/login`, { jar })]);
    assert.deepEqual(
      pools.map((pool) => site.spread(`/${pool}/`, { jar })),
      homes,
    );
    assert.ok(jar.get('BEROUTE')?.startsWith('p5.'));
    assert.match(site.get('/b/', { jar: renamed(jar, 'a', 'b') }), /^p[34]$/);
    assert.deepEqual(site.spread('/default/', { jar: renamed(jar, 'a', 'default') }), ['p5']);
    site.stop(homes[0]![0]!);
    assert.deepEqual(site.spread('/a/', { jar }), [homes[0]![0] === 'p1' ? 'p2' : 'p1']);
    assert.deepEqual(site.spread('/b/', { jar }), homes[1]);
  });

  it('keep a session whose instance has moved out of the default pool', () => {
    const jar = new Map<string, string>();
    const home = new Site({ p1: {}, p2: {} }).get('/default/login', { jar });
    const site = new Site(tenants());
    assert.deepEqual(site.spread('/a/', { jar }), [home]);
    assert.ok(jar.has(cookieNamesOf(defaultHttpRouting, 'a').berouteCookie));
  });

  it('use the standby and then the fallback, also for existing sessions', () => {
    const keys = { ...tenants(), p2: { pool: 'a', priority: 2 } };
    const site = new Site(keys, { pools: { a: { fallback: 'b' }, b: {} } });
    const jar = new Map<string, string>();
    assert.deepEqual(site.spread('/a/'), ['p1']);
    site.get('/a/login', { jar });
    site.stop('p1');
    assert.deepEqual(site.spread('/a/'), ['p2']);
    site.stop('p2');
    assert.deepEqual(site.spread('/a/'), ['p3', 'p4']);
    assert.match(site.spread('/a/', { jar }).join(), /^p[34]$/);
    site.cluster.join('p1');
    site.stop('p3', 'p4');
    assert.deepEqual(site.spread('/a/', { jar }), ['p1']);
    assert.deepEqual(site.spread('/b/'), ['503']);
  });

  it('reach the fallback although unavailable instances could use up all attempts', () => {
    const keys = { ...tenants(), p3: { pool: 'a' } };
    const site = new Site(keys, { pools: { a: { fallback: 'b' }, b: {} } });
    const jar = new Map<string, string>();
    site.get('/a/login', { jar });
    for (const name of ['p1', 'p2', 'p3']) {
      site.refusing.add(name);
      site.cluster.suspect(name, 60_000);
    }
    site.cluster.settle();
    assert.deepEqual(site.spread('/a/', { jar, through: 'p5' }), ['p4']);
  });

  it('have their own algorithm', () => {
    const pools = {
      a: { http: { algorithm: 'least-connections' } },
      b: { http: { algorithm: 'client-address' } },
    };
    const site = new Site(tenants(), { pools });
    assert.equal(site.spread('/b/').length, 1);
    for (let sent = 0; sent < 40; sent++) site.get('/a/wait?room=1');
    const busy = site.deliveries.at(-1)!.instance;
    assert.deepEqual(site.spread('/a/'), [busy === 'p1' ? 'p2' : 'p1']);
  });

  it('may issue the same session ID', () => {
    const site = new Site(tenants());
    const homes = ['a', 'b'].map((pool) => [site.get(`/${pool}/mcp`)]);
    const headers = 'Mcp-Session-Id: the-same-in-all-pools\r\n';
    assert.deepEqual(
      ['a', 'b'].map((pool) => site.spread(`/${pool}/`, { headers })),
      homes,
    );
    const routed = site.cluster.running.map(({ counters }) =>
      counters.get('http_routed', 'issuer'),
    );
    assert.equal(
      routed.reduce((sum, count) => sum + count),
      60,
    );
  });

  it('may use the same jvmRoute', () => {
    const tomcat = (pool: string, jvmRoute: string) => ({
      pool,
      http: { jvmRoute },
    });
    const site = new Site({
      p1: tomcat('a', 'n1'),
      p2: tomcat('a', 'n2'),
      p3: tomcat('b', 'n2'),
      p4: tomcat('b', 'n3'),
    });
    for (let id = 0; id < 10; id++) {
      assert.equal(site.get(`/a/;jsessionid=${id}.n2`), 'p2');
      assert.equal(site.get(`/b/;jsessionid=${id}.n2`), 'p3');
      assert.match(site.get(`/b/;jsessionid=${id}.n1`), /^p[34]$/);
    }
  });

  it('each keep the instance at which a connection has authenticated', () => {
    const site = new Site(tenants());
    const remote = { ...httpClient, login: new ClientLogin() };
    const headers = 'Authorization: NTLM TlRMTVNTUAABAAAA\r\n';
    const homes = ['a', 'b'].map((pool) => [site.get(`/${pool}/`, { remote, headers })]);
    assert.deepEqual(
      ['a', 'b'].map((pool) => site.spread(`/${pool}/`, { remote })),
      homes,
    );
    assert.deepEqual(site.spread('/default/', { remote }), ['p5']);
  });

  it('send a page to the instance that gets the calls with its routing key', () => {
    const site = new Site(tenants());
    for (let room = 0; room < 20; room++) {
      const digest = digestInPool(digestOf(String(room)), 'b');
      const call = locateNew({ kind: 'key', digest, reason: 'rule' }, site.cluster.peer('p1').view);
      assert.equal(site.get(`/b/?room=${room}`), call.instance);
    }
  });

  it('delete the oldest stamps of a browser that visits too many', () => {
    const names = Array.from({ length: 2 * poolCookieLimits.poolsMax }, (_, at) => `t${at}`);
    const pools = Object.fromEntries(names.map((name) => [name, { fallback: 'default' }]));
    const site = new Site({ p1: {} }, { pools });
    const jar = new Map<string, string>();
    for (const pool of ['default', ...names]) site.get(`/${pool}/login`, { jar });
    const kept = ['default', ...names.slice(-poolCookieLimits.poolsMax)]
      .map((pool) => cookieNamesOf(defaultHttpRouting, pool))
      .flatMap(({ bekeyCookie, berouteCookie }) => [bekeyCookie, berouteCookie]);
    assert.deepEqual([...jar.keys()], ['sid', ...kept]);
    assert.ok([...jar].flat().join('; ').length < 4_500);
    assert.equal(site.cluster.peer('p1').counters.get('http_overlooked', 'pool-stamps'), 32);
  });

  it('are enforced by the serving peer if the view of the ingress peer is outdated', () => {
    const { core } = new Site(tenants()).cluster.peer('p3');
    const codes: string[] = [];
    const response = {
      head: ignore,
      data: ignore,
      end: ignore,
      pause: ignore,
      resume: ignore,
      reset: (code: string) => void codes.push(code),
    };
    for (const envelope of [
      emptyEnvelope,
      { ...emptyEnvelope, pool: 'a' },
      { ...emptyEnvelope, pool: 'b' },
    ])
      core.http.serveLocally(httpRequest('/'), envelope, response);
    assert.deepEqual(codes, ['refused', 'refused']);
  });
});

describe('HTTP tenants in a random history', () => {
  const pools = ['a', 'b', 'default'];
  const paths = [
    '',
    'login',
    'mcp',
    'wait',
    '?room=1',
    'login?room=2',
    '?sid=p1',
    ';jsessionid=1.p1',
  ];

  /** Kills, stops, drains, stalls or restarts a peer. A restart may move it to another pool. */
  function disturb(site: Site, pick: <T>(list: readonly T[]) => T): void {
    const { cluster, keys, refusing } = site;
    const name = pick(['p1', 'p2', 'p3', 'p4', 'p5']);
    const restart = (): void => {
      if (cluster.random() < 0.3) keys[name] = { pool: pick(pools) };
      cluster.join(name);
    };
    if (!cluster.peer(name).isRunning) return restart();
    if (cluster.running.length === 1) return;
    pick([
      () => cluster.kill(name, pick(['process', 'host'] as const), 2_000),
      () => cluster.leave(name),
      () => cluster.drain(name),
      () => cluster.suspect(name, 1_000),
      () => {
        if (!refusing.delete(name)) refusing.add(name);
      },
      () => {
        cluster.leave(name);
        restart();
      },
    ])();
  }

  for (const seed of seedsBySuite({ full: 8, release: 64 }))
    it(`get no request of another tenant (seed ${seed})`, () => {
      const site = new Site(tenants(), {}, seed);
      const { random, clock, peers } = site.cluster;
      const pick = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
      const jars = [1, 2, 3].map(() => new Map<string, string>());
      const remotes = [httpClient, { ...httpClient, login: new ClientLogin() }];
      for (let step = 0; step < 20; step++) {
        for (let sent = 0; sent < 25; sent++) {
          const pool = pick(pools);
          site.get(`/${pool}/${pick(paths)}`, {
            jar: pick([
              new Map<string, string>(),
              pick(jars),
              renamed(pick(jars), pick(pools), pool),
            ]),
            headers: pick([
              '',
              '',
              'Mcp-Session-Id: the-same-in-all-pools\r\n',
              'Authorization: NTLM TlRM\r\n',
            ]),
            remote: pick(remotes),
          });
        }
        disturb(site, pick);
        clock.run(pick([0, 100, 3_000]));
      }
      assert.deepEqual(
        site.deliveries.filter(({ target, pool }) => tenantOf(target) !== pool),
        [],
      );
      assert.ok(site.deliveries.length > 50, `only ${site.deliveries.length} deliveries`);
      for (const { defects } of peers.values()) assert.deepEqual(defects, []);
    });
});

describe('an embedded module in a pool', () => {
  it('finds the session that it started for a browser without a routing key', async () => {
    const config = (name: string) => ({ ...moduleConfig(), ...tenants()[name] });
    const counting: CreateApplication = () => ({
      http({ session }) {
        const visits = Number(session.get('visits') ?? 0) + 1;
        session.set('visits', visits);
        return { status: 200, body: String(visits) };
      },
    });
    const options = { seed: 1, sprayer: 'per-packet', peers: 5, config, rules } as const;
    const cluster = new SimulatedCluster(options, hostModule(counting, ignore));
    const time = new VirtualTime(cluster.clock);
    await time.run(1_000);
    const browser = new SimulatedBrowser(cluster, time, true);
    const visits: string[] = [];
    for (const pool of 'ababa') visits.push(await (await browser.fetch(`/${pool}/`)).text());
    assert.deepEqual(visits, ['1', '1', '2', '2', '3']);
  });
});
