import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { RoomClient, RoomServers } from './web-rooms.ts';
import { WebSite } from './web-site.ts';

/** The simulated gossip address of a peer is its name. */
const ownHost = (peer: string): string => peer;
const otherHost = (peer: string): string => `10.0.2.${peer.slice(1)}`;

function configOf(hostOf: (peer: string) => string, hasSip = false, proxyKeep = false) {
  return (peer: string) => {
    const sip = hasSip ? { sip: { host: `10.0.1.${peer.slice(1)}`, port: 5080 } } : {};
    return {
      drainQuietMs: 2_000,
      shutdown: 'handover',
      http: { affinityKeys: ['room', 'sid'], listeners: [{ port: 8080 }] },
      sip: {
        internal: { address: `10.0.1.${peer.slice(1)}`, port: 5070 },
        ...(!hasSip && { listeners: [] }),
      },
      application: { kind: 'upstream', http: { host: hostOf(peer), port: 80 }, proxyKeep, ...sip },
    };
  };
}

/** Shuts a peer down as SIGTERM does, starts it again, and calls `step` all the while. That must advance the clock. */
async function restart(cluster: SimulatedCluster<unknown>, name: string, step: () => void) {
  const peer = cluster.peer(name);
  const startMs = cluster.clock.nowMs;
  void cluster.terminate(name, 60_000);
  while (peer.isRunning) {
    step();
    await setImmediate();
  }
  assert.ok(cluster.clock.nowMs - startMs < 15_000, 'the peer stops without a second signal');
  for (let at = 0; at < 30; at++) {
    if (at === 15) cluster.join(name);
    step();
  }
}

/** Returns whether a peer has sent the web server of another one a request. */
function hasDeliveredDirectly({ deliveries }: WebSite): boolean {
  return deliveries.some(({ peer, envelope }) => peer !== envelope.instance);
}

describe('the web server of a sidecar peer', () => {
  for (const hasSip of [false, true])
    it(`keeps its sessions in a rolling restart, ${hasSip ? 'with' : 'without'} a SIP server`, async () => {
      const site = new WebSite({ config: configOf(otherHost, hasSip) });
      const names = ['p1', 'p2', 'p3'];
      const cookies = names.map((name) => site.sessionAt(name));
      for (const name of names) {
        await restart(site.cluster, name, () => {
          const pages = cookies.map((it) => site.send(name === 'p1' ? 'p2' : 'p1', '/page', it));
          site.run(100);
          assert.deepEqual(
            pages.map(({ instance }) => instance),
            names,
          );
        });
      }
      site.deliveries.length = 0;
      for (const cookie of cookies) site.fetch('p1', '/page', cookie);
      assert.ok(!hasDeliveredDirectly(site));
    });

  it('keeps its sessions while the worker processes of its peer join again', () => {
    // With seeds, a process stays in the state `joining` until promises can settle.
    const gossip = { seeds: ['p1:7946'], insecure: true };
    const config = (peer: string) => ({ ...configOf(ownHost)(peer), gossip });
    const site = new WebSite({ config, workers: 2 });
    const cookie = site.sessionAt('p2');
    for (const name of ['p2', 'p2.2']) site.cluster.peer(name).core.life.handOver();
    site.run(1_000);
    for (const name of ['p2', 'p2.2']) site.cluster.kill(name, 'process', 500);
    site.run(2_000);
    site.cluster.join('p2');
    // Gossip reports a process before its links are up.
    for (const name of ['p2', 'p2.2']) site.cluster.cut('p1', name);
    for (let at = 0; at < 20; at++) assert.equal(site.fetch('p1', '/page', cookie).instance, 'p2');
  });

  it('is probed with the path and the Host header of its pool', () => {
    const pools = { shop: { health: { path: '/up', host: 'shop.example' } } };
    const config = (peer: string) => ({ ...configOf(otherHost)(peer), pool: 'shop', pools });
    const site = new WebSite({ config });
    site.cluster.peer('p2').core.life.handOver();
    site.run(1_000);
    assert.deepEqual(
      site.deliveries.map(({ request }) => `${request.headers.get('host')}${request.target}`),
      ['shop.example/up', 'shop.example/up'],
    );
  });

  it('gets its WebSockets back at once, so that its peer need not wait for them', async () => {
    const servers = new RoomServers();
    const options = { seed: 1, peers: 3, sprayer: 'per-packet' } as const;
    const cluster = new SimulatedCluster({ ...options, config: configOf(otherHost) }, (peer) => ({
      ...{ application: undefined, take: () => false, stop: () => undefined },
      http: servers.httpOf(peer),
    }));
    const clients = Array.from(
      { length: 20 },
      (_, room) => new RoomClient(cluster, room, 'websocket', false),
    );
    for (const client of clients) client.connect();
    cluster.clock.run(2_000);
    const before = clients.map(({ instance }) => instance);
    const relayed = clients.filter((it) => it.instance === 'p2' && it.ingress?.name !== 'p2');
    assert.ok(relayed.length > 0);
    await restart(cluster, 'p2', () => cluster.clock.run(100));
    assert.ok(relayed.every(({ closedAtMs }) => closedAtMs.length > 0));
    assert.deepEqual(
      clients.map(({ instance }) => instance),
      before,
    );
  });

  it('leaves the ring if it fails while it is adopted', () => {
    const site = new WebSite({ config: configOf(ownHost) });
    site.cluster.peer('p2').core.life.handOver();
    site.run(1_000);
    site.cluster.kill('p2', 'process', 500);
    site.run(1_000);
    assert.ok(site.cluster.peer('p1').view.instances.has('p2'));
    site.eject('p2', true);
    site.run(1_000);
    assert.ok(!site.cluster.peer('p1').view.instances.has('p2'));
  });

  it('is not adopted after a drain', async () => {
    const site = new WebSite({ config: configOf(ownHost) });
    site.cluster.drain('p2');
    await restart(site.cluster, 'p2', () => site.run(100));
    assert.ok(!hasDeliveredDirectly(site));
  });

  it('is drained if another peer cannot reach it', () => {
    const site = new WebSite({ config: configOf(otherHost) });
    const { life } = site.cluster.peer('p2').core;
    site.stop('p2');
    assert.equal(life.handOver(), undefined);
    site.run(1_000);
    assert.ok(!life.isHandingOver);
    assert.equal(site.cluster.peer('p1').view.instances.get('p2')?.status, 'draining');
  });

  for (const [why, config, obstacle] of [
    ['is on loopback', configOf(() => '127.0.0.1'), /cannot reach the HTTP server at 127/u],
    ['has a wildcard address', configOf(() => '0.0.0.0'), /cannot reach the HTTP server at 0/u],
    ["has the address of each host's own", configOf(() => 'p2'), /is at p2:80 too/u],
    ['needs session values', configOf(ownHost, false, true), /session values/u],
  ] as const)
    it(`is neither handed over nor adopted if it ${why}`, () => {
      const site = new WebSite({ config });
      const cookie = site.sessionAt('p2');
      assert.match(site.cluster.peer('p2').core.life.handOver() ?? '', obstacle);
      site.cluster.kill('p2', 'process', 500);
      site.run(1_000);
      site.fetch('p1', '/page', cookie);
      assert.ok(!hasDeliveredDirectly(site));
    });
});
