import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { publicAddressOf } from './site/peer-sockets.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

describe('a trunk with an account', () => {
  /** Returns the index of a server whose outbound proxy is not the registrant. */
  const otherServer = (rig: TrunkSite): number => Number(rig.registrant.slice(1)) % 3;

  it('ends a call although the challenge to its BYE arrives at a peer that is cut off', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    const calls = Array.from({ length: 6 }, () => rig.establish(rig.callOut(0)));
    rig.site.cluster.divide(['p1'], 5_000, 3_000);
    for (const [caller] of calls) caller.hangUp();
    rig.run(20_000);
    for (const [caller, callee] of calls)
      assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
  });

  it('keeps the challenge to an INVITE from the server if it arrives at a peer that is cut off', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    rig.site.cluster.divide(['p1'], 5_000, 3_000);
    for (let count = 0; count < 6; count++) rig.callOut(0);
    rig.run(20_000);
    assert.ok(rig.atServers.some(({ status }) => status === 200));
    assert.ok(rig.atServers.every(({ status }) => status !== 407));
  });

  it('keeps calling the gateway that has the registration after one call to it was lost', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    rig.gateways[0]!.admits = () => false;
    rig.callOut(0);
    rig.run(2_500);
    rig.gateways[0]!.admits = () => true;
    rig.establish(rig.callOut(0));
  });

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

  it("ends a stalled server's late answer at the server's own Contact", () => {
    const rig = new TrunkSite({ trunk: { ...registering, advertise: 'sbc.example.com' } });
    const [stalled] = rig.servers;
    stalled!.capacity = { serviceMs: 6_000, queuedMax: Infinity, weigh: (_, waitMs) => +!waitMs };
    stalled!.behaviour = () => ({ ringMs: 0 });
    for (let count = 0; count < 9; count++)
      rig.gateways[0]!.call(`sip:100@${publicAddressOf('UDP')}`);
    rig.run(20_000);
    const byes = rig.atServers.filter(({ method, status }) => method === 'BYE' && status === 0);
    assert.deepEqual(
      new Set(byes.map(({ uri }) => uri)),
      new Set([`sip:s1-app@${stalled!.address};transport=udp`]),
    );
  });

  it('lets the registrant shut down at once after calls whose responses arrived at other peers', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    for (let count = 0; count < 9; count++) rig.callOut(count % 3);
    rig.run(9_000);
    for (const { core } of rig.site.cluster.running)
      assert.equal(core.sip.pipeline!.transactions.ringing.size, 0);
  });
});
