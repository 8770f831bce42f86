import assert from 'node:assert/strict';
import { it } from 'node:test';
import { CallSite } from './call-site.ts';

it('a stamp key stays until the calls from before a rolling restart have ended', async () => {
  const keys = ['k2', 'k1'].map((id) => ({ id, secret: id.repeat(20) }));
  const calls = new CallSite({ config: { stamps: { keys } } });
  const { site } = calls;
  const faultsOfRemoval = (): Promise<string[]> => {
    const { config, stampRotation } = site.cluster.peer('p1').core;
    const faults = stampRotation.faults(config.stamps.keys.slice(0, 1));
    calls.run(3_000);
    return faults;
  };
  const [call] = calls.place(1);
  assert.deepEqual(await faultsOfRemoval(), []);

  for (const peer of ['p1', 'p2', 'p3']) {
    site.killPeer(peer, 'process');
    calls.run(5_000);
    site.start(peer);
    calls.run(10_000);
  }
  assert.match((await faultsOfRemoval()).join(), /lacks the key "k1", but calls/u);
  call!.caller.hangUp();
  calls.run(1_000);
  assert.deepEqual(await faultsOfRemoval(), []);
});
