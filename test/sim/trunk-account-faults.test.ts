import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TrunkSite } from './site/trunk-site.ts';

describe('a trunk with an account', () => {
  /** Returns the index of a server whose outbound proxy is not the registrant. */
  const otherServer = (rig: TrunkSite): number => Number(rig.registrant.slice(1)) % 3;

  it('acknowledges the 487 of a call whose ingress peer has restarted', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    const server = otherServer(rig);
    rig.gateways[0]!.behaviour = () => ({});
    const call = rig.callOut(server);
    rig.run(1_000);
    rig.site.killPeer(`p${server + 1}`, 'process');
    rig.site.start(`p${server + 1}`);
    rig.run(5_000);
    call.cancel();
    rig.run(10_000);
    assert.equal(rig.atServers.filter(({ status }) => status === 487).length, 1);
  });
});
