import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { at } from '../../src/cluster/calls/call-state.ts';
import { internalAddress, Site } from './site/site.ts';

/** Builds a site whose calls enter at p1, while the servers' responses for p1 reach p2. Those to its probes are lost. */
function siteWith(remoteServers: number) {
  const site = new Site({
    ...{ seed: 1, peers: 2, remoteServers, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'floating' },
    config: (peer) => ({
      sip: {
        internal: { address: '0.0.0.0', advertise: `10.0.1.${peer.slice(1)}:5070` },
        floating: { internal: internalAddress, sendFromInternal: true },
      },
    }),
  });
  const [first, second] = [site.cluster.peer('p1'), site.cluster.peer('p2')];
  first.serverSockets.receiveResponse = (...response) =>
    second.run(() => second.serverSockets.receiveResponse(...response));
  return { site, core: first.core, clock: site.cluster.clock, phone: site.client('phone', 'UDP') };
}

describe('a server whose responses reach another peer', () => {
  it('counts neither as silent nor as overloaded, until it really stops', () => {
    const { site, core, clock, phone } = siteWith(1);
    site.servers.get('s1')!.behaviour = () => ({ ringMs: 1_000 });
    const dial = () => {
      const call = phone.call('sip:callee@example.com');
      clock.run(50);
      return call;
    };
    const calls = Array.from({ length: 100 }, dial);
    assert.equal(core.world.sipServers!.healthOf('s1'), 'up');
    assert.equal(core.sip.windows!.sizeOf('s1'), Infinity);
    clock.run(5_000);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([200]));
    site.servers.get('s1')!.isRunning = false;
    Array.from({ length: 100 }, dial);
    assert.notEqual(core.world.sipServers!.healthOf('s1'), 'up');
  });

  it('has each answer recorded once by its sidecar peer, with one dialog to probe', () => {
    const { site, core, clock, phone } = siteWith(0);
    for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 100 });
    for (let count = 0; count < 8; count++) phone.call('sip:callee@example.com');
    clock.run(1_000);
    const pathCounts = Array.from(core.dialogs.all(), ([, call]) => call[at.lease]?.[0].length);
    assert.deepEqual(new Set(pathCounts), new Set([1]));
  });
});
