import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { InstancesDnsConfig } from '../../src/host/config/index.ts';
import { sharedDigests } from '../../src/host/config/shared-settings.ts';
import { FoundServers, serversAt } from '../../src/host/io/discovery/found-servers.ts';
import { WebSite } from './web-site.ts';

const byMachine = { default: { hashBy: 'machine' }, ws: { hashBy: 'machine' } };
const contextRoots = [
  { path: '/', kind: 'converged' },
  { path: '/ws', pool: 'ws', kind: 'converged' },
];

function siteOf(list: readonly object[], pools: object = byMachine): WebSite {
  const http = { affinityKeys: ['room'], contextRoots };
  return new WebSite({
    config: () => ({ application: undefined, instances: { list }, pools, http }),
  });
}

/** Returns the instance of each of 30 rooms. */
function instancesOf(site: WebSite, path = '/page', peer = 'p1'): string[] {
  return Array.from(
    { length: 30 },
    (_, room) => site.fetch(peer, `${path}?room=${room}`).instance!,
  );
}

/** The first digit in the name of an instance is that of its machine. */
function assertTogether(site: WebSite, machineCount = 3): void {
  const digitOf = (name: string): string => /\d/.exec(name)![0];
  const pages = instancesOf(site).map(digitOf);
  assert.equal(new Set(pages).size, machineCount);
  assert.deepEqual(instancesOf(site, '/ws', 'p2').map(digitOf), pages);
}

function listOf(keysOf: (machine: number, pool: number) => object): object[] {
  return ['default', 'ws'].flatMap((pool, at) =>
    [1, 2, 3].map((machine) => ({ name: `${pool}${machine}`, pool, ...keysOf(machine, at) })),
  );
}

describe('pools with hashBy: machine', () => {
  const lists = {
    'IPv4 address': listOf((at, pool) => ({ http: `10.0.2.${at}:808${pool}` })),
    'IPv6 address': listOf((at, pool) => ({ http: `[2001:db8::${at}]:808${pool}` })),
    'machine key': listOf((at, pool) => ({ http: `10.1.${pool}.${at}:80`, machine: `m${at}` })),
    'order on one host': listOf((at, pool) => ({ http: `10.0.2.1:80${pool}${at}` })),
  };
  for (const [shared, list] of Object.entries(lists)) {
    it(`pair servers by their ${shared}, and fail over alike`, () => {
      const site = siteOf(list);
      assertTogether(site);
      for (const name of ['default1', 'ws1']) site.eject(name, true);
      assertTogether(site, 2);
    });
  }

  it('move only the routing keys of a drained server, also on a shared host', () => {
    const before = instancesOf(siteOf(lists['order on one host']));
    const site = siteOf(lists['order on one host']);
    for (const { core } of site.cluster.running)
      void core.state.setInstance('default1', { status: 'draining' });
    site.run(5_000);
    for (const [room, name] of instancesOf(site).entries())
      assert.equal(name !== before[room], before[room] === 'default1');
  });

  it('follow a reload, after which the shared settings differ', () => {
    const site = siteOf(lists['IPv4 address'], {});
    for (const { core } of site.cluster.running) {
      const before = sharedDigests(core.config)['pools.*.hashBy'];
      Object.assign(core.config, { pools: byMachine });
      core.configChanged(['pools']);
      assert.notEqual(sharedDigests(core.config)['pools.*.hashBy'], before);
    }
    site.run(5_000);
    assertTogether(site);
  });

  it('change no other pool', () => {
    const list = lists['IPv4 address'];
    const byName = instancesOf(siteOf(list, {}));
    assert.deepEqual(instancesOf(siteOf(list, { ws: byMachine.ws })), byName);
  });
});

describe('servers with nameBy: target', () => {
  const dns: InstancesDnsConfig = {
    name: '_http._tcp.test',
    type: 'srv',
    transport: 'tcp',
    nameBy: 'target',
  };
  const pod = (target: string, host: string) => ({
    target,
    host,
    port: 80,
    priority: 0,
    weight: 0,
  });
  const namesOf = (...pods: ReturnType<typeof pod>[]): string[] =>
    serversAt(pods, dns).map(({ name }) => name);

  function discover(site: WebSite, network: number, pool = 'default'): void {
    const pods = [1, 2, 3].map((at) => pod(`pod-${at}.test`, `10.1.${network}.${at}`));
    for (const peer of site.cluster.running)
      peer.run(() => peer.core.servers.discovered(serversAt(pods, { ...dns, pool }), pool));
    site.run(5_000);
  }

  it('keep their sessions at a peer that starts after they have left DNS', () => {
    const site = siteOf([], { ws: {} });
    discover(site, 1);
    const cookies = site.sessionAt('pod-2.test_80');
    const listed = serversAt([pod('pod-1.test', '10.1.1.1')], dns);
    const [left] = serversAt([pod('pod-2.test', '10.1.1.2')], dns);
    site.cluster
      .peer('p1')
      .core.servers.discovered([...listed, { ...left!, status: 'draining' }], 'default');
    // A peer that has just started knows only what DNS lists now.
    site.cluster.peer('p2').core.servers.discovered(listed, 'default');
    site.run(1_000);
    assert.equal(site.fetch('p2', '/page', cookies).instance, 'pod-2.test_80');
    assert.deepEqual(new Set(instancesOf(site, '/page', 'p2')), new Set(['pod-1.test_80']));
  });

  it('keep their routing keys and cookies at new addresses', () => {
    const site = siteOf([], { ws: {} });
    discover(site, 1);
    const [before, cookies] = [instancesOf(site), site.sessionAt('pod-2.test_80')];
    discover(site, 2);
    assert.deepEqual(instancesOf(site), before);
    assert.equal(site.fetch('p2', '/page', cookies).instance, 'pod-2.test_80');
  });

  it('have their target as their machine', () => {
    const site = siteOf([]);
    discover(site, 1);
    discover(site, 2, 'ws');
    assertTogether(site);
  });

  it('get valid and distinct names from long and unusual targets', () => {
    const targets = [`${'a'.repeat(63)}.one`, `${'a'.repeat(63)}.two`, 'a b', 'a+b'];
    const names = namesOf(...targets.map((target) => pod(target, '10.1.0.1')));
    assert.equal(new Set(names).size, targets.length);
    for (const name of names) assert.match(name, /^[\w.-]{1,64}$/);
  });

  it('give the name to one address of a target, whatever the order and case', () => {
    assert.deepEqual(namesOf(pod('A', '10.1.0.2'), pod('A', '10.1.0.1')), ['10.1.0.2_80', 'a_80']);
  });

  it('take over the address of a server that has left DNS', () => {
    const found = new FoundServers();
    found.take(serversAt([pod('a', '10.1.0.1')], dns), 0);
    const next = serversAt([pod('b', '10.1.0.1')], dns);
    assert.deepEqual(found.take(next, 1), next);
  });
});
