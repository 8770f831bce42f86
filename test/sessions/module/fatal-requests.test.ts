import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { add, storedSite } from '../store/stored-site.ts';

const never = new Promise<never>(() => undefined);

describe('A request whose handler stops its peer', () => {
  for (const fault of ['crash', 'loop'])
    it(`gets 502 and reaches no second module after a ${fault}`, async () => {
      const { cluster, pathOf, act } = await storedSite(undefined, { peers: 3 });
      const statuses = new Set<number>();
      for (let at = 0; at < 3; at++) {
        const victims: string[] = [];
        await act((session) => add(session, 'n'), `acc${at}`);
        const path = pathOf((_, __, { instance }) => {
          victims.push(instance);
          if (fault === 'crash') cluster.kill(instance);
          else cluster.standStill(instance, 8_000);
          return never;
        }, `acc${at}`);
        // The connection of a client breaks if it has entered through the victim.
        const response = await cluster.fetch(path).catch(() => undefined);
        if (response !== undefined) statuses.add(response.status);
        await cluster.run(15_000);
        assert.equal(victims.length, 1);
        if (fault === 'crash') await cluster.start(victims[0]);
      }
      assert.ok(statuses.has(502));
    });

  it('does not keep a later request from failing over', async () => {
    const { cluster, act } = await storedSite();
    await act((session) => add(session, 'n'));
    cluster.kill(cluster.holderOf('acc'));
    await cluster.run(100);
    assert.equal(await act((session) => add(session, 'n')), 2);
  });
});
