import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { rulesOf, section, toolsOf } from '../protocol/dcr/request.ts';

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

/** Three peers with a module that counts the requests of each room. */
class Rooms {
  readonly cluster: SimulatedCluster<HostedModule>;
  readonly time: VirtualTime;
  readonly #phone: UserAgent;
  #last: Visit | undefined;

  constructor(mergeSimilarKeys: boolean) {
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
      { seed: 1, peers: 3, sprayer: 'per-packet', rules, config },
      hostModule(module, () => undefined),
    );
    this.time = new VirtualTime(this.cluster.clock);
    this.#phone = this.cluster.phone();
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

  /** Changes `rules.mergeSimilarKeys` as a reload does. */
  merge(mergeSimilarKeys: boolean): void {
    for (const { core } of this.cluster.running) {
      Object.assign(core.config, { rules: { ...core.config.rules, mergeSimilarKeys } });
      core.membership.refresh();
    }
  }

  /** The simulator does not spread the cluster state, so each peer gets the pin. */
  pin(key: string, instance: string): void {
    for (const { core } of this.cluster.running) void core.state.setPin(key, instance);
  }
}

it('rules.mergeSimilarKeys decides whether similar rooms share a session', async () => {
  assert.deepEqual(await new Rooms(true).counts(['020-555', '020555']), [1, 2]);
  assert.deepEqual(await new Rooms(false).counts(['020-555', '020555']), [1, 1]);
});

it('a change of rules.mergeSimilarKeys applies at once, and the peers expect to disagree for a while', async () => {
  const rooms = new Rooms(false);
  await rooms.time.run(60_000);
  assert.deepEqual(await rooms.counts(['020555']), [1]);
  rooms.merge(true);
  for (const { view } of rooms.cluster.running)
    assert.ok(view.convergingUntilMs > rooms.cluster.clock.nowMs);
  assert.deepEqual(await rooms.counts(['020-555']), [2]);
  rooms.merge(false);
  assert.deepEqual(await rooms.counts(['020-555']), [1]);
});

for (const isMerging of [false, true])
  for (const [spelling, stored] of [
    ['as it was written', (name: string) => name],
    ['in merged form', (name: string) => name.replaceAll('-', '').toLowerCase()],
  ] as const)
    it(`a pin that was stored ${spelling} applies with mergeSimilarKeys: ${isMerging}`, async () => {
      const rooms = new Rooms(isMerging);
      const names = [1, 2, 3, 4].flatMap((at) => [`555-010-${at}`, `+31-20-${at}`, `Hall${at}x`]);
      for (const name of names) rooms.pin(stored(name), 'p2');
      for (const name of names) assert.equal((await rooms.visit(name)).instance, 'p2', name);
    });

it('a pin is spelled without ENUM, whose results differ between peers', () => {
  const resolving = '<header name="To" return="request.to.uri.resolve.user"><exist/></header>';
  const tools = toolsOf({ '+3120': 'sip:ann@enum.example' });
  const compiled = rulesOf(section('sip', resolving + resolving), tools);
  assert.equal(compiled.normalizedKey?.('+31-20'), 'ann');
  assert.equal(compiled.offlineKey?.('+31-20'), '+3120');
});
