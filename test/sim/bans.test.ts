import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { hashedShardOf } from '../../src/cluster/tables/index.ts';
import { bans as banFeature } from '../../src/host/features/bans/index.ts';
import { explain } from '../../src/observability/diagnostics/explain/explain.ts';
import { banLimits } from '../../src/host/features/bans/limits.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { logIn, PasswordCheck, type Login } from './site/passwords.ts';
import { clientTransports, publicAddressOf, type ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import { StrictAgent } from './site/strict-agent.ts';

const ban = { failures: 10, withinMs: 600_000, forMs: 3_600_000 };
const [office, stranger] = ['203.0.113.10', '203.0.113.66'];

interface Phone {
  readonly agent: StrictAgent;
  readonly transport: ClientTransport;
  readonly userAgent: string;
}

/** A site whose servers ask for passwords. By default, each packet goes to a random peer. */
class GuardedSite {
  readonly site: Site;
  readonly check = new PasswordCheck();
  #port = 6_000;

  constructor(options: Partial<SiteOptions> = {}, protection: object = { ban }) {
    this.site = new Site({
      ...{ seed: Number(process.env['SAILRING_SEED'] ?? 1), peers: 4, remoteServers: 0 },
      ...{ serverTransport: 'UDP', publicSpread: 'random', serverSpread: 'fixed' },
      config: { sip: { protection } },
      ...options,
    });
    for (const server of this.site.servers.values()) this.check.guard(server);
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  phone(host: string, transport: ClientTransport = 'UDP', userAgent = `phone${this.#port}`): Phone {
    const { wire, cluster } = this.site;
    const port = this.#port++;
    const names = { name: `phone${port}`, address: `${host}:${port}` };
    const proxy = publicAddressOf(transport);
    const agent = new StrictAgent({ ...names, transport, proxy, wire, clock: cluster.clock });
    return { agent, transport, userAgent };
  }

  send(
    { agent, transport, userAgent }: Phone,
    login: Login,
    done?: (status: number) => void,
  ): void {
    const headers = [`User-Agent: ${userAgent}`, ...(login.headers ?? [])];
    logIn(agent, transport, { ...login, headers }, done);
  }

  /** Returns the final status, or 0 if there is none within 3 s. */
  status(phone: Phone, login: Login): number {
    let status = 0;
    this.send(phone, login, (final) => (status = final));
    this.site.cluster.clock.runUntil(() => status !== 0, 3_000);
    return status;
  }

  repeat(phone: Phone, count: number, everyMs: number, of: (at: number) => Login): void {
    for (let at = 0; at < count; at++) {
      this.send(phone, of(at));
      this.run(everyMs);
    }
  }

  /** Returns the phones of an office, which have registered as `u0`, `u1` and so on. */
  office(count: number): Phone[] {
    const phones = Array.from({ length: count }, () => this.phone(office));
    this.assertWorking(phones);
    return phones;
  }

  assertWorking(phones: readonly Phone[], login: Partial<Login> = {}): void {
    const statuses = phones.map((phone, at) => this.status(phone, { user: `u${at}`, ...login }));
    assert.deepEqual(new Set(statuses), new Set([200]));
  }

  /** Asserts that every running process has exactly these entries. */
  assertBans(expected: readonly string[]): void {
    for (const { name, core, defects } of this.site.cluster.running) {
      const texts = core.features
        .of(banFeature)
        .list.all()
        .map((it) => `${it.kind} ${it.address} ${it.account ?? '*'}`);
      assert.deepEqual([name, texts.toSorted(), defects], [name, expected.toSorted(), []]);
    }
  }

  list(peer = 'p1') {
    return this.site.cluster.peer(peer).core.features.of(banFeature).list;
  }

  count(name: string, reason: string): number {
    return this.site.cluster.running.reduce((sum, it) => sum + it.counters.get(name, reason), 0);
  }
}

const guess = (at: number): Login => ({ user: 'bruno', password: `guess${at}` });
const spray = (at: number): Login => ({ user: `x${at}`, password: 'guess' });

describe('a guesser', () => {
  const layouts: Record<string, Partial<SiteOptions>> = {
    'a per-packet sprayer': {},
    'floating addresses and worker processes': { publicSpread: 'floating', workers: 2 },
    'remote servers over TCP': { remoteServers: 2, serverTransport: 'TCP', peers: 6 },
    'a single peer': { peers: 1 },
  };
  for (const [layout, options] of Object.entries(layouts)) {
    test(`is stopped with ${layout}, on every transport and with every method`, () => {
      const rig = new GuardedSite(options);
      const expected: string[] = [];
      for (const transport of clientTransports) {
        for (const [method, challengeStatus, wrongStatus] of [
          ['REGISTER', 401, 401],
          ['INVITE', 407, 407],
          ['SUBSCRIBE', 401, 403],
        ] as const) {
          const address = `203.0.113.${100 + expected.length}`;
          Object.assign(rig.check, { wrongCount: 0, challengeStatus, wrongStatus });
          rig.repeat(rig.phone(address, transport), 40, 200, (at) => ({ ...guess(at), method }));
          const { wrongCount } = rig.check;
          assert.ok(wrongCount >= 10 && wrongCount <= 12, `${transport} ${method}: ${wrongCount}`);
          expected.push(`automatic ${address} bruno`);
        }
      }
      rig.assertBans(expected);
    });
  }

  test('that sprays user names is banned as a whole, until the ban expires', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' }, { ban: { ...ban, forMs: 60_000 } });
    rig.repeat(rig.phone(stranger), 30, 200, spray);
    assert.equal(rig.check.wrongCount, 10);
    rig.assertBans([`automatic ${stranger} *`]);
    assert.equal(rig.status(rig.phone(stranger, 'TLS'), { user: 'anna' }), 0);
    assert.equal(rig.status(rig.phone(office), { user: 'anna' }), 200);
    rig.run(60_000);
    rig.assertBans([]);
    assert.equal(rig.status(rig.phone(stranger), { user: 'anna' }), 200);
  });

  test('that moves from one account to the next is banned as a whole', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const next = (at: number): Login => ({ ...guess(at), user: `x${Math.floor(at / 12)}` });
    rig.repeat(rig.phone(stranger), 120, 200, next);
    assert.equal(rig.check.wrongCount, 37);
  });

  test('that asks for one nonce and reuses it at all peers is banned', () => {
    const rig = new GuardedSite();
    const phone = rig.phone(stranger);
    rig.status(phone, { user: 'bruno', retries: false });
    rig.run(banLimits.nonceMs - 20_000);
    rig.repeat(phone, 60, 200, (at) => ({ ...guess(at), nonce: 'n1', retries: false }));
    assert.equal(rig.check.wrongCount, 10);
  });

  const nonces = (count: number) =>
    Array.from({ length: count }, (_, at) => `nonce="${at}"`).join(', ');
  for (const [name, decoys, checked] of [
    ['unknown parameters', 'a-nonce="1", b-nonce="2"', 10],
    ['further nonces', nonces(banLimits.noncesMax - 1), 10],
    ['too many nonces', nonces(banLimits.noncesMax), 0],
    ['a quote that some servers ignore', 'x="a, nonce="n1", y=b"', 0],
  ] as const) {
    test(`cannot hide its nonce behind ${name}`, () => {
      const rig = new GuardedSite();
      const phone = rig.phone(stranger);
      rig.status(phone, { user: 'bruno', retries: false });
      const headers = [`Authorization: Digest ${decoys}`];
      rig.repeat(phone, 60, 200, (at) => ({ ...guess(at), nonce: 'n1', retries: false, headers }));
      assert.equal(rig.check.wrongCount, checked);
      assert.equal(rig.status(phone, { user: 'bruno', nonce: 'n1', headers }), checked ? 0 : 400);
    });
  }

  test('at a source with logins gains no tries with invented further names', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const [phone] = rig.office(1);
    const also = (user: string) => [`Proxy-Authorization: Digest username="${user}"`];
    assert.equal(rig.status(phone!, { user: 'u0', headers: also('proxy') }), 200);
    rig.repeat(phone!, 40, 200, (at) => ({ ...guess(at), headers: also(`x${at}`) }));
    assert.equal(rig.check.wrongCount, 10);
    assert.equal(rig.status(phone!, { user: 'u0', headers: also('proxy') }), 200);
  });

  test('gains no tries inside a call, or with an emergency mark, and can still hang up', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const phone = rig.phone(stranger);
    const as = (user: string, password: string) => [
      `User-Agent: ${phone.userAgent}`,
      `Authorization: Digest username="${user}", nonce="n1", response="${password}"`,
    ];
    const call = phone.agent.call('sip:600@example.com', undefined, {
      headers: as('anna', 'right'),
    });
    rig.run(2_000);
    const [dialog] = call.dialogs.values();
    const statuses: number[] = [];
    const guessInCall = (): void => {
      dialog!.send('MESSAGE', as('bruno', 'guess'), (status) => statuses.push(status));
      rig.run(1_000);
    };
    guessInCall();
    const headers = ['Priority: emergency'];
    rig.repeat(phone, 30, 200, (at) => ({ ...guess(at), method: 'INVITE', headers }));
    guessInCall();
    const byes: string[] = [];
    for (const server of rig.site.servers.values())
      server.intercepts = (message) => {
        if (message.method === 'BYE') byes.push(message.first('authorization'));
        return false;
      };
    dialog!.send('BYE', as('bruno', 'guess'), (status) => statuses.push(status));
    rig.run(1_000);
    assert.deepEqual([rig.check.wrongCount, statuses, byes], [10, [200, 200], ['']]);
  });

  test('on a connection is banned without a nonce of its own', () => {
    const rig = new GuardedSite();
    const direct = (at: number): Login => ({ ...spray(at), nonce: 'n1', retries: false });
    rig.repeat(rig.phone(stranger, 'TCP'), 60, 200, direct);
    rig.assertBans([`automatic ${stranger} *`]);
    assert.ok(rig.check.wrongCount <= 11 + banLimits.waitMs / 200, String(rig.check.wrongCount));
  });

  test('gains no tries at another account with a valid one, or with OPTIONS', () => {
    for (const [accepted, wrong, banned] of [
      [{ user: 'own' }, guess, 'bruno'],
      [{ user: 'bruno', method: 'OPTIONS', nonce: 'n1' }, spray, '*'],
      // A server may accept a call without checking its credentials.
      [{ user: 'bruno', method: 'INVITE' }, guess, 'bruno'],
    ] as const) {
      const rig = new GuardedSite({ publicSpread: 'floating' });
      const phone = rig.phone(stranger);
      assert.equal(rig.status(phone, accepted), 200);
      rig.repeat(phone, 80, 200, (at) => (at % 2 === 0 ? accepted : wrong(at)));
      assert.equal(rig.check.wrongCount, 10);
      rig.assertBans([`automatic ${stranger} ${banned}`]);
    }
  });

  test('is only reported with ban: false, and banned once a reload changes that', () => {
    const off = { sip: { protection: { ban: false } } };
    let config: ConfigKeys = off;
    const rig = new GuardedSite({ config: () => config });
    const phone = rig.phone(stranger);
    rig.repeat(phone, 40, 200, guess);
    assert.equal(rig.check.wrongCount, 40);
    rig.assertBans([`reported ${stranger} bruno`]);
    const reload = (next: ConfigKeys): void => {
      config = next;
      for (const { name } of rig.site.cluster.running) rig.site.cluster.reload(name);
    };
    reload({ sip: { protection: { ban: {} } } });
    rig.repeat(phone, 12, 200, guess);
    rig.assertBans([`automatic ${stranger} bruno`]);
    assert.equal(rig.status(phone, { user: 'bruno' }), 0);
    reload(off);
    assert.equal(rig.status(phone, { user: 'bruno' }), 200);
    reload({});
    rig.repeat(rig.phone(office), 12, 200, spray);
    rig.assertBans([`automatic ${stranger} bruno`, `automatic ${office} *`]);
  });

  test('is not banned for failures that are further apart than withinMs', () => {
    const rig = new GuardedSite({}, { ban: { ...ban, withinMs: 10_000 } });
    rig.repeat(rig.phone(stranger), 30, 1_500, guess);
    rig.assertBans([]);
  });
});

describe('a default ban', () => {
  const siteOf = (options: Partial<SiteOptions> = {}): GuardedSite =>
    new GuardedSite({ publicSpread: 'floating', ...options }, {});
  const { pauseMsMax } = banLimits;

  test('slows a guesser down to one password in each pause', () => {
    const rig = siteOf();
    const phone = rig.phone(stranger, 'TCP');
    rig.repeat(phone, 60, 200, guess);
    assert.equal(rig.check.wrongCount, 11);
    rig.repeat(phone, 300, 1_000, guess);
    const passed = 1 + 300_000 / pauseMsMax;
    assert.equal(rig.check.wrongCount, 11 + passed - 1);
    assert.equal(rig.count('sip_bans', 'attempt-passed'), passed);
    rig.assertBans([`automatic ${stranger} bruno`]);
  });

  for (const transport of clientTransports) {
    test(`leaves a new carrier on ${transport} alone whose calls are forbidden`, () => {
      const rig = siteOf();
      const carrier = rig.phone(stranger, transport);
      const call = { user: 'carrier', method: 'INVITE' };
      for (let at = 0; at < 60; at++)
        assert.equal(rig.status(carrier, { ...call, callee: '900' }), 403);
      rig.assertBans([]);
      assert.equal(rig.status(carrier, call), 200);
    });

    test(`lets new phones on ${transport} pass clients that keep failing with their account`, () => {
      const rig = siteOf();
      rig.office(1);
      const [guesser, forgotten] = [rig.phone(office), rig.phone(office, 'TCP')];
      for (let round = 0; round < 25; round++) {
        rig.send(forgotten, { user: 'u0', password: 'old' });
        rig.repeat(guesser, 10, 200, (at) => ({ ...guess(at), user: 'u0' }));
      }
      for (let count = 0; count < 3; count++) rig.assertWorking([rig.phone(office, transport)]);
      assert.ok(rig.check.wrongCount <= 14, String(rig.check.wrongCount));
    });
  }

  test('gives a guesser that keeps changing its User-Agent no further tries, and lets the owner pass it', () => {
    const rig = siteOf();
    const guesser = rig.phone(office, 'TCP');
    for (let at = 0; at < 300; at++)
      rig.repeat({ ...guesser, userAgent: `tool${at}` }, 1, 200, () => guess(at));
    assert.equal(rig.check.wrongCount, 13);
    assert.equal(rig.status(rig.phone(office), { user: 'bruno' }), 200);
  });

  test('gives no further tries for requests that a server accepts without a password', () => {
    const rig = siteOf();
    const reply = rig.check.reply.bind(rig.check);
    rig.check.reply = (request) => (request.method === 'MESSAGE' ? {} : reply(request));
    const guesser = rig.phone(stranger, 'TCP');
    rig.repeat(guesser, 12, 200, guess);
    rig.run(2 * pauseMsMax);
    rig.check.wrongCount = 0;
    for (let at = 0; at < 20; at++) {
      const message = { ...guess(at), method: 'MESSAGE', nonce: rig.check.nonce };
      rig.repeat(rig.phone(stranger, 'TCP'), 1, 200, () => message);
      rig.repeat({ ...guesser, userAgent: `tool${at}` }, 1, 200, () => guess(at));
    }
    assert.equal(rig.check.wrongCount, 0);
  });

  test('slows a guesser down whose wrong passwords get 403', () => {
    for (const [method, checked] of [
      ['REGISTER', ban.failures],
      ['INVITE', ban.failures * banLimits.forbiddenPerFailure],
    ] as const) {
      const rig = siteOf();
      rig.check.wrongStatus = 403;
      rig.repeat(rig.phone(stranger, 'TCP'), checked + 25, 200, (at) => ({ ...guess(at), method }));
      assert.equal(rig.check.wrongCount, checked + 1);
    }
  });

  test('responds to each request that it holds back on a connection', () => {
    for (const transport of clientTransports.filter((it) => it !== 'UDP')) {
      const rig = siteOf();
      const phone = rig.phone(stranger, transport);
      rig.repeat(phone, 25, 200, guess);
      for (const method of ['REGISTER', 'INVITE'])
        assert.equal(rig.status(phone, { ...guess(0), method }), 503);
      assert.equal(rig.count('sip_drops', 'banned-account'), 0);
    }
  });

  test('loses no turn to explain', async () => {
    const rig = siteOf({ peers: 1 });
    const phone = rig.phone(stranger);
    rig.repeat(phone, 10, 200, guess);
    rig.run(5_000);
    const lines = [
      'REGISTER sip:example.com SIP/2.0',
      `Via: SIP/2.0/UDP ${stranger}:6000;branch=z9hG4bK1`,
      ...['From: <sip:bruno@example.com>;tag=1', 'To: <sip:bruno@example.com>', 'Call-ID: 1'],
      ...['CSeq: 1 REGISTER', 'Max-Forwards: 70', `User-Agent: ${phone.userAgent}`],
      'Authorization: Digest username="bruno", nonce="n1", response="right"',
    ];
    const known = rig.site.cluster.peer('p1').core.explainable()!;
    for (let count = 0; count < 2; count++) {
      const explained = await explain(`${lines.join('\r\n')}\r\n\r\n`, undefined, known);
      assert.partialDeepStrictEqual(explained, { outcome: { kind: 'instance' } });
    }
    assert.equal(rig.count('sip_bans', 'attempt-passed'), 0);
    assert.equal(rig.status(phone, { user: 'bruno' }), 200);
  });

  test('spares private addresses, unless the file has the group', () => {
    for (const [protection, kind, checked] of [
      [{}, 'reported', 30],
      [{ ban: {} }, 'automatic', 10],
    ] as const) {
      const rig = new GuardedSite({ publicSpread: 'floating' }, protection);
      rig.repeat(rig.phone('192.168.7.7'), 30, 200, guess);
      assert.equal(rig.check.wrongCount, checked);
      rig.assertBans([`${kind} 192.168.7.7 bruno`]);
    }
  });

  for (const transport of ['UDP', 'TCP'] as const)
    test(`lets a new office register over ${transport} soon after an outage of the registrar`, () => {
      const rig = siteOf();
      const phones = Array.from({ length: 6 }, () => rig.phone(office, transport));
      rig.check.outage = { status: 401, isAfterChallenge: true };
      for (let round = 0; round < 10; round++)
        for (const [at, phone] of phones.entries())
          rig.repeat(phone, 1, 5_000, () => ({ user: `u${at}` }));
      rig.assertBans([`automatic ${office} *`]);
      rig.check.outage = undefined;
      rig.run(pauseMsMax);
      rig.assertWorking(phones, { nonce: 'outdated' });
      rig.assertBans([]);
    });

  test('lets a phone register once its password is corrected, and never stops its neighbours', () => {
    const rig = siteOf();
    const phones = rig.office(20);
    const phone = rig.phone(office, 'TCP');
    rig.repeat(phone, 100, 1_000, () => ({ user: 'typo', password: 'wrong' }));
    rig.assertWorking(phones);
    rig.office(25);
    rig.run(pauseMsMax);
    for (let login = 0; login < 5; login++) assert.equal(rig.status(phone, { user: 'typo' }), 200);
  });

  test('lets an emergency call pass at once, but gives a guesser few further tries', () => {
    const rig = siteOf();
    const phone = rig.phone(office, 'TCP');
    const emergency = { method: 'INVITE', callee: '112' };
    for (const source of [phone, rig.phone(stranger, 'TCP')]) rig.repeat(source, 100, 200, guess);
    assert.equal(rig.status(phone, { user: 'bruno' }), 503);
    assert.equal(rig.status(phone, { user: 'bruno', ...emergency }), 200);
    rig.check.wrongCount = 0;
    rig.repeat(rig.phone(stranger, 'TCP'), 100, 200, (at) => ({ ...guess(at), ...emergency }));
    assert.equal(rig.check.wrongCount, 1);
  });

  test('drops no call without credentials, such as that of a carrier behind the same address', () => {
    const rig = siteOf();
    rig.repeat(rig.phone(stranger), 30, 200, spray);
    rig.assertBans([`automatic ${stranger} *`]);
    for (const server of rig.site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    const calls = [1, 2, 3].map(() => rig.phone(stranger).agent.call('sip:100@a.example'));
    rig.run(400);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([200]));
    rig.assertBans([]);
  });

  test('leaves the clients behind a sprayer that hides them alone, although one is a guesser', () => {
    const rig = siteOf();
    const phones = rig.office(3);
    const guesser = rig.phone(office);
    rig.repeat(guesser, 40, 100, spray);
    rig.repeat(guesser, 40, 100, (at) => ({ ...guess(at), user: 'u0' }));
    rig.assertBans([`automatic ${office} u0`]);
    rig.assertWorking(phones);
    assert.equal(rig.status(rig.phone(office), { user: 'new' }), 200);
  });
});

describe('an office', () => {
  test('keeps working beside a phone with a wrong password, also after all phones restart', () => {
    const rig = new GuardedSite();
    const wrong = (): Login => ({ user: 'typo', password: 'wrong' });
    rig.repeat(rig.phone(office), 30, 1_000, wrong);
    rig.assertWorking(rig.office(12), { method: 'INVITE' });
    rig.repeat(rig.phone(office), 30, 1_000, wrong);
    rig.office(20);
    rig.assertBans([`automatic ${office} typo`]);
    assert.ok(rig.check.wrongCount <= 12, String(rig.check.wrongCount));
  });

  test('gives an insider no further tries when the real phone registers', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const phones = rig.office(1);
    const insider = rig.phone(office);
    for (let round = 0; round < 10; round++) {
      rig.repeat(insider, 4, 200, (at) => ({ ...guess(at), user: 'u0' }));
      rig.assertWorking(phones, { nonce: 'old' });
    }
    assert.equal(rig.check.wrongCount, 10);
  });

  test('that has no logins yet is not banned as a whole for three phones with wrong passwords', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    rig.repeat(rig.phone(office), 24, 200, (at) => ({ user: `t${at % 3}`, password: 'old' }));
    rig.assertBans([]);
    rig.office(1);
  });

  test('gives an insider no further tries by INVITE after the real phone has called', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const phones = rig.office(1);
    rig.assertWorking(phones, { method: 'INVITE' });
    rig.repeat(rig.phone(office), 30, 200, (at) => ({
      ...guess(at),
      user: 'u0',
      method: 'INVITE',
    }));
    assert.equal(rig.check.wrongCount, ban.failures);
    rig.assertWorking(phones, { method: 'INVITE' });
  });

  test('keeps the calls of a PBX whose account a stale phone has got banned', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    const pbx = [rig.phone(office)];
    rig.assertWorking(pbx, { method: 'INVITE' });
    rig.repeat(rig.phone(office), 30, 200, () => ({ user: 'u0', password: 'old' }));
    rig.assertBans([`automatic ${office} u0`]);
    rig.assertWorking(pbx, { method: 'INVITE' });
  });

  test('is not banned as a whole for an insider that tries many accounts', () => {
    const rig = new GuardedSite();
    rig.office(1);
    rig.repeat(rig.phone(office), 60, 100, spray);
    rig.assertBans([]);
  });

  test('keeps a registered phone of a banned account on any transport and port, also for emergency calls', () => {
    const rig = new GuardedSite();
    const { userAgent } = rig.office(1)[0]!;
    const forgotten = rig.phone(office);
    rig.repeat(forgotten, 30, 200, () => ({ user: 'u0', password: 'old' }));
    assert.equal(rig.status(forgotten, { user: 'u0' }), 0);
    for (const transport of clientTransports.filter((it) => !it.startsWith('WS'))) {
      const phone = rig.phone(office, transport, userAgent);
      rig.assertWorking([phone], { method: 'INVITE', callee: '112' });
      rig.assertWorking([phone]);
    }
  });

  test('is not banned after a registrar has restarted, or for a PBX that never registers', () => {
    const rig = new GuardedSite();
    const phones = rig.office(15);
    const pbx = rig.phone('203.0.113.20');
    const call = { user: 'pbx', method: 'INVITE' };
    assert.equal(rig.status(pbx, call), 200);
    rig.check.nonce = 'n2';
    for (const [at, phone] of phones.entries()) rig.send(phone, { user: `u${at}`, nonce: 'n1' });
    rig.repeat(pbx, 30, 1, () => ({ ...call, nonce: 'n1' }));
    rig.repeat(pbx, 30, 200, () => ({ ...call, callee: '900' }));
    assert.equal(rig.count('sip_auth_failures', 'challenged'), 45);
    rig.assertBans([]);
  });

  test('is not banned for its subscriptions while the user database is briefly down', () => {
    const rig = new GuardedSite({ publicSpread: 'floating', remoteServers: 1 });
    const phones = rig.office(6);
    rig.check.outage = { status: 401, isAfterChallenge: true };
    for (const [at, phone] of phones.entries())
      rig.repeat(phone, 20, 10, (key) => ({
        user: `u${at}`,
        method: 'SUBSCRIBE',
        callee: `u${key}`,
      }));
    rig.run(5_000);
    rig.assertBans([]);
  });

  for (const marksStale of [false, true]) {
    test(`is not banned for outdated nonces ${marksStale ? 'with' : 'without'} stale=true`, () => {
      const rig = new GuardedSite({
        weather: { loss: 0.02, duplicates: 0, latencyMsMin: 1, latencyMsMax: 40 },
      });
      rig.check.marksStale = marksStale;
      const phones = Array.from({ length: 40 }, (_, at) =>
        rig.phone(office, at % 2 ? 'TCP' : 'UDP'),
      );
      for (const method of ['REGISTER', 'SUBSCRIBE', 'INVITE', 'REGISTER']) {
        for (const [at, phone] of phones.entries())
          rig.send(phone, { user: `u${at}`, method, nonce: 'old' });
        rig.run(5_000);
      }
      rig.repeat(phones[0]!, 150, 1, () => ({ user: 'u0', method: 'SUBSCRIBE', nonce: 'old' }));
      rig.run(40_000);
      rig.assertBans([]);
      assert.equal(rig.count('sip_auth_failures', 'challenged') === 0, marksStale);
    });
  }

  test('is spared after a partition in which a peer without its logins has banned it', () => {
    const rig = new GuardedSite({ peers: 6, remoteServers: 2, publicSpread: 'floating' });
    const { cluster } = rig.site;
    const phones = rig.office(4);
    const keepers = cluster.peer('p1').core.tables.keepersOf(hashedShardOf(office));
    const index = cluster.running.findIndex(({ name }) => !keepers.includes(name));
    const { name } = cluster.running[index]!;
    for (let moves = 0; moves < index; moves++) rig.site.moveAddresses();
    cluster.divide([name], 20_000, 3_000);
    rig.run(8_000);
    rig.repeat(phones[0]!, 10, 100, () => ({ user: 'u0', password: 'wrong' }));
    rig.repeat(rig.phone(office), 10, 100, spray);
    rig.run(3_000);
    assert.equal(rig.list(name).all().length, 2);
    rig.run(20_000);
    rig.assertBans([`automatic ${office} u0`]);
    rig.assertWorking(phones);
    rig.assertWorking(phones, { method: 'INVITE' });
  });

  test('is not banned for retransmissions through several peers', () => {
    const rig = new GuardedSite({ publicSpread: 'random', remoteServers: 1 });
    for (const server of rig.site.servers.values()) {
      const { reply } = server;
      server.reply = (request) => ({
        ...reply(request),
        ...(request.first('authorization') !== '' && { delayMs: 1_700 }),
      });
    }
    rig.repeat(rig.phone(office), 9, 4_000, guess);
    rig.run(20_000);
    assert.equal(rig.check.wrongCount, 9);
    rig.assertBans([]);
  });

  test('is not banned for calls to a forbidden number', () => {
    const rig = new GuardedSite();
    rig.repeat(rig.office(1)[0]!, 150, 200, () => ({
      user: 'u0',
      method: 'INVITE',
      callee: '900',
    }));
    assert.equal(rig.count('sip_auth_failures', 'forbidden'), 150);
    rig.assertBans([]);
  });

  for (const outage of [
    { status: 403, isAfterChallenge: false },
    { status: 403, isAfterChallenge: true },
    { status: 401, isAfterChallenge: true },
  ]) {
    const when = outage.isAfterChallenge ? 'after' : 'without';
    test(`is not banned while the servers send ${outage.status} to everybody ${when} a challenge`, () => {
      const rig = new GuardedSite();
      const phones = rig.office(12);
      rig.check.outage = outage;
      for (let round = 0; round < 30; round++) {
        for (const [at, phone] of phones.entries())
          rig.send(phone, { user: `u${at}`, ...(round % 2 === 0 && { nonce: 'n1' }) });
        rig.run(15_000);
      }
      rig.assertBans([]);
    });
  }

  test('that the peers do not know yet is not banned by a server with a wrong ACL', () => {
    const rig = new GuardedSite();
    rig.check.outage = { status: 403, isAfterChallenge: false };
    rig.repeat(rig.phone(office), 200, 200, (at) => ({ user: `u${at % 10}`, nonce: 'n1' }));
    rig.assertBans([]);
  });
});

describe('datagrams whose sender reads no response', () => {
  const blind = (nonce: string, of: (at: number) => Login) => (at: number) => ({
    ...of(at),
    nonce,
    retries: false,
  });

  test('ban nobody, even with the nonce that the server gives to everybody', () => {
    const rig = new GuardedSite();
    rig.run(5_000);
    rig.status(rig.phone(stranger), { user: 'bruno', retries: false });
    for (const [nonce, victim] of Object.entries({ n1: office, invented: '203.0.113.11' }))
      for (const login of [guess, spray])
        rig.repeat(rig.phone(victim), 30, 100, blind(nonce, login));
    rig.run(5_000);
    assert.equal(rig.count('sip_auth_failures', 'challenged'), 120);
    rig.assertBans([]);
  });
});

describe('a carrier without a trunk', () => {
  test('is not banned as a whole after a call, even when the peers have restarted in turn', () => {
    const rig = new GuardedSite({ publicSpread: 'floating' });
    for (const server of rig.site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    rig.phone(office).agent.call('sip:100@a.example');
    rig.run(1_000);
    for (const peer of ['p1', 'p2', 'p3', 'p4']) {
      rig.site.killPeer(peer, 'process');
      rig.run(5_000);
      rig.site.start(peer);
      rig.run(10_000);
    }
    for (const address of [office, stranger]) rig.repeat(rig.phone(address), 30, 200, spray);
    rig.assertBans([`automatic ${stranger} *`]);
  });
});

describe('a ban', () => {
  test('never applies to trunks, allowed sources, front ends or the own hosts', () => {
    const rig = new GuardedSite({
      config: {
        sip: { protection: { ban, allow: ['203.0.113.0/30'] } },
        http: { trustedProxies: ['203.0.113.4'] },
        trunks: [{ name: 'acme', sources: ['203.0.113.5'], gateways: ['203.0.113.6'] }],
      },
    });
    rig.list().add('203.0.113.0/24', undefined);
    rig.list().add('10.0.0.0/8', undefined);
    const exempt = ['203.0.113.1', '203.0.113.4', '203.0.113.5', '203.0.113.6', '10.0.1.2'];
    for (const address of exempt) rig.repeat(rig.phone(address), 30, 200, spray);
    assert.equal(rig.check.wrongCount, 150);
    rig.assertBans(['manual 203.0.113.0/24 *', 'manual 10.0.0.0/8 *']);
    assert.equal(rig.status(rig.phone(stranger), { user: 'anna' }), 0);
  });

  test('drops requests that imitate a dialog, a trunk or a server', () => {
    const rig = new GuardedSite();
    rig.list().add(stranger, undefined);
    rig.run(100);
    const { transactions, proxy } = rig.phone(stranger).agent;
    const statuses: number[] = [];
    for (const imitation of [
      `Route: <sip:${proxy};lr;beroute=p1;besig=1.AAAAAAAAAAAAAAAA>`,
      'X-Sailring-Trunk: acme',
      'Via: SIP/2.0/UDP 10.0.1.2;branch=z9hG4bK1',
      'Priority: emergency',
    ]) {
      const id = transactions.newBranch();
      const headers = ['From: <sip:a@example.com>;tag=1', `Call-ID: ${id}`, imitation];
      const request = { method: 'INVITE', uri: 'sip:112@example.com', cseq: 1, headers };
      const inDialog = { to: '<sip:112@example.com>;tag=2', destination: ['UDP', proxy] as const };
      transactions.request({ ...request, ...inDialog }, id, (status) => statuses.push(status));
    }
    rig.run(400);
    assert.deepEqual([statuses, rig.count('sip_drops', 'banned-manually')], [[], 4]);
  });

  test('lets running calls end', () => {
    const rig = new GuardedSite();
    for (const server of rig.site.servers.values())
      server.behaviour = (_, { uri }) => (uri.startsWith('sip:quick') ? { ringMs: 10 } : {});
    const { agent } = rig.phone(stranger);
    const [answered, ringing] = [
      agent.call('sip:quick@a.example'),
      agent.call('sip:slow@a.example'),
    ];
    rig.run(1_000);
    rig.list().add(stranger, undefined);
    rig.run(100);
    const [dialog] = answered.dialogs.values();
    dialog!.hangUp();
    ringing.cancel();
    const later = agent.call('sip:quick@a.example');
    rig.run(3_000);
    assert.deepEqual([dialog!.byeStatus, ringing.status, later.status], [200, 487, undefined]);
  });

  test('reaches restarted and new peers, and stays removed although a peer was cut off', () => {
    const rig = new GuardedSite();
    const { site } = rig;
    const phone = rig.phone(stranger);
    rig.repeat(phone, 40, 200, spray);
    rig.list().add('198.18.0.0/15', undefined);
    rig.list().add('2001:db8::/64', 30_000);
    site.killPeer('p2', 'process');
    rig.run(5_000);
    for (const peer of ['p2', 'p5']) site.start(peer);
    rig.run(10_000);
    const lasting = [`automatic ${stranger} *`, 'manual 198.18.0.0/15 *'];
    rig.assertBans([...lasting, 'manual 2001:db8::/64 *']);
    rig.run(40_000);
    rig.assertBans(lasting);
    site.cluster.divide(['p3'], 90_000, 3_000);
    rig.run(5_000);
    for (const network of [stranger, '198.18.0.0/15']) rig.list('p5').remove(network);
    rig.run(120_000);
    rig.assertBans([]);
    rig.repeat(phone, 3, 1_000, spray);
    assert.equal(rig.status(phone, { user: 'anna' }), 200);
  });

  test('of an operator returns from the file of a stopped peer, unless it has ended meanwhile', () => {
    const rig = new GuardedSite();
    const [kept, brief, lifted, shortened] = [1, 2, 3, 4].map((at) => `198.18.${at}.0/24`);
    rig.list().add(brief!, 300_000);
    for (const network of [kept, lifted, shortened]) rig.list().add(network!, undefined);
    rig.run(1_000);
    const stale = rig.list('p2').manual.all();
    rig.list().remove(lifted!);
    rig.list().add(shortened!, 5_000);
    rig.run(200_000);
    const recent = rig.list().manual.all();

    // All peers have restarted, and the tombstones are gone.
    const next = new GuardedSite();
    next.run(201_000);
    next.list('p2').manual.restore(stale);
    next.list('p1').manual.restore(recent);
    next.run(5_000);
    next.assertBans([`manual ${kept} *`, `manual ${brief} *`]);
    assert.deepEqual(next.list('p2').manualAround('198.18.3.7'), []);
    next.list('p3').add(lifted!, undefined);
    next.run(100_000);
    next.assertBans([`manual ${kept} *`, `manual ${lifted} *`]);
  });

  test('of an operator is not evicted by a flood of automatic ones, and both tables are bounded', () => {
    const rig = new GuardedSite({ peers: 1 });
    const list = rig.list();
    const addressOf = (at: number): string => `198.18.${at >> 8}.${at & 255}`;
    for (let at = 0; at < banLimits.manualMax; at++) list.add(addressOf(at), undefined);
    assert.equal(list.add(stranger, undefined), undefined);
    for (let at = 0; at <= banLimits.automaticMax; at++) list.record(addressOf(at), undefined, 10);
    assert.equal(list.all().length, banLimits.manualMax + banLimits.automaticMax);
    assert.equal(rig.count('sip_bans', 'bans-full'), 1);
  });
});
