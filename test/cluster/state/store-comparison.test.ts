import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { StoreComparison } from '../../../src/cluster/state/index.ts';
import type { Announcement, InstanceStatus } from '../../../src/cluster/view/index.ts';
import { Clock } from '../../../src/testing/clock.ts';

class Database {
  rows = new Map<string, string>();
  isDown = false;
  writes = 0;

  register(peer: string, text: string): Promise<ReadonlyMap<string, string>> {
    this.writes++;
    if (this.isDown) return Promise.reject(new Error('down'));
    return Promise.resolve(new Map(this.rows.set(peer, text)));
  }
}

interface Member {
  readonly comparison: StoreComparison;
  readonly facts: Partial<Announcement>;
  status: InstanceStatus;
}

/** Peers that see each other's announcements at once, and that join and exclude themselves as `Membership` does. */
class Site {
  readonly members = new Map<string, Member>();
  readonly #clock = new Clock();
  #draws = 0;

  add(name: string, store: Database | undefined, more: Partial<Announcement> = {}): void {
    const comparison = new StoreComparison({
      ...{ name, store, clock: this.#clock, random: () => ++this.#draws / 1_000 },
      living: () =>
        Array.from(this.members, ([name, { comparison, facts, status }]) => ({
          name,
          announced: { ...facts, status, storeToken: comparison.token } as Announcement,
        })),
      onResult: () => undefined,
    });
    const epoch = Math.floor(this.#clock.nowMs / 1_000);
    const facts = { epoch, sessions: 'module', applications: [], ...more } as const;
    this.members.get(name)?.comparison.stop();
    this.members.set(name, { comparison, facts, status: 'joining' });
    if (facts.sessions === 'module') comparison.start();
  }

  /** Returns the status of each peer afterwards. */
  async run(seconds: number): Promise<string> {
    for (let step = 0; step < seconds * 4; step++) {
      this.#clock.run(250);
      await new Promise((resolve) => setImmediate(resolve));
      for (const it of this.members.values())
        if (it.status !== 'joining' || !it.comparison.isBlocking)
          it.status = it.comparison.isExcluded ? 'disabled' : 'ready';
    }
    return Array.from(this.members.values(), ({ status }) => status).join(' ');
  }

  differing(name: string): string[] {
    return this.members.get(name)!.comparison.differing;
  }
}

async function running(store: Database | undefined): Promise<Site> {
  const site = new Site();
  site.add('b', store);
  site.add('c', store);
  assert.equal(await site.run(2), 'ready ready');
  return site;
}

describe('The comparison of session stores', () => {
  it('admits peers that start at once with one database, and then rarely writes', async () => {
    const database = new Database();
    const site = await running(database);
    database.writes = 0;
    assert.equal(await site.run(60), 'ready ready');
    assert.ok(database.writes <= 4);
  });

  it('keeps out only the newcomer that has another database, a copy or memory', async () => {
    for (const kind of ['another', 'copy', 'memory']) {
      const [database, other] = [new Database(), new Database()];
      const site = await running(database);
      if (kind === 'copy') other.rows = new Map(database.rows);
      site.add('a', kind === 'memory' ? undefined : other);
      assert.equal(await site.run(30), 'ready ready joining', kind);
      assert.deepEqual([site.differing('a'), site.differing('b')], [['b', 'c'], ['a']]);
      site.add('a', database);
      assert.equal(await site.run(2), 'ready ready ready');
    }
  });

  it('lets one of two peers serve that start at once with a file each', async () => {
    const site = new Site();
    site.add('a', new Database());
    site.add('b', new Database());
    assert.equal(await site.run(30), 'ready joining');
  });

  it('admits a newcomer after a backup was restored', async () => {
    const database = new Database();
    const site = await running(database);
    database.rows.clear();
    site.add('a', database);
    assert.equal(await site.run(2), 'ready ready ready');
  });

  it('admits a newcomer while the database is down, and finds no mismatch afterwards', async () => {
    const database = new Database();
    const site = await running(database);
    database.isDown = true;
    site.add('a', database);
    assert.equal(await site.run(1), 'ready ready ready');
    await site.run(60);
    database.isDown = false;
    for (let second = 0; second < 15; second++)
      assert.equal(await site.run(1), 'ready ready ready');
  });

  it('disables a peer whose wrong database was down at its start, also once it is the oldest', async () => {
    const [database, other] = [new Database(), Object.assign(new Database(), { isDown: true })];
    const site = await running(database);
    site.add('a', other);
    assert.equal(await site.run(30), 'ready ready ready');
    other.isDown = false;
    assert.equal(await site.run(15), 'ready ready disabled');
    for (const name of ['b', 'c']) {
      site.add(name, database);
      assert.equal(await site.run(15), 'ready ready disabled');
    }
    database.isDown = true;
    assert.equal(await site.run(60), 'ready ready disabled');
  });

  it('ignores other pools, and peers without a module', async () => {
    const site = new Site();
    site.add('sidecar', undefined, { sessions: undefined, applications: ['192.0.2.1:5080'] });
    site.add('pooled', undefined, { pool: 'other' });
    await site.run(1);
    site.add('a', new Database());
    assert.equal(await site.run(1), 'ready ready ready');
  });
});
