import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { takersFrom } from '../../src/proxy/http-proxy/takers.ts';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { Site } from './site/site.ts';

const periodMs = 20_000;

/** Only the first peer has the setting and notices a failure, so the others must follow it. */
function runningSite(): Site {
  const first = { rampUp: { loadIncreaseFactor: 0.4, periodMs }, health: { probeUp: true } };
  const site = new Site({
    seed: 1,
    peers: 3,
    remoteServers: 2,
    serverTransport: 'UDP',
    publicSpread: 'floating',
    serverSpread: 'fixed',
    rules: rulesOf(
      section('sip', '<header name="To" return="request.to.uri.user"><exist/></header>'),
    ),
    config: (peer) => (peer === 'p1' ? first : {}),
  });
  for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
  return site;
}

function restartServer({ servers, wire, cluster }: Site): void {
  const server = servers.get('s1')!;
  server.crash();
  wire.close('UDP', server.address);
  cluster.clock.run(10_000);
  server.start();
  cluster.clock.run(5_000);
}

function assertWeight({ cluster }: Site, weight: number): void {
  for (const { name, view } of cluster.running) {
    assert.deepEqual(
      view.ring.members.map((it) => it.weight),
      [weight, 1],
      name,
    );
    assert.equal(takersFrom('s2', view).has('s1'), weight === 1, 'it takes waiting web requests');
  }
}

describe('The slow start of a remote server', () => {
  it('takes the same steps at all peers, and moves no routing key that is in use', () => {
    const site = runningSite();
    const { clock } = site.cluster;
    const phone = site.client('ann', 'UDP');
    const callRooms = (): boolean[] => {
      const calls = Array.from({ length: 30 }, (_, room) => phone.call(`sip:${room}@example.com`));
      clock.run(periodMs);
      const { received } = site.servers.get('s1')!;
      return calls.map(({ callId }) => received.some((it) => it.callId === callId));
    };
    assertWeight(site, 1);
    restartServer(site);
    assertWeight(site, 0.4);
    const places = callRooms();
    assert.ok(places.includes(true));
    for (const weight of [0.8, 1]) {
      assertWeight(site, weight);
      assert.deepEqual(callRooms(), places);
    }
  });

  it('is neither lost nor begun by a peer that restarts', () => {
    const site = runningSite();
    restartServer(site);
    site.killPeer('p1', 'process');
    site.cluster.clock.run(periodMs);
    site.start('p1');
    site.cluster.clock.run(5_000);
    assertWeight(site, 0.8);
  });

  it('follows a drain', () => {
    const site = runningSite();
    for (const status of ['draining', 'enabled'] as const) {
      for (const { core } of site.cluster.running) void core.state.setInstance('s1', { status });
      site.cluster.clock.run(1_000);
    }
    assertWeight(site, 0.4);
  });
});
