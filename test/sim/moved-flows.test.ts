import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Site } from './site/site.ts';

for (const method of ['INVITE', 'UPDATE', 'INFO']) {
  for (const event of ['nothing', 'a restart', 'a broken link']) {
    it(`a server's peer follows a phone's ${method} at another peer after ${event}`, () => {
      const spread = { publicSpread: 'floating', serverSpread: 'fixed' } as const;
      const site = new Site({
        seed: 1,
        peers: 4,
        remoteServers: 1,
        serverTransport: 'UDP',
        ...spread,
      });
      const { cluster } = site;
      const server = site.servers.get('s1')!;
      server.behaviour = () => ({ ringMs: 10 });
      const phone = site.client('ann', 'WS');
      const { dialogs } = phone.call('sip:42@example.com');
      cluster.clock.run(500);
      if (event === 'a broken link') cluster.cut('p1', 'p2');
      site.moveAddresses();
      phone.transactions.pool.clear();
      let latest: unknown;
      phone.intercepts = (_message, channel) => !(latest = channel);
      for (const dialog of dialogs.values()) dialog.send(method, [], () => undefined);
      cluster.clock.run(100);
      const moved = latest;
      if (event === 'a restart') {
        cluster.leave('p1');
        cluster.clock.run(1_000);
        cluster.join('p1');
      }
      if (event !== 'nothing') cluster.clock.run(5_000);
      server.received[0]!.hangUp();
      cluster.clock.run(400);
      assert.equal(server.received[0]!.byeStatus, 200);
      assert.ok(latest === moved);
      const isKept = (): boolean =>
        [...cluster.peer('p3').core.tables.snapshot().values()].some((entries) =>
          [...entries.keys()].some((key) => key.startsWith('moved-flows')),
        );
      assert.ok(isKept());
      cluster.clock.run(120_000);
      assert.ok(!isKept(), 'an ended call makes room for others');
    });
  }
}
