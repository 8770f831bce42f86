import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applicationCookies } from '../../../src/proxy/http-proxy/limits.ts';
import type { HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  epochSeconds,
  httpClient,
  httpRequest,
  httpResponse,
  type JourneyRig,
  journeyOf,
  roomRules,
  stampKeys,
  stampLine,
  stampsOf,
  viewWithRoutes,
} from '../../support/http-journeys.ts';
import type { HttpRoute } from '../../../src/proxy/http-proxy/route.ts';

const three = viewWithRoutes({ p1: ['ready', 'r1'], p2: ['ready', 'r2'], p3: ['ready', 'r3'] });
const day = 86_400;
const secret = '0123456789abcdef';

/** A browser that keeps its cookies by name and Domain, as Chromium does, and tells their attributes. */
class Jar {
  readonly #rig: JourneyRig;
  readonly #remote: HttpRemote;
  readonly #cookies = new Map<string, string>();

  constructor(rig: JourneyRig, remote: Partial<HttpRemote> = {}) {
    this.#rig = rig;
    this.#remote = { ...httpClient, ...remote };
  }

  /** Asks, and takes what an instance answers. @returns who was asked first */
  visit(target: string, cookies: readonly string[] = [], answering?: string): HttpRoute {
    const pairs = [...this.#cookies].map(
      ([id, text]) => `${id.split('@')[0]}=${text.split(';')[0]}`,
    );
    const line = pairs.length === 0 ? '' : `Cookie: ${pairs.join('; ')}\r\n`;
    const decision = this.#rig.pipeline.decide(httpRequest(target, line), this.#remote);
    assert.ok(decision.kind === 'route');
    const head = httpResponse(...cookies);
    const instance = answering ?? decision.candidates[0]!;
    const stamps = this.#rig.pipeline.responseCookies(decision, instance, head);
    for (const text of [...cookies, ...stamps.all('set-cookie')]) this.#take(text);
    return decision;
  }

  #take(text: string): void {
    const [name, ...rest] = text.split('=');
    const domain = /; Domain=([^;]+)/.exec(text)?.[1] ?? '';
    const isEnded = text.includes('; Max-Age=0');
    if (isEnded) this.#cookies.delete(`${name}@${domain}`);
    else this.#cookies.set(`${name}@${domain}`, rest.join('='));
  }

  /** What stands behind the value, for each cookie of this name. */
  attributes(name: string): string[] {
    return [...this.#cookies]
      .filter(([id]) => id.startsWith(`${name}@`))
      .map(([, text]) => text.slice(text.indexOf(';') + 2));
  }
}

const attributesAfter = (cookies: readonly string[], remote: Partial<HttpRemote> = {}): string => {
  const jar = new Jar(journeyOf({ view: three }), remote);
  jar.visit('/', cookies);
  const [beroute, ...others] = jar.attributes('BEROUTE');
  assert.deepEqual(others, []);
  assert.deepEqual(jar.attributes('BEKEY'), [beroute]);
  return beroute!;
};

describe('a session without a known name', () => {
  const cookies = [
    'sessionId=abc.def; Path=/; HttpOnly; Secure',
    '__Host-shop=1; Path=/; Secure',
    'SHOP=x',
    'any name=x',
  ];
  for (const cookie of cookies) {
    it(`is stamped: ${cookie}`, () => {
      const { pipeline } = journeyOf({ view: three });
      const jar = new Jar({ ...journeyOf({ view: three }), pipeline });
      const first = jar.visit('/', [cookie]).candidates[0];
      for (let at = 0; at < 4; at++) assert.equal(jar.visit('/').candidates[0], first);
    });
  }

  it('is none where a cookie is taken away, or is a stamp of a cluster behind', () => {
    for (const cookie of [
      'sid=',
      'sid=x; Max-Age=0',
      'sid=x; Max-Age=-1; Expires=Fri, 01 Jan 2100 00:00:00 GMT',
      'sid=x; Expires=Thu, 01 Jan 1970 00:00:00 GMT',
      'BEROUTE=x',
      'nonsense',
    ]) {
      const { pipeline } = journeyOf({ view: three });
      const decision = pipeline.decide(httpRequest('/'), httpClient);
      assert.ok(decision.kind === 'route');
      assert.deepEqual(stampsOf(pipeline, decision, 'p1', httpResponse(cookie)), [], cookie);
    }
  });
});

describe('stamps of a key that no longer signs', () => {
  const rotated = [{ id: 'b', secret: Buffer.alloc(32, 2) }, ...stampKeys];
  const renewed = (target: string, keys = rotated): readonly string[] => {
    const { pipeline } = journeyOf({ view: three, stampKeys: keys });
    const request = httpRequest(target, stampLine(digestOf('session'), 'p2'));
    const decision = pipeline.decide(request, httpClient);
    assert.ok(decision.kind === 'route');
    return pipeline.responseCookies(decision, 'p2', httpResponse()).all('set-cookie');
  };

  it('are renewed with their values', () => {
    const [bekey = '', beroute = ''] = renewed('/');
    assert.match(bekey, new RegExp(`^BEKEY=${digestOf('session')}\\..*\\.b\\.`, 'u'));
    assert.match(beroute, /^BEROUTE=p2\.b\./u);
    assert.deepEqual(renewed('/', rotated.toReversed()), []);
  });

  it('stay out of a response that a shared cache may store', () => {
    assert.deepEqual(renewed('/logo.png'), []);
  });
});

describe('the attributes of the stamps', () => {
  const clock = new Date((epochSeconds + 60) * 1_000).toUTCString();
  const rows: readonly (readonly [cookies: readonly string[], attributes: string])[] = [
    [['s=1'], 'Path=/; HttpOnly'],
    [['s=1; Path=/a; SameSite=Strict'], 'Path=/; HttpOnly; SameSite=Lax'],
    [['s=1; SameSite=None; Secure'], 'Path=/; HttpOnly; SameSite=None; Secure'],
    [
      ['s=1; SameSite=None; Secure; Partitioned'],
      'Path=/; HttpOnly; SameSite=None; Secure; Partitioned',
    ],
    [['s=1; Max-Age=60'], 'Path=/; Max-Age=60; HttpOnly'],
    [[`s=1; Expires=${clock}`], 'Path=/; Max-Age=60; HttpOnly'],
    [['s=1; Domain=example'], 'Path=/; Domain=example; HttpOnly'],
    [['s=1; Domain=shop.example'], 'Path=/; Domain=shop.example; HttpOnly'],
    // A browser refuses what is not above the host; so it would ours.
    [['s=1; Domain=other.example'], 'Path=/; HttpOnly'],
    [['s=1; Domain=op.example'], 'Path=/; HttpOnly'],
    // What speaks for no session says nothing beside one.
    [['theme=dark; Max-Age=9; Domain=example', `s=${secret}`], 'Path=/; HttpOnly'],
    // Of several that may be the session, they reach as far as each.
    [
      [`s=${secret}; SameSite=Strict; Max-Age=5184000`, `t=${secret}; SameSite=Lax`],
      'Path=/; Max-Age=5184000; HttpOnly; SameSite=Lax',
    ],
    [
      [`s=${secret}`, `t=${secret}; Max-Age=60`],
      `Path=/; Max-Age=${applicationCookies.browserOpenSeconds}; HttpOnly`,
    ],
    // In clear text the browser keeps the second one alone.
    [[`s=${secret}; Secure; SameSite=None`, `t=${secret}`], 'Path=/; HttpOnly'],
  ];
  for (const [cookies, attributes] of rows) {
    it(`${cookies.join(' and ')}: ${attributes}`, () => {
      assert.equal(attributesAfter(cookies), attributes);
    });
  }

  it('over HTTPS are Secure if all are that may be the session', () => {
    const one = `s=${secret}; Secure; SameSite=None`;
    const [isTls, other] = [true, `t=${secret}`];
    assert.equal(
      attributesAfter([one, other], { isTls }),
      'Path=/; HttpOnly; SameSite=None; Secure',
    );
    assert.equal(attributesAfter([other], { isTls }), 'Path=/; HttpOnly');
  });

  it('are as configured', () => {
    const stampCookies = {
      path: '/app',
      domain: 'example',
      maxAgeSeconds: 9,
      secure: true,
      sameSite: 'Lax',
    } as const;
    const jar = new Jar(journeyOf({ view: three, routing: { stampCookies } }));
    const expected = 'Path=/app; Domain=example; Max-Age=9; HttpOnly; SameSite=Lax; Secure';
    jar.visit('/', ['s=1; Domain=shop.example; Max-Age=60; SameSite=None; Secure']);
    assert.deepEqual(jar.attributes('BEROUTE'), [expected]);
  });

  it('have no Domain under a name that promises so', () => {
    const names = { bekeyCookie: 'BEKEY', berouteCookie: '__Host-BEROUTE' };
    const stampCookies = { path: '/', secure: true };
    const jar = new Jar(journeyOf({ view: three, routing: { ...names, stampCookies } }));
    jar.visit('/', ['s=1; Domain=example']);
    assert.deepEqual(jar.attributes('__Host-BEROUTE'), ['Path=/; HttpOnly; Secure']);
  });
});

describe('stamps that the client holds', () => {
  it('last as long as a session that is renewed with each response', () => {
    let now = epochSeconds;
    const jar = new Jar(journeyOf({ view: three, epochSeconds: () => now }));
    for (let at = 0; at < 3; at++, now += 30) {
      jar.visit('/', [`s=${secret}; Max-Age=60`]);
      assert.deepEqual(jar.attributes('BEROUTE'), ['Path=/; Max-Age=60; HttpOnly']);
    }
  });

  it('lose nothing to a cookie that reaches less far', () => {
    const jar = new Jar(journeyOf({ view: three }), { isTls: true });
    jar.visit('/', [`s=${secret}; Max-Age=${90 * day}; Domain=example; SameSite=None; Secure`]);
    const before = jar.attributes('BEROUTE');
    jar.visit('/', [`flash=${secret}; Max-Age=10; SameSite=Strict; Secure`]);
    jar.visit('/', [`flash=${secret}; Secure`]);
    assert.deepEqual(jar.attributes('BEROUTE'), before);
  });

  it('reach further when the session comes after another cookie, and leave none behind', () => {
    const jar = new Jar(journeyOf({ view: three }), { isTls: true });
    const first = jar.visit('/', ['variant=b']).candidates[0];
    assert.deepEqual(jar.attributes('BEROUTE'), ['Path=/; HttpOnly']);
    jar.visit('/', [`s=${secret}; Domain=example; SameSite=None; Secure`]);
    assert.deepEqual(jar.attributes('BEROUTE'), [
      'Path=/; Domain=example; HttpOnly; SameSite=None; Secure',
    ]);
    assert.equal(jar.attributes('BEKEY').length, 1);
    assert.equal(jar.visit('/').candidates[0], first);
  });

  it('keep their attributes when their instance dies', () => {
    const rig = journeyOf({ view: three });
    const jar = new Jar(rig);
    const dead = jar.visit('/', [`s=${secret}; Domain=example; Max-Age=60`]).candidates[0]!;
    const left = ['p1', 'p2', 'p3'].filter((name) => name !== dead);
    rig.setView(viewWithRoutes(Object.fromEntries(left.map((name) => [name, ['ready', '']]))));
    const failoverTarget = jar.visit('/').candidates[0];
    assert.deepEqual(jar.attributes('BEROUTE'), ['Path=/; Domain=example; Max-Age=60; HttpOnly']);
    rig.setView(three);
    assert.equal(jar.visit('/').candidates[0], failoverTarget);
  });
});

describe('a request with the key of something else than the session', () => {
  const converged = { contextRoots: [{ path: '/', kind: 'converged' }] } as const;
  const ownerOf = (key: string): string => three.ring.owner(digestOf(key))!;
  const rooms = Array.from({ length: 20 }, (_, at) => `room-${at}`);
  const [own, other] = [rooms[0]!, rooms.find((room) => ownerOf(room) !== ownerOf(rooms[0]!))!];
  const settings = {
    'the rules': { view: three, rules: roomRules, routing: converged },
    affinityKeys: { view: three, routing: { affinityKeys: ['room'] } },
  };
  for (const [by, setting] of Object.entries(settings)) {
    it(`by ${by} goes where the key belongs, and the session stays where it is`, () => {
      const jar = new Jar(journeyOf(setting));
      const at = ownerOf(own);
      assert.equal(jar.visit(`/?room=${own}`, [`s=${secret}`]).candidates[0], at);
      for (const room of rooms) {
        assert.equal(jar.visit(`/?room=${room}`, ['variant=b']).candidates[0], ownerOf(room));
        assert.equal(jar.visit('/').candidates[0], at);
      }
      assert.equal(jar.visit(`/?room=${own}`).candidates[0], at);
    });

    it(`by ${by} takes the session along where it gets another one`, () => {
      const jar = new Jar(journeyOf(setting));
      jar.visit(`/?room=${own}`, [`s=${secret}`]);
      jar.visit(`/?room=${other}`, [`s=${secret}2`]);
      assert.equal(jar.visit('/').candidates[0], ownerOf(other));
    });
  }

  it('stays with the session where the context root prefers the cookie', () => {
    const contextRoots = [
      { path: '/', kind: 'converged' },
      { path: '/shop', kind: 'web', prefer: 'cookie' },
    ] as const;
    const routing = { contextRoots, affinityKeys: ['room'] };
    const jar = new Jar(journeyOf({ view: three, routing }));
    jar.visit(`/?room=${own}`, [`s=${secret}`]);
    assert.equal(jar.visit(`/shop?room=${other}`).candidates[0], ownerOf(own));
    assert.equal(jar.visit(`/?room=${other}`).candidates[0], ownerOf(other));
  });
});

describe('a session id that the application issues for another instance', () => {
  it('leads there, whoever answered', () => {
    for (const answering of ['p1', 'p2', 'p3']) {
      const jar = new Jar(journeyOf({ view: three }));
      jar.visit('/', ['JSESSIONID=s1.r2; Path=/'], answering);
      for (let at = 0; at < 3; at++) assert.equal(jar.visit('/').candidates[0], 'p2');
    }
  });

  it('goes before the stamps of an earlier one', () => {
    const { pipeline, counters } = journeyOf({ view: three });
    const line = `${stampLine(digestOf('k'), 'p1').trimEnd()}; JSESSIONID=s1.r3\r\n`;
    const decision = pipeline.decide(httpRequest('/', line), httpClient);
    assert.ok(decision.kind === 'route');
    assert.equal(decision.candidates[0], 'p3');
    assert.equal(counters.get('http_routed', 'jvm-route'), 1);
    assert.deepEqual(stampsOf(pipeline, decision, 'p3'), [`BEKEY=${digestOf('k')}`, 'BEROUTE=p3']);
  });

  it('ends the redirection of a request that has a key', () => {
    const converged = { contextRoots: [{ path: '/', kind: 'converged' }] } as const;
    for (const from of ['p1', 'p2', 'p3']) {
      const jar = new Jar(journeyOf({ view: three, rules: roomRules, routing: converged }));
      jar.visit('/', [`s=${secret}`], from);
      for (const room of ['1', '2', '3', '4', '5']) {
        // Whoever owns the room sends its visitors to p2.
        jar.visit(`/?room=${room}`, ['JSESSIONID=s1.r2']);
        assert.equal(jar.visit(`/?room=${room}`).candidates[0], 'p2');
      }
    }
  });
});
