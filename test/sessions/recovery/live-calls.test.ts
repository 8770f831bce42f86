import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import type { Barrier } from '../../sim/site/wire.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

type Fault = (rig: RecoverySite, instance: string) => void;

const outageMs = 30_000;

function block(rig: RecoverySite, barrier: Barrier): void {
  rig.site.wire.barriers.add(barrier);
  rig.site.cluster.clock.after(outageMs, () => rig.site.wire.barriers.delete(barrier));
}

/** Cuts a peer off from the other hosts of the site. */
function isolate(rig: RecoverySite, peer: string, how: 'lost' | 'refused'): void {
  rig.site.cluster.divide([peer], outageMs, 3_000);
  block(rig, (...ends) => {
    const hosts = ends.map((end) => end.replace('-app', ''));
    const isInside = hosts.every((host) => /^[ps]\d$/u.test(host));
    return isInside && hosts.includes(peer) && hosts[0] !== hosts[1] ? how : undefined;
  });
}

const faults: Record<string, Fault> = {
  'a pause of its server': (rig, instance) => {
    const server = rig.servers.get(instance)!;
    server.standStill();
    rig.site.cluster.clock.after(outageMs, () => server.goOn());
  },
  'a pause of the peer that watches it': (rig, it) => rig.site.pause(rig.ownerOf(it), outageMs),
  'the crash of that peer': (rig, it) => rig.site.killPeer(rig.ownerOf(it), 'process'),
  'a partition of the peers': (rig, it) =>
    rig.site.cluster.divide([rig.ownerOf(it)], outageMs, 3_000),
  'a firewall that rejects that peer': (rig, it) => isolate(rig, rig.ownerOf(it), 'refused'),
  'the loss of all SIP packets': (rig) => block(rig, () => 'lost'),
};

const withoutProbes = { keys: { health: {} } };

const layouts: Record<string, RecoverySiteOptions> = {
  'remote servers': {},
  sidecars: { remoteServers: 0 },
  'two peers and remote servers': { peers: 2 },
  'remote servers without probes': withoutProbes,
  'sidecars without probes': { ...withoutProbes, remoteServers: 0 },
  'two sidecars': { peers: 2, remoteServers: 0 },
};

for (const [layout, options] of Object.entries(layouts))
  describe(`a live call at ${layout}`, () => {
    for (const [name, fault] of Object.entries(faults))
      it(`is left alone after ${name}`, () => {
        const rig = new RecoverySite(options);
        const [call] = rig.conference(1);
        fault(rig, rig.legOf(call!).name);
        rig.run(outageMs + 15_000);
        assert.deepEqual(rig.requestsAt('party', call!.callId), []);
        assert.deepEqual(rig.offersOf(call!), []);
        assert.ok(rig.hasAudio(call!));
      });
  });

describe('without probes, a live call is left alone', () => {
  it('if a firewall rejects two of five peers', () => {
    const rig = new RecoverySite({ ...withoutProbes, peers: 5, lostCalls: 'hang-up' });
    const [call] = rig.conference(1);
    rig.run(10_000);
    const { name, server } = rig.legOf(call!);
    const rejected = [rig.ownerOf(name), rig.ownerOf(name) === 'p1' ? 'p2' : 'p1'];
    block(rig, (from, to) =>
      rejected.includes(from) && to === server.name ? 'refused' : undefined,
    );
    rig.run(2 * outageMs);
    assert.ok(rig.hasAudio(call!));
  });

  it('if its server begins to ignore OPTIONS behind a firewall for TCP, but responds in the call', () => {
    const rig = new RecoverySite({ ...withoutProbes, lostCalls: 'hang-up' });
    const [call] = rig.conference(1);
    const { server } = rig.legOf(call!);
    rig.offHosts.add(server.address.split(':')[0]!);
    server.intercepts = ({ method }) => method === 'OPTIONS';
    for (let count = 0; count < 10; count++) {
      rig.request(rig.dialogOf(call!), 'INFO');
      rig.run(3_000);
    }
    assert.ok(rig.hasAudio(call!));
  });
});

it('a lost call is recovered by only one half of a divided cluster', () => {
  const rig = new RecoverySite({ peers: 4 });
  const [call] = rig.conference(1);
  const { name, server } = rig.legOf(call!);
  rig.site.cluster.divide(['p1', 'p2'], outageMs, 3_000);
  rig.run(5_000);
  rig.crash(name);
  server.start();
  rig.run(outageMs - 6_000);
  assert.equal(rig.offersOf(call!).length, 1);
  rig.run(10_000);
  assert.deepEqual([rig.hasAudio(call!), rig.offersOf(call!).length], [true, 1]);
});

for (const peers of [2, 4])
  it(`the half of ${peers} hosts that acts also recovers calls at the other half's servers`, () => {
    const rig = new RecoverySite({ peers, remoteServers: 0 });
    const all = Array.from({ length: 12 }, (_, at) => rig.conference(1, `room${at}`)[0]!);
    const calls = all.filter((call) => rig.legOf(call).name === 'p1');
    const half = ['p1', 'p2'].slice(0, peers / 2);
    rig.site.cluster.divide(half, 60_000, 3_000);
    rig.run(15_000);
    rig.crash('p1');
    rig.untilAudio(calls, 5_000);
    assert.ok(calls.some((call) => !half.includes(rig.legOf(call).name)));
  });

it('of two hosts, the first one acts alone, and the second one waits for it', () => {
  for (const [survivor, other, state] of [
    ['p1', 'p2', 'ended'],
    ['p2', 'p1', 'established'],
  ] as const) {
    const rig = new RecoverySite({ peers: 2, remoteServers: 0, lostCalls: 'hang-up' });
    rig.cutPower(other);
    rig.run(outageMs);
    rig.site.checkHealth();
    const [call] = rig.conference(1);
    rig.crash(survivor);
    rig.run(5_000);
    assert.equal(rig.dialogOf(call!).state, state);
    rig.restart(other);
    rig.run(10_000);
    assert.equal(rig.dialogOf(call!).endedBy, 'remote-bye');
  }
});

describe('a host that has gone silent', () => {
  it('is not judged by a minority', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    const { name } = rig.legOf(call!);
    const owner = rig.ownerOf(name);
    const probePort = (_: unknown, done: (cause: string) => void) => {
      done('no response');
    };
    Object.assign(rig.site.cluster.peer(owner).core.world, { probePort });
    isolate(rig, owner, 'lost');
    rig.run(outageMs + 15_000);
    assert.deepEqual(rig.requestsAt('party', call!.callId), []);
  });

  it('keeps its calls while an engine still receives its audio', () => {
    const rig = new RecoverySite({ isAnchored: true, lostCalls: 'hang-up' });
    const [call] = rig.conference(1);
    const { server } = rig.legOf(call!);
    let packets = 0;
    const flowing = { stream: () => ({ stats: { packets: ++packets } }) };
    for (const engine of rig.site.engines) engine.report = flowing;
    rig.offHosts.add(server.address.split(':')[0]!);
    block(rig, (...ends) => (ends.includes(server.name) ? 'lost' : undefined));
    rig.run(outageMs - 10_000);
    assert.equal(rig.dialogOf(call!).state, 'established');
    for (const engine of rig.site.engines) engine.report = {};
    rig.run(6_000);
    assert.equal(rig.dialogOf(call!).state, 'ended');
  });

  it('is not judged by the lone survivor of two, until it returns without the call', () => {
    const rig = new RecoverySite({ peers: 2, remoteServers: 0 });
    const [call] = rig.conference(1);
    const { name } = rig.legOf(call!);
    rig.cutPower(name);
    rig.run(outageMs);
    assert.deepEqual(rig.offersOf(call!), []);
    rig.restart(name);
    rig.untilAudio([call!], 15_000);
  });

  for (const lostCalls of ['recover', 'hang-up'])
    it(`gets a BYE for each call when it returns after ${lostCalls}`, () => {
      const rig = new RecoverySite({ lostCalls, isAnchored: true });
      const calls = rig.conference(2);
      const [first, second] = calls.map((call) => rig.legOf(call));
      rig.offHosts.add(first!.server.address.split(':')[0]!);
      block(rig, (...ends) => (ends.includes(first!.server.name) ? 'lost' : undefined));
      rig.run(outageMs - 1_000);
      // The server misses the audio of one call, and its BYE must not end the recovered call.
      if (lostCalls === 'recover') first!.dialog.hangUp();
      rig.run(1_000);
      rig.offHosts.clear();
      rig.run(recoveryLimits.giveUpMs);
      assert.equal(second!.dialog.endedBy, 'remote-bye');
      for (const call of calls) {
        assert.equal(rig.hasAudio(call), lostCalls === 'recover');
        rig.dialogOf(call).hangUp();
      }
      rig.finish();
    });
});
