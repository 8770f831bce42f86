import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connectionLimits, leaseLimits } from '../../src/cluster/affinity/limits.ts';
import { OpenConnections } from '../../src/cluster/affinity/open-connections.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
import { seedsBySuite } from '../support/suite.ts';
import { keyOptions } from './keys.ts';
import { Simulation } from './simulation.ts';
import { RoomClient, RoomServers, streamKinds } from './web-rooms.ts';

/* Checks the invariant that `src/cluster/affinity/affinity.ts` states. */

const rooms = 12;
const busyMs = 40_000;
/** The time after the last event from which the invariant must hold. A gRPC stream holds its key only after 3 s. */
const settleMs = 8_000;

type Mode = 'sidecar' | 'remote';
const modes: readonly Mode[] = ['sidecar', 'remote'];
const events = ['join', 'drain', 'restart server', 'restart peer', 'stall', 'partition'] as const;
type Event = (typeof events)[number];

/** A cluster whose rooms have connections and calls. */
class Site {
  readonly simulation: Simulation;
  readonly log: string[] = [];
  clients: RoomClient[] = [];
  readonly #mode: Mode;
  readonly #servers = new RoomServers();
  readonly #calls: { room: number; call: OutgoingCall; atMs: number }[] = [];
  readonly #drained = new Set<string>();
  /** The time at which each instance last lost its calls. */
  readonly #lostAtMs = new Map<string, number>();
  /** The time until which a fault is in progress. */
  #faultyUntilMs = 0;

  constructor(seed: number, mode: Mode) {
    const list = [1, 2, 3, 4].map((at) => ({
      name: `s${at}`,
      sip: `10.0.2.${at}:5080`,
      http: `10.0.2.${at}:8080`,
    }));
    const remote = mode === 'remote' ? { application: undefined, instances: { list } } : {};
    this.#mode = mode;
    this.simulation = new Simulation(
      {
        seed,
        sprayer: 'per-packet',
        peers: 3 + (seed % 2),
        gossipDelayMsMax: [50, 200, 1_000][seed % 3]!,
        config: () => ({ ...remote, http: { affinityKeys: ['room'] } }),
        ...keyOptions('private header'),
      },
      this.#servers,
    );
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.simulation.random() * items.length)]!;
  }

  connect(room: number, kind = this.pick(streamKinds), cookies = ''): RoomClient {
    const client = new RoomClient(this.simulation, room, kind, this.pick([true, false]));
    client.cookies = cookies;
    client.connect();
    this.clients.push(client);
    return client;
  }

  leave(client: RoomClient): void {
    client.leave();
    this.clients = this.clients.filter((other) => other !== client);
  }

  call(room: number): OutgoingCall {
    const headers = [`Room-Id: ${room}`];
    const call = this.simulation.phone().call({ uri: 'sip:answer@example.com', headers });
    call.start();
    this.#calls.push({ room, call, atMs: this.simulation.clock.nowMs });
    return call;
  }

  hangUp(): void {
    const { call } = this.pick(this.#calls);
    if (call.state === 'established' && call.unanswered === 0) call.bye();
  }

  /** Returns the instance that last accepted the INVITE of a call. */
  instanceOf({ callId }: OutgoingCall): string | undefined {
    const answer = this.simulation.trace.hops.find(
      ({ message, from }) =>
        message?.callId === callId && message.status === 200 && from.endsWith('-app'),
    );
    return answer?.from.replace(/-app$/, '');
  }

  drain(instance: string): void {
    this.#drained.add(instance);
    if (this.#mode === 'sidecar') return this.simulation.drain(instance);
    for (const peer of this.simulation.running) this.#order(peer.name, instance);
  }

  /** The simulation does not spread runtime overrides, so each peer gets its own order. */
  #order(name: string, instance: string): void {
    const { clock, random, gossipDelayMsMax } = this.simulation;
    const peer = this.simulation.peer(name);
    clock.after(random() * gossipDelayMsMax, () =>
      peer.run(() => void peer.core.state.setInstance(instance, { status: 'draining' })),
    );
  }

  #join(name?: string): void {
    const { clock, gossipDelayMsMax } = this.simulation;
    const peer = this.simulation.join(name);
    if (this.#mode === 'sidecar') return void this.#drained.delete(peer.name);
    clock.after(gossipDelayMsMax, () => {
      for (const instance of this.#drained) this.#order(peer.name, instance);
    });
  }

  /** Starts an event. Faults follow one another, but overlap with joins and drains. */
  happen(event: Event): void {
    const { clock, random, running } = this.simulation;
    const isFault = event !== 'join' && event !== 'drain';
    if (isFault && clock.nowMs < this.#faultyUntilMs) return;
    const { name } = this.pick(running);
    const instance = this.#mode === 'sidecar' ? name : this.pick(['s1', 's2', 's3', 's4']);
    const forMs = 2_000 + random() * 12_000;
    this.log.push(`${clock.nowMs.toFixed(0)}: ${event} ${name} ${instance} ${forMs.toFixed(0)}`);
    if (isFault) this.#faultyUntilMs = clock.nowMs + forMs + 2_500;
    if (event === 'join') this.#join();
    else if (isFault) this.#fail(event, name, instance, forMs);
    else if (this.#drained.size < 2) this.drain(instance);
  }

  #fail(event: Event, name: string, instance: string, forMs: number): void {
    const { simulation } = this;
    const { clock } = simulation;
    if (event === 'stall') simulation.standStill(name, forMs, 4_000);
    else if (event === 'partition') simulation.divide([name], forMs + 1_500, 1_000);
    else if (event === 'restart server') {
      this.#servers.stopHttp(instance);
      clock.after(forMs, () => this.#servers.startHttp(instance));
    } else {
      const killed = simulation.peer(name);
      simulation.kill(name, 'process', 1_000);
      this.#lostAtMs.set(name, clock.nowMs);
      for (const client of this.clients) if (client.ingress === killed) client.reconnect();
      clock.after(forMs, () => this.#join(name));
    }
  }

  /** Runs a random history, and returns the violations of the invariant after it. */
  history(kinds: readonly Event[], mayCallsSplit: boolean): string[] {
    const { clock, random } = this.simulation;
    const room = (): number => Math.floor(random() * rooms);
    const sometime = (count: number, action: () => void): void => {
      for (let at = 0; at < count; at++) clock.after(random() * busyMs, action);
    };
    for (let at = 0; at < 2 * rooms; at++) this.connect(at % rooms);
    for (let at = 0; at < rooms / 3; at++) this.call(at);
    clock.run(this.pick([5_000, leaseLimits.sessionMs + 5_000]));
    const oldCookies = this.clients.map(({ room, cookies }) => ({ room, cookies }));
    sometime(6, () => this.happen(this.pick(kinds)));
    sometime(30, () => this.connect(room()));
    sometime(20, () => this.leave(this.pick(this.clients)));
    sometime(12, () => this.call(room() >> 1));
    sometime(12, () => this.hangUp());
    clock.run(busyMs);
    clock.run(Math.max(0, this.#faultyUntilMs - clock.nowMs) + settleMs);
    const found = this.#splits(mayCallsSplit);
    for (const { room, cookies } of oldCookies) this.connect(room, 'websocket', cookies);
    clock.run(1_500);
    found.push(...this.#splits(mayCallsSplit));
    // After any drain has had its turn, every client must be connected and be left alone.
    clock.run(2 * connectionLimits.drainSpreadMs);
    const restless = this.clients.filter(
      ({ instance, closedAtMs }) =>
        instance === undefined || closedAtMs.some((atMs) => atMs > clock.nowMs - 5_000),
    );
    return [
      ...found,
      ...this.#splits(mayCallsSplit),
      ...restless.map(({ room }) => `room ${room}: a client keeps reconnecting`),
    ];
  }

  #splits(mayCallsSplit: boolean): string[] {
    return Array.from({ length: rooms }, (_, room) => room).flatMap((room) => {
      const connected = new Set(
        this.clients.flatMap((client) => (client.room === room ? (client.instance ?? []) : [])),
      );
      const called = this.#calledIn(room);
      const isApart = called.size > 0 && [...connected].some((at) => !called.has(at));
      if (connected.size <= 1 && !isApart && (mayCallsSplit || called.size <= 1)) return [];
      return [
        `room ${room}: connections at ${[...connected].join()}, calls at ${[...called].join()}`,
      ];
    });
  }

  #calledIn(room: number): ReadonlySet<string> {
    const active = this.#calls.filter((it) => it.room === room && it.call.state === 'established');
    return new Set(
      active.flatMap(({ call, atMs }) => {
        const instance = this.instanceOf(call)!;
        return (this.#lostAtMs.get(instance) ?? -1) < atMs ? [instance] : [];
      }),
    );
  }
}

const seeds = seedsBySuite({ full: 8, release: 64 });

function violations(seed: number, mode: Mode): string[] {
  const site = new Site(seed, mode);
  // Only a failure can start the calls of one routing key at two instances.
  const hasFaults = seed % 4 !== 0;
  const found = site.history(hasFaults ? events : ['join', 'drain'], hasFaults);
  for (const { defects } of site.simulation.peers.values()) assert.deepEqual(defects, []);
  return found.length === 0 ? [] : [`seed ${seed}: ${[...found, ...site.log].join('; ')}`];
}

for (const mode of modes) {
  describe(`the routing keys of ${mode} servers`, () => {
    it('have their connections and calls at one instance after any history', () => {
      assert.deepEqual(
        seeds.flatMap((seed) => violations(seed, mode)),
        [],
      );
    });

    it('are split if connections do not hold them', (t) => {
      t.mock.method(OpenConnections.prototype, 'opened', () => undefined);
      assert.ok([1, 2, 3].some((seed) => violations(seed, mode).length > 0));
    });

    it('leave a draining instance room by room, except while they have a call', () => {
      const site = new Site(1, mode);
      const { clock } = site.simulation;
      const call = site.call(0);
      for (let at = 0; at < 180; at++) site.connect(at % 60, streamKinds[Math.floor(at / 60)]);
      clock.run(5_000);
      const drained = site.instanceOf(call)!;
      const before = site.clients.filter(({ instance }) => instance === drained);
      site.drain(drained);
      clock.run(connectionLimits.drainSpreadMs + 3_000);
      const moved = Map.groupBy(before, ({ room }) => room);
      assert.equal(moved.get(0)!.filter(({ instance }) => instance === drained).length, 3);
      moved.delete(0);
      const turnsMs = [...moved.values()].map((clients) => {
        const times = clients.flatMap(({ closedAtMs }) => closedAtMs);
        assert.equal(times.length, 3, 'each connection is closed once');
        assert.ok(Math.max(...times) - Math.min(...times) < 10, 'a room is closed as a whole');
        assert.ok(clients.every(({ instance = drained }) => instance !== drained));
        return times[0]!;
      });
      assert.ok(Math.max(...turnsMs) - Math.min(...turnsMs) > connectionLimits.drainSpreadMs / 2);
      call.bye();
      clock.run(2_000);
      assert.ok(site.clients.every(({ instance = drained }) => instance !== drained));
    });

    it('stay at a draining instance only while a call is active', () => {
      const site = new Site(1, mode);
      const { clock } = site.simulation;
      const place = (): OutgoingCall => {
        const call = site.call(7);
        clock.run(2_000);
        return call;
      };
      const first = place();
      const drained = site.instanceOf(first)!;
      site.drain(drained);
      clock.run(40_000);
      const second = place();
      assert.equal(site.instanceOf(second), drained);
      for (const call of [first, second]) call.bye();
      clock.run(100);
      assert.notEqual(site.instanceOf(place()) ?? drained, drained);
    });
  });
}
