import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { leaseLimits } from '../../src/cluster/affinity/limits.ts';
import { healthLimits } from '../../src/cluster/availability/limits.ts';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { keyOptions } from './keys.ts';
import { Simulation } from './simulation.ts';
import { RoomClient, RoomServers } from './web-rooms.ts';

const rooms = Array.from({ length: 12 }, (_, room) => room);
const list = [1, 2, 3].map((at) => ({ name: `s${at}`, sip: `10.0.2.${at}:5080` }));

/** A cluster with a running conference in each room. */
class Site {
  readonly simulation: Simulation;
  readonly calls;
  readonly homes: (string | undefined)[];
  readonly servers: readonly string[];

  constructor(mode: 'remote' | 'sidecar', peers: number, keys: object = {}) {
    const remote = mode === 'remote' ? { application: undefined, instances: { list } } : {};
    this.simulation = new Simulation({
      ...{ seed: 1, peers, sprayer: 'per-packet', ...keyOptions('private header') },
      config: () => ({ ...remote, ...keys }),
    });
    this.servers = (mode === 'remote' ? list : this.simulation.running).map(({ name }) => name);
    this.calls = this.call(rooms);
    this.run(2_000);
    this.homes = this.placesOf(this.calls);
  }

  run(durationMs: number): void {
    this.simulation.clock.run(durationMs);
  }

  call(called: readonly number[]) {
    return called.map((room) => {
      const headers = [`Room-Id: ${room}`];
      const call = this.simulation.phone().call({ uri: 'sip:answer@example.com', headers });
      call.start();
      return call;
    });
  }

  placesOf(calls: ReturnType<Site['call']>): (string | undefined)[] {
    const { servers } = this.simulation;
    return calls.map(({ callId, state }) =>
      state === 'established'
        ? this.servers.filter((name) => servers.agentOf(name).incoming.has(callId)).join()
        : state,
    );
  }

  /** Returns where new callers of all rooms arrive. They hang up again. */
  visit(waitMs = 1_000): (string | undefined)[] {
    const calls = this.call(rooms);
    this.run(waitMs);
    const places = this.placesOf(calls);
    for (const call of calls) call.bye();
    this.run(1_000);
    return places;
  }

  drain(name: string): void {
    for (const { core } of this.simulation.running)
      void core.state.setInstance(name, { status: 'draining' });
    this.run(3_000);
  }

  /** Returns the different counts that the keepers of an instance have. */
  countsOf(name: string): number[] {
    const keepers = this.simulation.running.filter(({ core }) => core.tables.keeps(name));
    return [...new Set(keepers.map(({ core }) => core.tracker.of(name).size))];
  }

  isComplete(name: string): boolean {
    return this.simulation.running.some(({ core }) => core.tracker.history.isComplete(name));
  }

  callsAt(name: string): number {
    return this.homes.filter((home) => home === name).length;
  }
}

for (const peers of [3, 10])
  describe(`the conferences of remote servers behind ${peers} peers`, () => {
    it('stay together through a rolling restart and a drain', () => {
      const site = new Site('remote', peers);
      for (const { name } of site.simulation.running) {
        site.simulation.leave(name);
        site.run(1_000);
        site.simulation.join(name);
        site.run(1_000);
      }
      site.drain('s1');
      assert.deepEqual(site.visit(), site.homes);
      assert.deepEqual([site.countsOf('s1'), site.isComplete('s1')], [[site.callsAt('s1')], true]);
    });

    it('leave nothing behind if they end while the owner of their shard is paused', () => {
      const site = new Site('remote', peers);
      const owner = site.simulation.running.find(({ core }) => core.tables.owns('s1'))!;
      site.simulation.standStill(owner.name, 20_000, 3_000);
      for (const call of site.calls) call.bye();
      site.run(30_000);
      assert.deepEqual(
        site.servers.map((name) => site.countsOf(name)),
        [[0], [0], [0]],
      );
      site.drain('s1');
      assert.ok(!site.visit().includes('s1'));
    });

    it('keep their callers while their server is silent, but new rooms go elsewhere', () => {
      const site = new Site('remote', peers);
      const { servers, running } = site.simulation;
      const unused = rooms.map((room) => room + 100);
      servers.silent.add('s1');
      const early = site.call(Array.from({ length: 20 }, () => rooms).flat());
      site.run(3_000);
      assert.ok(running.some(({ view }) => view.unavailable.has('s1')));
      const late = site.call(rooms);
      const entry = running.find(({ view }) => view.unavailable.has('s1'))!;
      const fresh = unused.map((room) =>
        site.simulation
          .phone({ proxy: entry.address })
          .call({ uri: 'sip:answer@example.com', headers: [`Room-Id: ${room}`] }),
      );
      for (const call of fresh) call.start();
      site.run(1_000);
      assert.deepEqual(new Set(site.placesOf(fresh)), new Set(['s2', 's3']));
      servers.silent.delete('s1');
      site.run(10_000);
      assert.deepEqual(site.placesOf(late), site.homes);
      assert.deepEqual(site.placesOf(early.slice(0, rooms.length)), site.homes);
    });

    it('are forgotten by idle peers too when their server restarts', () => {
      const site = new Site('remote', peers);
      const { servers, running } = site.simulation;
      servers.down.add('s1');
      const phone = site.simulation.phone({ proxy: running[0]!.address });
      const moved = rooms.map((room) =>
        phone.call({ uri: 'sip:answer@example.com', headers: [`Room-Id: ${room}`] }),
      );
      for (const call of moved) call.start();
      site.run(3_000);
      servers.down.delete('s1');
      site.run(10_000);
      assert.deepEqual(site.countsOf('s1'), [0]);
      assert.deepEqual(site.visit(), site.placesOf(moved));
    });
  });

describe('a call that is redirected to a conference', () => {
  it('keeps the routing key of the conference at a draining server', () => {
    const site = new Site('remote', 5);
    const redirected = Array.from({ length: 60 }, (_, at) => 100 + at);
    const phone = site.simulation.phone();
    const dial = (user: string, prefix: string) => {
      const calls = redirected.map((room) => {
        const headers = [`Room-Id: ${prefix}${room}`];
        return phone.call({ uri: `sip:${user}@example.com`, headers, callId: `call-${room}` });
      });
      for (const call of calls) call.start();
      site.run(1_000);
      return calls;
    };
    dial('busy', 'lobby-');
    const places = site.placesOf(dial('answer', ''));
    const atServer = redirected.filter((_, at) => places[at] === 's1');
    site.drain('s1');
    const joining = site.call(atServer);
    site.run(1_000);
    assert.deepEqual(new Set(site.placesOf(joining)), new Set(['s1']));
  });
});

describe('a call without a routing key from a rule', () => {
  it('is not published after a re-INVITE, even if its From tag was hashed', () => {
    const sip = { fallbackKey: 'from-tag-and-call-id', algorithm: 'round-robin' };
    const { simulation } = new Site('remote', 3, { sip });
    const phone = simulation.phone();
    const calls = rooms.map(() => phone.call({ uri: 'sip:answer@example.com' }));
    for (const call of calls) call.start();
    simulation.clock.run(1_000);
    for (const call of calls) call.reinvite();
    simulation.clock.run(1_000);
    assert.equal(simulation.peer('p1').core.affinity.keyOverrides.size, 0);
  });
});

describe('the count of a remote server', () => {
  it('includes the calls that it places, and drops an INVITE that it ignores', () => {
    const site = new Site('remote', 5);
    const before = site.callsAt('s1');
    const outgoing = site.simulation.servers
      .agentOf('s1')
      .call({ uri: 'sip:answer@198.51.100.1:5062' });
    outgoing.start();
    site.run(1_000);
    assert.deepEqual([outgoing.state, site.countsOf('s1')], ['established', [before + 1]]);
    outgoing.bye();
    site.simulation.servers.silent.add('s1');
    site.call([site.homes.indexOf('s1')]);
    site.run(1_000);
    assert.deepEqual(site.countsOf('s1'), [before + 1]);
    site.run(healthLimits.silentGoneMs + dialogLimits.earlyMs);
    assert.deepEqual(site.countsOf('s1'), [before]);
  });

  it('drops a call whose BYE the server sends on a connection of its own', () => {
    const site = new Site('remote', 3);
    const { callId, fromTag, toTag } = site.calls[site.homes.indexOf('s1')]!.responses.at(-1)!;
    const bye = [
      'BYE sip:phone@198.51.100.1:5062 SIP/2.0',
      'Via: SIP/2.0/TCP 10.0.2.1:5080;branch=z9hG4bKbye',
      `From: <sip:answer@example.com>;tag=${toTag!}`,
      `To: <sip:phone@example.com>;tag=${fromTag!}`,
      `Call-ID: ${callId}`,
      'CSeq: 1 BYE',
      'Content-Length: 0\r\n\r\n',
    ].join('\r\n');
    const { serverSockets, internal: listener } = site.simulation.peer('p1');
    const source = { transport: 'TCP', address: '10.0.2.1', port: 40_000, flow: 'a1-1' } as const;
    serverSockets.receiveRequest(Buffer.from(bye), { ...source, listener }, undefined);
    site.run(1_000);
    assert.deepEqual(site.countsOf('s1'), [site.callsAt('s1') - 1]);
  });

  it('keeps the calls that began after a restart of which one keeper learns late', () => {
    const site = new Site('remote', 3);
    const { simulation } = site;
    const callThrough = (peer: string) => {
      const phone = simulation.phone({ proxy: simulation.peer(peer).address });
      const calls = rooms.map(() => phone.call({ uri: 'sip:answer@example.com' }));
      for (const call of calls) call.start();
      return calls;
    };
    callThrough('p1');
    site.run(1_000);
    simulation.congest('p1', 'p3', 900);
    simulation.servers.down.add('s1');
    callThrough('p1');
    site.run(100);
    simulation.servers.down.delete('s1');
    site.run(300);
    const calls = callThrough('p2');
    site.run(10_000);
    const running = site.placesOf(calls).filter((place) => place === 's1').length;
    assert.ok(running > 0);
    assert.deepEqual(site.countsOf('s1'), [running]);
  });

  it('stays if only one peer is refused, as by a firewall', () => {
    const site = new Site('remote', 3);
    site.simulation.peer('p1').serverSockets.refused(Buffer.from('\r\n\r\n'), 's1');
    assert.equal(site.simulation.peer('p1').core.world.sipServers?.closedPortOf('s1'), 'was-open');
    site.run(10_000);
    assert.deepEqual(site.countsOf('s1'), [site.callsAt('s1')]);
  });

  it('stays if a firewall rejects one peer after another, or a peer that restarts', () => {
    const site = new Site('remote', 3);
    const { rejectedPeers } = site.simulation.servers;
    for (const peer of ['p1', 'p2']) {
      rejectedPeers.clear();
      site.run(60_000);
      rejectedPeers.add(peer);
      site.run(healthLimits.keepAliveMs + 1_000);
    }
    site.simulation.leave('p2');
    site.run(2_000);
    site.simulation.join('p2');
    site.run(20_000);
    assert.deepEqual(site.countsOf('s1'), [site.callsAt('s1')]);
  });

  it('drops to 0 after a crash that only a peer behind a firewall can confirm', () => {
    const site = new Site('remote', 2);
    site.simulation.servers.rejectedPeers.add('p2');
    site.run(60_000);
    assert.ok(site.countsOf('s1')[0]! > 0);
    site.simulation.servers.down.add('s1');
    site.run(healthLimits.keepAliveMs + 1_000);
    assert.deepEqual(site.countsOf('s1'), [0]);
  });

  it('drops to 0 if two peers were refused while they could not reach each other', () => {
    const site = new Site('remote', 2);
    site.simulation.cut('p1', 'p2');
    site.simulation.servers.down.add('s1');
    site.run(healthLimits.keepAliveMs + 1_000);
    site.simulation.servers.down.delete('s1');
    site.run(20_000);
    assert.ok(site.countsOf('s1')[0]! > 0);
    site.simulation.peer('p1').environment.links.join('p1', 'p2');
    site.run(10_000);
    assert.deepEqual(site.countsOf('s1'), [0]);
  });

  it('is known to be incomplete after all its keepers have failed together, until the server restarts', () => {
    const site = new Site('remote', 10);
    site.run(15_000);
    for (const name of site.simulation.running[0]!.core.tables.keepersOf('s1'))
      site.simulation.kill(name, 'process', 1_000);
    site.run(60_000);
    assert.deepEqual([site.countsOf('s1'), site.isComplete('s1')], [[0], false]);
    site.simulation.servers.down.add('s1');
    site.run(healthLimits.keepAliveMs + 1_000);
    assert.equal(site.isComplete('s1'), true);
  });
});

describe('the conferences of a sidecar server', () => {
  it('get their callers through a third peer while a link is down', () => {
    const site = new Site('sidecar', 4);
    site.simulation.cut('p1', 'p2');
    for (let round = 0; round < 4; round++) assert.deepEqual(site.visit(4_000), site.homes);
  });

  it('keep their callers while their peer is suspected', () => {
    const site = new Site('sidecar', 10);
    site.simulation.suspect(site.homes[0]!, 5_000);
    site.run(500);
    assert.deepEqual(site.visit(), site.homes);
  });

  it('are counted together by all worker processes, for callsMax', () => {
    const simulation = new Simulation({
      ...{ seed: 1, peers: 1, workers: 2, sprayer: 'per-packet' },
      config: () => ({ callsMax: 10 }),
    });
    const phone = simulation.phone();
    for (let call = 0; call < 13; call++) phone.call({ uri: 'sip:answer@example.com' }).start();
    simulation.clock.run(3_000);
    const seen = simulation.running.map(({ core }) => [
      core.calls.reported('p1'),
      core.calls.isFull('p1'),
    ]);
    assert.deepEqual(seen, [
      [13, true],
      [13, true],
    ]);
  });
});

describe('a client with an old cookie', () => {
  it("joins its room at the ring's choice at once, although that room is not published", () => {
    const config = () => ({ http: { affinityKeys: ['room'] } });
    const simulation = new Simulation(
      { seed: 1, peers: 10, sprayer: 'per-packet', config },
      new RoomServers(),
    );
    const connect = (room: number, cookies = ''): RoomClient => {
      const client = Object.assign(new RoomClient(simulation, room, 'websocket', true), {
        cookies,
      });
      client.connect();
      simulation.clock.run(3_000);
      return client;
    };
    for (const room of [1, 2, 3]) {
      const probe = connect(room);
      const owner = probe.instance!;
      probe.leave();
      simulation.drain(owner);
      simulation.clock.run(3_000);
      const displaced = connect(room);
      assert.notEqual(displaced.instance, owner);
      displaced.leave();
      simulation.peer(owner).core.life.undrain();
      simulation.clock.run(2 * leaseLimits.sessionMs);
      const [present, returning] = [connect(room), connect(room, displaced.cookies)];
      assert.deepEqual(
        [present.instance, returning.instance, returning.closedAtMs],
        [owner, owner, []],
      );
    }
  });
});
