import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hopLimits } from '../../src/observability/status/checks/hops.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape } from '../../src/observability/status/shape.ts';
import { problemLines } from '../../src/cli/status/overview-text.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import { logIn, PasswordCheck, rightPassword, type Login } from './site/passwords.ts';
import { Site, type SiteOptions } from './site/site.ts';
import { rulesOf } from './tenants.ts';

const rules = rulesOf(`<user-centric-rules><sip-rules>
  <header name="To" return="request.to.uri.user"><exist/></header>
</sip-rules></user-centric-rules>`);

/** Servers that call each other with a password, as the Asterisks of `examples/asterisk/` do. They are numbered from 1. */
class HopSite {
  readonly site: Site;
  readonly checks: PasswordCheck[] = [];
  /** The servers that send a wrong password, and those that expect a wrong one. */
  sendsWrong: number[] = [];
  expectsWrong: number[] = [];
  /** The users that the rules route to each server. */
  readonly #users: string[][] = [];
  readonly #transport: SiteOptions['serverTransport'];

  constructor(options: Partial<SiteOptions> = {}) {
    this.#transport = options.serverTransport ?? 'UDP';
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', countsRequests: true },
      ...{ publicSpread: 'floating', serverSpread: 'fixed', rules, ...options },
      config: { sip: { aliases: ['example.com'] } },
    });
    for (const name of this.site.sockets.keys())
      this.site.cluster.peer(name).core.monitor.start({ version: '1.2.3', notices: () => [] });
    this.run(10_000);
    this.#findUsers();
    for (const server of this.site.servers.values()) {
      this.checks.push(new PasswordCheck());
      this.checks.at(-1)!.guard(server);
    }
  }

  #findUsers(): void {
    for (const server of this.site.servers.values()) {
      const users: string[] = [];
      this.#users.push(users);
      server.reply = (request) => {
        if (request.method === 'MESSAGE') users.push(/sip:(\w+)@/u.exec(request.uri)![1]!);
        return {};
      };
    }
    const phone = this.site.client('finder', 'UDP');
    for (let at = 0; at < 30; at++)
      phone.send('MESSAGE', `sip:u${at}@example.com`, {}, () => undefined);
    this.run(1_000);
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  server(number: number) {
    return [...this.site.servers.values()][number - 1]!;
  }

  /** Makes a server respond to the right password with this status. */
  respondWith(number: number, rejection: number): void {
    this.server(number).behaviour = (_, request) => {
      const { status = rejection, headers = [] } = this.checks[number - 1]!.reply(request);
      return { rejection: status, rejectionHeaders: headers };
    };
  }

  hop(from: number, to: number, login: Partial<Login> = {}): void {
    const isWrong = this.sendsWrong.includes(from) !== this.expectsWrong.includes(to);
    const server = this.server(from);
    const callee = this.#users[to - 1]![0]!;
    const password = isWrong ? 'wrong' : rightPassword;
    logIn(server, this.#transport, {
      user: 'cluster',
      method: 'INVITE',
      callee,
      password,
      ...login,
    });
    this.run(300);
  }

  /** Sends one hop from each server to each server, including itself. */
  round(login: Partial<Login> = {}): void {
    for (let from = 1; from <= this.checks.length; from++)
      for (let to = 1; to <= this.checks.length; to++) this.hop(from, to, login);
  }

  /** Sends calls of a phone to a server, which rejects them with 503 as Asterisk does after a failed hop. */
  failCallsAt(number: number, count: number, beforeEach = (): void => undefined): void {
    const server = this.server(number);
    const { behaviour } = server;
    const failure = { rejection: 503, rejectionHeaders: ['Reason: Q.850;cause=34'] };
    server.behaviour = (id, request) => (id.includes('phone') ? failure : behaviour(id, request));
    const phone = this.site.client(`phone${number}`, 'UDP');
    for (let at = 0; at < count; at++) {
      beforeEach();
      phone.call(`sip:${this.#users[number - 1]![0]!}@example.com`);
      this.run(200);
    }
  }

  misconfigure(...servers: number[]): this {
    this.sendsWrong = this.expectsWrong = servers;
    return this;
  }

  /** Returns the problems as `sailring status` prints them, without their advice. */
  async problems(): Promise<string> {
    const { world, monitor } = this.site.cluster.peer('p1').core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
    this.run(overviewLimits.reportTimeoutMs);
    return problemLines(shape.parse(await gathered))
      .filter((line) => !line.startsWith(' ') && !line.startsWith('NOTE'))
      .join('\n');
  }
}

const blamesSecond = /^CRITICAL: instance .2 has WRONG CREDENTIALS: it and .1, .3 reject each .*$/u;

const layouts: Readonly<Record<string, Partial<SiteOptions>>> = {
  'sidecar servers': {},
  'two processes': { workers: 2 },
  'remote servers behind a per-packet sprayer': { remoteServers: 3, serverSpread: 'random' },
  'remote servers over TCP': { remoteServers: 3, serverTransport: 'TCP' },
};

describe('the status of servers that call each other', () => {
  for (const [title, layout] of Object.entries(layouts))
    it(`names the one with the wrong password among ${title}, until one hop succeeds`, async () => {
      const rig = new HopSite(layout);
      rig.round();
      assert.equal(await rig.problems(), '');
      rig.misconfigure(2).round();
      assert.match(await rig.problems(), blamesSecond);
      rig.misconfigure().hop(1, 2);
      assert.equal(await rig.problems(), '');
      rig.hop(2, 1);
      assert.equal(await rig.problems(), '');
    });

  for (const [challengeStatus, wrongStatus] of [
    [407, 407],
    [401, 403],
  ] as const)
    it(`recognises a rejection with ${wrongStatus}, and drops it after a while`, async () => {
      const rig = new HopSite().misconfigure(2);
      for (const check of rig.checks) Object.assign(check, { challengeStatus, wrongStatus });
      rig.round();
      assert.match(await rig.problems(), blamesSecond);
      rig.run(hopLimits.hopsJudgedMs);
      assert.equal(await rig.problems(), '');
    });

  for (const side of ['sendsWrong', 'expectsWrong'] as const)
    it(`names a server that only ${side}, although the other direction works`, async () => {
      const rig = new HopSite();
      rig[side] = [2];
      for (let round = 0; round < 2; round++) rig.round();
      assert.match(await rig.problems(), /^CRITICAL: instance p2 has WRONG CREDENTIALS: .*$/u);
    });

  it('names the pair if only two servers are involved', async () => {
    const rig = new HopSite({ peers: 2 }).misconfigure(2);
    for (let round = 0; round < 2; round++) rig.round();
    const expected = /^CRITICAL: instances p1 and p2 have DIFFERENT CREDENTIALS: .*\(4 calls .*$/u;
    assert.match(await rig.problems(), expected);
  });

  it('does not blame a healthy server for the calls that fail with their hops', async () => {
    const rig = new HopSite().misconfigure(2);
    rig.round();
    rig.failCallsAt(1, 20, () => rig.hop(1, 2));
    assert.match(await rig.problems(), blamesSecond);
    rig.misconfigure().hop(1, 2);
    for (let ms = 0; ms < hopLimits.hopsJudgedMs; ms += overviewLimits.reportTimeoutMs)
      assert.equal(await rig.problems(), '');
  });

  it('does not name a pair after a correction, when the older rejections expire', async () => {
    const rig = new HopSite().misconfigure(2);
    rig.round();
    rig.run(60_000);
    for (let call = 0; call < hopLimits.rejectedHopsMin; call++) rig.hop(1, 2);
    assert.match(await rig.problems(), blamesSecond);
    rig.misconfigure().hop(3, 2);
    for (let ms = 0; ms < hopLimits.hopsKeptMs; ms += 20_000) {
      assert.equal(await rig.problems(), '');
      rig.run(20_000);
    }
  });

  it('still blames a server for more failures than its hops explain', async () => {
    const rig = new HopSite().misconfigure(2);
    rig.round();
    rig.failCallsAt(1, 20);
    assert.match(await rig.problems(), /instance p1 FAILING/u);
  });

  it('is quiet about stale nonces, and about a second challenge that is then met', async () => {
    const rig = new HopSite();
    for (const check of rig.checks) check.marksStale = true;
    rig.round({ nonce: 'old', retries: false });
    assert.equal(await rig.problems(), '');
    for (const check of rig.checks) check.marksStale = false;
    rig.round({ nonce: 'old' });
    const { monitor } = rig.site.cluster.peer('p1').core;
    const { hops } = monitor.report({ hasHistory: false, hasEvents: false });
    assert.deepEqual(new Set(hops!.map(({ status }) => status)), new Set([200]));
  });

  it('is quiet about callees who decline or are off, and about one forbidden number', async () => {
    const rig = new HopSite();
    for (const status of [603, 480, 403]) {
      rig.respondWith(2, status);
      for (const from of [1, 3, 1, 3]) rig.hop(from, 2);
      assert.doesNotMatch(await rig.problems(), /CREDENTIALS/u);
    }
  });

  it("is quiet about a phone's wrong password, even if a server proxies its calls", async () => {
    const rig = new HopSite();
    const phone = rig.site.client('phone', 'UDP');
    for (let at = 0; at < 10; at++) {
      logIn(phone, 'UDP', { user: 'bruno', method: 'INVITE', callee: `u${at}`, password: 'wrong' });
      rig.run(300);
    }
    const headers = ['Via: SIP/2.0/UDP 203.0.113.9;branch=z9hG4bKphone'];
    rig.misconfigure(2).round({ headers });
    assert.equal(await rig.problems(), '');
  });

  it('keeps only the latest hops, and still names the server', async () => {
    const rig = new HopSite({ peers: 1, remoteServers: 3 }).misconfigure(2);
    const login = { user: 'cluster', method: 'INVITE', password: 'wrong', nonce: 'n1' };
    for (let at = 0; at < 2 * hopLimits.hopsMax; at++) {
      logIn(rig.server(2), 'UDP', { ...login, callee: `u${at}`, retries: false });
      rig.run(5);
    }
    const { monitor } = rig.site.cluster.peer('p1').core;
    const { hops } = monitor.report({ hasHistory: false, hasEvents: false });
    assert.equal(hops!.length, hopLimits.hopsMax);
    assert.match(await rig.problems(), /^CRITICAL: instance s2 has WRONG CREDENTIALS/u);
  });
});
