import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { acmeLimits } from '../../../../src/host/features/acme/limits.ts';
import { acme } from '../../../../src/host/config/sections/acme.ts';
import { PeerAcme } from '../../../../src/host/features/acme/hosted/peer-acme.ts';
import { WebSite } from '../../../sim/web-site.ts';

/** Gives the first of three simulated peers, each with two worker processes, a listener with `tls.acme`. */
function firstPeer(t: TestContext) {
  const instances = { list: [{ name: 's1', http: '10.0.2.1:8080' }] };
  const site = new WebSite({ workers: 2, config: () => ({ application: undefined, instances }) });
  const { config, state, membership, world, life, stamper } = site.cluster.peer('p1').core;
  const http = { listeners: [{ tls: { acme: ['example.com'] } }] };
  const core = {
    config: { ...config, http, dataDir: 'data' },
    state,
    membership,
    world,
    life,
    stamper,
  };
  const peer = new PeerAcme(core as never, acme.parse({}), () => undefined);
  t.after(() => {
    peer.stop();
  });
  return { peer, differences: membership.differences };
}

it('waits for the other peers to list the names, but not for their worker processes', (t) => {
  assert.match(firstPeer(t).peer.notices()[0]!.advice!, /until you restart p2, p3 with/u);
});

it('orders nothing while its configuration differs harmfully from that of the cluster', (t) => {
  const { peer, differences } = firstPeer(t);
  t.mock.timers.enable({ apis: ['setInterval'] });
  const step = t.mock.method(peer.certificates, 'step', () => Promise.resolve());
  const isHarmful = t.mock.getter(differences, 'isHarmful', () => true);
  peer.start();
  t.mock.timers.tick(acmeLimits.stepMs);
  assert.equal(step.mock.callCount(), 0);
  isHarmful.mock.restore();
  t.mock.timers.tick(acmeLimits.stepMs);
  assert.equal(step.mock.callCount(), 1);
});
