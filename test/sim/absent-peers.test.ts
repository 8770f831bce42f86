import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { healthLimits } from '../../src/cluster/availability/limits.ts';
import { presenceLimits } from '../../src/cluster/limits.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { rulesOf } from '../protocol/dcr/request.ts';
import { RegistrarSite } from './registrar-site.ts';
import { Site } from './site/site.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';
import { WebSite } from './web-site.ts';

const noticedMs = 3_000;

/** Lets the peers' probes of a host find it running, or time out. */
function setHosts({ running, clock }: SimulatedCluster<unknown>, areUp: boolean): void {
  const probePort = (_: unknown, done: (cause: string) => void) =>
    clock.after(areUp ? 1 : 2_000, () => done(areUp ? 'connection refused' : 'no response'));
  for (const { core } of running) Object.assign(core.world, { probePort });
}

/** The kernel of a paused peer still accepts connections to its link port. */
function keepPortsOpen({ running, clock }: SimulatedCluster<unknown>): void {
  const probePort = (_: unknown, done: () => void) => clock.after(1, () => done());
  for (const { core } of running) Object.assign(core.world, { probePort });
}

function webSite(isLoopback: boolean, isHostUp = true, path = '/') {
  const config = (peer: string) => ({
    health: { path },
    http: { affinityKeys: ['room'], listeners: [{ port: 8080 }] },
    sip: { listeners: [] },
    application: { kind: 'upstream', http: { host: isLoopback ? '127.0.0.1' : peer, port: 80 } },
  });
  const site = new WebSite({ config });
  setHosts(site.cluster, isHostUp);
  return { site, cluster: site.cluster, cookie: site.sessionAt('p2') };
}

const faults: Record<string, (cluster: SimulatedCluster<unknown>, forMs: number) => void> = {
  pauses: (cluster, forMs) => cluster.standStill('p2', forMs, noticedMs),
  crashes: (cluster, forMs) => {
    cluster.kill('p2', 'process', noticedMs);
    cluster.clock.after(forMs, () => cluster.join('p2'));
  },
};

describe('a web session stays at its sidecar server', () => {
  for (const isLoopback of [false, true])
    for (const [name, strike] of Object.entries(faults))
      for (const forMs of [1_000, 6_000, 24_000])
        it(`${isLoopback ? 'on 127.0.0.1 ' : ''}if its peer ${name} for ${forMs} ms`, () => {
          const { site, cluster, cookie } = webSite(isLoopback);
          strike(cluster, forMs);
          const pages = Array.from({ length: forMs / 100 + 20 }, () =>
            site.fetch('p1', '/page', cookie),
          );
          site.run(2_000);
          assert.deepEqual(
            new Set(pages.map((it) => `${it.status} ${it.instance}`)),
            new Set(['200 p2']),
          );
        });
});

for (const [name, isLoopback, path] of [
  ['can be adopted', false, '/'],
  ['is on 127.0.0.1', true, '/'],
  ['admits only its own peer', false, '/forbidden'],
] as const)
  it(`a pause of its peer moves no session of a draining server that ${name}`, () => {
    const { site, cluster, cookie } = webSite(isLoopback, true, path);
    cluster.peer('p2').core.life.order({ status: 'draining' });
    site.run(500);
    cluster.standStill('p2', 6_000, noticedMs);
    const pages = Array.from({ length: 80 }, () => site.fetch('p1', '/page', cookie));
    assert.deepEqual(new Set(pages.map(({ instance }) => instance)), new Set(['p2']));
  });

describe('a room without calls or connections', () => {
  for (const sentAfterMs of [-5, 0, 5, 50])
    it(`stays at its server if a request is sent ${sentAfterMs} ms after the crash of its peer`, () => {
      const { site, cluster } = webSite(false);
      const target = `/page?room=${site.roomAt('p2')}`;
      const inFlight = sentAfterMs < 0 ? site.send('p1', target) : undefined;
      site.run(Math.max(-sentAfterMs, 0));
      cluster.kill('p2', 'process', noticedMs);
      site.run(Math.max(sentAfterMs, 0));
      const page = inFlight ?? site.send('p1', target);
      site.run(10_000);
      assert.deepEqual([page.instance, site.fetch('p3', target).instance], ['p2', 'p2']);
    });

  it('does not wait for a server that has crashed with its peer', () => {
    const { site, cluster } = webSite(false);
    const target = `/page?room=${site.roomAt('p2')}`;
    site.stop('p2');
    cluster.kill('p2', 'process', noticedMs);
    assert.equal(site.fetch('p1', target).status, 200);
  });
});

it('retries all requests that were on their way to a dead host, whatever the retry budget', () => {
  const site = new WebSite();
  const targets = [`/page?room=${site.roomAt('p2')}`, '/page'];
  // Gossip declares the peer dead before its link times out.
  site.cluster.kill('p2', 'host', 1_000);
  const pages = targets.flatMap((target) =>
    Array.from({ length: 100 }, () => site.send('p1', target)),
  );
  site.run(10_000);
  assert.deepEqual(new Set(pages.map(({ status }) => status)), new Set([200]));
});

describe('a web session fails over', () => {
  it('after health.pauseMs without its peer, while new sessions do not wait', () => {
    const { site, cluster, cookie } = webSite(true);
    cluster.kill('p2', 'process', noticedMs);
    const page = site.send('p1', '/page', cookie);
    for (let at = 0; at < 100; at++) assert.equal(site.fetch('p1', `/page?room=${at}`).status, 200);
    site.run(healthLimits.pauseMs - 11_000);
    assert.equal(page.status, undefined);
    site.run(1_000 + noticedMs);
    assert.equal(page.status, 200);
  });

  it('with the verdict of gossip if its host is off', () => {
    const { site, cluster, cookie } = webSite(true, false);
    cluster.kill('p2', 'host', noticedMs);
    site.run(noticedMs + 500);
    assert.equal(site.fetch('p1', '/page', cookie).status, 200);
  });

  it('at once if the port of its server is closed', () => {
    const { site, cluster, cookie } = webSite(false);
    site.stop('p2');
    cluster.kill('p2', 'process', noticedMs);
    site.run(100);
    assert.equal(site.fetch('p1', '/page', cookie).status, 200);
  });

  it('at once if its adopted server dies between two probes', () => {
    const { site, cluster, cookie } = webSite(false);
    cluster.kill('p2', 'process', noticedMs);
    site.run(500);
    site.stop('p2');
    assert.equal(site.fetch('p1', '/page', cookie).status, 200);
  });

  it('when the address of its adopted server may have passed to another one', () => {
    const { site, cluster, cookie } = webSite(false);
    cluster.kill('p2', 'process', noticedMs);
    site.run(300_000);
    assert.equal(site.fetch('p1', '/page', cookie).instance, 'p2');
    site.stop('p2');
    site.run(2 * presenceLimits.webProbeMs);
    site.start('p2');
    site.run(10_000);
    assert.match(site.fetch('p1', '/page', cookie).instance ?? '', /^p[13]$/u);
  });
});

it('the calls for a registrar on 127.0.0.1 wait for its peer, and no others do', () => {
  const site = new RegistrarSite('loopback', 1);
  const users = Array.from({ length: 30 }, (_, at) => `user${at}`);
  site.cluster.clock.run(15_000);
  site.register(users);
  const before = site.serversOf(users);
  assert.ok(before.includes('p2'));
  setHosts(site.cluster, true);
  site.cluster.kill('p2', 'process', noticedMs);
  site.cluster.clock.run(20_000);
  assert.deepEqual(
    site.serversOf(users),
    before.map((it) => (it === 'p2' ? 'no server' : it)),
  );
  assert.ok(!site.serversOf(users.map((it) => `new-${it}`)).includes('no server'));
  site.cluster.clock.run(healthLimits.pauseMsMax);
  assert.ok(!site.serversOf(users).includes('no server'));
});

for (const [number, earlierCall, status] of [
  ['500', 'ended', 200],
  ['500', 'running', undefined],
  ['112', 'ended', 200],
] as const)
  it(`a call to ${number} ${status ? 'does not wait' : 'waits'} for the crashed peer of an earlier call that is ${earlierCall}`, () => {
    const rules = rulesOf(
      '<user-centric-rules><sip-rules><header name="To" return="request.to.uri.user"><exist/></header></sip-rules></user-centric-rules>',
    );
    const layout = { seed: 1, peers: 3, workers: 1, remoteServers: 0, isLoopback: true };
    const site = new Site({
      ...layout,
      rules,
      serverTransport: 'UDP',
      publicSpread: 'per-packet',
      serverSpread: 'fixed',
    });
    const { clock } = site.cluster;
    clock.run(40_000);
    setHosts(site.cluster, true);
    for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    const phone = site.client('phone', 'UDP');
    const earlier = Array.from({ length: 6 }, () => phone.call(`sip:${number}@example.com`));
    clock.run(2_000);
    if (earlierCall === 'ended')
      for (const { dialogs } of earlier) for (const dialog of dialogs.values()) dialog.hangUp();
    clock.run(2_000);
    const [home] = [...site.servers].find(([, { received }]) => received.length > 0)!;
    site.killPeer(home, 'process');
    clock.run(5_000);
    const call = phone.call(`sip:${number}@example.com`);
    clock.run(5_000);
    assert.equal(call.status, status);
  });

for (const [rejection, status, attempts] of [
  [403, 403, 1],
  [503, 200, 2],
] as const)
  it(`a trunk's ${rejection} over TCP for a paused peer reaches either the caller or that peer`, () => {
    const trunk = { ...registering, failover: { statuses: [403, 503] } };
    const rig = new TrunkSite({
      transport: 'TCP',
      serverTransport: 'TCP',
      serverSpread: 'fixed',
      trunk,
    });
    rig.carrier.needsRegistration = false;
    keepPortsOpen(rig.site.cluster);
    for (const gateway of rig.gateways) gateway.behaviour = () => ({ rejection, delayMs: 5_000 });
    const ingress = rig.registrant === 'p1' ? 1 : 0;
    const call = rig.callOut(ingress);
    rig.run(200);
    for (const gateway of rig.gateways) gateway.behaviour = () => ({ ringMs: 10 });
    rig.site.pause(`p${ingress + 1}`, 10_000);
    rig.run(20_000);
    assert.deepEqual(
      [call.status, rig.gateways.flatMap((it) => it.received).length],
      [status, attempts],
    );
  });

it("a trunk's 503 for a paused peer does not place a call again that was cancelled elsewhere", () => {
  const rig = new TrunkSite({ transport: 'TCP', serverSpread: 'floating' });
  const ingress = rig.registrant === 'p1' ? 1 : 0;
  if (ingress > 0) rig.site.moveAddresses();
  rig.carrier.needsRegistration = false;
  keepPortsOpen(rig.site.cluster);
  for (const gateway of rig.gateways)
    gateway.behaviour = () => ({ rejection: 503, delayMs: 5_000 });
  const call = rig.callOut(ingress);
  rig.run(400);
  for (const gateway of rig.gateways) gateway.behaviour = () => ({ ringMs: 20_000 });
  rig.site.pause(`p${ingress + 1}`, 10_000);
  rig.run(7_000);
  call.cancel();
  rig.run(40_000);
  assert.deepEqual(
    rig.gateways.flatMap(({ received }) => received.map(({ endedBy }) => endedBy)),
    ['rejection'],
  );
});

describe('the calls of a tenant whose server listens on 127.0.0.1', () => {
  function tenantSite() {
    const rules = rulesOf(
      '<user-centric-rules><sip-rules><header name="To" return="request.to.uri.host"><exist/></header></sip-rules></user-centric-rules>',
    );
    const site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, isLoopback: true, rules },
      ...{ serverTransport: 'UDP', publicSpread: 'floating', serverSpread: 'fixed' },
    });
    const { clock } = site.cluster;
    clock.run(40_000);
    keepPortsOpen(site.cluster);
    for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 500 });
    const phone = site.client('phone', 'UDP');
    const dial = (user: string, tenant: string) => phone.call(`sip:${user}@${tenant}`);
    const serversOf = ({ callId }: { callId: string }) =>
      [...site.servers]
        .filter(([, { received }]) => received.some((it) => it.callId === callId))
        .map(([name]) => name);
    const tenants = Array.from({ length: 12 }, (_, index) => `t${index}.example.com`);
    const calls = tenants.map((tenant) => dial('room', tenant));
    clock.run(5_000);
    const tenantAt = (server: string) =>
      tenants[calls.findIndex((call) => serversOf(call).includes(server))]!;
    return { site, clock, dial, serversOf, tenantAt };
  }

  it('wait for its paused peer, except for an emergency call', () => {
    const { site, clock, dial, serversOf, tenantAt } = tenantSite();
    site.pause('p2', 15_000);
    clock.run(6_000);
    const emergency = dial('112', tenantAt('p2'));
    clock.run(2_000);
    assert.equal(emergency.status, 200);
    for (const moment of ['during the pause', 'after the pause']) {
      const member = dial('room', tenantAt('p2'));
      clock.run(20_000);
      assert.deepEqual([member.status, serversOf(member)], [200, ['p2']], moment);
    }
  });

  it('wait with an emergency call too if no other server accepts calls', () => {
    const { site, clock, dial, serversOf, tenantAt } = tenantSite();
    for (const peer of ['p1', 'p3'])
      site.cluster.peer(peer).core.life.order({ status: 'draining' });
    site.pause('p2', 10_000);
    clock.run(6_000);
    const emergency = dial('112', tenantAt('p2'));
    clock.run(20_000);
    assert.deepEqual([emergency.status, serversOf(emergency)], [200, ['p2']]);
  });

  it('reach only their pinned server if its peer pauses briefly', async () => {
    const { site, clock, dial, serversOf, tenantAt } = tenantSite();
    for (const { core } of site.cluster.running) await core.state.setPin(tenantAt('p3'), 'p2');
    clock.run(5_000);
    site.pause('p2', 2_000);
    clock.run(50);
    const call = dial('room', tenantAt('p3'));
    clock.run(20_000);
    assert.deepEqual([call.status, serversOf(call)], [200, ['p2']]);
  });
});
