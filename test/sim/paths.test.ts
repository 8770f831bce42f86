import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { seedLimits } from '../../src/observability/status/checks/seeds.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { floatingLimits } from '../../src/host/core/limits.ts';
import { pathLimits } from '../../src/observability/diagnostics/paths/limits.ts';
import type { ProbedPort } from '../../src/observability/diagnostics/paths/ports.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';

const addresses = ['192.0.2.10', '192.0.2.20'];
/** The time in which a change reaches the overview. */
const noticedMs = (pathLimits.failuresMin + 1) * pathLimits.intervalMs;

type Firewall = (port: ProbedPort & { readonly host: string; readonly from: string }) => boolean;

interface Variant {
  readonly peers?: number;
  readonly workers?: number;
  readonly remoteServers?: number;
  readonly drops?: Firewall;
  readonly keepalived?: readonly string[];
  readonly config?: ConfigKeys;
}

/** Hosts with sidecar servers, floating addresses and firewalls. A simulated host's address is the name of its peer. */
class FirewalledSite {
  readonly site: Site;
  /** The number of probes that each host has sent. */
  readonly sent = new Map<string, number>();
  holder = 'p1';
  drops: Firewall;
  keepalived: readonly string[];

  constructor(variant: Variant = {}) {
    const {
      peers = 3,
      workers = 1,
      remoteServers = 0,
      drops = () => false,
      keepalived,
      config,
    } = variant;
    const names = Array.from({ length: peers }, (_, at) => `p${at + 1}`);
    const listeners = ['udp', 'tcp'].map((transport) => ({ transport, address: '0.0.0.0' }));
    const floating = { public: [addresses[0]], internal: `${addresses[1]}:5070` };
    this.drops = drops;
    this.keepalived = keepalived ?? names;
    this.site = new Site({
      ...{ seed: 1, peers, workers, remoteServers, serverTransport: 'UDP' },
      ...{ publicSpread: 'floating', serverSpread: 'fixed' },
      config: (peer) => {
        const internal = {
          address: '0.0.0.0',
          port: 5070,
          advertise: `10.0.1.${peer.slice(1)}:5070`,
        };
        return { ...config, sip: { listeners, floating, internal } };
      },
    });
    for (const name of names) this.watch(name);
  }

  watch(from: string): void {
    const check = () => this.holder === from;
    const presence = () => addresses.map((address) => ({ address, isHeld: check() }));
    const floating = {
      check,
      presence,
      flowFor: () => undefined,
      closeConnections: () => undefined,
    };
    const probePort = (port: ProbedPort, done: (cause?: string) => void) => {
      // The health checks, not the path probes, connect to the host of a UDP server.
      if (port.role === 'server' && port.transport === 'tcp') return;
      this.sent.set(from, (this.sent.get(from) ?? 0) + 1);
      const host = port.isFloating ? this.holder : port.address.replace('10.0.1.', 'p');
      const isLost = this.drops({ ...port, host, from }) || !this.site.cluster.peer(host).isRunning;
      this.site.cluster.clock.after(1, () => done(isLost ? 'no response' : undefined));
    };
    for (const name of this.site.processesOf(from)) {
      const { core } = this.site.cluster.peer(name);
      Object.assign(core.world, { probePort });
      Object.assign(core.world.sip, { floating });
      core.floating!.start();
      core.monitor.start({ version: '1.2.3', notices: () => [] });
    }
  }

  async run(ms: number): Promise<void> {
    const { cluster } = this.site;
    for (let leftMs = ms; leftMs > 0; leftMs -= 1_000) {
      for (const name of this.keepalived)
        cluster.peer(name).core.floating!.checks.checked(cluster.clock.nowMs);
      await new VirtualTime(cluster.clock).run(1_000);
    }
  }

  async look(): Promise<Overview> {
    const { world, monitor } = this.site.cluster.peer('p2').core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
    this.site.cluster.clock.run(100);
    return shape.parse(await gathered);
  }

  /** Lets time pass, and returns the problems without their durations. */
  async problemsAfter(ms = noticedMs): Promise<string[]> {
    await this.run(ms);
    const { problems } = await this.look();
    return problems.map(({ severity, text }) => `${severity}: ${text.replace(/ for \d+ s/u, '')}`);
  }
}

describe('A port that a firewall begins to drop', () => {
  const cases: readonly (readonly [string, Firewall, string])[] = [
    [
      "the holder's outbound proxy",
      ({ host, port }) => host === 'p1' && port === 5070,
      'critical: p2 and p3 cannot reach 192.0.2.20:5070 on p1 over UDP: no response',
    ],
    [
      "the holder's UDP listener",
      ({ host, port, transport }) => host === 'p1' && port === 5060 && transport === 'udp',
      'critical: nobody reaches 192.0.2.10:5060 on p1 over UDP: no response',
    ],
    [
      "a standby's listeners",
      ({ host, port }) => host === 'p3' && port === 5060,
      'warning: nobody reaches p3:5060 on p3 over UDP and TCP: no response',
    ],
    [
      "a standby's server",
      ({ host, port }) => host === 'p3' && port === 5080,
      'warning: p1 and p2 cannot reach 10.0.1.3:5080 on p3 over UDP: no response',
    ],
    [
      'the floating address, for one host',
      ({ from, address }) => from === 'p3' && address === addresses[0],
      'warning: p3 cannot reach 192.0.2.10:5060 on p1 over UDP and TCP: no response',
    ],
  ];
  for (const [name, drops, problem] of cases) {
    it(`is named if it is ${name}, until it is opened again`, async () => {
      const rig = new FirewalledSite();
      assert.deepEqual(await rig.problemsAfter(), []);
      rig.drops = drops;
      assert.deepEqual(await rig.problemsAfter(), [problem]);
      rig.drops = () => false;
      assert.deepEqual(await rig.problemsAfter(), []);
    });
  }

  it('is named on every host if all firewalls change at once', async () => {
    const rig = new FirewalledSite({ workers: 2 });
    await rig.run(noticedMs);
    rig.drops = ({ role }) => role === 'client';
    assert.deepEqual(
      (await rig.problemsAfter()).map((it) => / on (p\d)/u.exec(it)![1]),
      ['p1', 'p2', 'p3'],
    );
  });

  it('is named once for a host whose worker processes share it', async () => {
    const rig = new FirewalledSite({ workers: 2, remoteServers: 2 });
    await rig.run(noticedMs);
    rig.drops = ({ host, port }) => host === 'p3' && port === 5060;
    assert.deepEqual(await rig.problemsAfter(), [
      'warning: nobody reaches p3:5060 on p3 over UDP and TCP: no response',
    ]);
    assert.deepEqual((await rig.look()).floating!.standbys, ['p2']);
  });

  for (const remoteServers of [0, 2]) {
    it(`is named if only a further worker process has it, with ${remoteServers} remote servers`, async () => {
      const rig = new FirewalledSite({ workers: 2, remoteServers });
      await rig.run(noticedMs);
      rig.drops = ({ host, port }) => host === 'p3' && port === 5170;
      assert.match(
        (await rig.problemsAfter()).join('\n'),
        /^warning: p1 and p2 cannot reach p3:5170 on p3.*$/u,
      );
    });
  }

  it('is not named after one lost probe, or with cluster.probePaths off', async () => {
    const rig = new FirewalledSite();
    await rig.run(noticedMs);
    rig.drops = () => true;
    await rig.run(pathLimits.intervalMs);
    rig.drops = () => false;
    for (let second = 0; second < 10; second++)
      assert.deepEqual(await rig.problemsAfter(1_000), []);
    const off = new FirewalledSite({
      drops: () => true,
      config: { cluster: { probePaths: false } },
    });
    assert.deepEqual([await off.problemsAfter(2 * noticedMs), off.sent.size], [[], 0]);
  });
});

describe('A port that has never been open', () => {
  const problemsWith = (drops: Firewall, peers = 3) =>
    new FirewalledSite({ drops, peers }).problemsAfter(2 * noticedMs);

  it('is no problem if all hosts close it to each other', async () => {
    const rig = new FirewalledSite({ drops: ({ role }) => role !== 'proxy' });
    assert.deepEqual(await rig.problemsAfter(2 * noticedMs), []);
    const { paths } = await rig.look();
    assert.ok(paths!.every(({ role, state }) => state === (role === 'proxy' ? 'open' : 'closed')));
  });

  it('is no problem if it is a floating address, or at the border between two sites', async () => {
    assert.deepEqual(await problemsWith(({ isFloating }) => isFloating), []);
    const siteOf = (peer: string) => Number(peer.slice(1)) > 2;
    const isAcross: Firewall = ({ role, host, from }) =>
      role === 'client' && siteOf(host) !== siteOf(from);
    assert.deepEqual(await problemsWith(isAcross, 4), []);
  });

  it('is no problem at the address of gossip, if the servers use another one', async () => {
    assert.deepEqual(await problemsWith(({ address }) => /^p\d$/u.test(address)), []);
  });

  it('is a problem if it is open in the other direction, or if servers need it', async () => {
    assert.deepEqual(await problemsWith(({ host, port }) => host === 'p2' && port === 5060, 2), [
      'warning: p1 cannot reach p2:5060 on p2 over UDP and TCP: no response',
    ]);
    const [first, ...others] = await problemsWith(({ port }) => port === 5070);
    assert.match(first!, /^critical: p2 and p3 cannot reach 10\.0\.1\.1:5070/u);
    assert.equal(others.length, 2);
  });
});

describe('The probes of ports', () => {
  it('cost a peer the same in a cluster of any size', async () => {
    const mostSent = async (peers: number): Promise<number> => {
      const rig = new FirewalledSite({ peers });
      await rig.run(noticedMs);
      return Math.max(...rig.sent.values());
    };
    assert.equal(await mostSent(9), await mostSent(3));
  });

  it('stay quiet while the addresses move and a peer restarts', async () => {
    const rig = new FirewalledSite();
    const pathProblems = async (seconds: number): Promise<void> => {
      for (let second = 0; second < seconds; second++)
        assert.deepEqual(
          (await rig.problemsAfter(1_000)).filter((it) => /reach|keepalived/u.test(it)),
          [],
        );
    };
    await pathProblems(12);
    rig.holder = 'p3';
    rig.site.cluster.leave('p1');
    await pathProblems(seedLimits.absentSeedMs / 1_000);
    rig.site.start('p1');
    rig.watch('p1');
    await pathProblems(30);
  });
});

describe('A host without keepalived', () => {
  const isYielding = (rig: FirewalledSite): boolean => rig.site.cluster.peer('p1').core.isYielding;

  it('is named, and the last host with keepalived keeps the addresses during its drain', async () => {
    const rig = new FirewalledSite({ workers: 2 });
    await rig.run(3_000);
    assert.deepEqual((await rig.look()).floating!.standbys, ['p2', 'p3']);
    rig.keepalived = ['p1', 'p2'];
    assert.deepEqual(await rig.problemsAfter(floatingLimits.checkSilenceMs + 2_000), [
      'warning: keepalived is not running on p3 or cannot send VRRP, so the floating addresses cannot move there',
    ]);
    rig.keepalived = ['p1'];
    assert.deepEqual(await rig.problemsAfter(floatingLimits.checkSilenceMs + 2_000), [
      'warning: only p1 can take the floating addresses: keepalived is not running on p2, p3 or cannot send VRRP',
    ]);
    assert.deepEqual((await rig.look()).floating!.standbys, []);
    for (const name of rig.site.processesOf('p1')) rig.site.cluster.peer(name).core.life.drain();
    await rig.run(2_000);
    assert.equal(isYielding(rig), false);
    rig.keepalived = ['p1', 'p3'];
    await rig.run(4_000);
    assert.equal(isYielding(rig), true);
  });

  it('is named if keepalived never starts there', async () => {
    const rig = new FirewalledSite({ keepalived: ['p1', 'p2'] });
    assert.match(
      (await rig.problemsAfter(floatingLimits.checkStartMs + 2_000)).join(),
      /not running on p3/u,
    );
  });

  it('is no problem where another program moves the addresses, although an operator requests the check twice', async () => {
    const rig = new FirewalledSite({ keepalived: [] });
    await rig.run(floatingLimits.checkStartMs);
    const { core } = rig.site.cluster.peer('p1');
    core.floating!.checks.checked(core.world.clock.now());
    await rig.run(6_000);
    core.floating!.checks.checked(core.world.clock.now());
    assert.deepEqual(await rig.problemsAfter(2_000), []);
    core.life.drain();
    assert.equal(isYielding(rig), true);
  });
});
