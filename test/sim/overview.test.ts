import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { splitMetrics } from '../../src/host/admin/metrics/status-metrics.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import {
  overview as shape,
  type HistoryPoint,
  type Overview,
} from '../../src/observability/status/shape.ts';
import { overviewTables, problemLines } from '../../src/cli/status/overview-text.ts';
import { servedPools } from '../../src/observability/diagnostics/missing-pools.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import type { Behaviour } from '../../src/testing/incoming-call.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

function start(options: Partial<SimulationOptions> = {}): Simulation {
  const defaults = { seed: 1, sprayer: 'per-packet', peers: 3, countsRequests: true } as const;
  const simulation = new Simulation({ ...defaults, ...options });
  for (const { core } of simulation.running) {
    core.monitor.start({ version: '1.2.3', notices: () => [] });
    core.membership.start();
  }
  simulation.clock.run(1_000);
  return simulation;
}

/** The probes leave from the floating address, so their responses all arrive at p1. */
function startWithTrunk(): TrunkSite {
  const rig = new TrunkSite({
    trunk: {},
    countsRequests: true,
    sendsFromOwnAddress: false,
    publicSpread: 'floating',
  });
  for (const { core } of rig.site.cluster.running) {
    core.monitor.start({ version: '1.2.3', notices: () => [] });
    core.membership.start();
    core.features.trunks.startProbes(core.sip.options);
  }
  rig.run(1_000);
  return rig;
}

/** Places four calls a second. Each is hung up after `talkMs` if it was answered. */
function traffic(simulation: Simulation, seconds: number, talkMs = 3_000): void {
  const phone = simulation.phone();
  for (let count = 0; count < 4 * seconds; count++) {
    const call = phone.call({ uri: 'sip:answer@example.com' });
    call.start();
    simulation.clock.after(talkMs, () => {
      if (call.state === 'established') call.bye();
    });
    simulation.clock.run(250);
  }
}

/** Makes the SIP servers react to their calls with the given behaviours in turn. */
function behave(simulation: Simulation, names: readonly string[], ...all: Behaviour[]): void {
  let count = 0;
  const behaviour = (): Behaviour => all[count++ % all.length]!;
  for (const name of names) Object.assign(simulation.servers.agentOf(name).options, { behaviour });
}

function sourceOf({ core }: SimulatedPeer<unknown>): ReturnType<typeof overviewSource> {
  const { clock, counters, links } = core.world;
  return overviewSource({ clock, counters, links, monitor: core.monitor });
}

async function look(simulation: SimulatedCluster<unknown>, at = 'p1'): Promise<Overview> {
  const gathered = sourceOf(simulation.peer(at))({ hasHistory: true });
  simulation.clock.run(overviewLimits.reportTimeoutMs);
  const overview = await gathered;
  shape.parse(overview);
  return overview;
}

function textOf(overview: Overview): string {
  return [overview.summary, '', ...problemLines(overview), ...overviewTables(overview)].join('\n');
}

const statesOf = (rows: readonly { state: string }[]): string => rows.map((it) => it.state).join();
const everyone = ['p1', 'p2', 'p3'];

describe('the cluster overview', () => {
  it('raises no alarm for challenges, busy callees, cancelled calls and a few wrong numbers', async () => {
    const simulation = start();
    behave(simulation, everyone, 401, 407, 486, 487, 401, 486, 404, 'answer', 480, 'answer');
    traffic(simulation, 30);
    const overview = await look(simulation);
    assert.equal(overview.summary, '3 of 3 instances up; no problems');
    assert.ok(overview.totals.errorRatio! > 0 && overview.totals.errorRatio! < 0.15);
    behave(simulation, everyone, 401, 486, 407, 487);
    traffic(simulation, 30);
    assert.deepEqual((await look(simulation)).problems, []);
  });

  it('counts each call and request once with worker processes, and has a history', async () => {
    const simulation = start({ workers: 2 });
    traffic(simulation, 30, 600_000);
    simulation.clock.run(15_000);
    const { totals, peers, instances, history } = await look(simulation, 'p2.2');
    assert.equal(totals.calls, 120);
    assert.deepEqual(
      peers.map(({ name, processes, linksUp, version }) => [name, processes, linksUp, version]),
      everyone.map((name) => [name, 2, 2, '1.2.3']),
    );
    assert.equal(statesOf(instances), 'up,up,up');
    const requests = history!.points.reduce((sum, it) => sum + it.requestsPerSecond * 10, 0);
    assert.equal(Math.round(requests), 120);
    assert.equal(history!.points.at(-1)!.calls, 120);
  });

  it('shows the runtime overrides of an instance whose peer is dead', async () => {
    const simulation = start();
    simulation.kill('p2', 'host', 5_000);
    simulation.clock.run(20_000);
    const { state } = simulation.peer('p1').core;
    for (const flags of [{ status: 'disabled' }, { status: 'enabled', weight: 2 }] as const) {
      await state.setInstance('p2', flags);
      simulation.clock.run(5_000);
      const { instances } = await look(simulation, 'p3');
      assert.partialDeepStrictEqual(instances[1], { state: 'down', override: flags.status });
    }
    const { events = [] } = await look(simulation, 'p3');
    assert.deepEqual(
      events.map(({ text }) => text).filter((text) => text.includes('set to')),
      ['instance p2 was set to enabled, weight 2', 'instance p2 was set to disabled'],
    );
  });

  it('keeps the history of calls and requests when a peer dies and returns', async () => {
    const simulation = start();
    traffic(simulation, 30, 600_000);
    simulation.clock.run(25_000);
    const past = async (): Promise<readonly HistoryPoint[]> =>
      (await look(simulation)).history!.points.slice(0, 5);
    const before = await past();
    assert.equal(before.at(-1)!.calls, 120);
    simulation.kill('p2', 'host', 5_000);
    simulation.clock.run(20_000);
    assert.deepEqual(await past(), before);
    simulation.join('p2').core.monitor.start({ version: '1.2.3', notices: () => [] });
    simulation.clock.run(20_000);
    assert.deepEqual(await past(), before);
  });

  it('names a server that is down', async () => {
    const simulation = start();
    traffic(simulation, 10);
    simulation.servers.down.add('p2');
    traffic(simulation, 16);
    const overview = await look(simulation);
    assert.match(
      overview.summary,
      /^2 of 3 instances up; instance p2 DOWN for 1\d s: connection refused by its SIP server 127\.0\.0\.1:5080$/u,
    );
    assert.equal(overview.events![0]!.text, 'instance p2 is down');
    assert.match(textOf(overview), /^p2 +DOWN 1\d s /mu);
  });

  it('names the handshake as a cause if a TLS server cannot be reached', async () => {
    const list = [{ name: 's1', sip: '10.0.2.1:5081', transport: 'tls' }];
    const simulation = start({ config: () => ({ application: undefined, instances: { list } }) });
    simulation.servers.down.add('s1');
    traffic(simulation, 2);
    const [problem] = (await look(simulation)).problems.filter(({ subject }) => subject === 's1');
    assert.match(problem!.text, /connection refused or TLS handshake failed at its SIP server/u);
    assert.match(problem!.advice!, /log.*certificate/u);
  });

  it('names the protection that has rejected requests, and its switch', async () => {
    const simulation = start();
    for (const name of ['p1', 'p3']) simulation.peer(name).load.isOverloaded = true;
    traffic(simulation, 10);
    for (const name of ['p1', 'p3']) simulation.peer(name).load.isOverloaded = false;
    const { problems } = await look(simulation, 'p2');
    const found = problems.find(({ text }) => text.includes('the peer itself was overloaded'));
    assert.match(found!.text, /^in the last 2 min, \d+ SIP requests at p1, p3 got 503/u);
    assert.match(found!.advice!, /sip\.overload\.eventLoopDelayMs: 0/u);
  });

  it('names a server that is slow', async () => {
    const simulation = start();
    const agent = simulation.servers.agentOf('p3');
    const receive = agent.receive.bind(agent);
    agent.receive = (bytes) => void simulation.clock.after(900, () => receive(bytes));
    traffic(simulation, 30);
    const overview = await look(simulation);
    assert.match(overview.summary, /instance p3 SLOW for \d+ s: its SIP responses take /u);
    assert.equal(statesOf(overview.instances), 'up,up,slow');
    assert.equal(overview.severity, 'warning');
  });

  it('names a server that is slow only on INVITEs', async () => {
    const simulation = start();
    const agent = simulation.servers.agentOf('p3');
    const receive = agent.receive.bind(agent);
    traffic(simulation, 10);
    agent.receive = (bytes) => {
      if (!bytes.toString().startsWith('INVITE')) receive(bytes);
      else simulation.clock.after(900, () => receive(bytes));
    };
    traffic(simulation, 30);
    const overview = await look(simulation);
    assert.match(overview.summary, /p3 SLOW for \d+ s: its first responses to INVITEs take /u);
    assert.equal(statesOf(overview.instances), 'up,up,slow');
    assert.equal(overview.events![0]!.text, 'instance p3 is slow');
  });

  it('has one event for the start of a failure and one for its end, although nobody looked', async () => {
    const simulation = start();
    behave(simulation, ['p3'], 404);
    traffic(simulation, 30);
    behave(simulation, ['p3'], 'answer');
    traffic(simulation, 25);
    const { events = [] } = await look(simulation, 'p2');
    assert.deepEqual(
      events.map(({ severity, text }) => `${severity}: ${text}`),
      ['ok: instance p3 responds normally again', 'critical: instance p3 is failing'],
    );
  });

  it('names a killed peer, and does not wait for it', async () => {
    const simulation = start();
    traffic(simulation, 10);
    simulation.kill('p2', 'host', 5_000);
    assert.match((await look(simulation)).summary, /peer p2: it sent no report/u);
    traffic(simulation, 20);
    const overview = await look(simulation);
    assert.match(
      overview.summary,
      /^2 of 3 instances up; peer p2 DOWN for 1\d s: the Sailring process/u,
    );
    assert.equal(statesOf(overview.instances), 'up,down,up');
    assert.ok(overview.events!.some(({ text }) => text === 'peer p2 is down'));
  });

  it('names a blocked link port at both ends', async () => {
    const simulation = start();
    traffic(simulation, 10);
    simulation.blockLinkPort('p2');
    traffic(simulation, 25);
    const overview = await look(simulation);
    const expected =
      /peer p2 UNREACHABLE for \d+ s: it is running, but p1, p3 cannot connect to its link port p2:7000/u;
    assert.match(overview.summary, expected);
    assert.match((await look(simulation, 'p2')).summary, expected);
    const [difference] = simulation.peer('p2').core.membership.differences.list;
    assert.match(difference!.text, /^cannot connect to this peer's link port p2:7000/u);
  });

  for (const status of [404, 403, 480, 500])
    it(`reports that all calls are rejected with ${status}`, async () => {
      const simulation = start();
      traffic(simulation, 10);
      behave(simulation, everyone, status);
      traffic(simulation, 25);
      const overview = await look(simulation);
      const expected = `^0 of 3 instances up; all \\d+ calls in the last 20 s were rejected, with ${status}`;
      assert.match(overview.summary, new RegExp(expected, 'u'));
      assert.equal(overview.severity, 'critical');
    });

  it('blames only the instance that rejects its calls', async () => {
    const simulation = start();
    behave(simulation, ['p3'], 404);
    traffic(simulation, 25);
    const { problems, events = [] } = await look(simulation);
    assert.equal(events[0]?.text, 'instance p3 is failing');
    assert.deepEqual(
      problems.map(({ subject }) => subject),
      ['p3'],
    );
  });

  it('names a trunk that is down', async () => {
    const trunks = [
      { name: 'carrier', sources: ['203.0.113.0/24'], gateways: ['203.0.113.5:5060'] },
    ];
    const simulation = start({ config: () => ({ trunks }) });
    for (const { core } of simulation.running) {
      const { table } = core.features.trunks;
      const address = '203.0.113.5:5060';
      core.features.trunks.stopProbes();
      table.setHealth(table.all[0]!, [{ gateway: address, address, state: 'down' }]);
    }
    traffic(simulation, 20);
    const overview = await look(simulation);
    assert.match(
      overview.summary,
      /trunk carrier DOWN for \d+ s: OPTIONS probes fail at gateway 203/u,
    );
  });

  it('advises repairing the links if a blocked link makes the probes of a trunk fail', async () => {
    const rig = startWithTrunk();
    const { cluster } = rig.site;
    cluster.blockLinkPort('p1');
    for (const name of ['p2', 'p3']) cluster.cut('p1', name);
    rig.run(60_000);
    const { problems } = await look(cluster, 'p2');
    const { text, advice } = problems.find(({ kind }) => kind === 'trunk')!;
    assert.match(text, /DOWN.*OPTIONS probes fail/u);
    assert.match(advice, /^Repair the links between the peers first/u);
  });

  it('does not blame the credentials while a REGISTER is repeated without a response', async () => {
    const rig = startWithTrunk();
    for (const gateway of rig.gateways) gateway.admits = ({ method }) => method !== 'REGISTER';
    rig.configure(registering);
    rig.run(70_000);
    const states = new Set();
    for (let count = 0; count < 30; count++) {
      rig.run(3_000);
      const { trunks, problems } = await look(rig.site.cluster);
      states.add(trunks[0]!.registration!.state);
      assert.match(problems.find(({ kind }) => kind === 'trunk')!.advice, /^Check the carrier/u);
    }
    assert.deepEqual(states, new Set(['registering', 'unreachable']));
  });

  for (const [failure, address, isLinkBlocked, expected] of [
    ['probe', '203.0.113.5:5060', true, /^Repair the links/u],
    ['probe', '203.0.113.5:5060', false, /^Check the carrier/u],
    ['DNS lookup', undefined, true, /^Check the carrier/u],
  ] as const)
    it(`advises on a failed ${failure} ${isLinkBlocked ? 'with a blocked link' : 'with a dead peer'}`, async () => {
      const gateway = 'sip.example.net';
      const trunks = [{ name: 'carrier', sources: ['203.0.113.0/24'], gateways: [gateway] }];
      const simulation = start({ config: () => ({ trunks }) });
      for (const name of everyone) {
        const monitor = simulation.peer(name).core.features.trunks;
        monitor.stopProbes();
        monitor.table.setHealth(monitor.table.all[0]!, [{ gateway, address, state: 'down' }]);
      }
      if (isLinkBlocked) simulation.blockLinkPort('p2');
      else simulation.kill('p2');
      simulation.clock.run(25_000);
      const { problems } = await look(simulation);
      assert.ok(problems.some(({ subject }) => subject === 'p2'));
      assert.match(problems.find(({ kind }) => kind === 'trunk')!.advice, expected);
    });

  it('lists the calls that hold up a drain, without an alarm', async () => {
    const simulation = start();
    traffic(simulation, 15, 600_000);
    simulation.drain('p2');
    simulation.clock.run(3_000);
    const { summary, instances } = await look(simulation);
    assert.equal(summary, '2 of 3 instances up, 1 draining; no problems');
    const { oldestCalls = [] } = instances[1]!;
    assert.equal(oldestCalls.length, overviewLimits.listedCallsMax);
    assert.ok(oldestCalls.every(({ callId }) => simulation.instanceOf(callId) === 'p2'));
  });

  it('warns at every peer while a conference is at two servers', async () => {
    const list = [1, 2, 3].map((at) => ({ name: `s${at}`, sip: `10.0.2.${at}:5080` }));
    const rules = { kind: 'rule', sipKey: () => 'room-7', httpKey: () => null } as const;
    const simulation = start({
      peers: 5,
      rules,
      config: () => ({ application: undefined, instances: { list } }),
    });
    const join = (): ReturnType<UserAgent['call']> => {
      const call = simulation.phone().call({ uri: 'sip:answer@example.com' });
      call.start();
      simulation.clock.run(2_000);
      return call;
    };
    const busiest = async (): Promise<string[]> =>
      (await look(simulation)).instances.filter(({ calls }) => calls! > 0).map(({ name }) => name);
    join();
    const [first] = await busiest();
    const setFirst = (status: 'disabled' | 'enabled', runMs: number): void => {
      for (const { core } of simulation.running) void core.state.setInstance(first!, { status });
      simulation.clock.run(runMs);
    };
    setFirst('disabled', 40_000);
    const late = join();
    const names = (await busiest()).join(', ');
    simulation.clock.run(15_000);
    assert.deepEqual(simulation.peer('p1').core.monitor.splits(), []);
    setFirst('enabled', 4_000);
    assert.deepEqual(simulation.peer('p1').core.monitor.splits(), []);
    simulation.clock.run(7_000);
    for (const { name, core } of simulation.running) {
      const overview = await look(simulation, name);
      assert.equal(overview.severity, 'warning');
      assert.match(
        overview.summary,
        new RegExp(`; 1 routing key SPLIT for .* over ${names} and`, 'u'),
      );
      assert.ok(textOf(overview).includes(`--key=${digestOf('room-7')}`));
      assert.doesNotMatch(JSON.stringify(overview), /room-7/u);
      const metrics = splitMetrics(core.monitor.splits(), ['s1', 's2', 's3']);
      assert.equal(Array.from(metrics.matchAll(/"(s\d)"\} 1/gu), ([, it]) => it).join(', '), names);
    }
    late.bye();
    simulation.clock.run(1_000);
    assert.deepEqual((await look(simulation)).problems, []);
  });

  it('shares one gathering among its viewers', async () => {
    const simulation = start();
    const source = sourceOf(simulation.peer('p1'));
    const first = source({ hasHistory: false });
    simulation.clock.run(100);
    await first;
    assert.equal(source({ hasHistory: false }), first);
    simulation.clock.run(overviewLimits.cacheMsMin);
    assert.notEqual(source({ hasHistory: false }), first);
  });
});

describe('optional pools in the overview', () => {
  const pools = { acme: { optional: true }, closed: { optional: true } };

  it('raise no alarm, unlike another empty pool, until a reload makes them required', async () => {
    const simulation = start({ config: () => ({ pools: { ...pools, lost: {} } }) });
    const problems = async (): Promise<string[]> =>
      (await look(simulation)).problems.map(({ severity, subject }) => `${severity} ${subject}`);
    assert.deepEqual(await problems(), ['critical lost']);
    const { core } = simulation.peer('p1');
    assert.deepEqual([...servedPools(core.view())].sort(), ['acme', 'closed', 'default']);
    Object.assign(core.config, { pools: { closed: {}, lost: { optional: true } } });
    core.membership.poolsChanged();
    assert.deepEqual(await problems(), ['critical closed']);
  });
});
