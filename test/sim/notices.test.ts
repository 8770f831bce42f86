import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { GossipWatch } from '../../src/observability/status/checks/gossip.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape } from '../../src/observability/status/shape.ts';
import type { AnnouncedMember } from '../../src/cluster/view/index.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import type { Notice } from '../../src/observability/status/notice.ts';
import type { ProbedPort } from '../../src/observability/diagnostics/paths/ports.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';

const names = ['p1', 'p2', 'p3'];

/** Three hosts whose notices, gossip packets and open ports the test controls. */
class Hosts {
  readonly cluster: Site['cluster'];
  notices: Partial<Record<string, Notice[]>> = {};
  /** The host that receives no gossip packets. */
  silent: string | undefined;
  probes = 0;
  accepts: (port: ProbedPort) => boolean = () => true;

  constructor(config: ConfigKeys = {}) {
    this.cluster = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP' },
      ...{ publicSpread: 'floating', serverSpread: 'fixed' },
      config: () => ({ ...config, cluster: { probePaths: false } }),
    }).cluster;
    const probePort = (port: ProbedPort, done: (cause?: string) => void) => {
      // The probe of an absent peer's host does not belong to the search for blocked ports.
      if (port.role !== 'server') this.probes++;
      done(this.accepts(port) ? undefined : 'no response');
    };
    for (const name of names) {
      const { world, monitor } = this.cluster.peer(name).core;
      const get = () => (this.silent === name ? 0 : this.cluster.clock.nowMs);
      Object.assign(world, { probePort });
      Object.defineProperty(world.gossip, 'remotePackets', { get });
      monitor.start({ version: '1.2.3', notices: () => this.notices[name] ?? [] });
    }
  }

  async run(seconds: number): Promise<void> {
    for (let at = 0; at < seconds; at++) await new VirtualTime(this.cluster.clock).run(1_000);
  }

  async problemsAt(name: string): Promise<string> {
    const { world, monitor } = this.cluster.peer(name).core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
    await this.run(2);
    const { problems } = shape.parse(await gathered);
    return problems.map(({ severity, text }) => `${severity} ${text}`).join('\n');
  }
}

const fullDisk: Notice = {
  ...{ severity: 'warning', kind: 'disk' },
  ...{ text: 'cannot write calls.log: no space left', advice: 'Free some.' },
};

describe('the notices of peers', () => {
  it('are merged and ranked at every peer, and end with their cause', async () => {
    const hosts = new Hosts();
    const expired = (ageMs: number): Notice => ({
      severity: 'critical',
      kind: 'certificate',
      text: 'cannot accept new links: ca.pem expired',
      ageMs,
    });
    hosts.notices = { p1: [fullDisk], p2: [expired(15_000)], p3: [fullDisk, expired(16_000)] };
    for (const name of names)
      assert.equal(
        await hosts.problemsAt(name),
        'critical p2, p3 cannot accept new links: ca.pem expired 15 s ago\nwarning p1, p3 cannot write calls.log: no space left',
      );
    hosts.notices = {};
    assert.equal(await hosts.problemsAt('p1'), '');
  });
});

describe('a blocked gossip port', () => {
  const member = (name: string, address: string) =>
    ({
      name,
      address,
      port: 7946,
      state: 'alive',
      announced: { link: `${address}:7947` },
    }) as AnnouncedMember;

  it('is a warning at every peer while only UDP is blocked', async () => {
    const hosts = new Hosts();
    hosts.silent = 'p2';
    await hosts.run(7);
    for (const name of names)
      assert.match(
        await hosts.problemsAt(name),
        /^warning no gossip reaches p2:7946 over UDP: .*$/u,
      );
    hosts.silent = undefined;
    await hosts.run(1);
    assert.equal(await hosts.problemsAt('p1'), '');
  });

  it('is the only problem that the other peers show, and is named at both sides', async () => {
    const hosts = new Hosts();
    hosts.silent = 'p2';
    hosts.accepts = ({ port }) => port !== 7946;
    hosts.cluster.divide(['p2'], 60_000, 3_000);
    await hosts.run(15);
    for (const name of names)
      assert.match(
        await hosts.problemsAt(name),
        /^critical no gossip reaches p2:7946: p2 is running.*$/u,
      );
    hosts.silent = undefined;
    hosts.accepts = () => true;
    await hosts.run(55);
    for (const name of names) assert.equal(await hosts.problemsAt(name), '');
  });

  it('hides the failed probes of a trunk, whose responses may end at the expelled peer', async () => {
    const hosts = new Hosts({ trunks: [{ name: 'acme', gateways: ['203.0.113.1'] }] });
    for (const { core } of hosts.cluster.running)
      core.features.trunks.startProbes(core.sip.options!);
    await hosts.run(10);
    hosts.silent = 'p2';
    await hosts.run(7);
    assert.match(await hosts.problemsAt('p1'), /^critical trunk acme DOWN.*\nwarning no gossip/u);
    hosts.accepts = ({ port }) => port !== 7946;
    hosts.cluster.divide(['p2'], 60_000, 3_000);
    await hosts.run(15);
    assert.match(await hosts.problemsAt('p1'), /^critical no gossip reaches p2:7946.*$/u);
  });

  it('is named again when it is blocked a second time', () => {
    let [nowMs, isBlocked] = [0, true];
    let members: AnnouncedMember[] = [];
    const watch = new GossipWatch({
      ...{ self: 'p1', members: () => members, packets: () => nowMs, gossipIntervalMs: 500 },
      probe: ({ port }, done) => done(isBlocked && port === 7946 ? 'no response' : undefined),
    });
    const gapsAfter = (state: string, incarnation: number): number => {
      members = [
        member('p1', 'p1'),
        { ...member('p2', 'p2'), state, incarnation },
      ] as AnnouncedMember[];
      isBlocked = state === 'dead';
      for (let tick = 0; tick < 10; tick++) watch.tick((nowMs += overviewLimits.tickMs));
      return watch.report().gossipGaps.length;
    };
    assert.deepEqual(
      [gapsAfter('dead', 1), gapsAfter('alive', 2), gapsAfter('dead', 2)],
      [1, 0, 1],
    );
  });

  it('is not suspected while gossip may be busy with the many worker processes of the own host', () => {
    const members = [
      ...Array.from({ length: 12 }, (_, at) => member(`p1.${at}`, 'p1')),
      member('p2', 'p2'),
    ];
    const parts = {
      self: 'p1.0',
      members: () => members,
      probe: () => undefined,
      packets: () => 0,
    };
    const watch = new GossipWatch({ ...parts, gossipIntervalMs: overviewLimits.tickMs });
    const gaps = Array.from({ length: 30 }, (_, tick) => {
      watch.tick(tick * overviewLimits.tickMs);
      return watch.report().gossipGaps.length;
    });
    assert.equal(gaps.indexOf(1), 26);
  });

  for (const [title, isAccepted] of [
    ['has crashed', false],
    ['hangs', true],
  ] as const)
    it(`is not blamed for a peer that ${title}`, async () => {
      const hosts = new Hosts();
      hosts.accepts = () => isAccepted;
      hosts.cluster.kill('p2', 'process', 3_000);
      await hosts.run(15);
      const problems = await hosts.problemsAt('p1');
      assert.match(problems, /^critical peer p2 DOWN .* without a clean shutdown/u);
      assert.doesNotMatch(problems, /gossip/u);
    });

  it('is not blamed for a starting peer that has bound only its link port so far', async () => {
    const hosts = new Hosts();
    hosts.accepts = () => false;
    hosts.cluster.kill('p2', 'process', 3_000);
    await hosts.run(15);
    hosts.accepts = ({ port }) => port !== 7946;
    const { monitor } = hosts.cluster.peer('p1').core;
    await hosts.run(3);
    assert.deepEqual(monitor.report({ hasHistory: false, hasEvents: false }).gossipGaps, []);
  });

  it('is not looked for when the other peers leave', async () => {
    const hosts = new Hosts();
    hosts.cluster.leave('p2');
    hosts.cluster.leave('p3');
    hosts.silent = 'p1';
    await hosts.run(30);
    assert.doesNotMatch(await hosts.problemsAt('p1'), /gossip/u);
    assert.equal(hosts.probes, 0);
  });
});
