import assert from 'node:assert/strict';
import { it } from 'node:test';
import { rotationLimits } from '../../src/host/core/limits.ts';
import { needOf } from '../../src/host/core/stamp-rotation.ts';
import { CallSite } from './call-site.ts';

const [k1, k2] = ['k1', 'k2'].map((id) => ({ id, secret: id.repeat(20) }));

/** Three peers that have both keys, of which `k1` signs. */
class RotatingSite extends CallSite {
  constructor() {
    super({ config: { stamps: { keys: [k1!] } } });
    this.setKeys(k1!, k2!);
  }

  setKeys(...keys: { id: string; secret: string }[]): void {
    for (const name of ['p1', 'p2', 'p3']) {
      const { config, stampRotation } = this.site.cluster.peer(name).core;
      Object.assign(config.stamps, {
        keys: keys.map(({ id, secret }) => ({ id, secret: Buffer.from(secret) })),
      });
      stampRotation.apply();
    }
    this.run(1_000);
  }

  /** Asks whether `p1` may remove its second key. */
  async faultsOfRemoval(isForced = false): Promise<string> {
    const { config, stampRotation } = this.site.cluster.peer('p1').core;
    const faults = stampRotation.faults(config.stamps.keys.slice(0, 1), isForced);
    this.run(3_000);
    return (await faults).join();
  }
}

it('a stamp key that has signed stays, unless the reload is forced', async () => {
  const calls = new RotatingSite();
  assert.equal(await calls.faultsOfRemoval(), '');
  calls.setKeys(k2!, k1!);
  assert.match(await calls.faultsOfRemoval(), /lacks the key "k1", but idle phones.* 24 h/u);
  assert.equal(await calls.faultsOfRemoval(true), '');
});

it('after that day, a stamp key stays until the calls that it has signed have ended', async (t) => {
  t.mock.property(rotationLimits, 'idleClientMs', 0);
  const calls = new RotatingSite();
  const [call] = calls.place(1);
  calls.setKeys(k2!, k1!);
  calls.place(1);
  assert.match(await calls.faultsOfRemoval(), /lacks the key "k1", but calls/u);
  call!.caller.hangUp();
  calls.run(1_000);
  assert.equal(await calls.faultsOfRemoval(), '');
});

it('a peer that starts assumes that its second key has signed until then', async () => {
  const calls = new CallSite({ config: { stamps: { keys: [k2!, k1!] } } });
  const { config, stampRotation } = calls.site.cluster.peer('p1').core;
  const faults = stampRotation.faults(config.stamps.keys.slice(0, 1));
  calls.run(3_000);
  assert.match((await faults).join(), /lacks the key "k1", but idle phones/u);
});

it('idle clients hold a stamp key for a day after the last peer has signed with it', () => {
  const uses = [
    { keys: ['new', 'old'], retiredUnixMs: { old: 1_000 } },
    { keys: ['new', 'old'], retiredUnixMs: { old: 5_000 } },
  ];
  const endUnixMs = 5_000 + rotationLimits.idleClientMs;
  assert.match(needOf('old', uses, endUnixMs - 1)!, /restore it for another 1 h/u);
  assert.equal(needOf('old', uses, endUnixMs), undefined);
});
