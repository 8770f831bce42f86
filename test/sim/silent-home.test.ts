import assert from 'node:assert/strict';
import { describe, it, mock } from 'node:test';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Call, Dialog, StrictAgent } from './site/strict-agent.ts';
import { RoomClient, RoomServers } from './web-rooms.ts';

type Transport = 'UDP' | 'TCP';
type SceneOptions = Partial<Omit<SiteOptions, 'config'>> & {
  config?: ConfigKeys;
  failover?: object;
};

/** A site with one routing key. The server that owns it is the home, and all other servers reject every call. */
class Scene {
  readonly site: Site;
  readonly homeName: string;
  readonly calls: Call[] = [];
  /** Decides whether a phone receives a message. */
  admits: StrictAgent['admits'] = () => true;
  readonly #transport: Transport;

  constructor(transport: Transport, { config, failover, ...options }: SceneOptions) {
    this.#transport = transport;
    this.site = new Site({
      seed: 1,
      peers: 3,
      remoteServers: 0,
      serverTransport: 'UDP',
      publicSpread: 'floating',
      serverSpread: 'fixed',
      // The first peer receives all calls, so it must not own the room.
      rules: { kind: 'rule', sipKey: () => 'room5', httpKey: () => null },
      config: { ...config, sip: { failover } },
      ...options,
    });
    for (const { core } of this.site.cluster.peers.values())
      Object.assign(core.world, { probePort: (_: unknown, done: () => void) => done() });
    this.run(40_000);
    const { servers } = this.site;
    for (const server of servers.values()) server.behaviour = () => ({ rejection: 486 });
    this.site.client('scout', transport).call('sip:room@example.com');
    this.run(40_000);
    this.homeName = [...servers].find(([, { received }]) => received.length > 0)![0];
    for (const server of servers.values())
      server.behaviour = () => (server === this.home ? { ringMs: 100 } : { rejection: 503 });
  }

  get home() {
    return this.site.servers.get(this.homeName)!;
  }

  get statuses(): (number | undefined)[] {
    return this.calls.map(({ status }) => status);
  }

  /** The number of servers that have an established call. */
  get roomCount(): number {
    return [...this.site.servers.values()].filter(({ received }) =>
      received.some(({ state }) => state === 'established'),
    ).length;
  }

  call(user = 'room'): Call {
    const phone = this.site.client(`phone${this.calls.length}`, this.#transport);
    phone.admits = this.admits;
    this.calls.push(phone.call(`sip:${user}@example.com`));
    return this.calls.at(-1)!;
  }

  run(durationMs: number): void {
    this.site.cluster.clock.run(durationMs);
  }

  legsOf({ callId }: Call): Dialog[] {
    const legs = [...this.site.servers.values()].flatMap(({ received }) => received);
    return legs.filter((it) => it.callId === callId);
  }

  /** Begins a call, and waits until another server has rejected it. */
  callAndBeRejected(user?: string): Call {
    const call = this.call(user);
    this.run(9_000);
    assert.ok(this.legsOf(call).some(({ endedBy }) => endedBy === 'rejection'));
    return call;
  }

  /** Checks that all calls are up at the home and nowhere else, and that they end there. */
  assertAnsweredAtHome(): void {
    assert.deepEqual(new Set(this.statuses), new Set([200]));
    this.run(40_000);
    for (const call of this.calls) {
      const live = this.legsOf(call).filter(({ state }) => state !== 'ended');
      assert.ok(live.length === 1 && this.home.received.includes(live[0]!));
      for (const dialog of call.dialogs.values()) dialog.hangUp();
      this.run(1_000);
      assert.equal(live[0]!.endedBy, 'remote-bye');
    }
  }
}

for (const transport of ['UDP', 'TCP'] as const)
  for (const serverTransport of ['UDP', 'TCP'] as const)
    describe(`a ${transport} call that has left its silent ${serverTransport} server, and that the others reject`, () => {
      function frozen(options: SceneOptions = {}): Scene {
        const scene = new Scene(transport, { serverTransport, ...options });
        scene.home.standStill();
        return scene;
      }

      for (const user of ['room', '911']) {
        for (const remoteServers of [0, 2, 5])
          it(`is answered when that server resumes (${user}, ${remoteServers} remote servers)`, () => {
            const scene = frozen({ remoteServers });
            scene.callAndBeRejected(user);
            scene.run(6_000);
            scene.home.goOn();
            scene.run(1_000);
            scene.assertAnsweredAtHome();
          });

        it(`is answered when that server's host resumes (${user})`, () => {
          const scene = new Scene(transport, { serverTransport, isLoopback: true });
          scene.site.pause(scene.homeName, 15_000);
          scene.callAndBeRejected(user);
          scene.run(12_000);
          scene.assertAnsweredAtHome();
        });
      }

      it('returns although it has had all its attempts', () => {
        const scene = frozen({ failover: { attemptsMax: 2 } });
        const call = scene.callAndBeRejected();
        scene.home.goOn();
        scene.run(1_000);
        assert.equal(scene.legsOf(call).length, 2);
        scene.assertAnsweredAtHome();
      });

      it('meets the later callers of its room there, even if another server has recovered', () => {
        const scene = frozen();
        scene.callAndBeRejected();
        for (const server of scene.site.servers.values())
          server.behaviour = () => ({ ringMs: 100 });
        scene.call();
        scene.run(8_000);
        scene.home.goOn();
        scene.run(1_000);
        scene.assertAnsweredAtHome();
      });

      it('meets a second caller at one server, whenever that caller is accepted elsewhere', () => {
        for (const delayMs of [0, 100, 200, 300, 2_660, 2_700, 2_740, 2_780]) {
          const scene = frozen({ remoteServers: 3 });
          const first = scene.call();
          const others = [...scene.site.servers.values()].filter((it) => it !== scene.home);
          for (const server of others)
            server.behaviour = (_, request) =>
              request.first('call-id') === first.callId ? { rejection: 503 } : { ringMs: 100 };
          scene.run(delayMs);
          scene.call();
          scene.run(12_000);
          scene.home.goOn();
          scene.run(1_000);
          assert.equal(scene.roomCount, 1, `after ${delayMs} ms`);
        }
      });

      it('is not answered there after the next caller has left because that server was declared down', () => {
        const scene = frozen({ config: { health: { pauseMs: 15_000 } } });
        scene.callAndBeRejected();
        for (const server of scene.site.servers.values())
          server.behaviour = () => ({ ringMs: 100 });
        const next = scene.call();
        for (let tenth = 0; tenth < 200 && next.status === undefined; tenth++) scene.run(100);
        scene.run(300);
        scene.home.goOn();
        scene.run(1_000);
        assert.deepEqual(scene.statuses, [503, 200]);
      });

      it('waits longer than progressMs', () => {
        const scene = frozen({ failover: { progressMs: 3_000 } });
        scene.callAndBeRejected();
        scene.run(6_000);
        scene.home.goOn();
        scene.run(1_000);
        scene.assertAnsweredAtHome();
      });

      it('can be cancelled while it waits', () => {
        const scene = frozen();
        const call = scene.callAndBeRejected();
        call.cancel();
        scene.run(4_500);
        assert.equal(call.status, 487);
        scene.home.goOn();
        scene.run(5_000);
        assert.deepEqual(new Set(scene.legsOf(call).map(({ state }) => state)), new Set(['ended']));
      });

      it('gets the rejection once that server is declared down', () => {
        const scene = frozen({ config: { health: { pauseMs: 15_000 } } });
        scene.callAndBeRejected();
        assert.deepEqual(scene.statuses, [undefined]);
        scene.run(12_000);
        assert.deepEqual(scene.statuses, [503]);
      });

      if (transport === 'UDP')
        it('gets that rejection again if it is lost', () => {
          const scene = frozen({ config: { health: { pauseMs: 15_000 } } });
          let count = 0;
          scene.admits = ({ status }) => status !== 503 || ++count > 1;
          scene.callAndBeRejected();
          scene.run(13_000);
          assert.deepEqual([scene.statuses, count], [[503], 2]);
        });

      it('gets only that rejection if the other servers have sent no 100 Trying', () => {
        const scene = frozen({ config: { health: { pauseMs: 15_000 } } });
        for (const server of scene.site.servers.values())
          server.behaviour = () => ({ rejection: 503, omitsTrying: true });
        const finals: number[] = [];
        // A UDP caller misses the first copy, and has stopped retransmitting after the peer's 100 Trying.
        scene.admits = ({ status }) =>
          status < 200 || finals.push(status) > 1 || transport === 'TCP';
        scene.callAndBeRejected();
        scene.run(40_000);
        assert.deepEqual([scene.statuses, new Set(finals)], [[503], new Set([503])]);
      });

      it('gets the rejection of that server, and returns only once', () => {
        const scene = frozen();
        const call = scene.callAndBeRejected();
        scene.home.behaviour = () => ({ rejection: 503 });
        scene.home.goOn();
        scene.run(1_000);
        assert.deepEqual([call.status, scene.legsOf(call).length], [503, 3]);
      });
    });

describe('an emergency call with a routing key whose server sends only 100 Trying', () => {
  for (const transport of ['UDP', 'TCP'] as const)
    it(`is not cancelled there after progressMs over ${transport}`, () => {
      const scene = new Scene(transport, { failover: { progressMs: 2_000 } });
      scene.home.behaviour = () => ({ delayMs: 9_000, ringMs: 100 });
      scene.call('112');
      scene.run(10_000);
      scene.assertAnsweredAtHome();
    });

  it('leaves a second server after progressMs', () => {
    const scene = new Scene('UDP', { failover: { progressMs: 2_000 } });
    const behaviours = [{ rejection: 503 }, { delayMs: 60_000 }, { ringMs: 100 }];
    for (const server of scene.site.servers.values()) {
      let behaviour: (typeof behaviours)[number] | undefined;
      server.behaviour = (_, { method }) =>
        method === 'INVITE' ? (behaviour ??= behaviours.shift()!) : {};
    }
    scene.call('112');
    scene.run(3_000);
    assert.deepEqual([scene.statuses, behaviours], [[200], []]);
  });
});

for (const transport of ['UDP', 'TCP'] as const)
  for (const remoteServers of [0, 3])
    describe(`a ${transport} call that has left its silent server (${remoteServers} remote servers)`, () => {
      function frozen(ofOthers: () => object): Scene {
        const scene = new Scene(transport, { serverTransport: transport, remoteServers });
        for (const server of scene.site.servers.values())
          if (server !== scene.home)
            server.behaviour = (_, { method }) => (method === 'INVITE' ? ofOthers() : {});
        scene.home.standStill();
        return scene;
      }

      function resumeAfter(scene: Scene, pauseMs: number): void {
        scene.run(pauseMs);
        scene.home.goOn();
        scene.run(1_000);
      }

      for (const user of ['room', '112'])
        for (const [fault, behaviour] of [
          ['sends only 100 Trying', { delayMs: 1e7 }],
          ['ignores it', { isSilent: true }],
        ] as const)
          it(`returns when that server resumes, if the next one ${fault} (${user})`, () => {
            const ofOthers = mock.fn(() => behaviour);
            const scene = frozen(ofOthers);
            scene.call(user);
            resumeAfter(scene, 12_000);
            assert.ok(ofOthers.mock.callCount() > 0);
            scene.call();
            scene.run(1_000);
            scene.assertAnsweredAtHome();
          });

      it('goes on to a third server if its own rejects it after the return', () => {
        const scene = frozen(() => ({ delayMs: 4_000, ringMs: 100 }));
        scene.home.behaviour = () => ({ delayMs: 100, rejection: 503 });
        const call = scene.call();
        resumeAfter(scene, 5_000);
        scene.run(4_000);
        assert.deepEqual([call.status, scene.legsOf(call).length], [200, 3]);
      });

      it('ends at both servers if it is cancelled after the return', () => {
        const scene = frozen(() => ({ delayMs: 1e7 }));
        scene.home.behaviour = () => ({ delayMs: 1e7 });
        const call = scene.call();
        resumeAfter(scene, 5_000);
        call.cancel();
        scene.run(100);
        const ends = scene.legsOf(call).map(({ endedBy }) => endedBy);
        assert.deepEqual([call.status, ends], [487, ['cancel', 'cancel']]);
      });

      it('stays at the next server once it rings there', () => {
        const scene = frozen(() => ({ ringMs: 15_000 }));
        const call = scene.call();
        resumeAfter(scene, 12_000);
        scene.run(10_000);
        assert.equal(call.status, 200);
        assert.equal(scene.roomCount, 1);
        assert.ok(scene.home.received.every(({ state }) => state === 'ended'));
      });

      it('meets a second caller at one server, whenever that caller comes', () => {
        for (const delayMs of [0, 1_000, 2_400, 3_000, 3_990, 4_000]) {
          const scene = frozen(() => ({ delayMs: 6_000, ringMs: 100 }));
          scene.call();
          scene.run(delayMs);
          scene.call();
          resumeAfter(scene, 4_000 - delayMs);
          scene.run(12_000);
          assert.deepEqual([scene.statuses, scene.roomCount], [[200, 200], 1], `${delayMs} ms`);
        }
      });

      it('meets a caller who enters at another peer after it has rung for a long time', () => {
        const scene = frozen(() => ({ ringMs: 15_000 }));
        scene.call();
        scene.run(12_000);
        scene.site.moveAddresses();
        scene.call();
        resumeAfter(scene, 10);
        scene.run(20_000);
        assert.deepEqual([scene.statuses, scene.roomCount], [[200, 200], 1]);
      });
    });

describe('the callers of a conference whose server resumes just after the first one has left', () => {
  for (const peers of [3, 6])
    for (const omitsTrying of [false, true])
      it(`meet at one server (${peers} peers, ${omitsTrying ? 'without' : 'with'} 100 Trying)`, () => {
        for (let seed = 1; seed <= 8; seed++) {
          const scene = new Scene('UDP', {
            seed,
            peers,
            remoteServers: 2,
            weather: { loss: 0, duplicates: 0, latencyMsMin: 1, latencyMsMax: 10 },
            rules: { kind: 'rule', sipKey: () => `room${seed}`, httpKey: () => null },
          });
          for (const server of scene.site.servers.values())
            server.behaviour = () => ({ delayMs: 2_000, ringMs: 100, omitsTrying });
          scene.home.standStill();
          for (const gapMs of [1_550, 700, 1_500]) {
            scene.call();
            scene.run(gapMs);
          }
          scene.home.goOn();
          scene.run(8_000);
          assert.deepEqual([scene.statuses, scene.roomCount], [[200, 200, 200], 1], `seed ${seed}`);
        }
      });
});

describe('a call that has followed its routing key from a resumed server', () => {
  it('fails over if the next server rejects it', () => {
    const scene = new Scene('UDP', { remoteServers: 4 });
    let rejecter: StrictAgent | undefined;
    for (const server of scene.site.servers.values())
      server.behaviour = (_, { method }) => {
        if (method === 'INVITE' && server !== scene.home) rejecter ??= server;
        return server === rejecter ? { delayMs: 600, rejection: 503 } : { ringMs: 100 };
      };
    scene.home.standStill();
    scene.call();
    scene.run(2_128);
    const follower = scene.call();
    scene.run(918);
    scene.home.goOn();
    scene.run(5_000);
    assert.equal(follower.status, 200);
  });
});

describe('a conference whose first call waits at the next server', () => {
  it('stays there when a browser opens its page at the resumed server', () => {
    const list = [1, 2, 3].map((n) => ({
      name: `s${n}`,
      sip: `10.0.2.${n}:5080`,
      http: `10.0.2.${n}:8080`,
    }));
    const webServers = new RoomServers();
    const scene = new Scene('UDP', {
      remoteServers: 3,
      config: { instances: { list } },
      rules: { kind: 'rule', sipKey: () => 'room5', httpKey: () => 'room5' },
      host: (peer) => ({
        application: undefined,
        take: () => false,
        stop: () => undefined,
        http: webServers.httpOf(peer),
      }),
    });
    for (const server of scene.site.servers.values())
      server.behaviour = () => ({ delayMs: 7_000, ringMs: 100, omitsTrying: true });
    scene.home.standStill();
    scene.call();
    scene.run(3_300);
    scene.home.goOn();
    scene.run(600);
    const { clock, random, running } = scene.site.cluster;
    new RoomClient({ clock, random, ingress: () => running[0] }, 5, 'websocket', false).connect();
    scene.run(1_500);
    scene.call();
    scene.run(12_000);
    assert.deepEqual([scene.statuses, scene.roomCount], [[200, 200], 1]);
  });
});

describe('the call of an idle phone that has left its frozen registrar', () => {
  it('does not return once the phone has registered at another server', () => {
    const scene = new Scene('UDP', {});
    const { site, home } = scene;
    for (const server of site.servers.values()) {
      server.behaviour = (_, { method }) =>
        method === 'INVITE' && server !== home ? { delayMs: 7_000, ringMs: 100 } : { ringMs: 100 };
      server.reply = (request) => ({
        headers: request.method === 'REGISTER' ? [`Contact: ${request.first('contact')}`] : [],
      });
    }
    const phone = site.client('idle', 'UDP');
    phone.user = 'room5';
    const options = { to: 'sip:room5@example.com', callId: 'register-idle' };
    const register = (): void =>
      phone.send('REGISTER', 'sip:example.com', options, () => undefined);
    register();
    scene.run(3_000);
    home.standStill();
    const call = phone.call('sip:100@example.com');
    scene.run(2_600);
    register();
    scene.run(9_000);
    home.goOn();
    scene.run(10_000);
    assert.deepEqual([call.status, scene.legsOf(call).length], [200, 2]);
    assert.ok(home.received.every(({ state }) => state === 'ended'));
  });
});

describe('a call with a routing key whose server hangs after it has rung through another peer', () => {
  it('stays at that server while the link between the peers is broken', () => {
    const scene = new Scene('UDP', { remoteServers: 2 });
    const { site, home } = scene;
    for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 4_000 });
    // The caller's retransmission enters at the second peer, and the server responds to the first.
    home.standStill();
    const call = scene.call();
    scene.run(100);
    site.moveAddresses();
    scene.run(1_100);
    home.goOn();
    scene.run(1_000);
    home.standStill();
    site.cluster.cut('p1', 'p2');
    scene.call('another');
    scene.run(8_000);
    home.goOn();
    scene.run(5_000);
    assert.deepEqual([call.status, scene.legsOf(call).length], [200, 1]);
  });
});
