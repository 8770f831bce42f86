import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Session } from '../../src/sessions/module/interface.ts';
import { RoomSite, range, type RoomHandlers } from './room-site.ts';

const rooms = range(12, 'room');

/**
 * Starts a site in which a handler of the room `poison` kills its peer.
 * @param restartMs the time after which a supervisor starts that peer again
 * @param delayMs the time from the handler to the crash
 */
async function poisoned(handler: keyof RoomHandlers, restartMs: number, delayMs = 0) {
  const crashes: string[] = [];
  const fired = new Set<string>();
  const crash = (name: string): void => {
    const { cluster } = site;
    if (!cluster.running.some((peer) => peer.name === name)) return;
    crashes.push(name);
    cluster.kill(name, 'process', 3_000);
    assert.ok(cluster.running.length > 0, 'the whole cluster is down');
    cluster.clock.after(restartMs, () => cluster.join(name));
  };
  const act = ({ key }: Session, instance: string): void => {
    if (key !== poison) fired.add(key);
    else if (delayMs === 0) crash(instance);
    else site.cluster.clock.after(delayMs, () => crash(instance));
  };
  const site: RoomSite = await RoomSite.start({
    alarm: ({ dialogs }) => void dialogs[0]?.end(),
    [handler]: act,
  });
  for (const room of [...rooms, 'poison']) await site.write(room);
  const poison: string = (await site.read('poison')).key;
  const calls = [];
  for (const room of rooms) calls.push(await site.call(room));
  return { site, crashes, fired, calls, crash };
}

describe('A session that kills its peers', () => {
  for (const [handler, restartMs, delayMs, crashesMax] of [
    ['resumed', 2_000, 0, 4],
    ['alarm', 2_000, 0, 4],
    ['resumed', 2_000, 5_000, 5],
    ['resumed', 200_000, 0, 2],
    ['alarm', 200_000, 0, 2],
  ] as const)
    it(`in ${handler} after ${delayMs} ms is postponed, if peers restart after ${restartMs} ms`, async () => {
      const { site, crashes, crash } = await poisoned(handler, restartMs, delayMs);
      if (handler === 'alarm') await site.read('poison', '&alarm=1000');
      else crash(await site.primaryOf('poison'));
      await site.time.run(150_000);
      assert.ok(crashes.length > 1 && crashes.length <= crashesMax, crashes.join());
      assert.match(site.warnings.join(), /a session may have crashed its peers/);
      assert.deepEqual(await site.missing(['poison', ...rooms]), []);
    });

  it('does not kill one peer after another in a drain', async () => {
    const { site, crashes } = await poisoned('resumed', 2_000);
    site.cluster.drain(await site.primaryOf('poison'));
    await site.time.run(50_000);
    assert.equal(crashes.length, 2);
    assert.deepEqual(await site.missing(['poison', ...rooms]), []);
  });

  it('gets rid of a call whose ended handler kills each primary that completes the hang-up', async () => {
    const { site, crashes } = await poisoned('ended', 2_000);
    await site.call('poison');
    await site.read('poison', '&alarm=1000');
    await site.time.run(60_000);
    assert.equal(crashes.length, 3);
    assert.deepEqual(await site.missing(['poison', ...rooms]), []);
  });

  it('leaves the other sessions their calls, and their alarms fire', async () => {
    const { site, fired, calls } = await poisoned('alarm', 2_000);
    for (const room of rooms) await site.read(room, '&alarm=10000');
    await site.read('poison', '&alarm=1000');
    await site.time.run(150_000);
    assert.equal(fired.size, rooms.length);
    for (const call of calls) assert.equal(await call.hangUp(), 200);
  });
});

describe('A harmless session', () => {
  it('is resumed at once after two crashes, and before its requests', async () => {
    const resumedAt: string[] = [];
    const site = await RoomSite.start({ resumed: (_, instance) => void resumedAt.push(instance) });
    await site.write('room');
    for (let crashes = 1; crashes <= 2; crashes++) {
      site.cluster.kill(await site.primaryOf('room'), 'process', 3_000);
      await site.time.run(100);
      assert.equal(await site.primaryOf('room'), resumedAt[crashes - 1]);
      await site.time.run(5_000);
    }
    assert.equal(site.count('postponed'), 0);
  });

  it('keeps its values and calls through crashes in turn, and its alarm fires', async () => {
    const fired = new Set<string>();
    const site = await RoomSite.start({ alarm: ({ key }) => void fired.add(key) });
    const calls = [];
    for (const room of rooms) {
      calls.push(await site.call(room));
      await site.read(room, '&alarm=50000');
    }
    for (const name of ['p1', 'p2', 'p3', 'p1']) {
      await site.crash(name);
      site.cluster.join(name);
      await site.time.run(5_000);
    }
    assert.match(site.warnings.join(), /a session may have crashed its peers/);
    assert.deepEqual(await site.missing(rooms), []);
    for (const call of calls) assert.equal(await call.hangUp(), 200);
    await site.time.run(100_000);
    assert.equal(fired.size, rooms.length);
  });
});
