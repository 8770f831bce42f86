import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Site } from './site/site.ts';

/* A peer queries the others before it fails a call over. In these tests, the call changes before or during that query. */

const hosts = ['203.0.113.1', '203.0.113.2'];
const uri = 'sip:100@acme.trunk.invalid';

/** Starts two peers with a link that takes 100 ms in each direction. */
function scene(failover: object) {
  const site = new Site({
    ...{ seed: 1, peers: 2, remoteServers: 1, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'floating', sendsFromOwnAddress: true },
    config: { trunks: [{ name: 'acme', sources: hosts, gateways: hosts, failover }] },
  });
  const gateways = site.carrier('acme.example', 'UDP', ['gw1', 'gw2'], hosts);
  const { links } = site.cluster.peer('p1').environment;
  links.congest('p1', 'p2', 100, false);
  links.congest('p2', 'p1', 100, false);
  const run = (durationMs: number): void => site.cluster.clock.run(durationMs);
  return { site, gateways, run, server: site.servers.get('s1')! };
}

describe('a call whose gateway exceeds progressMs', () => {
  for (const [when, delayMs, counts] of [
    ['stays if its 180 arrives during', 1_100, [1, 0]],
    ['fails over if its 180 arrives after', 1_300, [1, 1]],
  ] as const)
    it(`${when} the query`, () => {
      const { gateways, run, server } = scene({ progressMs: 1_000 });
      gateways[0]!.behaviour = () => ({ delayMs });
      server.call(uri);
      run(5_000);
      assert.deepEqual(
        gateways.map(({ received }) => received.length),
        counts,
      );
    });
});

describe('two peers with copies of an INVITE that query each other at once', () => {
  for (const first of ['p1', 'p2'])
    it(`leave the failover to the lower name if ${first} had the first copy`, () => {
      const { site, gateways, run, server } = scene({ responseMs: 2_000 });
      gateways[0]!.behaviour = () => ({ isSilent: true });
      gateways[1]!.behaviour = () => ({ ringMs: 10 });
      if (first === 'p2') site.moveAddresses();
      const call = server.call(uri);
      run(100);
      site.moveAddresses();
      run(1_850);
      // The copies are 500 ms apart, so this pause makes the two timers fire together.
      site.pause(first, 550);
      run(1_000);
      const invites = site.cluster.trace.hops.filter(
        ({ to, message }) => to.startsWith('gw2') && message?.method === 'INVITE',
      );
      assert.deepEqual([call.status, invites.map(({ from }) => from)], [200, ['p1']]);
    });
});

describe('a peer with the first copy of an INVITE whose responses pass another peer', () => {
  /** The server responds to the second copy, and then hangs. */
  function hungAfterResponse({ phoneAdmits = true, hasKey = false } = {}) {
    const site = new Site({
      ...{ seed: 1, peers: 2, remoteServers: 2, serverTransport: 'UDP' },
      ...{ publicSpread: 'floating', serverSpread: 'fixed' },
      config: { sip: { failover: { failFast: hasKey } } },
      rules: {
        kind: 'rule',
        sipKey: (message) => (hasKey && message.header('To')?.includes('room') ? 'room' : null),
        httpKey: () => null,
      },
    });
    const { clock } = site.cluster;
    const servers = [...site.servers.values()];
    const phone = site.client('phone', 'UDP');
    phone.admits = () => phoneAdmits;
    for (const server of servers) server.admits = () => false;
    const { callId } = phone.call('sip:room@example.com');
    const called = () =>
      servers.filter(({ received }) => received.some((it) => it.callId === callId));
    clock.run(100);
    for (const server of servers) server.admits = () => true;
    site.moveAddresses();
    clock.run(700);
    called()[0]!.standStill();
    site.moveAddresses();
    // Further calls reveal the hang.
    for (let count = 0; count < 12; count++)
      site.client(`phone${count}`, 'UDP').call('sip:100@example.com');
    clock.run(400);
    return { site, clock, called };
  }

  it('keeps a call with a routing key at its server if that peer has since been cut off', () => {
    const { site, clock, called } = hungAfterResponse({ hasKey: true });
    site.cluster.cut('p1', 'p2');
    clock.run(15_000);
    assert.equal(called().length, 1);
  });

  it('keeps a call with a routing key at its server during and after a partition', () => {
    const { site, clock, called } = hungAfterResponse({ hasKey: true });
    site.cluster.divide(['p1'], 15_000, 3_000);
    clock.run(60_000);
    assert.equal(called().length, 1);
  });

  for (const [fault, what] of [
    ['exited', 'process'],
    ['lost power', 'host'],
  ] as const)
    it(`fails a call without a routing key over if that peer has ${fault}`, () => {
      const { site, clock, called } = hungAfterResponse();
      site.kill('p2', what);
      clock.run(3_000);
      assert.equal(called().length, 2);
    });

  it('fails a call without a routing key over if that peer has lost power together with its sidecar server', () => {
    const site = new Site({
      ...{ seed: 97, peers: 3, remoteServers: 0, serverTransport: 'UDP' },
      ...{ publicSpread: 'floating', serverSpread: 'fixed' },
      rules: { kind: 'rule', sipKey: () => null, httpKey: () => null },
    });
    const { clock, running } = site.cluster;
    const probePort = (_: unknown, done: (cause: string) => void) =>
      clock.after(2_000, () => done('no response'));
    for (const { core } of running) Object.assign(core.world, { probePort });
    const servers = [...site.servers.values()];
    for (const server of servers) {
      server.admits = () => false;
      server.behaviour = () => ({ ringMs: 4_000 });
    }
    const call = site.client('phone', 'UDP').call('sip:100@example.com');
    clock.run(100);
    for (const server of servers) server.admits = () => true;
    site.moveAddresses();
    clock.run(1_100);
    assert.equal(site.servers.get('p2')!.received.length, 1);
    site.kill('p2', 'host');
    clock.run(9_000);
    assert.equal(call.status, 200);
  });

  it('fails a call with a routing key over if that peer has lost power, and the caller has missed the responses', () => {
    const { site, clock, called } = hungAfterResponse({ phoneAdmits: false, hasKey: true });
    site.kill('p2', 'host');
    clock.run(15_000);
    assert.equal(called().length, 2);
  });
});

it('A peer with a copy does not fail over a call that rings through another peer when its server hangs', () => {
  const site = new Site({
    ...{ seed: 1, peers: 2, remoteServers: 2, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'fixed' },
  });
  const { clock } = site.cluster;
  const servers = [...site.servers.values()];
  for (const server of servers) server.behaviour = () => ({ omitsTrying: true, delayMs: 700 });
  const phone = site.client('phone', 'UDP');
  const { callId } = phone.call('sip:100@example.com');
  const called = () =>
    servers.filter(({ received }) => received.some((it) => it.callId === callId));
  clock.run(100);
  site.moveAddresses();
  clock.run(700);
  called()[0]!.standStill();
  // Further calls reveal the hang.
  for (let count = 0; count < 12; count++) phone.call('sip:100@example.com');
  clock.run(15_000);
  assert.equal(called().length, 1);
});
