import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { forwardingLimits } from '../../src/proxy/sip-proxy/limits.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { MediaSite } from './site/media-site.ts';
import { clientTransports, type ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Call, StrictAgent } from './site/strict-agent.ts';
import { uriOf, type TextMessage } from './site/text-message.ts';
import { tenantRules } from './tenants.ts';

/* The requests of one transaction may enter at different peers, and its receiver must still take them for one transaction. */

function siteWith(options: Partial<Omit<SiteOptions, 'config'>> & { config?: ConfigKeys }): Site {
  return new Site({
    ...{ seed: 1, peers: 3, remoteServers: 3, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'fixed', ...options },
    // The simulator turns this key on, whereas a real peer has it off by default.
    config: { sip: { useIpLoadBalancerAddressInViaHeaders: false }, ...options.config },
  });
}

function run(site: Site, ms: number): void {
  site.cluster.clock.run(ms);
}

function endsOf(agents: Iterable<StrictAgent>): Set<string | undefined> {
  return new Set([...agents].flatMap(({ received }) => received.map(({ endedBy }) => endedBy)));
}

/** Registers a phone at the holder of the public address, and returns a function with which a server calls it. */
function register(site: Site, transport: ClientTransport): [StrictAgent, (from: string) => Call] {
  const phone = site.client('phone', transport);
  phone.transactions.headers = ['Supported: outbound'];
  let request: TextMessage | undefined;
  for (const server of site.servers.values())
    server.reply = (it) => ((request = it.method === 'REGISTER' ? it : request), {});
  phone.register('phone', () => undefined);
  run(site, 500);
  const headers = request!.all('path').map((path) => `Route: ${path}`);
  const contact = uriOf(request!.first('contact'));
  return [phone, (from) => site.servers.get(from)!.call(contact, undefined, { headers })];
}

/** Places calls through the holder of the public address, and lets them ring. */
function ring(site: Site, headers: string[] = []): Call[] {
  const phone = site.client('caller', 'UDP');
  const call = (): Call => phone.call('sip:callee@example.com', undefined, { headers });
  const calls = Array.from({ length: 12 }, call);
  run(site, 200);
  return calls;
}

/** A peer with seeds joins through promises. */
async function runWithPromises(site: Site, ms: number): Promise<void> {
  for (let leftMs = ms; leftMs > 0; leftMs -= 100) {
    run(site, 100);
    await setImmediate();
  }
}

/** Restarts a peer, and waits until it serves. */
function restart(site: Site, peer: string): void {
  site.killPeer(peer, 'process');
  site.start(peer);
  run(site, site.cluster.settlesMs);
  site.checkHealth();
}

describe("a server's call to a registered phone", () => {
  for (const transport of clientTransports) {
    it(`is one transaction at a ${transport} phone, through whichever process its requests enter`, () => {
      const site = siteWith({ serverSpread: 'floating', workers: 2 });
      const [phone, callPhone] = register(site, transport);
      const vias = new Set<string>();
      phone.admits = ({ via }) => Boolean(vias.add(via.sentBy));
      phone.behaviour = () => ({ omitsTrying: true, delayMs: 700 });
      const calls = [...site.servers.keys()].map(callPhone);
      run(site, 200);
      site.moveAddresses();
      run(site, 800);
      site.moveAddresses();
      for (const call of calls) call.cancel();
      run(site, 1_000);
      assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([487]));
      assert.deepEqual([endsOf([phone]), vias.size], [new Set(['cancel']), 1]);
    });
  }

  it('is cancelled although the peer that sent its INVITE has died', () => {
    const site = siteWith({ serverSpread: 'floating' });
    const [phone, callPhone] = register(site, 'TLS');
    site.moveAddresses();
    const call = callPhone('s1');
    run(site, 500);
    site.kill('p2', 'host');
    call.cancel();
    run(site, 5_000);
    assert.deepEqual(endsOf([phone]), new Set(['cancel']));
  });

  for (const serverTransport of ['UDP', 'TCP'] as const) {
    it(`is cancelled over ${serverTransport} when the peer with the connection returns from a partition`, () => {
      const site = siteWith({ serverTransport });
      const [phone, callPhone] = register(site, 'WS');
      const call = callPhone('s2');
      run(site, 500);
      site.cluster.divide(['p1'], 15_000, 3_000);
      run(site, 4_000);
      call.cancel();
      run(site, 16_000);
      assert.deepEqual([call.status, endsOf([phone])], [487, new Set(['cancel'])]);
    });
  }
});

describe('a peer that has just started', () => {
  for (const workers of [1, 2]) {
    it(`writes the same Via as the others with ${workers} processes, although the servers have missed its test`, () => {
      const site = siteWith({ workers });
      const calls = ring(site);
      for (const server of site.servers.values())
        server.admits = ({ via }) => !via.branch.includes('via');
      restart(site, 'p2');
      site.moveAddresses();
      for (const call of calls) call.cancel();
      run(site, 200);
      assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
    });
  }

  it('repeats a lost test of the shared Via within a second', () => {
    const site = siteWith({ peers: 1, remoteServers: 1 });
    const calls = ring(site);
    const server = site.servers.get('s1')!;
    server.admits = ({ via }) => !via.branch.includes('via');
    restart(site, 'p1');
    server.admits = () => true;
    run(site, 1_000);
    for (const call of calls) call.cancel();
    run(site, 200);
    assert.deepEqual(endsOf([server]), new Set(['cancel']));
  });

  it('lets a CANCEL wait for the end of a partition that hides the instance from it', async () => {
    const config = { gossip: { seeds: ['127.0.0.1:7000'] } };
    const site = siteWith({ remoteServers: 0, config });
    await runWithPromises(site, 10_000);
    const calls = ring(site);
    site.cluster.divide(['p2'], 15_000, 3_000);
    run(site, 4_000);
    restart(site, 'p2');
    await runWithPromises(site, 5_000);
    site.checkHealth();
    site.moveAddresses();
    for (const call of calls) call.cancel();
    run(site, 20_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });

  it('rejects a CANCEL without an INVITE at once if no peer is out of reach', () => {
    for (const peers of [1, 3]) {
      const site = siteWith({ peers });
      let status = 0;
      site.client('eve', 'UDP').send('CANCEL', 'sip:bob@example.com', {}, (it) => (status = it));
      run(site, 1_000);
      assert.equal(status, 481);
    }
  });
});

describe('the CANCEL of a call whose pool a header has selected', () => {
  function siteWithPools(): Site {
    const list = ['a', 'a', 'default'].map((pool, at) => ({
      name: `s${at + 1}`,
      pool,
      sip: `10.0.2.${at + 1}:5080`,
    }));
    const site = siteWith({ rules: tenantRules, config: { instances: { list } } });
    site.servers.get('s3')!.admits = ({ method }) => method === 'OPTIONS' || assert.fail(method);
    return site;
  }

  it('finds its server after all peers have restarted in turn', () => {
    const site = siteWithPools();
    const calls = ring(site, ['Tenant: a']);
    for (const peer of ['p1', 'p2', 'p3']) {
      restart(site, peer);
      run(site, 5_000);
    }
    for (const call of calls) call.cancel();
    run(site, 1_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });

  it('waits for the end of a partition that began before the call', () => {
    const site = siteWithPools();
    // The start of the cluster must not count as a recent change.
    run(site, 240_000);
    site.cluster.divide(['p1'], 15_000, 3_000);
    run(site, 4_000);
    const calls = ring(site, ['Tenant: a']);
    site.moveAddresses();
    for (const call of calls) call.cancel();
    run(site, 20_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });
});

describe('an INVITE that has failed over from a paused server', () => {
  it('is cancelled at that server at once, in case the peer with its transaction ends before the pause does', () => {
    const site = siteWith({});
    const paused = site.servers.get('s1')!;
    paused.standStill();
    const calls = ring(site);
    run(site, 5_000);
    site.moveAddresses();
    for (const call of calls) call.cancel();
    run(site, 200);
    restart(site, 'p1');
    paused.goOn();
    run(site, 1_000);
    assert.deepEqual(
      [endsOf([paused]), endsOf(site.servers.values()).size],
      [new Set(['cancel']), 1],
    );
  });

  it('is cancelled at its new server through a peer that has only sent a copy to the paused one', () => {
    const site = siteWith({});
    const paused = site.servers.get('s1')!;
    // The first copy is lost, so the paused server later responds to the peer with the second one.
    paused.admits = ({ method }) => method !== 'INVITE';
    const calls = ring(site);
    paused.admits = () => true;
    paused.standStill();
    site.moveAddresses();
    run(site, 500);
    site.moveAddresses();
    site.moveAddresses();
    run(site, 7_000);
    paused.goOn();
    run(site, 1_000);
    site.moveAddresses();
    for (const call of calls) call.cancel();
    run(site, 1_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });

  it('is cancelled at that server too, although the peer that sent the first copy has died', () => {
    const site = siteWith({});
    const paused = site.servers.get('s1')!;
    paused.standStill();
    const calls = ring(site);
    site.kill('p1', 'process');
    run(site, 12_000);
    paused.goOn();
    run(site, 1_000);
    assert.ok(paused.received.length > 0 && calls.every(({ hasRung }) => hasRung));
    for (const call of calls) call.cancel();
    run(site, 1_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });
});

describe('a peer whose copy of an INVITE was lost', () => {
  it('does not fail an answered call over when its server pauses later, although the responding peer has restarted', () => {
    const site = siteWith({});
    for (const server of site.servers.values()) {
      server.behaviour = () => ({ ringMs: 50 });
      server.admits = ({ method }) => method !== 'INVITE';
    }
    const calls = ring(site);
    for (const server of site.servers.values()) server.admits = () => true;
    site.moveAddresses();
    run(site, 1_000);
    restart(site, 'p2');
    run(site, forwardingLimits.hangCheckMs + 1_000);
    for (const name of ['s1', 's2']) site.servers.get(name)!.standStill();
    // The new calls make all peers notice the pause.
    const other = site.client('other', 'UDP');
    for (let count = 0; count < 30; count++) {
      other.call('sip:callee@example.com');
      site.moveAddresses();
    }
    run(site, 6_000);
    assert.deepEqual(new Set(calls.map(({ dialogs }) => dialogs.size)), new Set([1]));
  });
});

describe('a call to a paused server', () => {
  for (const pauseMs of [2_600, 3_300, 6_000])
    it(`is hung up there if that server answers after ${pauseMs} ms, when the call has gone elsewhere`, () => {
      const site = siteWith({ publicSpread: 'random', serverSpread: 'random' });
      const servers = [...site.servers.values()];
      for (const server of servers) server.behaviour = () => ({ ringMs: 0 });
      const paused = servers[0]!;
      paused.standStill();
      site.cluster.clock.after(pauseMs, () => paused.goOn());
      const calls = ring(site);
      run(site, 10_000);
      const legs = servers.flatMap(({ received }) => received);
      const running = legs.filter(({ state }) => state !== 'ended').map(({ callId }) => callId);
      assert.deepEqual(running.toSorted(), calls.map(({ callId }) => callId).toSorted());
      assert.ok(paused.received.some(({ wasAnswered, endedBy }) => wasAnswered && endedBy));
    });

  it('fails over as soon as a tolerant health check has noticed the pause', () => {
    const site = siteWith({ config: { health: { silentMs: 10_000 } } });
    site.servers.get('s1')!.standStill();
    const calls = ring(site);
    run(site, 12_000);
    assert.ok(calls.every(({ hasRung }) => hasRung));
  });
});

describe('an outgoing call whose responses arrive at a peer without a link to the sending one', () => {
  it('does not fail over to the next gateway', () => {
    const site = siteWith({});
    const gateways = site.carrier('carrier.example', 'UDP', ['gw1', 'gw2']);
    site.cluster.cut('p1', 'p2');
    const call = site.servers.get('s2')!.call('sip:callee@carrier.example');
    run(site, 5_000);
    const counts = gateways.map(({ received }) => received.length);
    call.cancel();
    run(site, 1_000);
    assert.deepEqual([counts, endsOf(gateways)], [[1, 0], new Set(['cancel'])]);
  });
});

describe('an INVITE that was rejected for want of a media engine', () => {
  it('is rejected again if the rejection was lost and an engine has returned', () => {
    const media = new MediaSite({}, { serverSpread: 'fixed' });
    const [server] = media.servers as [StrictAgent];
    for (const engine of media.engines) engine.crash('process');
    server.admits = ({ status }) => status !== 500;
    const call = media.call(server, 'sip:callee@203.0.113.1');
    media.run(5_000);
    for (const engine of media.engines) engine.start();
    server.admits = () => true;
    media.run(4_000);
    assert.deepEqual([call.status, media.gateway.received], [500, []]);
  });
});
