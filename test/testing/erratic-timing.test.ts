import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

describe('A simulated cluster with erratic timing', () => {
  it('bridges calls whose callee answers before the caller has its 200', async () => {
    const statuses: number[] = [];
    const greeting: CreateApplication = () => ({
      async sip(request) {
        const { status } = await request.accept().connect({ uri: 'sip:music@192.0.2.9' });
        statuses.push(status);
      },
    });
    const cluster = await simulate(greeting, { timing: 'erratic' });
    cluster.phone('sip:music@192.0.2.9');
    const ann = cluster.phone('sip:ann@192.0.2.7');
    const calls = Array.from({ length: 20 }, () => ann.call('sip:queue@example.com'));
    await cluster.run(2_000);
    assert.deepEqual(
      statuses,
      calls.map(() => 200),
    );
  });

  it('has phones that reject a crossing re-INVITE, and a bridge returns that 491', async () => {
    const bridge: CreateApplication = () => ({
      sip: async (request) => {
        await request.connect({ uri: 'sip:bob@192.0.2.9' });
      },
    });
    const outcomes = new Set<string>();
    for (let seed = 1; seed <= 4; seed++) {
      const cluster = await simulate(bridge, { timing: 'erratic', seed });
      const bob = cluster.phone('sip:bob@192.0.2.9');
      const call = cluster.phone('sip:ann@192.0.2.7').call('sip:bob@example.com');
      await cluster.run(2_000);
      const crossing = [call, bob.calls[0]!].map(
        async (end) => (await end.send({ method: 'INVITE' })).status,
      );
      outcomes.add((await Promise.all(crossing)).join());
      assert.equal((await call.send({ method: 'INVITE' })).status, 200);
    }
    assert.ok(outcomes.has('491,491'), [...outcomes].join(' '));
  });
});
