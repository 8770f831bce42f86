import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

const callee = 'sip:bob@127.0.0.1:5091';

/** Bridges a call when its caller sends INFO. The response to a MESSAGE counts the session's dialogs. */
const bridge: CreateApplication = () => ({
  sip(request) {
    if (request.method === 'INVITE') request.accept();
    else if (request.method !== 'ACK')
      request.respond({
        status: 200,
        headers: [['X-Legs', String(request.session.dialogs.length)]],
      });
    if (request.method === 'INFO') void request.dialog!.connect({ uri: callee });
  },
});

for (const seed of [6, 7, 21])
  it(`a callee that answers as its primary pauses leaves no stray leg, seed ${seed}`, async () => {
    const cluster = await simulate(bridge, { seed });
    const bob = cluster.phone(callee);
    bob.whenCalled = 'ring';
    const call = cluster.phone('sip:ann@192.0.2.1').call('sip:queue@example.com');
    await cluster.run(1_000);
    await call.send({ method: 'INFO' });
    await cluster.run(1_000);
    cluster.standStill(cluster.holderOf(call), 7_600 + 100 * (seed % 8));
    bob.calls[0]!.answer();
    await cluster.run(20_000);
    const response = await call.send({ method: 'MESSAGE' });
    assert.deepEqual(
      [call.state, bob.calls[0]!.state, response.header('X-Legs')],
      ['established', 'ended', '1'],
    );
  });
