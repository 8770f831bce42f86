import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { it } from 'node:test';
import { seededRandom } from '../../../../src/testing/seeded-random.ts';
import { issuedCluster } from './acme-cluster.ts';
import { dayMs, problem } from './fake-ca.ts';

const all = ['p1', 'p2', 'p3'];

it('serves a valid certificate through a year of crashes, lost disks, partitions and outages of the CA', async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const [cluster, random] = [await issuedCluster(), seededRandom(seed)];
    const pick = () => all[Math.floor(random() * all.length)]!;
    cluster.onResponse = (peer) => {
      if (random() < 0.05) cluster.start(peer);
    };
    for (let day = 0; day < 365; day += 2) {
      const [isDown, peer] = [random() < 0.3, pick()];
      cluster.ca.intercept = () => (isDown ? problem(503, 'serverInternal') : undefined);
      cluster.cutOff.clear();
      if (random() < 0.2) cluster.disks.delete(peer);
      cluster.start(peer);
      if (random() < 0.3) cluster.cutOff.add(pick());
      await cluster.run(2 * dayMs, dayMs / 2);
      for (const chain of cluster.served)
        assert.ok(
          new X509Certificate(chain!).validToDate.getTime() > cluster.unixMs,
          `seed ${seed}`,
        );
    }
    assert.ok(cluster.ca.issued.length <= 13, `seed ${seed}`);
  }
});
