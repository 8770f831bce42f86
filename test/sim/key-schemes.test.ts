import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FormerKeys } from '../../src/affinity/former-keys.ts';
import { formerKeyLimits } from '../../src/affinity/limits.ts';
import { ownLevel } from '../../src/cluster/features.ts';
import type { CreateApplication } from '../../src/module/interface.ts';
import { digestOf } from '../../src/routing/routing-key.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { rulesOf, section, toolsOf } from '../dcr/request.ts';
import { loneTracker } from '../support/lone-tracker.ts';
import { announceLevel } from './announce-level.ts';
import { RegistrarSite } from './registrar-site.ts';

const rules = rulesOf(
  section(
    'sip',
    `<header name="Room" return="request.Room"><exist/></header>
     <header name="Tenant" return="request.to.uri.host"><exist/></header>
     <header name="To" return="request.to.uri.user"><exist/></header>`,
  ),
);

interface Visit {
  readonly instance: string;
  /** The number of requests that the room's session has counted, including this one. */
  readonly count: number;
}

/** Three peers with a module that counts the requests of each room. At first, p1 announces an older level. */
class Rooms {
  readonly cluster: SimulatedCluster<HostedModule>;
  readonly time: VirtualTime;
  readonly #phone: UserAgent;
  #last: Visit | undefined;

  constructor(level: number, mergeSimilarKeys = false) {
    const module: CreateApplication = ({ instance }) => ({
      sip: (request) => {
        const count = Number(request.session.get('count') ?? 0) + 1;
        request.session.set('count', count);
        this.#last = { instance, count };
        request.respond({ status: 200 });
      },
    });
    const config = () => ({ ...moduleConfig(), rules: { mergeSimilarKeys } });
    this.cluster = new SimulatedCluster(
      { seed: level, peers: 3, sprayer: 'per-packet', rules, config },
      hostModule(module, () => undefined),
    );
    this.time = new VirtualTime(this.cluster.clock);
    this.#phone = this.cluster.phone();
    announceLevel(this.cluster, 'p1', level);
  }

  async visit(room: string): Promise<Visit> {
    this.#last = undefined;
    this.#phone.single('MESSAGE', [`Room: ${room}`]);
    await this.time.run(300);
    assert.ok(this.#last, `no instance got the request for ${room}`);
    return this.#last;
  }

  async counts(rooms: readonly string[]): Promise<number[]> {
    const counts = [];
    for (const room of rooms) counts.push((await this.visit(room)).count);
    return counts;
  }

  /** Replaces a peer with one of this version, and calls `meanwhile` all along. */
  async restart(name: string, meanwhile: () => Promise<unknown> = () => this.time.run(1_000)) {
    this.cluster.disable(name);
    for (let round = 0; round < 3; round++) await meanwhile();
    this.cluster.leave(name);
    for (let round = 0; round < 3; round++) await meanwhile();
    this.cluster.join(name);
    for (let round = 0; round < 3; round++) await meanwhile();
    for (const { view } of this.cluster.running) assert.equal(view.level, ownLevel);
  }

  /** The simulator does not spread the cluster state, so each peer gets the pin. */
  pin(key: string, instance: string): void {
    for (const { core } of this.cluster.running) void core.state.setPin(key, instance);
  }
}

const spellings = ['415-882-907', '+31-20-555', 'Lobby', 'plain'];

for (const level of [3, 4]) {
  describe(`an upgrade from cluster protocol level ${level}`, () => {
    it('keeps the session of every room while its requests go on', async () => {
      const rooms = new Rooms(level);
      await rooms.time.run(100);
      let round = 0;
      const visitAll = async (): Promise<void> => {
        const expected = ++round;
        assert.deepEqual(await rooms.counts(spellings), [expected, expected, expected, expected]);
      };
      await visitAll();
      await rooms.restart('p1', visitAll);
    });

    it('keeps idle sessions, also when every peer restarts again', async () => {
      const rooms = new Rooms(level);
      await rooms.time.run(100);
      await rooms.counts(spellings);
      for (const name of ['p1', 'p2', 'p3', 'p1']) await rooms.restart(name);
      for (const count of [2, 3, 4])
        assert.deepEqual(await rooms.counts(spellings), [count, count, count, count]);
    });

    it('keeps new rooms apart whose names differ only in separators or case', async () => {
      const rooms = new Rooms(level);
      await rooms.restart('p1');
      const names = ['223', '2-23', '22-3', 'aB3xZ', 'ab3xz', 'John.Smith', 'john.smith'];
      assert.deepEqual(await rooms.counts(names), [1, 1, 1, 1, 1, 1, 1]);
      assert.deepEqual(await rooms.counts(['+31-20-555', '+3120555']), [1, 2]);
    });

    it('keeps pins applying', async () => {
      const rooms = new Rooms(level);
      await rooms.restart('p1');
      const names = [1, 2, 3, 4].flatMap((at) => [`555-010-${at}`, `+31-20-${at}`, `Hall${at}x`]);
      // Each release stored the routing key in the spelling that it derived.
      const stored = (name: string): string =>
        level === 3 ? name : name.replaceAll('-', '').toLowerCase();
      for (const name of names) rooms.pin(stored(name), 'p2');
      for (const name of names) assert.equal((await rooms.visit(name)).instance, 'p2', name);
      assert.equal((await rooms.visit('55-5010-1')).count, 1);
    });
  });
}

describe('a routing key that was in use before an upgrade', () => {
  it('is not merged with or moved by a similar one that 0.2.0 kept apart', async () => {
    const rooms = new Rooms(3);
    await rooms.time.run(100);
    await rooms.visit('223');
    const before = await rooms.visit('22-3');
    await rooms.restart('p1');
    rooms.pin('223', before.instance === 'p2' ? 'p3' : 'p2');
    assert.deepEqual(await rooms.counts(['22-3', '2-23']), [2, 1]);
  });

  it('follows a pin on the spelling that 0.2.0 and this version have', async () => {
    const rooms = new Rooms(4);
    await rooms.time.run(100);
    const names = [1, 2, 3, 4, 5, 6].map((at) => `555-010-${at}`);
    await rooms.counts(names);
    await rooms.restart('p1');
    for (const name of names) rooms.pin(name, 'p2');
    for (const { core } of rooms.cluster.running)
      for (const name of names)
        assert.equal(core.keySelector.get(digestOf(name.replaceAll('-', ''))), 'p2');
  });

  for (const mode of ['sidecar', 'remote'] as const) {
    it(`stays at its ${mode} server although no peer knows of its use`, () => {
      const site = new RegistrarSite(mode, 1, {}, rules);
      const { cluster } = site;
      const users = Array.from({ length: 24 }, (_, at) => `415-${at}`);
      announceLevel(cluster, 'p1', 4);
      // The servers reject these calls, so the peers keep no trace of them.
      const before = site.serversOf(users);
      cluster.clock.run(60_000);
      cluster.leave('p1');
      cluster.settle();
      cluster.join('p1');
      cluster.clock.run(formerKeyLimits.lifeMs / 2);
      const [busy, idle] = [users.slice(0, 12), users.slice(12)];
      assert.deepEqual(site.serversOf(busy), before.slice(0, 12));
      cluster.clock.run(formerKeyLimits.lifeMs * 0.7);
      assert.deepEqual(site.serversOf(busy), before.slice(0, 12));
      assert.notDeepEqual(site.serversOf(idle), before.slice(12));
    });
  }

  it('gets its own spelling once it is out of use', async () => {
    const rooms = new Rooms(4);
    await rooms.time.run(100);
    assert.deepEqual(await rooms.counts(['2-23', '22-3']), [1, 2]);
    await rooms.restart('p1');
    assert.deepEqual(await rooms.counts(['2-23', '22-3']), [3, 4]);
    rooms.cluster.clock.run(2 * formerKeyLimits.lifeMs);
    for (const { core } of rooms.cluster.running) assert.equal(core.keySelector.formerKeys.size, 0);
    assert.deepEqual(await rooms.counts(['2-23', '22-3']), [1, 1]);
  });

  it('reaches a peer whose links were down at the upgrade', async () => {
    const rooms = new Rooms(4);
    await rooms.time.run(100);
    const names = Array.from({ length: 12 }, (_, at) => `7-${at}`);
    await rooms.counts(names);
    rooms.cluster.divide(['p3'], 8_000, 1_000);
    rooms.cluster.leave('p1');
    await rooms.time.run(4_000);
    rooms.cluster.join('p1');
    await rooms.time.run(10_000);
    const sizes = rooms.cluster.running.map(({ core }) => core.keySelector.formerKeys.size);
    assert.deepEqual(sizes, [12, 12, 12]);
  });

  it('keeps its session although the first frames about it are lost', async () => {
    const rooms = new Rooms(4);
    await rooms.time.run(100);
    const names = Array.from({ length: 12 }, (_, at) => `7-${at}`);
    await rooms.counts(names);
    const { links, clock } = rooms.cluster.peer('p1').environment;
    const untilMs = clock.nowMs + 5_000;
    links.interceptTables = () => (clock.nowMs < untilMs ? [] : [0]);
    announceLevel(rooms.cluster, 'p1', ownLevel);
    await rooms.time.run(10_000);
    assert.deepEqual(await rooms.counts(names), Array<number>(12).fill(2));
  });

  it('reaches all peers of a large cluster by the switch, also from below level 5', () => {
    const cluster = new SimulatedCluster({ seed: 1, peers: 12, sprayer: 'per-packet' }, () => ({
      application: undefined,
      take: () => false,
      stop: () => undefined,
    }));
    const keysAt = (name: string): FormerKeys => cluster.peer(name).core.keySelector.formerKeys;
    keysAt('p2').add('written', [digestOf('before the fall')]);
    const { links } = cluster.peer('p1').environment;
    links.interceptTables = () => [];
    announceLevel(cluster, 'p1', 4);
    keysAt('p3').add('uniform', [digestOf('among older peers')]);
    // Without comparisons, only the entries that their writer sends itself can arrive.
    links.interceptTables = (_from, _to, text) => (text.includes('"buckets"') ? [] : [0]);
    announceLevel(cluster, 'p1', ownLevel);
    cluster.clock.run(formerKeyLimits.switchDelayMs);
    for (const { name } of cluster.running) {
      assert.ok(keysAt(name).use('written', digestOf('before the fall')), name);
      assert.ok(keysAt(name).use('uniform', digestOf('among older peers')), name);
    }
  });
});

it('rules.mergeSimilarKeys keeps the routing keys of 0.3.0', async () => {
  const rooms = new Rooms(4, true);
  await rooms.restart('p1');
  assert.deepEqual(await rooms.counts(['020-555', '020555']), [1, 2]);
});

it('a pin is spelled without ENUM, whose results differ between peers', () => {
  const resolving = '<header name="To" return="request.to.uri.resolve.user"><exist/></header>';
  const tools = toolsOf({ '+3120': 'sip:ann@enum.example' });
  const compiled = rulesOf(section('sip', resolving + resolving), tools);
  assert.equal(compiled.normalizedKey?.('+31-20'), 'ann');
  assert.equal(compiled.offlineKey?.('+31-20'), '+3120');
});

describe('the table of former routing keys', () => {
  function table(digestsInUse: string[] = []) {
    const { clock, counters, tables } = loneTracker();
    const keys = new FormerKeys({
      clock: { now: clock.now, unixMs: clock.now, schedule: clock.schedule.bind(clock) },
      counters,
      tables,
      digestsInUse: () => digestsInUse,
      onSchemes: () => undefined,
    });
    return { clock, counters, keys };
  }

  it('keeps the entry of a long call, and no other', () => {
    const [active, idle] = [digestOf('active'), digestOf('idle')];
    const { clock, keys } = table([active]);
    keys.add('merged', [active, idle]);
    clock.run(3 * formerKeyLimits.lifeMs);
    assert.deepEqual([keys.use('merged', active), keys.use('merged', idle)], [true, false]);
    assert.equal(keys.use('uniform', active), false);
  });

  it('counts the routing keys for which it has no room', () => {
    const { keys, counters } = table();
    const length = formerKeyLimits.keysMax + 2;
    keys.add(
      'merged',
      Array.from({ length }, (_, at) => String(at).padStart(22, '0')),
    );
    assert.equal(keys.size, formerKeyLimits.keysMax);
    assert.equal(counters.get('claims', 'former-keys-full'), 2);
  });
});
