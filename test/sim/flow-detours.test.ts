import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Site, type SiteOptions } from './site/site.ts';
import type { Behaviour, Call } from './site/strict-agent.ts';
import { TrunkSite } from './site/trunk-site.ts';

/** A browser has registered through p2, and is called by a server that sends to p1. */
function start(options: Partial<SiteOptions> = {}) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 1, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'fixed', config: { sip: { pathUnasked: true } } },
    ...options,
  });
  const { cluster } = site;
  const run = (ms: number): void => cluster.clock.run(ms);
  const [server] = site.servers.values();
  const headers: string[] = [];
  for (const each of site.servers.values()) {
    each.reply = (request) => {
      headers.push(...request.all('path').map((path) => `Route: ${path}`));
      return {};
    };
  }
  site.moveAddresses();
  const phone = site.client('ann', 'WS');
  phone.register('ann', () => undefined);
  run(1_000);
  const call = (behaviour: Behaviour = { ringMs: 10 }): Call => {
    phone.behaviour = () => behaviour;
    return server!.call('sip:ann@ann.invalid;transport=ws', undefined, { headers });
  };
  const cut = (): void => {
    for (const one of site.processesOf('p1'))
      for (const other of site.processesOf('p2')) cluster.cut(one, other);
  };
  return { site, cluster, phone, run, call, cut };
}

for (const options of [
  { remoteServers: 1 },
  { remoteServers: 0 },
  { remoteServers: 1, serverTransport: 'TCP' },
  { remoteServers: 0, serverTransport: 'TCP', workers: 2 },
] as const) {
  describe(`a phone behind a broken link, with ${JSON.stringify(options)}`, () => {
    it('gets the first INVITE, its ACK and a late BYE without a retransmission', () => {
      const { phone, run, call, cut } = start(options);
      cut();
      run(15_000);
      const { dialogs } = call();
      run(400);
      assert.equal(phone.received[0]?.state, 'established');
      run(60_000);
      const [dialog] = dialogs.values();
      dialog!.hangUp();
      run(400);
      assert.equal(dialog!.byeStatus, 200);
    });

    it('gets the CANCEL of a call that rang before', () => {
      const { run, call, cut } = start(options);
      const placed = call({});
      run(1_000);
      cut();
      placed.cancel();
      run(400);
      assert.equal(placed.status, 487);
    });

    it('can answer a call that rang before', () => {
      const { phone, run, call, cut } = start(options);
      call({ ringMs: 40_000 });
      run(1_000);
      cut();
      run(39_400);
      assert.equal(phone.received[0]?.state, 'established');
    });

    it('gets a call that found no way at first', () => {
      const { site, cluster, phone, run, call, cut } = start(options);
      const { links } = cluster.peer('p1').environment;
      const pairs = site
        .processesOf('p3')
        .flatMap((one) => site.processesOf('p2').map((other) => [one, other] as const));
      cut();
      for (const pair of pairs) links.cut(...pair);
      const placed = call();
      run(1_000);
      for (const pair of pairs) links.join(...pair);
      run(7_500);
      assert.deepEqual([placed.status, phone.received.length], [200, 1]);
    });
  });
}

describe('a call to a phone that is out of reach', () => {
  it('gets 430 once gossip has declared the host with its connection dead', () => {
    const { site, run, call } = start({ remoteServers: 0 });
    site.killPeer('p2', 'host');
    run(3_500);
    const placed = call();
    run(100);
    assert.equal(placed.status, 430);
  });

  it('gets 430 at once if the process with its connection has ended', () => {
    const { site, run, call } = start();
    site.killPeer('p2', 'process');
    const placed = call();
    run(100);
    assert.equal(placed.status, 430);
  });
});

for (const transport of ['UDP', 'TCP'] as const) {
  it(`a call over ${transport} leaves from the registrant although the link to it is down`, () => {
    const rig = new TrunkSite({ transport, serverSpread: 'fixed' });
    const server = Number(rig.registrant.slice(1)) % 3;
    rig.site.cluster.cut(`p${server + 1}`, rig.registrant);
    rig.run(1_000);
    const [caller] = rig.establish(rig.callOut(server));
    assert.equal(rig.send(caller, 'BYE')?.status, 200);
  });
}

describe('a phone at a paused peer', () => {
  function pause(serverTransport: 'UDP' | 'TCP') {
    const rig = start({ serverTransport });
    const { cluster } = rig;
    const probePort = (_: unknown, done: (cause?: string) => void) =>
      cluster.clock.after(1, () =>
        done(cluster.peer('p2').isRunning ? undefined : 'connection refused'),
      );
    for (const { core } of cluster.running) Object.assign(core.world, { probePort });
    rig.site.pause('p2', 10_000);
    rig.run(5_000);
    return rig;
  }

  for (const transport of ['UDP', 'TCP'] as const) {
    it(`gets a call from a server on ${transport} when the peer resumes`, () => {
      const { run, call } = pause(transport);
      const placed = call();
      run(10_000);
      assert.equal(placed.status, 200);
    });

    it(`gives a server on ${transport} its 430 with the next copy if the peer is then killed`, () => {
      const { site, run, call } = pause(transport);
      const placed = call();
      run(2_000);
      site.killPeer('p2', 'process');
      run(2_000);
      assert.equal(placed.status, 430);
    });
  }
});
