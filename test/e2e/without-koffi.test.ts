import assert from 'node:assert/strict';
import { it } from 'node:test';
import { startPeers } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { StarvationWatch } from '../support/starvation.ts';

// The peers inherit this.
process.env['NODE_OPTIONS'] = `--import ${import.meta.resolve('../support/without-koffi.ts')}`;

it('peers without koffi serve calls and pages behind a per-packet sprayer', async (t) => {
  const demo = { application: { kind: 'embedded', module: 'demo' } };
  const { peers, public: sprayer } = await startPeers(t, [demo, demo]);
  for (const { admin } of peers) {
    const { udp } = (await (await fetch(`http://${admin}/status`)).json()) as { udp: string };
    assert.equal(udp, 'single');
  }
  const caller = await openUdpCaller(t);
  await new StarvationWatch(t).judgeSteps(t, async () => {
    const instances = new Set<string>();
    for (let at = 0; at < 30; at++) {
      const call = await caller.call(`user${at}`, sprayer.sip.udp);
      const { status, headers } = await caller.within(call, 'BYE', sprayer.sip.udp);
      assert.deepEqual([status, headers('X-Served-By')], [200, [call.instance]]);
      instances.add(call.instance);
      const page = await fetch(`http://${sprayer.http}/conference?ConferenceName=room${at}`);
      assert.match(await page.text(), new RegExp(`room${at}\\b`, 'u'));
      assert.equal(page.status, 200);
    }
    assert.equal(instances.size, peers.length);
  });
});
