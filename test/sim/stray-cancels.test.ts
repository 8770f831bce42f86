import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Call, StrictAgent } from './site/strict-agent.ts';
import { uriOf, type TextMessage } from './site/text-message.ts';

/* A CANCEL or BYE that gets a final response from the wrong party is never sent again, so its call would not end. */

function siteWith(options: Partial<SiteOptions>): Site {
  return new Site({
    seed: 1,
    peers: 3,
    remoteServers: 3,
    serverTransport: 'UDP',
    publicSpread: 'floating',
    serverSpread: 'fixed',
    ...options,
  });
}

/** Returns a site whose sidecar servers ignore probes, so that only their own peers deliver to them. */
function siteWithLocalServers(peers: number): Site {
  const site = siteWith({ remoteServers: 0, peers });
  for (const server of site.servers.values()) server.admits = ({ method }) => method !== 'OPTIONS';
  return site;
}

/** Places calls through the peer that holds the public address, and lets them ring. */
function ring(site: Site, transport: ClientTransport): Call[] {
  const phone = site.client('phone', transport);
  const calls = Array.from({ length: 12 }, () => phone.call('sip:callee@example.com'));
  site.cluster.clock.run(500);
  assert.ok(calls.every(({ hasRung }) => hasRung));
  return calls;
}

function endsOf(agents: Iterable<StrictAgent>): Set<string | undefined> {
  return new Set([...agents].flatMap(({ received }) => received.map(({ endedBy }) => endedBy)));
}

describe('a CANCEL ends its call', () => {
  it('if the only peer that knew the transaction has died', () => {
    const site = siteWith({ config: { sip: { algorithm: 'round-robin' } } });
    const { cluster } = site;
    for (const other of ['p2', 'p3']) cluster.cut('p1', other);
    const calls = ring(site, 'UDP');
    site.kill('p1', 'process');
    cluster.clock.run(40_000);
    for (const call of calls) call.cancel();
    cluster.clock.run(1_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
  });

  for (const transport of ['UDP', 'TCP'] as const) {
    it(`over ${transport} when its instance returns from a partition`, () => {
      const site = siteWithLocalServers(3);
      const { cluster } = site;
      const calls = ring(site, transport);
      cluster.divide(['p2'], 9_000, 3_000);
      cluster.clock.run(4_000);
      for (const call of calls) call.cancel();
      cluster.clock.run(15_000);
      assert.deepEqual(endsOf(site.servers.values()), new Set(['cancel']));
    });
  }

  it('when its instance returns, although no other instance was left meanwhile', () => {
    const site = siteWithLocalServers(2);
    const { cluster } = site;
    const calls = ring(site, 'TCP');
    cluster.disable('p1');
    cluster.divide(['p2'], 9_000, 3_000);
    cluster.clock.run(4_000);
    for (const call of calls) call.cancel();
    cluster.clock.run(15_000);
    assert.deepEqual(endsOf([site.servers.get('p2')!]), new Set(['cancel']));
  });

  it("at a phone whose connection is at a peer that the server's peer briefly cannot reach", () => {
    const site = siteWith({});
    const { clock } = site.cluster;
    const phone = site.client('phone', 'WS');
    let register: TextMessage | undefined;
    for (const server of site.servers.values())
      server.reply = (request) => ((register = request), {});
    phone.register('phone', () => undefined);
    clock.run(500);
    const headers = register!.all('path').map((path) => `Route: ${path}`);
    const call = site.servers
      .get('s2')!
      .call(uriOf(register!.first('contact')), undefined, { headers });
    clock.run(500);
    site.cluster.divide(['p1'], 1_000, 3_000);
    call.cancel();
    clock.run(5_000);
    assert.deepEqual([call.status, endsOf([phone])], [487, new Set(['cancel'])]);
  });
});

describe('a CANCEL of an unknown transaction', () => {
  /** Returns the number of servers that get a CANCEL whose INVITE they have not seen, and the statuses that its sender gets. */
  function cancelUnknown(
    site: Site,
    transport: ClientTransport = 'UDP',
    waitMs = 5_000,
  ): [servers: number, statuses: number[]] {
    const [phone, statuses] = [site.client('phone', transport), [] as number[]];
    const reached = new Set<StrictAgent>();
    for (const server of site.servers.values())
      server.admits = ({ method }) => method !== 'CANCEL' || Boolean(reached.add(server));
    phone.admits = ({ status }) => Boolean(statuses.push(status));
    phone.send('CANCEL', 'sip:callee@example.com', {}, () => undefined);
    site.cluster.clock.run(waitMs);
    return [reached.size, statuses];
  }

  it('reaches all servers after a change in the cluster, and gets a single 481 after 31 s', () => {
    const results = [30_000, 32_000].map((waitMs) => {
      const site = siteWith({});
      site.kill('p3', 'process');
      site.cluster.clock.run(5_000);
      return cancelUnknown(site, 'UDP', waitMs).join();
    });
    assert.deepEqual(results, ['3,', '3,481']);
  });

  it('gets no early 481 during a partition that has lasted for minutes', () => {
    const site = siteWith({});
    site.cluster.divide(['p3'], 400_000, 3_000);
    site.cluster.clock.run(300_000);
    assert.deepEqual(cancelUnknown(site), [3, []]);
  });

  it('gets its 481 at once if nobody would retransmit it', () => {
    assert.deepEqual(cancelUnknown(siteWith({ serverTransport: 'TCP' }), 'TCP'), [3, [481]]);
  });

  it('reaches one server of a cluster that has long been stable', () => {
    const site = siteWith({});
    site.cluster.clock.run(300_000);
    assert.deepEqual(cancelUnknown(site), [1, [481]]);
  });
});

describe('a peer that resumes after it was declared dead', () => {
  it('waits for its links before it routes the BYEs from its connections', () => {
    const site = siteWith({ remoteServers: 0, workers: 2 });
    for (const server of site.servers.values()) server.behaviour = () => ({ ringMs: 50 });
    const calls = ring(site, 'TCP');
    site.pause('p1', 5_000);
    for (const { dialogs } of calls) for (const dialog of dialogs.values()) dialog.hangUp();
    site.cluster.clock.run(10_000);
    assert.deepEqual(endsOf(site.servers.values()), new Set(['remote-bye']));
  });

  it('waits for its links before it starts a call, because its tables are out of date', () => {
    const site = siteWith({});
    const { clock } = site.cluster;
    const phone = site.client('phone', 'TCP');
    const isLinked: boolean[] = [];
    for (const server of site.servers.values()) {
      server.behaviour = () => (
        isLinked.push(site.cluster.peer('p1').core.world.links.isUp('p2')),
        {}
      );
    }
    site.pause('p1', 5_000);
    phone.call('sip:callee@example.com');
    clock.after(4_999, () => site.cluster.divide(['p1'], 500, 3_000));
    clock.run(10_000);
    assert.deepEqual(new Set(isLinked), new Set([true]));
  });

  it('does not start the calls that have waited in its socket, even if it sees no other peer', () => {
    const site = siteWithLocalServers(2);
    const { cluster } = site;
    cluster.divide(['p1'], 20_000, 3_000);
    cluster.clock.run(4_000);
    site.pause('p1', 4_000);
    const phone = site.client('phone', 'UDP');
    phone.call('sip:callee@example.com');
    cluster.clock.run(10_000);
    assert.deepEqual(
      [...site.servers.values()].map(({ received }) => received.length),
      [0, 1],
    );
  });
});
