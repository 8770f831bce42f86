import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Site } from './site/site.ts';

it("a server's BYE to another server outlives the peer of its call, with a floating internal address", () => {
  const site = new Site({
    ...{ seed: 1, peers: 2, remoteServers: 2, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'floating' },
  });
  // The simulated sockets have addresses of their own, which the validation of `sip.floating` would reject.
  for (const { core } of site.cluster.running)
    Object.assign(core.config, {
      sip: { ...core.config.sip, floating: { internal: '10.0.1.100:5070' } },
    });
  const [caller, callee] = site.servers.values();
  callee!.behaviour = () => ({ ringMs: 0 });
  const call = caller!.call(`sip:100@${callee!.address}`);
  site.cluster.clock.run(1_000);
  site.killPeer('p1', 'host');
  for (const dialog of call.dialogs.values()) dialog.hangUp();
  site.cluster.clock.run(10_000);
  assert.equal(callee!.received[0]?.endedBy, 'remote-bye');
});
