import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callCountLimits } from '../../src/calls/limits.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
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
function place(simulation: Simulation, count: number, pauseMs = 100): OutgoingCall[] {
  return Array.from({ length: count }, () => {
    const call = simulation.phone().call({ uri: 'sip:answer@example.com' });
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
        const calls = place(simulation, 30, 1_000);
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
