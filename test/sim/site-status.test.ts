import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { banner } from '../../src/host/admin/dashboard/banner.ts';
import { overviewMetrics } from '../../src/host/admin/metrics/overview-metrics.ts';
import { floatingLimits } from '../../src/observability/status/checks/floating.ts';
import { seedLimits } from '../../src/observability/status/checks/seeds.ts';
import { atOnce } from '../../src/base/steps.ts';
import { overviewSource, ownWarnings } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { overviewTables, problemLines } from '../../src/cli/status/overview-text.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { logIn, PasswordCheck, type Login } from './site/passwords.ts';
import { publicAddressOf } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import { StrictAgent } from './site/strict-agent.ts';
import { rulesOf } from './tenants.ts';

const address = '192.0.2.10';

interface Variant extends Pick<Partial<SiteOptions>, 'workers' | 'remoteServers' | 'rules'> {
  readonly config?: ConfigKeys;
}

/** Three hosts whose servers ask for passwords. `holders` plays keepalived. */
class WatchedSite {
  readonly site: Site;
  /** The name of the third instance. */
  readonly third: string;
  holders = ['p1'];
  /** Whether the holders have the address for an inner sprayer. */
  isSprayed = false;
  fileError: string | undefined;
  /** The seeds that a peer reads at a start or a reload. A simulated peer's address is its name. */
  seeds: string[];
  #port = 6_000;

  constructor({ config = {}, ...options }: Variant = {}, seeds: string[] = []) {
    const listeners = [{ transport: 'udp', address: '0.0.0.0' }];
    const sip = { listeners, floating: { public: [address] }, ...config.sip };
    this.seeds = seeds;
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', countsRequests: true },
      ...{ publicSpread: 'floating', serverSpread: 'fixed', ...options },
      config: () => ({
        health: { probeUp: true },
        ...config,
        sip,
        gossip: { seeds: this.seeds, insecure: true },
      }),
    });
    this.third = [...this.site.servers.keys()][2]!;
    for (const server of this.site.servers.values()) new PasswordCheck().guard(server);
    for (const peer of ['p1', 'p2', 'p3']) this.#watch(peer);
    this.run(10_000);
  }

  #watch(peer: string): void {
    const check = () => this.holders.includes(peer);
    const presence = () => [{ address, isHeld: check(), isSprayed: this.isSprayed && check() }];
    const floating = {
      check: () => check() && !this.isSprayed,
      presence,
      flowFor: () => undefined,
      closeConnections: () => undefined,
    };
    const fileError = () => (peer === 'p3' ? this.fileError : undefined);
    for (const name of this.site.processesOf(peer)) {
      const { core } = this.site.cluster.peer(name);
      Object.assign(core.world.sip, { floating });
      core.floating!.start();
      core.monitor.start({ version: '1.2.3', notices: () => [], fileError });
    }
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  stop(peer: string): void {
    for (const name of this.site.processesOf(peer)) this.site.cluster.leave(name);
    this.site.checkHealth();
    this.run(1_000);
  }

  async start(peer: string): Promise<void> {
    this.site.start(peer);
    this.#watch(peer);
    await new VirtualTime(this.site.cluster.clock).run(10_000);
    this.site.checkHealth();
  }

  async restart(peer: string): Promise<void> {
    this.stop(peer);
    await this.start(peer);
  }

  move(...holders: string[]): void {
    this.holders = holders;
    this.run(floatingLimits.floatingMoveMs + 2_000);
  }

  register(
    count: number,
    loginOf = (at: number): Login => ({ user: `u${at}` }),
    gapMs = 200,
  ): void {
    const { wire, cluster } = this.site;
    for (let at = 0; at < count; at++) {
      const names = { name: `phone${++this.#port}`, address: `203.0.113.66:${this.#port}` };
      const route = { transport: 'UDP', proxy: publicAddressOf('UDP') } as const;
      logIn(
        new StrictAgent({ ...names, ...route, wire, clock: cluster.clock }),
        'UDP',
        loginOf(at),
      );
      this.run(gapMs);
    }
  }

  /** Makes servers respond to the requests of some methods with 403. */
  forbid(methods: readonly string[], ...instances: string[]): void {
    for (const name of instances) {
      const server = this.site.servers.get(name)!;
      const { reply } = server;
      server.reply = (request) =>
        methods.includes(request.method) ? { status: 403 } : reply(request);
    }
  }

  /** Returns the overview that p2 gathers. */
  async look(): Promise<Overview> {
    const { world, monitor } = this.site.cluster.peer('p2').core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: true });
    this.run(overviewLimits.reportTimeoutMs);
    return shape.parse(await gathered);
  }

  /** Returns the problems as `sailring status` prints them, without their advice. */
  async problems(): Promise<string> {
    return problemLines(await this.look())
      .filter((line) => !line.startsWith(' '))
      .join('\n');
  }

  warningsAt(process: string): string {
    const { monitor } = this.site.cluster.peer(process).core;
    const report = monitor.report({ hasHistory: false, hasEvents: false });
    return atOnce(ownWarnings(monitor.knowledge(), report)).join('\n');
  }
}

const guess = (at: number): Login => ({ user: 'bruno', password: `guess${at}` });

const toPool = rulesOf(`<user-centric-rules><sip-pools>
  <header name="To" return="constant.pbx"><exist/></header>
</sip-pools></user-centric-rules>`);

const variants: Readonly<Record<string, Variant>> = {
  'one process': {},
  'a named pool': { rules: toPool, config: { pool: 'pbx' } },
  'two processes': { workers: 2 },
  'two processes and remote servers': { workers: 2, remoteServers: 3 },
};

for (const [title, variant] of Object.entries(variants))
  describe(`the status of a site with ${title}, before and after the queried peer restarts,`, () => {
    async function expectLasting(rig: WatchedSite, expected: RegExp): Promise<void> {
      assert.match(await rig.problems(), expected);
      await rig.restart('p2');
      assert.match(await rig.problems(), expected);
    }

    it('is critical if a floating address has no holder or two, but not during a move', async () => {
      const rig = new WatchedSite(variant);
      rig.holders = [];
      rig.run(2_000);
      assert.equal(await rig.problems(), '');
      rig.move();
      await expectLasting(rig, /^CRITICAL: floating address 192\.0\.2\.10 on NO HOST for .*$/u);
      assert.match(overviewMetrics(await rig.look()), /severity="critical",kind="floating"/u);
      rig.move('p1', 'p3');
      await expectLasting(rig, /^CRITICAL: .* on 2 HOSTS for \d+ s: p1, p3 each .*$/u);
      assert.match(rig.warningsAt('p2'), /on 2 HOSTS/u);
      rig.move('p3');
      assert.equal((await rig.problems()) + rig.warningsAt('p2'), '');
    });

    it('expects the address of an inner sprayer on every host', async () => {
      const rig = new WatchedSite(variant);
      rig.isSprayed = true;
      rig.move('p1', 'p2', 'p3');
      assert.equal((await rig.problems()) + rig.warningsAt('p2'), '');
      rig.move('p1', 'p3');
      assert.match(await rig.problems(), /^CRITICAL: .* is MISSING on p2: .*$/u);
    });

    it('lists the holder and its moves, the newest first', async () => {
      const rig = new WatchedSite(variant);
      for (const holders of [['p3'], [], ['p3'], ['p1', 'p3'], ['p1']]) rig.move(...holders);
      const expected =
        /^192\.0\.2\.10 +up +p1 .*\nLast moves: p3 to p1 \(\d+ s ago\), p1 to p3 \(\d+ s ago\)$/mu;
      assert.match(overviewTables(await rig.look()).join('\n'), expected);
      await rig.restart('p2');
      const overview = await rig.look();
      assert.match(overviewTables(overview).join('\n'), expected);
      assert.ok(overview.events!.some(({ text }) => text.endsWith('moved from p3 to p1')));
    });

    it('names a server that rejects the phones that its neighbours accept, until it accepts one', async () => {
      const rig = new WatchedSite(variant);
      rig.forbid(['REGISTER'], rig.third);
      rig.register(30);
      await expectLasting(rig, /^WARNING: instance .3 FAILING: .*REGISTERs with 403 Forbidden.*$/u);
      new PasswordCheck().guard(rig.site.servers.get(rig.third)!);
      rig.register(30);
      assert.equal(await rig.problems(), '');
    });

    it('names a server that responds to probes with 403, unlike its neighbours', async () => {
      const rig = new WatchedSite(variant);
      rig.forbid(['OPTIONS'], rig.third);
      rig.run(10_000);
      await expectLasting(rig, /^WARNING: instance .3 FAILING: .*OPTIONS probes with 403 .*$/u);
      rig.forbid(['REGISTER'], rig.third);
      rig.register(30);
      assert.match(await rig.problems(), /^CRITICAL: instance .3 FAILING: .*REGISTERs.*OPTIONS/u);
    });

    it('names an invalid file from any peer, and in the warnings of its own peer', async () => {
      const rig = new WatchedSite(variant);
      rig.fileError = 'peer.yaml:3:1: error: unknown key';
      await expectLasting(rig, /^WARNING: INVALID FILE on disk at p3: peer\.yaml:3:1.*$/u);
      assert.match(rig.warningsAt('p3'), /INVALID FILE.*restart will fail/u);
    });

    it('names a host that is off, until it is forgotten at any peer', async () => {
      const rig = new WatchedSite(variant, ['p1:7946', 'p2:7946', 'p3:7946']);
      const forget = (name: string) =>
        rig.site.cluster.peer('p1').core.monitor.forgetStoppedPeer(name);
      assert.deepEqual(['p3', 'p9'].map(forget), [false, false]);
      rig.stop('p3');
      assert.equal(await rig.problems(), '');
      await rig.restart('p1');
      await expectLasting(
        rig,
        /^WARNING: peer p3 NOT RUNNING for \d+ s: it has left the cluster, but gossip\.seeds still lists p3:7946$/u,
      );
      assert.ok(forget('p3'));
      rig.run(2_000);
      await expectLasting(rig, /^$/u);
    });
  });

describe('the status of a site', () => {
  it('blames no server if all of them have always rejected probes and a scanner', async () => {
    const rig = new WatchedSite();
    rig.forbid(['OPTIONS', 'REGISTER'], 'p1', 'p2', 'p3');
    for (const peer of ['p1', 'p2', 'p3']) await rig.restart(peer);
    rig.register(30);
    assert.doesNotMatch(await rig.problems(), /instance/u);
  });

  for (const names of [['p3'], ['p1', 'p2', 'p3']])
    it(`blames ${names.join(', ')} for rejecting everybody before a phone registers again`, async () => {
      const rig = new WatchedSite();
      rig.register(30);
      rig.run(5_000);
      rig.forbid(['OPTIONS', 'REGISTER'], ...names);
      rig.run(5_000);
      assert.match(await rig.problems(), /p3 FAILING: .*OPTIONS probes with 403/u);
      rig.register(30);
      rig.run(overviewLimits.longWindowMs / 2);
      assert.match(await rig.problems(), /^CRITICAL: .*p3 FAILING: .*REGISTERs.*OPTIONS/mu);
    });

  it('does not blame a server that rejects only probes, and has phones', async () => {
    const rig = new WatchedSite();
    rig.forbid(['OPTIONS'], 'p3');
    rig.register(30);
    assert.equal(await rig.problems(), '');
    assert.match(overviewTables(await rig.look()).join('\n'), /^p3 +up .*403/mu);
  });

  it('stops blaming a server for a rejected probe that is never repeated', async () => {
    const rig = new WatchedSite({ config: { health: { probeUp: false } } });
    rig.forbid(['OPTIONS'], 'p3');
    // Without active checks, a server is probed only until it has recovered.
    for (const isRunning of [false, true]) {
      for (const name of ['p1', 'p3']) rig.site.servers.get(name)!.isRunning = isRunning;
      if (!isRunning) rig.register(20);
      rig.run(40_000);
    }
    assert.match(await rig.problems(), /^WARNING: instance p3 FAILING: .*OPTIONS probes/u);
    rig.run(overviewLimits.longWindowMs);
    assert.equal(await rig.problems(), '');
  });

  it('reports nothing if a server keeps notifying a phone that is off', async () => {
    const rig = new WatchedSite();
    const { transactions, proxy } = rig.site.servers.get('p1')!;
    const statuses = new Set<number>();
    for (let call = 0; call < 60; call++) {
      const notify = {
        ...{ method: 'NOTIFY', uri: 'sip:off@203.0.113.99', cseq: 1, to: '<sip:off@example.com>' },
        headers: ['From: <sip:pbx@example.com>;tag=1', `Call-ID: notify-${call}`],
        destination: ['UDP', proxy] as const,
      };
      transactions.request(notify, transactions.newBranch(), (status) => statuses.add(status));
      rig.run(1_000);
    }
    assert.ok(statuses.has(500));
    assert.equal(await rig.problems(), '');
  });

  for (const [sender, expected] of [
    ['the servers', /with 500 .*; sent by the server$/mu],
    [
      'a carrier',
      /sent by the server, while the carrier of trunk telco rejected \d+ outgoing calls$/mu,
    ],
    ['a timer', /408 .*; sent by a peer itself \(the call made no progress after 100 Trying\)$/mu],
  ] as const)
    it(`says that ${sender} rejected the calls`, async () => {
      const trunks = [
        { name: 'telco', sources: ['198.51.100.7'], gateways: ['198.51.100.7:5060'] },
      ];
      const sip = { failover: { progressMs: 2_000, attemptsMax: 1 } };
      const rig = new WatchedSite({ config: { trunks, sip } });
      const [carrier] = rig.site.carrier('telco.example', 'UDP', ['telco'], ['198.51.100.7']);
      carrier!.behaviour = () => ({ rejection: 502 });
      for (const server of rig.site.servers.values()) {
        server.behaviour = () => {
          if (sender === 'a carrier') server.call('sip:callee@198.51.100.7');
          return { rejection: 500, delayMs: sender === 'a timer' ? 30_000 : 100 };
        };
      }
      const phone = rig.site.client('phone', 'UDP');
      for (let call = 0; call < 20; call++) {
        phone.call('sip:callee@example.com');
        rig.run(200);
      }
      rig.run(5_000);
      assert.match(await rig.problems(), expected);
    });

  it('warns from 5 % of failed requests on', async () => {
    for (const [period, expected] of [
      [20, /^WARNING: 5 of 100 SIP requests in the last 20 s were rejected, with 500 .*$/u],
      [21, /^$/u],
    ] as const) {
      const rig = new WatchedSite();
      let count = 0;
      for (const server of rig.site.servers.values())
        server.reply = ({ method }) =>
          method === 'REGISTER' && count++ % period === 0 ? { status: 500 } : {};
      rig.register(5 * period, undefined, 50);
      assert.match(await rig.problems(), expected);
    }
  });

  it('notes a banned guesser for as long as its ban lasts, without a warning or an alert', async () => {
    const rig = new WatchedSite({ config: { sip: { protection: { ban: { forMs: 600_000 } } } } });
    rig.register(40, guess);
    await rig.restart('p2');
    const overview = await rig.look();
    assert.match(problemLines(overview)[0]!, /^NOTE: password guessing from 203\.0\.113\.66: ban/u);
    assert.match(banner(overview).text, /class="banner ok".*password guessing from 203/su);
    assert.doesNotMatch(overviewMetrics(overview) + rig.warningsAt('p2'), /guessing/u);
    rig.run(600_000);
    assert.equal(await rig.problems(), '');
  });

  it('only notes a guesser that is not banned', async () => {
    const rig = new WatchedSite({ config: { sip: { protection: { ban: false } } } });
    rig.register(100, guess);
    assert.match(await rig.problems(), /^NOTE: password guessing from 203\.0\.113\.66: .*no ban$/u);
    assert.doesNotMatch(overviewMetrics(await rig.look()) + rig.warningsAt('p2'), /guessing/u);
  });

  it('notes a wrong password beside working phones', async () => {
    const rig = new WatchedSite({ config: { sip: { protection: { ban: {} } } } });
    rig.register(1);
    rig.register(15, guess);
    assert.match(await rig.problems(), /^NOTE: wrong password at 203\.0\.113\.66: .*$/u);
  });

  it('ignores a seed at which no peer has run', async () => {
    const rig = new WatchedSite({}, ['p1:7946', 'p2:7946', 'p3:7946', '192.0.2.99:7946']);
    rig.run(2 * seedLimits.absentSeedMs);
    assert.equal(await rig.problems(), '');
  });

  it('ignores a host, even a dead one, after a reload has removed its seed', async () => {
    const rig = new WatchedSite({}, ['p1:7946', 'p3:7946']);
    rig.site.kill('p3', 'host');
    rig.run(2 * seedLimits.absentSeedMs);
    assert.match(await rig.problems(), /^CRITICAL: peer p3 DOWN .*$/u);
    rig.seeds = ['p1:7946'];
    for (const peer of ['p1', 'p2']) rig.site.cluster.reload(peer);
    rig.run(2_000);
    assert.equal(await rig.problems(), '');
  });
});
