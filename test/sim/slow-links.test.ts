import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { leakIn } from '../scenarios/invariants/topology.ts';
import { account } from './site/account-carrier.ts';
import type { ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Behaviour, Call, Dialog } from './site/strict-agent.ts';
import { TrunkSite } from './site/trunk-site.ts';

/** A cluster whose packets enter at random peers, and calls from as many phones. */
class Scene {
  readonly site: Site;
  calls: Call[] = [];

  constructor(seed: number, behaviour: Behaviour, options: Partial<SiteOptions> = {}) {
    this.site = new Site({
      seed,
      peers: 3,
      remoteServers: 0,
      serverTransport: 'UDP',
      publicSpread: 'random',
      serverSpread: 'fixed',
      ...options,
    });
    for (const server of this.site.servers.values()) server.behaviour = () => behaviour;
    this.run(40_000);
  }

  call(transport: ClientTransport, count = 30): void {
    this.calls = Array.from({ length: count }, (_, at) =>
      this.site.client(`phone${at}`, transport).call('sip:callee@example.com'),
    );
  }

  run(durationMs: number): void {
    this.site.cluster.clock.run(durationMs);
  }

  /** Congests the links from p1 and p3 to p2. */
  congest(delayMs: number, isFull = false): void {
    for (const peer of ['p1', 'p3']) this.site.cluster.congest(peer, 'p2', delayMs, isFull);
  }

  hangUp(): void {
    for (const { dialogs } of this.calls) for (const dialog of dialogs.values()) dialog.hangUp();
  }

  /** Returns the dialogs that a call has created at all servers. */
  legsOf({ callId }: Call): Dialog[] {
    return [...this.site.servers.values()].flatMap(({ received }) =>
      received.filter((it) => it.callId === callId),
    );
  }

  count(name: string, reason: string): number {
    const peers = [...this.site.cluster.peers.values()];
    return peers.reduce((sum, { counters }) => sum + counters.counter(name, reason).value, 0);
  }

  byeStatuses(): Set<number | undefined> {
    return new Set(this.calls.map(({ dialogs }) => [...dialogs.values()][0]?.byeStatus));
  }

  assertAllEnded(): void {
    for (const call of this.calls) {
      for (const { state } of this.legsOf(call)) assert.equal(state, 'ended', call.callId);
    }
    assert.equal(this.count('sip_drops', 'defect'), 0);
  }
}

for (const transport of ['UDP', 'TCP', 'WS'] as const) {
  describe(`a BYE over ${transport} reaches the server of its call`, () => {
    function established(options: Partial<SiteOptions> = {}): Scene {
      const scene = new Scene(1, { ringMs: 100 }, options);
      scene.call(transport);
      scene.run(2_000);
      return scene;
    }

    function assertHungUp(scene: Scene): void {
      scene.run(31_000);
      assert.deepEqual(scene.byeStatuses(), new Set([200]));
      scene.assertAllEnded();
    }

    it('after a full link has drained', () => {
      const scene = established();
      scene.congest(0, true);
      scene.hangUp();
      scene.run(10_000);
      scene.congest(0);
      assertHungUp(scene);
    });

    it('after its peer has resumed from a stall', () => {
      const scene = established();
      scene.site.cluster.standStill('p2', 6_000, 20_000);
      scene.run(3_500);
      scene.hangUp();
      assertHungUp(scene);
    });

    it('through a third peer while one link stays down', () => {
      const scene = established({ publicSpread: 'floating' });
      scene.site.cluster.cut('p1', 'p2');
      scene.run(20_000);
      scene.hangUp();
      scene.run(1_000);
      assert.deepEqual(scene.byeStatuses(), new Set([200]));
      assert.ok(scene.count('sip_slow_links', 'detour') > 0);
      assertHungUp(scene);
    });

    it('at a third peer that has just failed to pass on another BYE', () => {
      const scene = established({ publicSpread: 'floating' });
      const { cluster, servers } = scene.site;
      const hangUp = (server: string, at: number): void => {
        const { callId } = servers.get(server)!.received[at]!;
        const { dialogs } = scene.calls.find((call) => call.callId === callId)!;
        for (const dialog of dialogs.values()) dialog.hangUp();
      };
      cluster.cut('p1', 'p2');
      scene.run(20_000);
      hangUp('p2', 0);
      scene.run(600);
      cluster.cut('p3', 'p2');
      hangUp('p2', 1);
      scene.run(50);
      hangUp('p3', 0);
      scene.run(50);
      assert.equal(servers.get('p3')!.received[0]!.endedBy, 'remote-bye');
    });

    it('through a fourth peer if the third one has lost its link since its offer', () => {
      const scene = established({ publicSpread: 'floating', peers: 4 });
      const { cluster, servers } = scene.site;
      cluster.cut('p1', 'p2');
      scene.run(20_000);
      const first = scene.calls.find(
        ({ callId }) => callId === servers.get('p2')!.received[0]!.callId,
      )!;
      for (const dialog of first.dialogs.values()) dialog.hangUp();
      scene.run(600);
      cluster.cut(cluster.trace.hops.find(({ envelope }) => envelope?.hop === 2)!.to, 'p2');
      scene.hangUp();
      assertHungUp(scene);
    });
  });
}

for (const transport of ['UDP', 'TCP'] as const) {
  describe(`a call over ${transport} that every linked server rejects`, () => {
    function rejectedBesideLastServer(options: Partial<SiteOptions> = {}): Scene {
      const scene = new Scene(1, { rejection: 503 }, { publicSpread: 'floating', ...options });
      scene.site.servers.get('p2')!.behaviour = () => ({ ringMs: 100 });
      return scene;
    }
    const overTcp = { serverTransport: 'TCP' } as const;
    const statusesOf = ({ calls }: Scene) => new Set(calls.map(({ status }) => status));

    it('reaches the last server through a third peer', () => {
      const scene = rejectedBesideLastServer();
      scene.site.cluster.cut('p1', 'p2');
      scene.run(20_000);
      scene.call(transport, 10);
      scene.run(400);
      assert.deepEqual(statusesOf(scene), new Set([200]));
      scene.hangUp();
      scene.run(1_000);
      assert.deepEqual(scene.byeStatuses(), new Set([200]));
      scene.assertAllEnded();
    });

    it('gets its rejection at once if no peer reaches the last server', () => {
      const scene = rejectedBesideLastServer();
      for (const peer of ['p1', 'p3']) scene.site.cluster.cut(peer, 'p2');
      scene.run(1_000);
      scene.call(transport, 10);
      scene.run(100);
      assert.deepEqual(statusesOf(scene), new Set([503]));
    });

    it('gets its rejection at once if the detour of an earlier call has ended', () => {
      const scene = rejectedBesideLastServer(overTcp);
      scene.site.cluster.cut('p1', 'p2');
      scene.call(transport, 10);
      scene.run(400);
      scene.site.cluster.cut('p3', 'p2');
      const call = scene.site.client('later', transport).call('sip:callee@example.com');
      scene.run(100);
      assert.equal(call.status, 503);
    });

    /** Returns the calls that wait at p2, whose host has just died, after another server has rejected them. */
    function strand(options: Partial<SiteOptions>, isCut = false): Scene {
      const scene = rejectedBesideLastServer(options);
      scene.site.kill('p2', 'host');
      if (isCut) scene.site.cluster.cut('p1', 'p2');
      scene.call(transport, 10);
      scene.run(200);
      scene.calls = scene.calls.filter((it) => !it.status && scene.legsOf(it).length > 0);
      return scene;
    }

    for (const peers of [3, 4])
      it(`gets a final response if the host of its last attempt has just died, among ${peers} hosts`, () => {
        const scene = strand({ ...overTcp, peers });
        scene.calls = scene.calls.filter((call) => scene.legsOf(call).length === 2);
        // A UDP caller may be hearing the phone ring through a peer that is out of reach.
        scene.run(transport === 'UDP' ? 205_000 : 33_000);
        assert.deepEqual(statusesOf(scene), new Set([408]));
      });

    it('waits for a healthy last server that sends no 100 Trying', () => {
      const scene = rejectedBesideLastServer(overTcp);
      scene.site.servers.get('p2')!.behaviour = () => ({
        omitsTrying: true,
        delayMs: 35_000,
        ringMs: 100,
      });
      scene.call(transport, 10);
      scene.run(200);
      scene.calls = scene.calls.filter((call) => scene.legsOf(call).length === 3);
      scene.run(40_000);
      assert.deepEqual(statusesOf(scene), new Set([200]));
    });

    if (transport === 'UDP')
      it('rings on at the last server while a partition hides that from its ingress peer', () => {
        const scene = rejectedBesideLastServer();
        const slow = { omitsTrying: true, delayMs: 500, ringMs: 45_000 };
        scene.site.servers.get('p2')!.behaviour = () => slow;
        scene.call(transport, 10);
        scene.run(200);
        scene.site.cluster.divide(['p2'], 40_000, 3_000);
        scene.run(50_000);
        assert.deepEqual(statusesOf(scene), new Set([200]));
      });

    it('gets 487 at once if its caller cancels it there', () => {
      const scene = strand(overTcp);
      for (const call of scene.calls) call.cancel();
      scene.run(1_000);
      assert.deepEqual(statusesOf(scene), new Set([487]));
    });

    it('fails soon if it has taken a detour to that host', () => {
      const scene = strand(overTcp, true);
      scene.run(6_000);
      assert.deepEqual(statusesOf(scene), new Set([503]));
    });

    const rules: SiteOptions['rules'] = {
      kind: 'rule',
      sipKey: (subject) => `room-${subject.header('Call-ID')}`,
      httpKey: () => null,
    };
    const withKeys = { rules };

    it('takes its routing key to the server of a peer that it cannot reach, once it has adopted that server', () => {
      const scene = rejectedBesideLastServer({ peers: 2, ...withKeys });
      scene.site.cluster.cut('p1', 'p2');
      const phone = scene.site.client('phone', transport);
      for (let second = 0; second < 15; second++) {
        scene.calls = Array.from({ length: 4 }, () => phone.call('sip:callee@example.com'));
        scene.run(1_000);
      }
      assert.deepEqual(statusesOf(scene), new Set([200]));
    });

    it('fails soon if it is an emergency call that has left its routing key for a frozen server', () => {
      const scene = rejectedBesideLastServer({ peers: 2, ...withKeys });
      scene.site.servers.get('p2')!.standStill();
      const phone = scene.site.client('phone', transport);
      const calls = Array.from({ length: 10 }, () => phone.call('sip:911@example.com'));
      scene.run(200);
      scene.calls = calls.filter((call) => scene.legsOf(call).length > 0);
      scene.run(4_000);
      assert.deepEqual(statusesOf(scene), new Set([503]));
    });

    it('reaches a last server on TCP that has hung and restarted', () => {
      const scene = rejectedBesideLastServer({ ...overTcp, peers: 2 });
      const server = scene.site.servers.get('p2')!;
      server.standStill();
      scene.call(transport, 10);
      scene.run(1_000);
      scene.calls = scene.calls.filter((call) => scene.legsOf(call).length > 0);
      server.crash();
      scene.site.wire.close('TCP', server.address, server);
      server.start();
      scene.run(5_000);
      assert.deepEqual(statusesOf(scene), new Set([200]));
    });

    it('is not repeated while it rings beyond a broken link', () => {
      const scene = rejectedBesideLastServer({ ...overTcp, peers: 2 });
      const slow = { omitsTrying: true, delayMs: 500, ringMs: 20_000 };
      scene.site.servers.get('p2')!.behaviour = () => slow;
      scene.call(transport, 10);
      scene.run(200);
      scene.calls = scene.calls.filter((call) => scene.legsOf(call).length === 2);
      scene.site.cluster.cut('p1', 'p2');
      scene.run(25_000);
      assert.deepEqual(statusesOf(scene), new Set([200]));
    });

    it('is cancelled after its timeout at a server that has sent no response', () => {
      const scene = rejectedBesideLastServer({ ...overTcp, peers: 2 });
      const slow = { omitsTrying: true, delayMs: 45_000, ringMs: 0 };
      scene.site.servers.get('p2')!.behaviour = () => slow;
      scene.call(transport, 10);
      scene.run(40_000);
      scene.calls = scene.calls.filter((call) => scene.legsOf(call).length === 2);
      for (const call of scene.calls) call.cancel();
      scene.run(1_000);
      assert.deepEqual(statusesOf(scene), new Set([487]));
      const { received } = scene.site.servers.get('p2')!;
      const legs = received.filter((leg) => scene.calls.some((it) => it.callId === leg.callId));
      assert.deepEqual(new Set(legs.map(({ endedBy }) => endedBy)), new Set(['cancel']));
    });

    it('gets 408 at Timer C if the healthy last server ignores it', () => {
      const scene = rejectedBesideLastServer({ ...overTcp, peers: 2 });
      scene.site.servers.get('p2')!.behaviour = (_, { method }) => ({
        isSilent: method === 'INVITE',
      });
      scene.call(transport, 10);
      scene.run(200);
      scene.calls = scene.calls.filter((call) => scene.legsOf(call).length > 0);
      scene.run(41_000);
      const cancelled = scene.calls.pop()!;
      cancelled.cancel();
      scene.run(100);
      assert.equal(cancelled.status, 487);
      scene.run(164_000);
      assert.deepEqual(statusesOf(scene), new Set([408]));
    });

    for (const remoteServers of [0, 2, 3])
      for (const user of ['callee', '911'])
        it(`gets 503 at once for ${user} with a routing key if the last server is known to be silent, with ${remoteServers} remote servers`, () => {
          const options = {
            publicSpread: 'floating',
            peers: 2,
            remoteServers,
            ...withKeys,
          } as const;
          const scene = new Scene(1, { rejection: 503 }, options);
          [...scene.site.servers.values()].at(-1)!.standStill();
          scene.call(transport, 10);
          for (const waitMs of [4_000, 10_000, 60_000]) {
            scene.run(waitMs);
            const phone = scene.site.client(`after${waitMs}`, transport);
            scene.calls = Array.from({ length: 10 }, () => phone.call(`sip:${user}@example.com`));
            scene.run(200);
            assert.deepEqual(statusesOf(scene), new Set([503]), `after ${waitMs} ms`);
          }
        });

    for (const serverTransport of ['UDP', 'TCP'] as const)
      it(`fails soon if it has taken its routing key to that host, with ${serverTransport} servers`, () => {
        const scene = strand({ peers: 2, serverTransport, ...withKeys });
        scene.run(4_000);
        assert.deepEqual(statusesOf(scene), new Set([503]));
      });

    for (const [pauseMs, status] of [
      [6_000, 200],
      [25_000, 200],
      [40_000, 408],
    ] as const)
      it(`gets ${status} if the last server's host is frozen for ${pauseMs} ms`, () => {
        const scene = rejectedBesideLastServer({ ...overTcp, isLoopback: true });
        scene.site.pause('p2', pauseMs);
        scene.call(transport, 10);
        scene.run(200);
        scene.calls = scene.calls.filter((call) => scene.legsOf(call).length === 2);
        scene.run(60_000);
        assert.deepEqual(statusesOf(scene), new Set([status]));
        scene.hangUp();
        scene.run(1_000);
        scene.assertAllEnded();
      });
  });
}

for (const transport of ['UDP', 'TCP'] as const) {
  describe(`a call from a ${transport} trunk that waits at the last server of its pool`, () => {
    /** The server of p1 rejects the calls, that of p2 has them, and that of p3 is in another pool. */
    function waitingInPool(behaviour: Behaviour): Scene {
      const trunk = { name: 'acme', sources: ['198.51.100.0/24'], hideTopology: true };
      const scene = new Scene(1, behaviour, {
        publicSpread: 'floating',
        serverTransport: 'TCP',
        rules: { kind: 'rule', sipKey: () => null, httpKey: () => null, sipPool: () => 'blue' },
        config: (peer) => ({ pool: peer === 'p3' ? 'default' : 'blue', trunks: [trunk] }),
      });
      scene.site.servers.get('p1')!.behaviour = () => ({ rejection: 503 });
      const gateway = scene.site.client('gateway', transport);
      gateway.admits = (message) => (assert.equal(leakIn(message), undefined), true);
      const calls = Array.from({ length: 10 }, () => gateway.call('sip:callee@example.com'));
      scene.run(200);
      scene.calls = calls.filter((call) => scene.legsOf(call).length === 2);
      return scene;
    }

    function assertCancelled(scene: Scene, status: number): void {
      const outcomes = scene.calls.map((call) => [
        call.status,
        ...scene.legsOf(call).map(({ endedBy }) => endedBy),
      ]);
      assert.deepEqual(new Set(outcomes.map(String)), new Set([`${status},rejection,cancel`]));
      assert.equal(scene.site.servers.get('p3')!.received.length, 0);
    }

    it('is cancelled there after its timeout', () => {
      const scene = waitingInPool({ omitsTrying: true, delayMs: 80_000 });
      scene.run(38_000);
      for (const call of scene.calls) call.cancel();
      scene.run(2_000);
      assertCancelled(scene, 487);
    });

    it('is cancelled there after its timeout although the link has broken', () => {
      const scene = waitingInPool({ omitsTrying: true, delayMs: 80_000 });
      scene.site.cluster.cut('p1', 'p2');
      scene.run(38_000);
      for (const call of scene.calls) call.cancel();
      scene.run(2_000);
      assertCancelled(scene, 487);
    });

    it('is cancelled there when its caller gets 408', () => {
      const scene = waitingInPool({ omitsTrying: true, delayMs: 240_000 });
      scene.run(205_000);
      assertCancelled(scene, 408);
    });
  });

  it(`cancels a call at the silent second gateway of a ${transport} trunk without a leak`, () => {
    const rig = new TrunkSite({ transport, trunk: { credentials: account, hideTopology: true } });
    rig.carrier.needsRegistration = false;
    rig.gateways[0]!.behaviour = () => ({ rejection: 503 });
    rig.gateways[1]!.behaviour = () => ({ omitsTrying: true, delayMs: 10_000, ringMs: 0 });
    const calls = Array.from({ length: 6 }, () => rig.callOut());
    rig.run(1_000);
    for (const call of calls) call.cancel();
    rig.run(15_000);
    const legs = rig.gateways.flatMap(({ received }) => received);
    assert.ok(rig.gateways[0]!.received.length > 0 && rig.carrier.of('CANCEL').length > 0);
    assert.deepEqual(new Set(legs.map(({ state }) => state)), new Set(['ended']));
    const leaks = rig.atCarrier.filter((it) => leakIn(it) ?? it.head.includes(account.password));
    assert.deepEqual(leaks, []);
  });
}

describe('a link that stays full', () => {
  it('makes a held BYE end with 503 instead of going to another server', () => {
    const scene = new Scene(1, { ringMs: 100 }, { publicSpread: 'floating' });
    scene.call('TCP');
    scene.run(2_000);
    scene.congest(0, true);
    scene.hangUp();
    scene.run(31_500);
    assert.deepEqual(scene.byeStatuses(), new Set([200, 503]));
  });
});

describe('an INVITE that waits in a slow link while its retransmission enters elsewhere', () => {
  /** The first copies wait in the links to p2, which are then full, and the directory entries are late too. */
  function diverted(seed: number, behaviour: Behaviour, towardsMs: number): Scene {
    const scene = new Scene(seed, behaviour);
    const { cluster } = scene.site;
    cluster.congest('p1', 'p2', towardsMs);
    cluster.congest('p1', 'p3', 3_000);
    cluster.congest('p2', 'p3', 1_200);
    cluster.congest('p2', 'p1', 1_200);
    // Only one call in 27 enters at p1, belongs to p2 and is retransmitted through p3.
    scene.call('UDP', 120);
    scene.run(100);
    cluster.congest('p3', 'p2', 0, true);
    scene.run(700);
    cluster.congest('p3', 'p2', 0);
    scene.run(10_000);
    return scene;
  }

  for (const seed of [1, 2, 3]) {
    for (const towardsMs of [0, 2_000]) {
      it(`keeps ringing at one server, where its CANCEL arrives (seed ${seed}, ${towardsMs} ms)`, () => {
        const scene = diverted(seed, {}, towardsMs);
        for (const call of scene.calls) {
          assert.equal(
            scene.legsOf(call).filter(({ state }) => state === 'ringing').length,
            1,
            call.callId,
          );
          assert.equal(call.status, undefined);
          call.cancel();
        }
        scene.run(31_000);
        assert.deepEqual(new Set(scene.calls.map(({ status }) => status)), new Set([487]));
        scene.assertAllEnded();
        if (towardsMs === 0) assert.ok(scene.count('sip_slow_links', 'duplicate-cancelled') > 0);
        else if (seed === 2) assert.ok(scene.count('sip_drops', 'duplicate-invite') > 0);
      });
    }

    for (const ringMs of [100, 1_500]) {
      it(`becomes one call (seed ${seed}, answered after ${ringMs} ms)`, () => {
        const scene = diverted(seed, { ringMs }, 0);
        scene.run(10_000);
        for (const call of scene.calls) {
          assert.equal(call.status, 200);
          assert.equal(
            scene.legsOf(call).filter(({ state }) => state !== 'ended').length,
            1,
            call.callId,
          );
        }
      });
    }
  }
});

for (const remoteServers of [0, 3])
  describe(`a TCP call to a conference at a silent ${remoteServers ? 'remote' : 'sidecar'} TCP server`, () => {
    for (const doesReturn of [true, false])
      it(`is answered if the server ${doesReturn ? 'returns' : 'is declared down'}`, () => {
        const rules = { kind: 'rule', sipKey: () => 'room', httpKey: () => null } as const;
        const options = { serverTransport: 'TCP', publicSpread: 'floating', rules } as const;
        const scene = new Scene(1, { ringMs: 100 }, { ...options, remoteServers });
        const phone = scene.site.client('phone', 'TCP');
        phone.call('sip:room@example.com');
        scene.run(1_000);
        const home = [...scene.site.servers.values()].find(({ received }) => received.length > 0)!;
        home.admits = () => false;
        phone.call('sip:room@example.com');
        scene.run(7_000);
        const call = phone.call('sip:room@example.com');
        scene.run(1_000);
        home.admits = () => doesReturn;
        scene.run(15_000);
        assert.deepEqual([call.status, home.received.length], [200, doesReturn ? 2 : 1]);
      });
  });
