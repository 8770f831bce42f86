import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callsSource } from '../../src/observability/status/checks/call-counts.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { waitForDrain } from '../../src/cli/status/drain-wait.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { RegistrarSite } from './registrar-site.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';

type Cluster = SimulatedCluster<unknown>;

function start(options: Partial<SimulationOptions> = {}): Simulation {
  return new Simulation({ seed: 1, sprayer: 'per-packet', peers: 5, ...options });
}

/** A cluster whose only instance is the remote server s1. */
function startRemote(): Simulation {
  const list = [{ name: 's1', sip: '10.0.2.1:5080' }];
  return start({ config: () => ({ application: undefined, instances: { list } }) });
}

/** Places calls, and returns a function that hangs them up. */
function placeCalls(simulation: Simulation, length: number): () => void {
  const phone = simulation.phone();
  const calls = Array.from({ length }, () => phone.call({ uri: 'sip:answer@example.com' }));
  for (const call of calls) call.start();
  simulation.clock.run(3_000);
  return () => {
    for (const call of calls) call.bye();
  };
}

async function look(cluster: Cluster, at = cluster.running[0]!.name): Promise<Overview> {
  const { world, monitor } = cluster.peer(at).core;
  const { clock, counters, links } = world;
  const gathered = overviewSource({ clock, counters, links, monitor })({ hasHistory: false });
  cluster.clock.run(overviewLimits.reportTimeoutMs);
  return shape.parse(await gathered);
}

/** Runs `instance drain NAME --wait --timeout 30`. The simulator does not spread the cluster state, so each peer gets it. */
async function drain(cluster: Cluster, name: string): Promise<string> {
  for (const { core } of cluster.running) void core.state.setInstance(name, { status: 'draining' });
  let text = '';
  const write = (more: string): void => void (text += more);
  const exitCode = await waitForDrain({
    name,
    timeoutMs: 30_000,
    isJson: false,
    client: {
      request: async (_method, path) => ({
        status: 200,
        body: path === '/overview' ? await look(cluster) : {},
      }),
    },
    out: { out: write, err: write, readStdin: () => Promise.resolve(Buffer.alloc(0)) },
    clock: {
      now: cluster.clock.now,
      wait: (ms) => Promise.resolve().then(() => cluster.clock.run(ms)),
    },
  });
  return `${text}exit ${exitCode}`;
}

const keepersOf = (cluster: Cluster, instance: string): readonly string[] =>
  cluster.running[0]!.core.tables.keepersOf(instance);

/** The sum of `sailring_instance_calls` over all processes. */
const exportedCalls = ({ running }: Cluster): number =>
  running.flatMap(({ core }) => core.monitor.calls()).reduce((sum, [, calls]) => sum + calls, 0);

describe('the calls of an instance', () => {
  it('are counted once at every peer while two keepers are both owners', async () => {
    const simulation = startRemote();
    placeCalls(simulation, 7);
    const [first, second] = keepersOf(simulation, 's1') as [string, string];
    simulation.cut(first, second);
    simulation.clock.run(5_000);
    assert.equal(simulation.running.filter(({ core }) => core.tables.owns('s1')).length, 2);
    assert.equal(exportedCalls(simulation), 7);
    for (const { name } of simulation.running) {
      const overview = await look(simulation, name);
      const listed = callsSource(() => Promise.resolve(overview));
      assert.deepEqual([overview.totals.calls, (await listed())('s1')], [7, 7], name);
    }
  });

  it('are counted once with worker processes, and while their sidecar peer is away', async () => {
    const simulation = start({ peers: 3, workers: 2 });
    placeCalls(simulation, 30);
    const counts = async () => (await look(simulation)).instances.map(({ calls }) => calls);
    const before = await counts();
    assert.ok(before[2]! > 0);
    assert.equal(exportedCalls(simulation), 30);
    for (const name of ['p3', 'p3.2']) simulation.kill(name, 'process', 1_000);
    simulation.clock.run(5_000);
    assert.deepEqual(await counts(), before);
    assert.equal(exportedCalls(simulation), 30);
  });
});

describe('instance drain --wait', () => {
  it('takes a peer without an application out of the rotation, and the overview says so', async () => {
    const cluster = startRemote();
    const [first, ...others] = cluster.running.map(({ name }) => name);
    assert.match(await drain(cluster, first!), /now fails the sprayer's health check.*\nexit 0$/u);
    const { summary, peers } = await look(cluster, others[0]);
    assert.equal(summary, `1 of 1 instance up, peer ${first} draining; no problems`);
    assert.deepEqual(
      peers.map(({ state }) => state),
      ['draining', ...others.map(() => 'up')],
    );
    for (const name of others) await drain(cluster, name);
    assert.partialDeepStrictEqual((await look(cluster)).problems[0], {
      severity: 'critical',
      text: "all peers are draining, so none passes the sprayer's health check",
    });
  });

  it('lists the calls of a remote server and ends with the last one', async () => {
    const simulation = startRemote();
    simulation.clock.after(15_000, placeCalls(simulation, 12));
    const text = await drain(simulation, 's1');
    assert.match(
      text,
      /s1 still has 12 calls.*\n.*Call-ID\n(?:.*answered.*\n){10} +and 2 newer calls\n/u,
    );
    assert.match(text, /s1 is drained after.*\nNote: no peer has run for longer than.*\nexit 0$/u);
  });

  it('waits while a living peer does not report', async () => {
    const simulation = startRemote();
    const silent = simulation.running.findLast(
      ({ name }) => !keepersOf(simulation, 's1').includes(name),
    )!;
    simulation.cut('p1', silent.name);
    assert.match(
      await drain(simulation, 's1'),
      /because there is no report from p\d\n.*sailring status.*timed out.*exit 1$/su,
    );
  });

  for (const role of ['no keeper', 'another keeper']) {
    it(`waits for a call that only ${role} knows`, async () => {
      const simulation = startRemote();
      const keepers = keepersOf(simulation, 's1');
      const { core, environment } = simulation.running.find(({ name }) =>
        role === 'no keeper' ? !keepers.includes(name) : name === keepers[1],
      )!;
      environment.links.interceptTables = () => [];
      core.tracker
        .of('s1')
        .resumed({ callId: 'a', localTag: 'b', remoteTag: 'c' } as never, 'incoming', undefined);
      simulation.clock.after(15_000, () => (environment.links.interceptTables = undefined));
      assert.match(
        await drain(simulation, 's1'),
        /have not arrived from p\d.*still has 1 call.*exit 1$/su,
      );
    });
  }

  it('fails at once if all keepers were lost together', async () => {
    const simulation = startRemote();
    placeCalls(simulation, 3);
    for (const name of keepersOf(simulation, 's1')) simulation.kill(name, 'process', 1_000);
    const text = await drain(simulation, 's1');
    assert.match(
      text,
      /error: cannot wait.*stopped at the same time.*Check on the server.*\nexit 1$/u,
    );
    assert.doesNotMatch(text, /timed out/u);
  });

  it('reports registrations without waiting for them', async () => {
    const site = new RegistrarSite('remote', 1);
    const users = Array.from({ length: 12 }, (_, at) => `user${at}`);
    site.register(users);
    const count = site.serversOf(users).filter((name) => name === 's1').length;
    assert.ok(count > 1);
    assert.match(
      await drain(site.cluster, 's1'),
      new RegExp(`is drained.*\nNote: s1 still has ${count} registrations.*exit 0$`, 'su'),
    );
  });
});
