import assert from 'node:assert/strict';
import { it } from 'node:test';
import { RecoverySite } from './recovery-site.ts';

for (const [name, peers] of [
  ['a single peer', 1],
  ['the survivor of two peers', 2],
] as const)
  it(`${name} ends the calls that began just before a quick restart of their server`, () => {
    const keys = { health: { probeCalls: false } };
    const rig = new RecoverySite({ peers, remoteServers: 1, lostCalls: 'hang-up', keys });
    if (peers === 2) rig.site.killPeer('p2', 'process');
    rig.run(15_000);
    rig.conference(1);
    const answered = rig.phone('answered').call('sip:room1@example.com');
    rig.run(100);
    rig.behaviour = () => ({ ringMs: 60_000 });
    const ringing = rig.phone('ringing').call('sip:room1@example.com');
    rig.run(200);
    rig.crash('s1');
    rig.run(1_200);
    rig.restart('s1');
    rig.servers.get('s1')!.call(`sip:callee@${rig.phone('callee').address}`);
    rig.run(5_000);
    assert.deepEqual([rig.dialogOf(answered).endedBy, ringing.status], ['remote-bye', 500]);
  });

it('a conference on 127.0.0.1 keeps its callers after an outage of its peer, although one call rings elsewhere', () => {
  const rig = new RecoverySite({
    remoteServers: 0,
    isLoopback: true,
    lostCalls: 'ignore',
    keys: { health: {} },
  });
  const { name } = rig.legOf(rig.conference(1)[0]!);
  rig.site.killPeer(name, 'process');
  rig.run(45_000);
  rig.behaviour = () => ({ ringMs: 100_000 });
  const stray = rig.phone('stray').call('sip:room1@example.com');
  rig.run(500);
  assert.equal(stray.hasRung, true);
  rig.startPeer(name);
  rig.run(6_000);
  rig.behaviour = () => ({ ringMs: 10 });
  assert.equal(rig.legOf(rig.conference(1)[0]!).name, name);
});

it('a conference stays with the majority when its former server returns from a partition with an ended call', () => {
  const rig = new RecoverySite({
    remoteServers: 0,
    isLoopback: true,
    lostCalls: 'ignore',
    keys: { health: {} },
  });
  const [first] = rig.conference(1);
  const { name, server } = rig.legOf(first!);
  rig.site.unplugged.add(name);
  rig.site.checkHealth();
  rig.site.cluster.divide([name], 60_000, 3_000);
  server.forget(first!.callId);
  rig.run(45_000);
  const successor = rig.legOf(rig.conference(1)[0]!).name;
  assert.notEqual(successor, name);
  rig.run(30_000);
  assert.equal(rig.legOf(rig.conference(1)[0]!).name, successor);
});

it('an even split leaves a conference at its older calls', () => {
  for (const seed of [1, 2, 3]) {
    const options = { seed, peers: 2, remoteServers: 0, publicSpread: 'random' } as const;
    const rig = new RecoverySite({
      ...options,
      isLoopback: true,
      lostCalls: 'ignore',
      keys: { health: {} },
    });
    const { name } = rig.legOf(rig.conference(1)[0]!);
    rig.site.cluster.divide([name], 60_000, 3_000);
    rig.run(45_000);
    const later = rig.conference(8);
    rig.run(30_000);
    assert.ok(later.flatMap(({ callId }) => rig.legsOf(callId)).some((it) => it.name !== name));
    assert.equal(rig.legOf(rig.conference(1)[0]!).name, name);
  }
});

it('a call keeps counting if its ACK bypasses a sidecar peer that has just resumed', () => {
  const rig = new RecoverySite({ remoteServers: 0, lostCalls: 'ignore', keys: { health: {} } });
  const { name } = rig.legOf(rig.conference(1)[0]!);
  rig.behaviour = () => ({ ringMs: 2_000 });
  const calls = ['a', 'b', 'c', 'd'].map((it) => rig.phone(it).call('sip:room1@example.com'));
  rig.run(500);
  rig.site.pause(name, 11_000);
  rig.run(60_000);
  for (const call of calls) assert.equal(rig.legOf(call).name, name);
  assert.equal(rig.site.cluster.peer(name).core.tracker.own.size, 5);
});

it('a conference that has left a dead host stays at its new server when the peer of that server restarts', () => {
  const rig = new RecoverySite({ remoteServers: 0, lostCalls: 'ignore', keys: { health: {} } });
  const serverOfNextCall = () => rig.legOf(rig.conference(1)[0]!).name;
  const former = serverOfNextCall();
  rig.cutPower(former);
  rig.run(20_000);
  const moved = serverOfNextCall();
  rig.restart(former);
  rig.run(20_000);
  rig.site.killPeer(moved, 'process');
  rig.run(1_000);
  rig.startPeer(moved);
  rig.run(10_000);
  assert.equal(serverOfNextCall(), moved);
});

it('a conference stays away from an adopted server that has crashed and is back within a second', () => {
  const rig = new RecoverySite({
    peers: 2,
    remoteServers: 0,
    lostCalls: 'ignore',
    keys: { health: {} },
  });
  const { name: former } = rig.legOf(rig.conference(1)[0]!);
  rig.site.killPeer(former, 'process');
  rig.run(5_000);
  rig.crash(former);
  const moved = rig.phone('moved').call('sip:room1@example.com');
  rig.run(900);
  rig.restart(former);
  rig.startPeer(former);
  rig.run(12_000);
  assert.notEqual(rig.legOf(moved).name, former);
  assert.equal(rig.legOf(rig.conference(1)[0]!).name, rig.legOf(moved).name);
});

it('a call with neither ACK nor BYE stops counting while another peer is dead', () => {
  const rig = new RecoverySite({ remoteServers: 0, lostCalls: 'ignore', keys: { health: {} } });
  const { name, server } = rig.legOf(rig.conference(1)[0]!);
  rig.cutPower(name === 'p1' ? 'p2' : 'p1');
  rig.run(10_000);
  rig.behaviour = () => ({ ringMs: 500 });
  const phone = rig.phone('vanishing');
  const { callId } = phone.call('sip:room1@example.com');
  rig.run(200);
  phone.crash();
  rig.run(3_000);
  server.forget(callId);
  const { own } = rig.site.cluster.peer(name).core.tracker;
  assert.equal(own.knows(callId), true);
  rig.run(40_000);
  assert.equal(own.knows(callId), false);
});

for (const [fault, strike] of Object.entries({
  'is cut off': (rig: RecoverySite, name: string) => rig.site.cluster.divide([name], 20_000, 3_000),
  restarts: (rig: RecoverySite, name: string) => {
    rig.site.killPeer(name, 'process');
    rig.run(4_700);
    rig.site.cluster.cut(name, name === 'p1' ? 'p2' : 'p1');
    rig.startPeer(name);
  },
}))
  it(`a call keeps counting if its ACK bypasses a sidecar peer that ${fault}`, () => {
    const rig = new RecoverySite({
      remoteServers: 0,
      publicSpread: 'random',
      lostCalls: 'ignore',
      keys: { health: {} },
    });
    const { name } = rig.legOf(rig.conference(1)[0]!);
    let ringMs = 5_000;
    rig.behaviour = () => ({ ringMs: (ringMs += 100) });
    const calls = Array.from({ length: 12 }, (_, at) =>
      rig.phone(`caller${at}`).call('sip:room1@example.com'),
    );
    rig.run(500);
    strike(rig, name);
    rig.run(80_000);
    const answered = calls.filter((call) => rig.legOf(call).dialog.state === 'established');
    assert.ok(answered.length > 0);
    assert.equal(rig.site.cluster.peer(name).core.tracker.own.size, answered.length + 1);
  });
