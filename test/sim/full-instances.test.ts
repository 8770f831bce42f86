import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { waitForDrain } from '../../src/cli/status/drain-wait.ts';
import { sessionLimits } from '../../src/sessions/replication/limits.ts';
import { SimulatedBrowser } from '../../src/testing/browser.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { RoomSite, range } from './room-site.ts';

/** Each limit is lowered to 32 sessions of the size that {@link RoomSite.write} stores. */
const limits = { sessions: { sessionsMax: 32 }, characters: { charactersMax: 32 * 10_009 } };

for (const [limit, lowered] of Object.entries(limits)) {
  async function start(t: TestContext, peers: number): Promise<RoomSite> {
    lowerLimits(t, sessionLimits, lowered);
    return RoomSite.start({}, peers);
  }

  /** Returns a site whose instances are all full, and the rooms that it has accepted. */
  async function full(t: TestContext, peers = 3): Promise<[RoomSite, string[]]> {
    const site = await start(t, peers);
    const rooms: string[] = [];
    for (const room of range(peers * 48, 'idle'))
      if ((await site.write(room)) === 200) rooms.push(room);
    assert.ok(site.stores.every(({ room }) => Math.max(...Object.values(room.fill)) >= 1));
    return [site, rooms];
  }

  /** Returns a full site that takes no further ordinary replicas, like a larger one that has lost several instances. */
  async function withoutSpareRoom(t: TestContext): Promise<[RoomSite, string[]]> {
    const filled = await full(t);
    lowerLimits(t, sessionLimits, { replicaFactor: 1.125 });
    return filled;
  }

  describe(`An instance at its limit on ${limit}`, () => {
    it('rejects new sessions with 503, names the limit once, and keeps the others writable', async (t) => {
      const [site, rooms] = await full(t, 1);
      assert.deepEqual([rooms.length, await site.write('new')], [32, 503]);
      assert.equal(
        (await site.browser.fetch('/?key=new&caught=500', { method: 'POST' })).status,
        503,
      );
      assert.equal(
        (await site.browser.fetch('/?key=new&caught=507', { method: 'POST' })).status,
        507,
      );
      assert.deepEqual([await site.message('new'), await site.message(rooms[2]!)], [503, 200]);
      assert.equal(site.warnings.length, 1);
      assert.match(site.warnings[0]!, new RegExp(`its limit of \\d+ ${limit}`));
      assert.match(await site.problems(), /critical: instance p1 is at 100 % of its limit/);
      assert.equal(await site.write(rooms[0]!, 10_100), 200);
      assert.equal(await site.write(rooms[1]!, 1), 200);
      assert.deepEqual(await site.missing(rooms), []);
    });

    it('accepts and replicates calls with a value, before and after a failover', async (t) => {
      const [site, rooms] = await full(t);
      const calls = [await site.call('new'), await site.call(rooms[0]!)];
      await site.crash(await site.primaryOf('new'));
      calls.push(await site.call('later'));
      assert.deepEqual(await site.missing(rooms), []);
      await site.crash(await site.primaryOf('later'));
      assert.deepEqual(await site.missing(['new', 'later']), []);
      for (const call of calls) assert.equal(await call.hangUp(), 200);
    });

    it('lets neither idle sessions nor ended calls keep out a call', async (t) => {
      const [site, rooms] = await full(t, 1);
      const long = await site.call('long');
      for (const room of range(limit === 'sessions' ? 20 : 60, 'short'))
        await (await site.call(room)).hangUp();
      assert.ok(site.count('ended') > 0);
      assert.deepEqual(await site.missing([...rooms, 'long']), []);
      assert.equal(await long.hangUp(), 200);
    });

    it('loses nothing in a drain, which says that it has found no room', async (t) => {
      const [site, rooms] = await withoutSpareRoom(t);
      site.cluster.drain('p1');
      await site.time.run(5_000);
      assert.equal(site.store('p1').status.held, 0);
      assert.match(await site.problems(), /instance p[23] lacks replicas/);
      site.cluster.leave('p1');
      site.cluster.drain('p2');
      await site.time.run(120_000);
      assert.match(await site.problems(), /critical: the drain of p2 cannot finish/);
      assert.deepEqual(await site.missing(rooms), []);
      assert.match(await drainOutput(site, 'p2'), /timed out.* no other instance has room/);
      site.cluster.join();
      site.cluster.join();
      await site.time.run(10_000);
      assert.equal(site.store('p2').status.held, 0);
      site.cluster.leave('p2');
      await site.time.run(120_000);
      assert.deepEqual(await site.missing(rooms), []);
    });

    const stops = {
      SIGTERM: (site: RoomSite) => void site.cluster.terminate('p2', 1e9),
      'an order to disable it': (site: RoomSite) => {
        site.cluster.disable('p2');
      },
    };
    for (const [name, stop] of Object.entries(stops)) {
      it(`gives its sessions to a full instance after ${name}`, async (t) => {
        const [site, rooms] = await withoutSpareRoom(t);
        await site.crash('p1');
        assert.ok(site.store('p2').room.stranded > 0);
        const { life } = site.cluster.peer('p2').core;
        stop(site);
        await site.time.run(60_000);
        assert.deepEqual([life.status, site.store('p3').status.held], ['disabled', rooms.length]);
        assert.deepEqual(await site.missing(rooms), []);
        assert.equal(await (await site.call('new')).hangUp(), 200);
      });

      it(`goes on serving after ${name} if even that fails`, async (t) => {
        const [site, rooms] = await withoutSpareRoom(t);
        lowerLimits(t, sessionLimits, { urgentReplicaFactor: sessionLimits.replicaFactor });
        await site.crash('p1');
        stop(site);
        await site.time.run(100_000);
        assert.equal(site.cluster.peer('p2').core.life.status, 'draining');
        assert.deepEqual(await site.missing(rooms), []);
        if (name !== 'SIGTERM' || limit !== 'sessions') return;
        await site.time.run(site.cluster.peer('p2').core.life.leftMs + 1_000);
        assert.match(site.warnings.join(), /sessions are lost because no other instance has room/);
      });
    }

    it('accepts new sessions after a rolling restart has given it most primaries', async (t) => {
      const site = await start(t, 3);
      const rooms = range(27, 'room');
      for (const room of rooms) assert.equal(await site.write(room), 200);
      await restartInTurn(site);
      assert.ok(site.stores.some(({ status }) => status.held > 16));
      for (const room of range(5, 'new')) assert.equal(await site.write(room), 200);
      assert.deepEqual(await site.missing(rooms), []);
    });

    it("accepts new sessions although a restart has left it only the replicas of a crawler's", async (t) => {
      const site = await start(t, 3);
      for (let page = 0; page < 150; page++) await site.browser.fetch('/', { method: 'POST' });
      await restartInTurn(site);
      await site.time.run(sessionLimits.newCookieMs);
      for (const room of range(12, 'new')) assert.equal(await site.write(room), 200);
    });

    it('has room again when instances are added', async (t) => {
      const [site, rooms] = await full(t, 2);
      site.cluster.join();
      site.cluster.join();
      await site.time.run(10_000);
      for (const room of range(8, 'new')) assert.equal(await site.write(room), 200);
      assert.deepEqual(await site.missing(rooms), []);
    });

    it('gives a new visitor time to come back before it drops that session', async (t) => {
      const site = await start(t, 1);
      for (const room of range(31)) await site.write(room);
      const [first, second] = range(2).map(
        () => new SimulatedBrowser(site.cluster, site.time, true),
      );
      const post = { method: 'POST' };
      assert.equal((await first!.fetch('/', post)).status, 200);
      assert.equal((await second!.fetch('/', post)).status, 503);
      await site.time.run(sessionLimits.newCookieMs);
      assert.equal((await second!.fetch('/', post)).status, 200);
    });

    it('keeps the session of a visitor who comes back only to a page with a routing key', async (t) => {
      lowerLimits(t, sessionLimits, { newCookieMs: 0 });
      const site = await start(t, 3);
      const rooms = range(9, 'room');
      const visitors = rooms.map(() => new SimulatedBrowser(site.cluster, site.time, true));
      for (const [at, visitor] of visitors.entries()) {
        await visitor.fetch('/', { method: 'POST' });
        await visitor.fetch(`/?key=${rooms[at]}`);
      }
      for (let page = 0; page < 150; page++) await site.browser.fetch('/', { method: 'POST' });
      assert.ok(site.count('unclaimed') >= 50);
      for (const visitor of visitors)
        assert.match(await (await visitor.fetch('/')).text(), /"has":true/);
    });

    it('drops the sessions of a crawler, and no session whose client has come back or uses it', async (t) => {
      lowerLimits(t, sessionLimits, { newCookieMs: 0 });
      const site = await start(t, 3);
      const visitors = range(5).map(() => new SimulatedBrowser(site.cluster, site.time, true));
      const [returning, afterFailover, withSocket, withStream, withAlarm] = visitors;
      const post = { method: 'POST' };
      await returning!.fetch('/', post);
      await returning!.fetch('/untouched');
      const socket = await withSocket!.webSocket('/');
      await withStream!.fetch('/events', post);
      await withAlarm!.fetch('/?alarm=3600000', post);
      const { instance } = (await (await afterFailover!.fetch('/', post)).json()) as {
        instance: string;
      };
      const crawl = async (pages: number): Promise<void> => {
        for (let page = 0; page < pages; page++)
          assert.equal((await site.browser.fetch('/', post)).status, 200);
      };
      await site.crash(instance);
      await afterFailover!.fetch('/untouched');
      await socket.close();
      site.cluster.join(instance);
      await site.time.run(5_000);
      await crawl(150);
      assert.ok(site.count('unclaimed') >= 50);
      assert.doesNotMatch(await site.problems(), /its limit/);
      await site.crash(site.cluster.running[0]!.name);
      await crawl(20);
      assert.ok(site.stores.every(({ status }) => status.held + status.copies <= 48));
      for (const visitor of visitors)
        assert.match(await (await visitor.fetch('/')).text(), /"has":true/);
    });
  });
}

async function restartInTurn({ cluster, time }: RoomSite): Promise<void> {
  for (const name of ['p1', 'p2', 'p3']) {
    cluster.drain(name);
    await time.run(5_000);
    cluster.leave(name);
    await time.run(5_000);
    cluster.join(name);
    await time.run(5_000);
  }
}

async function drainOutput(site: RoomSite, name: string): Promise<string> {
  let text = '';
  const write = (more: string): void => void (text += more);
  await waitForDrain({
    name,
    timeoutMs: 2_000,
    isJson: false,
    client: { request: async () => ({ status: 200, body: await site.overview() }) },
    out: { out: write, err: write, readStdin: () => Promise.resolve(Buffer.alloc(0)) },
    clock: { now: site.cluster.clock.now, wait: (ms) => site.time.run(ms) },
  });
  return text;
}
