import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { digestInPool } from '../../../src/protocol/ring/index.ts';
import type { SessionCatalog } from '../../../src/sessions/catalog/catalog.ts';
import { catalogLimits } from '../../../src/sessions/catalog/limits.ts';
import type { Page } from '../../../src/sessions/catalog/listings.ts';
import type { SessionChange } from '../../../src/sessions/catalog/session-change.ts';
import type { SessionData } from '../../../src/sessions/catalog/session-data.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import type { CreateApplication } from '../../../src/sessions/module/interface.ts';
import { SimulatedBrowser } from '../../../src/testing/browser.ts';
import { originMs } from '../../../src/testing/clock.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { itemsOf } from '../store/stored-site.ts';

type Store = 'memory' | 'database';

/** Three peers whose module counts the requests of each session. */
class Site {
  readonly cluster: SimulatedCluster<HostedModule>;
  readonly time: VirtualTime;
  readonly alarms: string[] = [];

  constructor(store: Store) {
    const module: CreateApplication = () => ({
      http: ({ session }) => {
        const count = Number(session.get('count') ?? 0) + 1;
        session.set('count', count);
        return { status: 200, headers: [['X-Count', String(count)]] };
      },
      sip(request) {
        if (request.method !== 'INVITE') return;
        request.session.set('count', 1);
        request.accept({});
      },
      alarm: (_session, name, { id }) => void this.alarms.push(`${name} ${id}`),
      resumed: () => undefined,
    });
    const config = () => ({ ...moduleConfig(), http: { affinityKeys: ['room'] } });
    this.cluster = new SimulatedCluster(
      { seed: 1, peers: 3, sprayer: 'per-packet', hasDatabase: store === 'database', config },
      hostModule(module, () => undefined),
    );
    this.time = new VirtualTime(this.cluster.clock);
  }

  static async start(store: Store, rooms = 0): Promise<Site> {
    const site = new Site(store);
    await site.time.run(1_000);
    for (let room = 0; room < rooms; room++) await site.count(`room-${room}`);
    return site;
  }

  get catalog(): SessionCatalog {
    return this.cluster.running[0]!.core.catalog!;
  }

  /** Without a room, the request gets the session of a new cookie. */
  async count(room?: string): Promise<number> {
    const browser = new SimulatedBrowser(this.cluster, this.time, false);
    const { headers } = await browser.fetch(room === undefined ? '/' : `/?room=${room}`);
    return Number(headers.get('x-count'));
  }

  holderOf(name: string): string {
    const holds = ({ name: peer, application }: (typeof this.cluster.running)[0]): boolean =>
      application.sessions.whereIs(digestOf(name)) === peer;
    return this.cluster.running.find(holds)!.name;
  }

  /** Advances virtual time until a promise has settled. */
  async settled<Result>(promise: Promise<Result>): Promise<Result> {
    let isOver = false;
    const over = (): void => void (isOver = true);
    promise.then(over, over);
    assert.ok(await this.time.until(() => isOver, 60_000));
    return promise;
  }

  edit(name: string, change: SessionChange): Promise<SessionData> {
    return this.settled(
      this.catalog.edit(digestOf(name), { name }, change),
    ) as Promise<SessionData>;
  }

  async export(force = false): Promise<Page> {
    const pages = this.catalog.pages({ prefix: '', hasData: true, force });
    const all = (await this.settled(itemsOf(pages))).flat();
    return all.sort((one, next) => (one.digest < next.digest ? -1 : 1));
  }

  import(sessions: Page, mayOverwrite = false): Promise<readonly string[]> {
    return this.settled(this.catalog.import(sessions, mayOverwrite));
  }
}

const account = (name: string, count: number): SessionData => ({
  digest: digestOf(name),
  name,
  values: [
    { name: '__proto__', value: null, expiresUnixMs: originMs + 600_000 },
    { name: 'count', value: count },
  ],
  alarms: [{ name: 'bill', atUnixMs: originMs + 120_000, id: `id-${name}`, failures: 0 }],
});

for (const store of ['memory', 'database'] as const)
  describe(`The sessions in ${store}`, () => {
    it('take a correction through any peer without a conflict, and keep it after a crash', async () => {
      const site = await Site.start(store, 9);
      for (let room = 0; room < 9; room++) {
        await site.edit(`room-${room}`, { kind: 'set', name: 'count', value: 40 });
        assert.equal(await site.count(`room-${room}`), 41);
      }
      for (const { counters } of site.cluster.running)
        assert.equal(counters.get('session_store', 'conflict'), 0);
      await site.edit('room-0', { kind: 'set', name: 'count', value: 70 });
      site.cluster.kill(site.holderOf('room-0'), 'process', 3_000);
      await site.time.run(5_000);
      assert.equal(await site.count('room-0'), 71);
    });

    it('refuse a change of what is missing or too large, and keep an expiry time', async () => {
      const site = await Site.start(store);
      const set = { kind: 'set', name: 'plan', value: 'gold' } as const;
      await assert.rejects(site.edit('ann', set), { status: 404, message: /--create/u });
      const { values } = await site.edit('ann', { ...set, create: true, lifeMs: 60_000 });
      await site.time.run(1_000);
      const corrected = await site.edit('ann', { ...set, value: 'silver' });
      assert.deepEqual(corrected.values, [{ ...values![0], value: 'silver' }]);
      await assert.rejects(site.edit('ann', { ...set, value: 'x'.repeat(20_000) }), {
        status: 422,
      });
      await assert.rejects(site.edit('ann', { kind: 'delete', name: 'plans' }), { status: 404 });
      await assert.rejects(site.edit('ann', { kind: 'delete', alarm: 'plan' }), { status: 404 });
      assert.deepEqual(await site.edit('ann', { kind: 'get' }), corrected);
      await site.time.run(60_000);
      await assert.rejects(site.edit('ann', { kind: 'get' }), { status: 404 });
    });

    it('fire imported alarms with their IDs, unless they have been deleted', async () => {
      const site = await Site.start(store);
      await site.import(['ann', 'bob', 'cy', 'di'].map((name) => account(name, 5)));
      await site.edit('bob', { kind: 'delete' });
      assert.equal((await site.edit('cy', { kind: 'delete', alarm: 'bill' })).values!.length, 2);
      assert.equal((await site.edit('di', { kind: 'delete', name: 'count' })).values!.length, 1);
      await site.time.run(130_000);
      assert.deepEqual(site.alarms.sort(), ['bill id-ann', 'bill id-di']);
      assert.deepEqual([await site.count('ann'), await site.count('bob')], [6, 1]);
    });

    it('can be imported again, and lose other data only on request', async () => {
      const site = await Site.start(store, 2);
      await site.edit('room-1', { kind: 'delete' });
      const sessions = [account('room-0', 5), account('room-1', 5), account('ann', 5)];
      assert.deepEqual(await site.import(sessions), ['conflict', 'changed', 'changed']);
      assert.deepEqual(await site.import(sessions), ['conflict', 'same', 'same']);
      await site.edit('room-0', { kind: 'set', name: 'extra', value: true });
      assert.equal(await site.count('room-0'), 2);
      assert.deepEqual(await site.import(sessions, true), ['changed', 'same', 'same']);
      const { digest, values, alarms } = await site.edit('room-0', { kind: 'get' });
      assert.deepEqual({ digest, name: 'room-0', values, alarms }, sessions[0]);
    });

    it('are listed in pages by prefix, without calls, cookies and empty sessions', async (t) => {
      lowerLimits(t, catalogLimits, { pageSessions: 2, parallelSessions: 2 });
      const site = await Site.start(store, 12);
      await site.count();
      await site.edit('room-11', { kind: 'delete' });
      site.cluster.phone().call('sip:service@example.com');
      await site.time.run(1_000);
      const names = async (prefix: string): Promise<string[]> =>
        (await site.settled(itemsOf(site.catalog.names(prefix)))).sort();
      assert.deepEqual(await names('room-1'), ['room-1', 'room-10']);
      assert.equal((await names('')).length, 11);
      assert.equal((await site.export()).length, 12);
    });

    it('reach the other store while all instances drain, and those of cookies still expire', async (t) => {
      lowerLimits(t, applicationLimits, { sessionIdleMs: 60_000 });
      const site = await Site.start(store, 6);
      await site.count();
      await site.import([account('ann', 5)]);
      for (const { name } of site.cluster.running) site.cluster.drain(name);
      await site.time.run(5_000);
      const exported = await site.export();
      const withoutUse = (page: Page): object[] => page.map((it) => ({ ...it, usedUnixMs: 0 }));
      assert.deepEqual(
        withoutUse(exported.filter(({ name }) => name === 'ann')),
        withoutUse([account('ann', 5)]),
      );
      const other = await Site.start(store === 'memory' ? 'database' : 'memory');
      await other.import(exported);
      assert.deepEqual(withoutUse(await other.export()), withoutUse(exported));
      assert.deepEqual([exported.length, exported.filter((it) => it.isCookie).length], [8, 1]);
      await other.time.run(80_000);
      assert.equal((await other.export()).length, store === 'memory' ? 7 : 1);
    });
  });

describe('A listing of replicated memory', () => {
  it('fails if sessions move to a peer that it has read', async () => {
    const site = await Site.start('memory', 12);
    const pages = site.catalog.pages({ prefix: '', hasData: true });
    await site.settled(pages.next());
    site.cluster.drain(site.cluster.running[2]!.name);
    await site.time.run(5_000);
    await assert.rejects(site.settled(itemsOf(pages)), /have been moving/u);
    assert.equal((await site.export()).length, 12);
  });

  it('ends only when no peer still routes requests to a disabled instance', async () => {
    const site = await Site.start('memory', 12);
    for (const { name } of site.cluster.running) site.cluster.drain(name);
    await site.time.run(5_000);
    for (const { name } of site.cluster.running) site.cluster.disable(name);
    await site.time.until(
      () => site.cluster.running.every(({ status }) => status === 'disabled'),
      5_000,
    );
    assert.equal((await site.export()).length, 12);
    for (const { view } of site.cluster.running)
      for (const { status } of view.instances.values()) assert.equal(status, 'disabled');
  });

  it('fails while a peer does not reply, and exports without a failed one only by force', async () => {
    const site = await Site.start('memory', 12);
    const { name } = site.cluster.running[2]!;
    site.cluster.kill(name, 'process', 3_000);
    await assert.rejects(site.export(true), new RegExp(`${name} does not reply`, 'u'));
    await site.time.until(() => !site.cluster.running[0]!.view.instances.has(name), 10_000);
    assert.equal((await site.export(true)).length, 12);
    await assert.rejects(site.export(), new RegExp(`has lost ${name};.*--force`, 'u'));
    assert.equal((await site.settled(itemsOf(site.catalog.names('')))).length, 12);
  });
});

it('A module lists only the names of its own pool', async () => {
  const site = await Site.start('database', 1);
  await site.import([{ ...account('ann', 5), digest: digestInPool(digestOf('ann'), 'berlin') }]);
  assert.deepEqual(await site.settled(itemsOf(site.catalog.names(''))), ['room-0']);
});

it('A database that is down fails a change and a listing', async () => {
  const site = await Site.start('database', 1);
  site.cluster.database!.isDown = true;
  await assert.rejects(site.edit('room-0', { kind: 'delete' }), /database is not available/u);
  await assert.rejects(site.export(), /connection refused/u);
});

it('A cursor works once, and fails after its listing was idle or had to make room', async (t) => {
  lowerLimits(t, catalogLimits, { listingsMax: 2, listingIdleMs: 1_000 });
  const site = await Site.start('memory');
  const read = async (cursor?: string): Promise<string> =>
    (await site.catalog.listings.read(cursor, () => [[], [], []].values())).next!;
  const [oldest, used, idle] = [await read(), await read(), await read()];
  await read(used);
  for (const cursor of [oldest, used]) await assert.rejects(read(cursor), { status: 409 });
  await site.time.run(1_001);
  await assert.rejects(read(idle), { status: 409 });
  assert.equal(site.cluster.running[0]!.counters.get('sessions', 'listing-dropped'), 3);
});
