import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/module/interface.ts';
import { sessionLimits } from '../../src/replication/limits.ts';
import { hostModule, moduleConfig } from '../../src/testing/module-host.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';

describe('a call whose primary dies just after the ACK', () => {
  for (const [transport, seed, place, repeats] of [
    ['UDP', 1, 'another peer', true],
    ['UDP', 6, 'the primary', false],
    ['TCP', 1, 'another peer', false],
  ] as const) {
    it(`goes on over ${transport} through ${place}`, async () => {
      let primary = '';
      const endings: unknown[] = [];
      const module: CreateApplication = ({ instance }) => ({
        sip(request) {
          primary = instance;
          request.accept();
        },
        ended: (_, ending) => void endings.push(ending),
        resumed: () => undefined,
      });
      const site = new Site({
        ...{ seed, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
        ...{ publicSpread: 'floating', serverSpread: 'fixed', config: moduleConfig() },
        host: hostModule(module, () => undefined),
      });
      const time = new VirtualTime(site.cluster.clock, 20);
      await time.run(3_000);
      const phone = site.client(`anna${seed}`, transport);
      let answers = 0;
      phone.intercepts = ({ status }) => {
        if (status === 200 && ++answers === 1)
          site.cluster.clock.after(sessionLimits.deferMs - 1, () => site.killPeer(primary, 'host'));
        return false;
      };
      const call = phone.call('sip:42@example.com');
      await time.run(45_000);
      assert.equal(primary === 'p1', place === 'the primary');
      assert.deepEqual([call.status, endings, answers > 1], [200, [], repeats]);
    });
  }
});
