import assert from 'node:assert/strict';
import { it } from 'node:test';
import { AcmeCluster } from './acme-cluster.ts';
import { dayMs } from './fake-ca.ts';
import released from './released-state.json' with { type: 'json' };

/* `released-state.json` is the cluster state that 0.6.0 stored after its first order from the fake CA. Never change it. */

it('a peer serves the certificate that a release has stored, and orders none', async () => {
  const cluster = new AcmeCluster(0);
  cluster.disks.set('p1', Buffer.from(JSON.stringify(released)));
  cluster.start('p1');
  await cluster.run(dayMs, dayMs / 4);
  const { store, state } = cluster.peers.get('p1')!;
  const [id = ''] = store.idsOf('p1');
  const stored = (name: string): unknown => released.entries.find(([key]) => key === name)![3];
  const { chain } = stored(`acme/certificate.${id}`) as { chain: string };
  assert.deepEqual([cluster.served, cluster.ca.orders, cluster.notice], [[chain], [], '']);
  assert.equal(store.accountKey?.type, 'private');
  assert.deepEqual(store.attempts(id), stored(`acme/attempts.${id}`));
  assert.deepEqual(JSON.parse(state.bytes.toString()), released);
});
