import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { kindOf } from '../../src/proxy/overload/queue-growth.ts';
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

/** Returns 100 clients that start within a tenth of a second. */
const batch = (second: number, patienceMs: number): Clients =>
  clients(between(second, second + 0.1, 1_000, 0), patienceMs);

/** Returns clients that arrive until a second at which a user interrupts all of them. */
function interrupted(perSecond: number, second: number): Clients {
  let arrivalMs = 0;
  const arriving = (atMs: number): number => between(0, second, perSecond, 0)((arrivalMs = atMs));
  return clients(arriving, () => second * 1_000 - arrivalMs);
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

describe('an HTTP server gets no limit unless its queue grows until clients leave', () => {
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
    'long polls that their clients abandon, beside a rare page': {
      server: () => (_, __, path) => (path === '/poll' ? Infinity : 20),
      clients: [clients(40, 5_000, { path: '/poll' }), clients(0.2, 5_000)],
    },
    'a surge of slow requests, of whose clients a fifth leave': {
      server: () => between(0, 20, 20, 15_000),
      clients: [clients(between(0, 20, 1, 20), 60_000), clients(between(0, 20, 0, 5), 3_000)],
    },
    'a batch of jobs whose client does not wait for them': {
      server: () => between(0, 20, 20, 5_000),
      clients: [
        clients(between(0, 20, 1, 0), 5_000),
        clients(between(0, 20, 0, 20), 2_000, { path: '/job' }),
      ],
    },
    'a surge of long polls that their clients abandon, beside a rare page': {
      server: () => (_, __, path) => (path === '/poll' ? Infinity : 20),
      clients: [
        clients(between(0, 20, 1, 0.2), 5_000),
        clients(between(0, 20, 0, 20), 5_000, { path: '/poll' }),
      ],
    },
    'type-ahead requests': {
      server: () => between(0, 5, 20, 450),
      clients: [clients(40, 400)],
    },
    'users who navigate away from slow pages': {
      server: () => (_, random) => 2_000 + 1_000 * random(),
      clients: [clients(30, 1_500), clients(10, 30_000)],
    },
    'long polls that fall silent': {
      server: (): Server => (atMs, _, path) => (path === '/poll' && atMs > 3_000 ? Infinity : 20),
      clients: [clients(40, 2_000, { path: '/poll' }), clients(between(3, 15, 0, 9), 1_000)],
    },
    'a batch of completions that is interrupted and repeated': {
      server: () => between(0, 5, 300, 10_000),
      clients: [clients(between(0, 4, 2, 0), 60_000), batch(5, 5_000), batch(13, 60_000)],
    },
    'an interrupted batch whose completions are sorted by length': {
      server: () => (atMs) => 300 + (atMs % 1_000) * 200,
      clients: [batch(5, 5_000), batch(13, 60_000)],
    },
    'a script that has built up a queue and is interrupted': {
      server: () => workers(4, () => 2_000),
      clients: [interrupted(5, 20)],
    },
    'a script whose timeout is too short for its completions': {
      server: () => between(0, 5, 300, 10_000),
      clients: [clients(between(0, 25, 10, 0), 5_000), batch(31, 60_000)],
    },
    'a dependency that is suddenly too slow for most clients': {
      server: () => between(0, 10, 50, 3_000),
      clients: [clients(45, 2_000), clients(5, 5_000)],
    },
    'a dependency that fails for a while': {
      server: () => between(10, 25, 6_000, 100),
      clients: [clients(20, 5_000)],
    },
    'a pause at a quarter of its capacity': {
      server: () => workers(400, stalling(10, 16, 1_000)),
      clients: [clients(100, 3_000)],
    },
    'a pause that a wave of requests follows': {
      server: () => workers(400, stalling(10, 16, 500)),
      clients: [clients(between(16, 21, 300, 5), 3_000)],
    },
    'two pauses': {
      server: () => workers(200, (atMs) => stalling(8, 13, 0)(atMs) + stalling(17, 22, 300)(atMs)),
      clients: [clients(60, 2_000)],
    },
  };
  for (const [name, site] of Object.entries(sites)) {
    it(name, () => check({ ...site, seconds: 40 }, (run) => assert.deepEqual(run.changes, [])));
  }
});

it('an HTTP server whose response times vary at random gets no limit for a pause', () => {
  const server = (): Server => (atMs, random) => stalling(10, 16, 300 + 1_400 * random())(atMs);
  for (let seed = 1; seed <= 40; seed++) {
    const { changes } = runSite({ server, clients: [clients(10, 3_000)], seconds: 20 }, 1, seed);
    assert.deepEqual(changes, [], `seed ${seed}`);
  }
});

describe('a healthy HTTP server is free of any limit within 5 s after its pause', () => {
  for (const [pause, serviceMs, patienceMs] of [
    [6, 20, 2_000],
    [6, 1_000, 3_000],
    [10, 200, 5_000],
    [30, 500, 10_000],
  ] as const) {
    it(`of ${pause} s, in which its load rises, if a response takes ${serviceMs} ms`, () => {
      const server = (): Server => workers(1_000, stalling(10, 10 + pause, serviceMs));
      const site = { server, clients: [clients(between(0, 10, 15, 60), patienceMs)], seconds: 60 };
      const free = 10 + pause + 5;
      check(site, (run, plain) => {
        assert.equal(run.changes.at(-1)?.change, 'calm');
        assertAtLeast(free * 1_000, run.changes.at(-1)!.atMs);
        assert.equal(rejected(run), 0);
        assert.equal(served(run, free), served(plain, free));
      });
    });
  }
});

it('the kind of a request depends on its method and path, but not on IDs or the query', () => {
  const kind = (target: string, method = 'GET') => kindOf({ method, target });
  assert.equal(kind('/p/k3x9zq/edit?a=/b'), kind('/p/17/edit'));
  assert.notEqual(kind('/jobs/17'), kind('/jobs'));
  assert.equal(new Set([kind('/'), kind('/feed'), kind('/add'), kind('/add', 'PUT')]).size, 4);
});

describe('a limit that rests on a stall alone', () => {
  it('ends an overload that overflows the queue', () => {
    const server = (): Server => workers(40, stalling(10, 16, 200));
    const site = { server, clients: [clients(between(0, 10, 100, 400), 5_000)], seconds: 70 };
    assertAtLeast(served(runSite(site, 1, 1), 50, 60), 1_500);
  });

  it('ends an overload whose clients wait for only a second', () => {
    const server = (): Server => workers(4, stalling(10, 16, 200));
    const site = { server, clients: [clients(between(0, 10, 10, 40), 1_000)], seconds: 70 };
    assertAtLeast(served(runSite(site, 1, 1), 40, 70), 0.7 * 600);
  });

  it('rejects no client that would have waited for the end of the pause', () => {
    const both = [clients(between(0, 20, 5, 20), 2_000), clients(5, 60_000)];
    const site = { server: () => stalling(20, 60, 100), clients: both, seconds: 90 };
    check(site, (run) => assert.deepEqual([run.changes[0]?.change, rejected(run)], ['began', 0]));
  });
});

describe('an HTTP overload that begins with a stall ends', () => {
  for (const [stall, before, after, within] of [
    [6, 10, 40, 25],
    [4, 10, 40, 25],
    [20, 10, 40, 45],
    [6, 15, 40, 40],
    [6, 10, 100, 50],
  ] as const) {
    it(`within ${within} s, if it stalls for ${stall} s and ${before} requests a second become ${after}`, () => {
      const from = 10 + within;
      const site = {
        server: () => workers(4, stalling(10, 10 + stall, 200)),
        clients: [clients(between(0, 10, before, after), 5_000)],
        seconds: from + 40,
      };
      check(site, (run, plain) => {
        assert.equal(served(plain, from), 0);
        assertAtLeast(served(run, from, from + 30), 0.85 * 600);
      });
    });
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

  /** A dependency that slows gradually looks like a queue until the limit has tested it. */
  const slowing = (toMs: number) => (atMs: number) =>
    Math.min(toMs, 100 + (Math.max(0, atMs - 5_000) * toMs) / 10_000);

  for (const [patienceMs, share] of [
    [60_000, 1],
    [5_000, 0.9],
  ] as const) {
    it(`is lifted if it does not shorten the delay, and serves clients that wait ${patienceMs} ms`, () => {
      const all = [clients(35, 2_000), clients(15, patienceMs)];
      check({ server: () => slowing(3_000), clients: all, seconds: 60 }, (run, plain) => {
        assert.equal(run.changes.at(-1)?.change, 'useless');
        assert.equal(rejected(run), 0);
        assertAtLeast(served(run), share * served(plain));
      });
    });
  }

  it('opens when a dependency recovers', () => {
    const server = (): Server => (atMs) => (atMs < 25_000 ? slowing(6_000)(atMs) : 100);
    check({ server, clients: [clients(20, 5_000)], seconds: 45 }, (run, plain) => {
      assert.notDeepEqual(run.changes, []);
      assertAtLeast(served(run), 0.95 * served(plain));
    });
  });

  for (const delayMs of [1_300, 3_000, 4_000]) {
    it(`opens if a dependency takes ${delayMs} ms after an overload`, () => {
      const server = (): Server => {
        const queue = workers(4, () => 200);
        return (atMs, random, path) => (atMs < 40_000 ? queue(atMs, random, path) : delayMs);
      };
      const site = { server, clients: [clients(between(0, 10, 7, 40), 5_000)], seconds: 120 };
      check(site, (run, plain) => assertAtLeast(served(run, 90), 0.99 * served(plain, 90)));
    });
  }

  it('is lifted if the server stays silent', () => {
    const server = (): Server => (atMs) => (atMs < 15_000 ? slowing(3_000)(atMs) : Infinity);
    check({ server, clients: [clients(30, 2_000)], seconds: 100 }, ({ changes }) =>
      assert.equal(changes.at(-1)?.change, 'useless'),
    );
  });
});

describe('an overloaded HTTP server keeps its goodput', () => {
  const server = (): Server => workers(4, exponential(200));
  const rising = (perSecond: number): Clients['perSecond'] => between(0, 10, 7, perSecond);
  const sites: Record<string, Omit<Site, 'seconds'> & { readonly perSecond?: number }> = {
    'at 1.2 times its capacity': { server, clients: [clients(24, 3_000)] },
    'at twice its capacity': { server, clients: [clients(rising(40), 5_000)] },
    'at ten times its capacity': { server, clients: [clients(rising(200), 4_000)] },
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

  it('and gives a share to the clients that have waited for longest', () => {
    const patient = clients(3, 60_000, { path: '/patient' });
    check({ server, clients: [clients(rising(40), 3_000), patient], seconds: 100 }, (run) => {
      const counted = run.requests.filter(({ atMs }) => atMs >= 40_000 && atMs < 90_000);
      const ends = counted.filter(({ path }) => path === '/patient').map(({ end }) => end);
      assert.deepEqual(new Set(ends), new Set(['served']));
      assertAtLeast(served(run, 60, 90), 0.75 * 600);
    });
  });

  it('if some clients give up much sooner than others', () => {
    const mixed = clients(rising(40), (random) => 1_000 + 7_000 * random());
    check({ server, clients: [mixed], seconds: 100 }, (run) =>
      assertAtLeast(served(run, 60, 90), 0.75 * 600),
    );
  });

  it('in most runs, although three peers compete for it and the clients are impatient', () => {
    const site = { server, clients: [clients(rising(40), 1_500)], seconds: 100 };
    // Each peer sees only about 20 responses while the queue grows, so some runs miss it, as the manual states.
    const runs = Array.from({ length: 14 }, (_, at) => runSite(site, 3, at + 1));
    assertAtLeast(runs.filter((run) => served(run, 30, 100) >= 0.7 * 70 * 20).length, 11);
  });

  it('if it needs minutes for the requests that were abandoned before the limit began', () => {
    const site = {
      server: () => workers(4, exponential(400)),
      clients: [clients(between(0, 10, 7, 50), 15_000)],
      seconds: 200,
    };
    check(site, (run) => assertAtLeast(served(run, 160, 190), 0.85 * 300));
  });

  it('behind 50 peers', () => {
    const site = {
      server: () => workers(100, exponential(500)),
      clients: [clients(between(0, 10, 100, 500), 3_000)],
      seconds: 45,
    };
    check(site, (run) => assertAtLeast(served(run, 30, 40), 0.85 * 2_000), [50]);
  });

  it('if requests time out at the peer, and rejects those that wait too long', () => {
    const site = { server, clients: [clients(rising(40), 90_000)], seconds: 340 };
    const verify = (run: Run): void => {
      const isCounted = ({ end, endedAtMs = 0 }): boolean =>
        end === 'served' && endedAtMs >= 280_000 && endedAtMs < 310_000;
      assertAtLeast(run.requests.filter(isCounted).length, 0.9 * 600);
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
