import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { healthLimits } from '../../src/cluster/availability/limits.ts';
import { callCountLimits } from '../../src/cluster/calls/limits.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';

const seeds = [1, 2, 3];

/** The time after which every peer has the call counts of all others, and the views have followed. */
const reportedMs = 3 * callCountLimits.reportIntervalMs;

/** Runs a scenario once for each seed, and checks that no peer has hit a defect. */
function simulate(
  options: Partial<SimulationOptions>,
  scenario: (simulation: Simulation) => void,
): void {
  for (const seed of seeds) {
    const simulation = new Simulation({ seed, sprayer: 'per-packet', peers: 3, ...options });
    try {
      scenario(simulation);
      for (const { defects } of simulation.peers.values()) assert.deepEqual(defects, []);
    } catch (cause) {
      throw new Error(`seed ${seed}`, { cause });
    }
  }
}

/** Places calls one after another, and checks that each is established before the next one begins. */
function place(
  simulation: Simulation,
  count: number,
  pauseMs = 100,
  entry?: string,
): OutgoingCall[] {
  return Array.from({ length: count }, () => {
    const phone = simulation.phone(entry ? { proxy: simulation.peer(entry).address } : {});
    const call = phone.call({ uri: 'sip:answer@example.com' });
    call.start();
    assert.ok(
      simulation.clock.runUntil(() => call.state === 'established', 10_000),
      call.state,
    );
    simulation.clock.run(pauseMs);
    return call;
  });
}

/** Ends calls, and checks that each BYE reaches the instance that received the INVITE. */
function hangUp(simulation: Simulation, calls: readonly OutgoingCall[]): void {
  for (const call of calls) call.bye();
  simulation.clock.run(10_000);
  for (const call of calls) {
    assert.equal(call.statuses('BYE').at(-1), 200);
    assert.equal(instanceOf(simulation, call, 'BYE'), instanceOf(simulation, call));
  }
}

/** Returns the instance that received a request of a call, whichever peer delivered it. */
function instanceOf(simulation: Simulation, call: OutgoingCall, method = 'INVITE'): string {
  const delivery = simulation
    .deliveries(call.callId, method)
    .find(({ hop }) => hop.fate !== 'refused' && hop.fate !== 'lost');
  return delivery?.hop.to.replace(/-app$/, '') ?? 'none';
}

function callsByInstance(
  simulation: Simulation,
  calls: readonly OutgoingCall[],
): Record<string, number> {
  const groups = Map.groupBy(calls, (call) => instanceOf(simulation, call));
  return Object.fromEntries([...groups].map(([instance, { length }]) => [instance, length]));
}

function total(simulation: Simulation, counter: string, reason: string): number {
  return [...simulation.peers.values()].reduce(
    (sum, peer) => sum + peer.counters.get(counter, reason),
    0,
  );
}

/** Returns the options for peers that have no application and deliver to the remote servers s1, s2 and s3. */
function remoteServers(first: object = {}): Partial<SimulationOptions> {
  const list = [1, 2, 3].map((at) => ({
    name: `s${at}`,
    sip: `10.0.2.${at}:5080`,
    ...(at === 1 ? first : {}),
  }));
  return { config: () => ({ application: undefined, instances: { list } }) };
}

describe('call counts', () => {
  it('make least-calls refill the instance whose calls have ended', () => {
    simulate({ algorithm: 'least-calls' }, (simulation) => {
      const calls = place(simulation, 9, reportedMs);
      assert.deepEqual(callsByInstance(simulation, calls), { p1: 3, p2: 3, p3: 3 });
      hangUp(
        simulation,
        calls.filter((call) => instanceOf(simulation, call) === 'p2'),
      );
      assert.deepEqual(callsByInstance(simulation, place(simulation, 3, reportedMs)), { p2: 3 });
    });
  });

  it('keep new calls from an instance that has reached callsMax, until its calls end', () => {
    simulate({ config: (name) => (name === 'p1' ? { callsMax: 2 } : {}) }, (simulation) => {
      const calls = place(simulation, 30, 500);
      assert.equal(callsByInstance(simulation, calls)['p1'], 2);
      hangUp(simulation, calls);
      assert.equal(callsByInstance(simulation, place(simulation, 30, 500))['p1'], 2);
    });
  });

  it('limit a remote server by the calls of all peers together', () => {
    simulate(remoteServers({ callsMax: 2 }), (simulation) => {
      const calls = place(simulation, 30, reportedMs);
      assert.equal(callsByInstance(simulation, calls)['s1'], 2);
      hangUp(simulation, calls);
      for (const { core } of simulation.running) assert.equal(core.calls.isFull('s1'), false);
    });
  });
});

describe('the health checks of SIP servers', () => {
  const probeMs = 1_000;

  /** Returns what the running peers have concluded about a server, without duplicates. */
  function verdicts({ running }: Simulation, instance: string): string[] {
    const found = running.map(({ core }) => core.availability.check(instance));
    return [...new Set(found.map((it) => (it === undefined ? 'up' : `${it.health} ${it.cause}`)))];
  }

  function assertRecovers(simulation: Simulation, instance: string): void {
    simulation.clock.run(2 * probeMs + simulation.settlesMs);
    assert.deepEqual(verdicts(simulation, instance), ['up']);
    assert.ok(instance in callsByInstance(simulation, place(simulation, 20)));
  }

  /** Places calls without waiting for their outcome. */
  function offer(simulation: Simulation, count: number): OutgoingCall[] {
    return Array.from({ length: count }, () => {
      const call = simulation.phone().call({ uri: 'sip:answer@example.com' });
      call.start();
      simulation.clock.run(50);
      return call;
    });
  }

  /** Places calls, and checks that no peer even tries to send them to an instance. */
  function assertAvoided(simulation: Simulation, instance: string): void {
    const calls = offer(simulation, 20);
    simulation.clock.run(1_000);
    assert.ok(calls.every(({ state }) => state === 'established'));
    const tried = calls.flatMap(({ callId }) => simulation.deliveries(callId));
    assert.ok(tried.every(({ hop }) => hop.to !== `${instance}-app`));
  }

  it('eject a dead server without losing a call, and probe it until it is back', () => {
    simulate(remoteServers(), (simulation) => {
      simulation.servers.unreachable.add('s2');
      place(simulation, 40);
      assert.deepEqual(verdicts(simulation, 's2'), ['gone sip-refused']);
      assertAvoided(simulation, 's2');
      const probes = total(simulation, 'sip_upstream', 'probe');
      simulation.clock.run(10 * probeMs);
      assert.equal(total(simulation, 'sip_upstream', 'probe') - probes, 10 * simulation.peers.size);
      simulation.servers.unreachable.clear();
      assertRecovers(simulation, 's2');
    });
  });

  it('avoid a silent server, and fail its calls over only if the silence lasts', () => {
    simulate({}, (simulation) => {
      const [call] = place(simulation, 1) as [OutgoingCall];
      const instance = instanceOf(simulation, call);
      const { availability } = simulation.peer(instance).core;
      simulation.servers.silent.add(instance);
      const offered = offer(simulation, 40);
      simulation.settle();
      assert.deepEqual(availability.check(instance), { health: 'avoided', cause: 'sip-silent' });
      call.bye();
      assertAvoided(simulation, instance);
      assert.deepEqual(call.statuses('BYE'), [], 'the BYE waits for its own server');

      simulation.clock.run(2 * healthLimits.silentGoneMs);
      assert.deepEqual(availability.check(instance), { health: 'gone', cause: 'sip-silent' });
      assert.deepEqual(call.statuses('BYE'), [481], 'another server responds to the BYE');
      assert.deepEqual([...new Set(offered.map(({ state }) => state))], ['established']);
      simulation.servers.silent.clear();
      assertRecovers(simulation, instance);
    });
  });

  it('avoid a server that rejects with 503, but let it finish its calls', () => {
    simulate(remoteServers(), (simulation) => {
      const calls = place(simulation, 20);
      assert.ok('s2' in callsByInstance(simulation, calls));
      simulation.servers.rejecting.add('s2');
      place(simulation, 60);
      assert.deepEqual(verdicts(simulation, 's2'), ['avoided sip-status']);
      assertAvoided(simulation, 's2');
      hangUp(simulation, calls);
      simulation.servers.rejecting.clear();
      assertRecovers(simulation, 's2');
    });
  });

  it('adopt the server of a dead peer only while it responds to probes', () => {
    const config = (name: string): ConfigKeys => {
      const host = `10.0.1.${name.slice(1)}`;
      const sip = { internal: { address: host, port: 5070 } };
      return { sip, application: { kind: 'upstream', sip: { host, port: 5080 } } };
    };
    simulate({ config }, (simulation) => {
      const adopters = (): number =>
        simulation.running.filter(({ view }) => view.instances.get('p2')?.isServer === true).length;
      simulation.servers.areAdoptable = true;
      const calls = place(simulation, 20);
      assert.ok('p2' in callsByInstance(simulation, calls));
      simulation.servers.silent.add('p2');
      simulation.kill('p2', 'process', 500);
      simulation.clock.run(5 * probeMs);
      assert.equal(adopters(), 0);
      assertAvoided(simulation, 'p2');

      simulation.servers.silent.clear();
      assertRecovers(simulation, 'p2');
      assert.equal(adopters(), 2);
      hangUp(simulation, calls);

      simulation.servers.unreachable.add('p2');
      simulation.clock.run(healthLimits.keepAliveMs + simulation.settlesMs);
      assert.equal(adopters(), 0);
    });
  });
});

describe('worker processes', () => {
  it('serve one instance, whose calls outlive the death of a worker', () => {
    for (const victim of ['p1', 'p1.2']) {
      simulate({ peers: 2, workers: 2 }, (simulation) => {
        const calls = place(simulation, 24);
        assert.deepEqual(Object.keys(callsByInstance(simulation, calls)).sort(), ['p1', 'p2']);
        const workers = calls.map(({ callId }) => simulation.instanceOf(callId));
        assert.ok(workers.includes(victim));
        simulation.kill(victim, 'process', 3_000);
        hangUp(simulation, calls);
      });
    }
  });

  it('forget a call whose BYE another worker has delivered', () => {
    simulate({ peers: 2, workers: 2 }, (simulation) => {
      hangUp(simulation, place(simulation, 20));
      for (const { core } of simulation.running) assert.equal(core.dialogs.size, 0);
    });
  });

  it('count the calls of their instance together for callsMax', () => {
    const config = (name: string): { callsMax?: number } => (name === 'p1' ? { callsMax: 3 } : {});
    simulate({ peers: 2, workers: 2, config }, (simulation) => {
      const calls = place(simulation, 20, reportedMs);
      assert.equal(callsByInstance(simulation, calls)['p1'], 3);
    });
  });
});

describe('a request that its server does not accept', () => {
  for (const failure of ['down', 'unreachable'] as const) {
    it(`gets 500 and leaves no call behind if there is no other instance (${failure})`, () => {
      simulate({ peers: 1 }, (simulation) => {
        simulation.servers[failure].add('p1');
        const call = simulation.phone().call({ uri: 'sip:answer@example.com' });
        call.start();
        simulation.clock.run(1_000);
        assert.deepEqual(call.statuses('INVITE'), [500]);
        assert.equal(simulation.peer('p1').core.dialogs.size, 0);
      });
    });

    it(`is returned to its ingress peer and rerouted (${failure})`, () => {
      simulate({ peers: 4 }, (simulation) => {
        simulation.servers[failure].add('p2');
        const calls = place(simulation, 30, 1_000, 'p1');
        assert.equal(callsByInstance(simulation, calls)['p2'], undefined);
        assert.ok(total(simulation, 'sip_failovers', 'given-back') > 0);
        assert.equal(simulation.peer('p2').core.dialogs.size, 0);
        hangUp(simulation, calls);
      });
    });
  }
});

describe('an overloaded peer', () => {
  it('is not ready until gossip shows that most peers are overloaded', () => {
    simulate({}, ({ running, clock }) => {
      const unready = (): boolean[] => running.map(({ core }) => core.isUnready);
      running[0]!.load.isOverloaded = true;
      clock.run(2_000);
      assert.deepEqual(unready(), [true, false, false]);
      running[1]!.load.isOverloaded = true;
      clock.run(2_000);
      assert.deepEqual(unready(), [false, false, false]);
    });
  });

  it('rejects new calls with 503, and still forwards in-dialog requests', () => {
    simulate({}, (simulation) => {
      const calls = place(simulation, 5);
      for (const { load } of simulation.running) load.isOverloaded = true;
      const late = simulation.phone().call({ uri: 'sip:answer@example.com' });
      late.start();
      hangUp(simulation, calls);
      assert.equal(late.statuses('INVITE').at(-1), 503);
    });
  });
});
