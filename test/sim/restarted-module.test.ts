import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ModuleSite } from './module-site.ts';

/** Restarts p1, whose replicas then arrive slowly. Returns the cookies of its sessions, each of which has had one request. */
async function restarted(downMs: number): Promise<{ site: ModuleSite; jars: string[] }> {
  const site = await ModuleSite.start();
  const { cluster, time } = site;
  const pages = [];
  for (let count = 0; count < 30; count++) pages.push(await site.count('p2', ''));
  const jars = pages.filter(({ instance }) => instance === 'p1').map(({ cookies }) => cookies);
  assert.ok(jars.length >= 5);
  cluster.kill('p1', 'process', downMs / 2);
  await time.run(downMs);
  for (const other of ['p2', 'p3']) cluster.congest(other, 'p1', 200);
  await cluster.join('p1').application.started;
  return { site, jars };
}

describe('the HTTP sessions of a restarted peer with an embedded module', () => {
  it('are found at the other peers before their replicas have arrived', async () => {
    const { site, jars } = await restarted(5_000);
    await site.time.until(() => site.cluster.peer('p1').status === 'ready', 1_000);
    const pages = await Promise.all(jars.map((cookies) => site.count('p1', cookies)));
    assert.deepEqual(new Set(pages.map(({ count }) => count)), new Set([2]));
  });

  it('are not started anew while the peer joins', async () => {
    const { site, jars } = await restarted(0);
    const pages = await Promise.all(jars.map((cookies) => site.count('p1', cookies)));
    assert.ok(pages.every(({ count }) => count !== 1));
    await site.time.run(3_000);
    for (const cookies of jars) assert.ok((await site.count('p1', cookies)).count >= 2);
  });

  it('do not keep a new session from starting', async () => {
    const { site } = await restarted(5_000);
    await site.time.run(2_000);
    const pages = [];
    for (let room = 0; room < 12; room++) pages.push(await site.count('p1', '', `/?room=${room}`));
    assert.deepEqual(new Set(pages.map(({ count }) => count)), new Set([1]));
    assert.ok(pages.some(({ instance }) => instance === 'p1'));
  });
});
