import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { OutgoingCall } from '../../src/testing/call.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { fairWeather } from '../../src/testing/network.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';

const log = { access: 'stdout', calls: 'stdout' };
const list = [1, 2, 3].map((at) => ({ name: `s${at}`, sip: `10.0.2.${at}:5080` }));
const remote = { application: undefined, instances: { list } };

function cluster(keys: ConfigKeys = {}, options: Partial<SimulationOptions> = {}): Simulation {
  const config = (): ConfigKeys => ({ log, ...keys });
  return new Simulation({ seed: 1, sprayer: 'per-packet', peers: 3, config, ...options });
}

function place(simulation: Simulation, user: string, count = 1): OutgoingCall[] {
  const phone = simulation.phone();
  const calls = Array.from({ length: count }, () => phone.call({ uri: `sip:${user}@example.com` }));
  for (const call of calls) call.start();
  return calls;
}

/** Returns the selected members of the lines that all peers have written for a call. */
function linesOf(
  simulation: Simulation,
  type: string,
  callId: string,
  members: string,
): unknown[][] {
  return [...simulation.peers.values()].flatMap(({ records, defects }) => {
    assert.deepEqual(defects, []);
    return records
      .filter((record) => record['type'] === type && record['callId'] === callId)
      .map((record) => members.split(' ').map((name) => record[name]));
  });
}

function assertOneRecordEach(
  simulation: Simulation,
  calls: readonly { callId: string }[],
  expected: Record<string, unknown>,
): void {
  const members = Object.keys(expected).join(' ');
  for (const { callId } of calls)
    assert.deepEqual(linesOf(simulation, 'call', callId, members), [Object.values(expected)]);
}

function hangUp(simulation: Simulation, calls: readonly OutgoingCall[]): void {
  for (const call of calls) call.bye();
  simulation.clock.run(70_000);
}

/** Returns the server that has a dialog of the call. */
function serverOf(simulation: Simulation, { callId }: OutgoingCall, names: string[]): string {
  return names.find((name) => simulation.servers.agentOf(name).dialogsOf(callId).length > 0)!;
}

const sidecars = ['p1', 'p2', 'p3'];
const hungUp = { status: 200, end: 'bye', endedBy: 'caller' };

describe('call records', () => {
  const weather = { ...fairWeather, loss: 0.1, duplicates: 0.2 };
  for (const [site, keys, workers, names] of [
    ['sidecar servers', {}, 1, sidecars],
    ['remote servers', remote, 1, list.map(({ name }) => name)],
    ['worker processes', {}, 2, sidecars],
  ] as const)
    it(`are written once for each call with ${site}, although datagrams are lost and duplicated`, () => {
      const simulation = cluster(keys, { workers, weather });
      const [left, ended, busy, cancelled] = ['answer', 'answer', 'busy', 'ring'].map((user) =>
        place(simulation, user, 10),
      ) as [OutgoingCall[], OutgoingCall[], OutgoingCall[], OutgoingCall[]];
      simulation.clock.run(20_000);
      const servers = ended.map((call) => serverOf(simulation, call, [...names]));
      ended.forEach(({ callId }, at) => simulation.servers.agentOf(servers[at]!).hangUp(callId));
      for (const call of cancelled) call.cancel();
      hangUp(simulation, left);

      assertOneRecordEach(simulation, left, { ...hungUp, direction: 'incoming' });
      // A copy of the INVITE that another peer routes by the directory may be reported first.
      const reasons = left.flatMap(({ callId }) => linesOf(simulation, 'call', callId, 'reason'));
      assert.deepEqual(new Set([...reasons.flat(), 'memory']), new Set(['fallback', 'memory']));
      ended.forEach((call, at) =>
        assertOneRecordEach(simulation, [call], {
          ...hungUp,
          endedBy: 'callee',
          instance: servers[at],
        }),
      );
      assertOneRecordEach(simulation, busy, { status: 486, end: 'rejected', durationMs: 0 });
      assertOneRecordEach(simulation, cancelled, { status: 487, end: 'cancelled' });
      for (const { callId } of left)
        assert.deepEqual(linesOf(simulation, 'sip', callId, 'method status').sort(), [
          ['BYE', 200],
          ['INVITE', 200],
        ]);
    });

  it('name the parties without their secrets, and measure the set-up time and the duration', () => {
    const simulation = cluster();
    const phone = simulation.phone({ uri: 'sip:alice:hunter2@example.com;token=hunter2' });
    const call = phone.call({ uri: 'sip:ring:hunter2@example.com;pin=hunter2' });
    call.start();
    simulation.clock.run(3_000);
    simulation.servers.agentOf(simulation.instanceOf(call.callId)!).answer(call.callId);
    simulation.clock.run(60_000);
    hangUp(simulation, [call]);
    const parties = { caller: 'sip:alice@example.com', callee: 'sip:ring@example.com' };
    assertOneRecordEach(simulation, [call], parties);
    const [times] = linesOf(simulation, 'call', call.callId, 'ringMs setupMs durationMs');
    assert.deepEqual(
      times!.map((ms) => Math.round(Number(ms) / 1_000)),
      [0, 3, 60],
    );
    const all = [...simulation.peers.values()].map(({ records }) => records);
    assert.doesNotMatch(JSON.stringify(all), /hunter2/u);
  });

  it('join a challenge and the second INVITE, and report a challenge that is left unanswered', () => {
    const simulation = cluster(remote);
    for (const { name } of list)
      Object.assign(simulation.servers.agentOf(name).options, {
        behaviour: ({ cseqNumber }: { cseqNumber: number }) => (cseqNumber === 1 ? 407 : 486),
      });
    const [repeated, abandoned] = place(simulation, 'answer', 2) as [OutgoingCall, OutgoingCall];
    simulation.clock.run(10_000);
    simulation.phones[0]!.sendOnce({ ...repeated.invite, sequence: 2, branch: 'z9hG4bKsecond' });
    simulation.clock.run(70_000);
    assertOneRecordEach(simulation, [repeated], { status: 486 });
    assertOneRecordEach(simulation, [abandoned], { status: 407, end: 'rejected' });
  });

  it('cover the calls that the peer itself rejects', () => {
    const simulation = cluster(remote);
    for (const { name } of list) simulation.servers.down.add(name);
    const calls = place(simulation, 'answer', 5);
    simulation.clock.run(70_000);
    assertOneRecordEach(simulation, calls, { status: 500, cause: 'no-instance', endedBy: 'peer' });
  });

  it('cover the calls that get no response', () => {
    const simulation = cluster(remote);
    for (const { name } of list) simulation.servers.agentOf(name).stop();
    const calls = place(simulation, 'answer', 5);
    simulation.clock.run(100_000);
    assertOneRecordEach(simulation, calls, { status: undefined, end: 'timeout' });
  });

  it('follow a peer that joins and one that stops', () => {
    const simulation = cluster(remote);
    const calls = place(simulation, 'answer', 30);
    simulation.clock.run(2_000);
    simulation.join();
    simulation.clock.run(2_000);
    void simulation.peer('p1').core.sipLogs!.handOver();
    simulation.clock.run(500);
    simulation.leave('p1');
    simulation.clock.run(2_000);
    hangUp(simulation, calls);
    assertOneRecordEach(simulation, calls, hungUp);
    assert.ok(simulation.peer('p4').records.some(({ type }) => type === 'call'));
  });

  it('are partial, but still one for each call, if their recorder dies', () => {
    const simulation = cluster(remote);
    const calls = place(simulation, 'answer', 30);
    simulation.clock.run(2_000);
    simulation.kill('p1', 'host', 8_000);
    hangUp(simulation, calls);
    assertOneRecordEach(simulation, calls, { end: 'bye' });
    const partial = calls.filter(
      ({ callId }) => linesOf(simulation, 'call', callId, 'partial')[0]![0] === true,
    );
    assert.ok(partial.length > 0 && partial.length < 20, String(partial.length));
  });

  it('are not sent to a peer that has them turned off', () => {
    const config = (name: string): ConfigKeys => ({ ...remote, log: name === 'p1' ? {} : log });
    const simulation = cluster({}, { config });
    const phone = simulation.phone({ proxy: simulation.peer('p2').address });
    const calls = Array.from({ length: 20 }, () => phone.call({ uri: 'sip:busy@example.com' }));
    for (const call of calls) call.start();
    simulation.clock.run(10_000);
    assertOneRecordEach(simulation, calls, { status: 486 });
  });
});
