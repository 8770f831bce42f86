import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { Site } from './site/site.ts';

const rules = rulesOf(
  section('sip', '<header name="To" return="request.to.uri.user"><exist/></header>'),
);

describe('a frozen server that resumes after it was declared down', () => {
  for (const seed of [1, 2])
    it(`keeps no call that another server has answered, with seed ${seed}`, () => {
      const site = new Site({
        ...{ seed, peers: 3, remoteServers: 2, serverTransport: 'UDP', rules },
        ...{ publicSpread: 'by-source', serverSpread: 'fixed' },
        config: { health: { pauseMs: 5_000 } },
      });
      const run = (durationMs: number): void => site.cluster.clock.run(durationMs);
      const servers = [...site.servers.values()];
      for (const server of servers) server.behaviour = () => ({ ringMs: 10 });
      // The hosts of the servers keep running.
      for (const { core } of site.cluster.running)
        core.world.probePort = (_, done: () => void): void => done();
      const phones = ['ann', 'bob', 'cy'].map((name) => site.client(name, 'UDP'));
      const dial = (at: number) => phones[at % 3]!.call(`sip:room${at % 8}@example.com`);
      const calls = Array.from({ length: 8 }, (_, at) => dial(at));
      run(1_000);

      servers[0]!.standStill();
      for (let at = 0; at < 80; at++) {
        calls.push(dial(at));
        run(100);
      }
      servers[0]!.goOn();
      run(5_000);

      const answers = calls.map(
        ({ dialogs }) => [...dialogs.values()].filter(({ wasAnswered }) => wasAnswered).length,
      );
      assert.deepEqual([...new Set(answers)], [1]);
    });
});
