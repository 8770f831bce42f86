import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type Clients,
  type Random,
  type Run,
  runSite,
  served,
  type Server,
  type Site,
  workers,
} from './http-site.ts';

const exponential =
  (meanMs: number): Server =>
  (_, random) =>
    -Math.log(1 - random()) * meanMs;

/** Returns `during` between two seconds, and `usual` at other times. */
const between =
  (from: number, to: number, during: number, usual: number) =>
  (atMs: number): number =>
    atMs >= from * 1_000 && atMs < to * 1_000 ? during : usual;

const stalling = (from: number, to: number, serviceMs: number) => (atMs: number) =>
  serviceMs + between(from, to, to * 1_000 - atMs, 0)(atMs);

function clients(
  perSecond: number | Clients['perSecond'],
  patienceMs: number | ((random: Random) => number),
  more: Partial<Clients> = {},
): Clients {
  return {
    perSecond: typeof perSecond === 'number' ? () => perSecond : perSecond,
    patienceMs: typeof patienceMs === 'number' ? () => patienceMs : patienceMs,
    ...more,
  };
}

/** Checks a site with several seeds and numbers of peers, and passes the same run without overload control too. */
function check(site: Site, verify: (run: Run, plain: Run) => void, peerCounts = [1, 3]): void {
  for (const seed of [1, 2, 3]) {
    const plain = runSite(site, 0, seed);
    for (const peers of peerCounts) {
      try {
        verify(runSite(site, peers, seed), plain);
      } catch (cause) {
        throw new Error(`seed ${seed} with ${peers} peers`, { cause });
      }
    }
  }
}

function assertAtLeast(actual: number, least: number): void {
  assert.ok(actual >= least, `${actual} is less than ${least}`);
}

const rejected = ({ requests }: Run): number =>
  requests.filter(({ end }) => end === 'queue-full' || end === 'queue-timeout').length;

const pollsOrPages: Server = (_, random, path) => (path === '/poll' ? 50_000 * random() : 20);

describe('an HTTP server without wasted work gets no limit', () => {
  const sites: Record<string, Omit<Site, 'seconds'>> = {
    'a batch job at twice the capacity': {
      server: () => workers(4, () => 200),
      clients: [clients(between(0, 15, 40, 0), 60_000)],
    },
    'a dependency that slows to 3 s': {
      server: () => (atMs) => Math.min(3_000, 100 + atMs * 0.29),
      clients: [clients(40, 30_000)],
    },
    'a stall that the clients sit out': {
      server: () => workers(4, stalling(10, 16, 200)),
      clients: [clients(15, 30_000)],
    },
    'long polls that their clients abandon': {
      server: () => pollsOrPages,
      clients: [clients(40, 5_000, { path: '/poll' }), clients(2, 5_000)],
    },
    'long polls without any response, after all clients have logged in': {
      server: () => (_, __, path) => (path === '/poll' ? Infinity : 20),
      clients: [clients(40, 5_000, { path: '/poll' }), clients(between(0, 1, 100, 0), 5_000)],
    },
    'type-ahead requests': {
      server: () => between(0, 5, 20, 450),
      clients: [clients(40, 400)],
    },
    'users who navigate away from slow pages': {
      server: () => (_, random) => 2_000 + 1_000 * random(),
      clients: [clients(30, 1_500), clients(10, 30_000)],
    },
    'one client that aborts its requests while a dependency is slow': {
      server: () => between(0, 5, 50, 3_000),
      clients: [clients(100, 1_000, { address: 'one' }), clients(10, 30_000)],
    },
  };
  for (const [name, site] of Object.entries(sites)) {
    it(name, () => check({ ...site, seconds: 40 }, (run) => assert.deepEqual(run.changes, [])));
  }
});

describe('a limit does not harm an HTTP server that has no lasting queue', () => {
  for (const count of [1, 2]) {
    it(`a model server with ${count} workers at 65 % of its capacity`, () => {
      const serviceMs: Server = (_, random) => (random() < 0.1 ? 12_000 : 2_000);
      const site = {
        server: () => workers(count, serviceMs),
        clients: [clients((0.65 * count) / 3, 30_000)],
        seconds: 900,
      };
      check(site, (run, plain) => {
        assert.equal(rejected(run), 0);
        assertAtLeast(served(run), 0.99 * served(plain));
      });
    });
  }

  it('ends as soon as most clients turn out to wait for a slow dependency', () => {
    const site = {
      server: () => between(0, 10, 100, 3_000),
      clients: [clients(5, 2_000), clients(15, 5_000)],
      seconds: 40,
    };
    check(site, (run, plain) => assertAtLeast(served(run), 0.98 * served(plain)));
  });

  it('is lifted if most clients leave and it does not shorten the delay', () => {
    const site = {
      server: () => between(0, 10, 100, 3_000),
      clients: [clients(14, 2_000), clients(6, 60_000)],
      seconds: 60,
    };
    check(site, (run, plain) => {
      assert.equal(run.changes.at(-1)?.change, 'useless');
      assert.equal(rejected(run), 0);
      assertAtLeast(served(run), 0.95 * served(plain));
    });
  });

  it('opens when a dependency recovers', () => {
    const site = {
      server: () => between(10, 25, 6_000, 100),
      clients: [clients(20, 5_000)],
      seconds: 45,
    };
    check(site, (run, plain) => assertAtLeast(served(run), served(plain)));
  });

  it('opens if a dependency is a little slower than its target after an overload', () => {
    const server = (): Server => {
      const queue = workers(4, () => 200);
      return (atMs, random, path) => (atMs < 40_000 ? queue(atMs, random, path) : 1_300);
    };
    const site = { server, clients: [clients(between(0, 10, 7, 40), 5_000)], seconds: 150 };
    check(site, (run, plain) => assertAtLeast(served(run, 120), 0.95 * served(plain, 120)));
  });

  it('does not hold a page behind long polls that have fallen silent', () => {
    const site = {
      server: (): Server => (atMs, _, path) => (path === '/poll' && atMs > 3_000 ? Infinity : 20),
      clients: [clients(40, 2_000, { path: '/poll' }), clients(between(3, 15, 0, 9), 1_000)],
      seconds: 30,
    };
    check(site, ({ changes, requests }) => {
      assert.equal(changes.at(-1)?.change, 'useless');
      assert.ok(requests.every(({ path, end }) => path === '/poll' || end === 'served'));
    });
  });

  it('is lifted if the server stays silent', () => {
    const site = { server: () => between(0, 3, 20, Infinity), clients: [clients(9, 2_000)] };
    check({ ...site, seconds: 80 }, (run) => assert.equal(run.changes.at(-1)?.change, 'useless'));
  });
});

describe('an HTTP server without a queue serves nearly as many requests as behind a plain load balancer', () => {
  const mixed = [clients(35, 2_000), clients(15, 5_000)];
  const slowing = (slowMs: (random: Random) => number) => (): Server => (atMs, random) =>
    atMs < 10_000 ? 50 : slowMs(random);
  /** Each site has the number of requests that it may lose. A peer notices the end of a pause one response time late. */
  const sites: Record<string, Omit<Site, 'seconds'> & { readonly lossMax: number }> = {
    'after a pause at a quarter of its capacity': {
      server: () => workers(400, stalling(10, 16, 1_000)),
      clients: [clients(100, 3_000)],
      lossMax: 50,
    },
    'after a pause that a wave of requests follows': {
      server: () => workers(400, stalling(10, 16, 500)),
      clients: [clients(between(16, 21, 300, 5), 3_000)],
      lossMax: 20,
    },
    'after two pauses': {
      server: () => workers(200, (atMs) => stalling(8, 13, 0)(atMs) + stalling(17, 22, 300)(atMs)),
      clients: [clients(60, 2_000)],
      lossMax: 30,
    },
    'while a dependency is too slow for most clients': {
      server: slowing(() => 3_000),
      clients: mixed,
      lossMax: 10,
    },
    'while the delay of such a dependency varies': {
      server: slowing((random) => 2_400 + 1_200 * random()),
      clients: mixed,
      lossMax: 30,
    },
    'while a dependency is too slow for nearly all clients': {
      server: slowing(() => 3_000),
      clients: [clients(45, 2_000), clients(5, 5_000)],
      lossMax: 10,
    },
  };
  for (const [name, { lossMax, ...site }] of Object.entries(sites)) {
    it(name, () =>
      check({ ...site, seconds: 28 }, (run, plain) =>
        assertAtLeast(served(run), served(plain) - lossMax),
      ),
    );
  }
});

describe('an overloaded HTTP server keeps its goodput', () => {
  const server = (): Server => workers(4, exponential(200));
  const rising = (perSecond: number): Clients['perSecond'] => between(0, 10, 7, perSecond);
  const sites: Record<string, Omit<Site, 'seconds'> & { readonly perSecond?: number }> = {
    'at 1.2 times its capacity': { server, clients: [clients(24, 3_000)] },
    'at twice its capacity': { server, clients: [clients(rising(40), 5_000)] },
    'at ten times its capacity': { server, clients: [clients(rising(200), 2_000)] },
    'with clients behind one NAT': {
      server,
      clients: [clients(rising(40), 5_000, { address: 'one' })],
    },
    'with clients of different patience': {
      server,
      clients: [clients(rising(30), 3_000), clients(10, 20_000)],
    },
    'beside long polls': {
      server: () => {
        const pages = server();
        return (atMs, random, path) => (path === '/poll' ? Infinity : pages(atMs, random, path));
      },
      clients: [clients(rising(40), 5_000), clients(20, 25_000, { path: '/poll' })],
    },
    'after it has become ten times slower': {
      server: () => workers(4, between(0, 10, 50, 500)),
      clients: [clients(50, 5_000)],
      perSecond: 8,
    },
    'after a stall at the start of the overload': {
      server: () => workers(4, stalling(10, 16, 200)),
      clients: [clients(rising(40), 3_000)],
    },
    'after such a stall, which some clients sit out': {
      server: () => workers(4, stalling(10, 16, 200)),
      clients: [clients(rising(40), (random) => 1_000 + 7_000 * random())],
    },
    'after a stall during the overload': {
      server: () => workers(4, stalling(45, 53, 200)),
      clients: [clients(rising(40), 5_000)],
    },
  };
  for (const [name, { perSecond = 20, ...site }] of Object.entries(sites)) {
    it(name, () =>
      check({ ...site, seconds: 100 }, (run, plain) => {
        assert.ok(served(plain, 60, 90) < 0.3 * 30 * perSecond);
        assertAtLeast(served(run, 60, 90), 0.85 * 30 * perSecond);
      }),
    );
  }

  it('and its limit, although three peers compete for it and the clients are impatient', () => {
    const site = { server, clients: [clients(rising(40), 1_500)], seconds: 100 };
    for (let seed = 1; seed <= 14; seed++) {
      const run = runSite(site, 3, seed);
      assert.ok(!run.changes.some(({ change }) => change === 'useless'), `seed ${seed}`);
      assertAtLeast(served(run, 30, 100), 0.7 * 70 * 20);
    }
  });

  it('behind 50 peers', () => {
    const site = {
      server: () => workers(100, exponential(500)),
      clients: [clients(between(0, 10, 100, 500), 3_000)],
      seconds: 45,
    };
    check(site, (run) => assertAtLeast(served(run, 30, 40), 0.85 * 2_000), [50]);
  });

  it('after a stall of 6 s at 95 % of its capacity', () => {
    const site = {
      server: () => workers(4, stalling(10, 16, 200)),
      clients: [clients(19, 3_000)],
      seconds: 40,
    };
    check(site, (run, plain) => {
      const offered = run.requests.filter(({ atMs }) => atMs >= 20_000).length;
      assert.ok(served(plain, 20) < 0.5 * offered);
      assertAtLeast(served(run, 20), 0.9 * offered);
    });
  });

  it('if requests time out at the peer, and rejects those that wait too long', () => {
    const site = { server, clients: [clients(rising(40), 90_000)], seconds: 340 };
    const verify = (run: Run): void => {
      assertAtLeast(served(run, 280, 310), 0.9 * 600);
      assert.ok(run.requests.some(({ end }) => end === 'queue-timeout'));
    };
    check(site, verify, [1]);
  });

  it('and rejects the oldest request when the queue is full', () => {
    const site = { server, clients: [clients(rising(400), 4_000)], seconds: 20 };
    const { requests } = runSite(site, 1, 1);
    const full = requests.filter(({ end }) => end === 'queue-full');
    assert.ok(full.length > 0);
    assert.ok(full.every(({ atMs, endedAtMs = 0 }) => endedAtMs - atMs > 2_000));
  });

  it('and loses its limit when the overload ends', () => {
    const site = { server, clients: [clients(between(10, 50, 40, 7), 5_000)], seconds: 80 };
    check(site, ({ changes, requests }) => {
      assert.equal(changes.at(-1)?.change, 'calm');
      const later = requests.filter(({ atMs }) => atMs >= 70_000);
      assert.ok(later.every(({ atMs, sentAtMs, end }) => sentAtMs === atMs && end === 'served'));
    });
  });
});
