import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { publicAddressOf } from '../site/peer-sockets.ts';
import type { Request } from '../site/strict-transactions.ts';
import { LoadedSite, type Attempt, type Layout, type ServerModel } from './loaded-site.ts';
import { afterChallenge } from './scenarios.ts';

/* The admission queue, the retries and the frozen-server failover, where they meet a second fault. */

const remote: Layout = { peers: 3, remoteServers: 2, callsPerSecond: 25 };

function assertAnswered(calls: readonly Attempt[]): void {
  assert.deepEqual(new Set(calls.map(({ call }) => call.status)), new Set([200]));
}

/** Returns a site that has run for long enough to know the usual delay of its servers. */
function warm(layout: Layout): LoadedSite {
  const site = new LoadedSite(layout);
  site.offerCalls(0.1, 2_000);
  site.run(2_000);
  return site;
}

function freeze({ site }: LoadedSite, name: string, durationMs: number): void {
  const server = site.servers.get(name)!;
  server.standStill();
  site.cluster.clock.after(durationMs, () => server.goOn());
}

describe('a burst', () => {
  it('is absorbed although one server reaches its limit of calls', () => {
    const site = warm({ ...remote, remoteServers: 3, callsPerSecond: 10 });
    const fullAtMs = site.nowMs + 500;
    const behaviour = () => (site.nowMs > fullAtMs ? { rejection: 503 } : { ringMs: 0 });
    site.setServers({ behaviour }, 1);
    const calls = site.offerCalls(2, 2_000);
    site.run(12_000);
    assertAnswered(calls);
  });

  it('leaves no call ringing whose UDP caller has cancelled it before any response', () => {
    const site = warm({ ...remote, peers: 1, callsPerSecond: 10 });
    site.offerCalls(4, 1_500);
    site.run(1_400);
    const phone = site.site.client('caller', 'UDP');
    const request = phone.transactions.request.bind(phone.transactions);
    let sendCancel = (): void => undefined;
    phone.transactions.request = (invite: Request, branch, responded) => {
      sendCancel = () => request({ ...invite, method: 'CANCEL' }, branch, () => undefined);
      request(invite, branch, responded);
    };
    const call = phone.call('sip:callee@example.com');
    site.run(100);
    sendCancel();
    site.run(12_000);
    assert.ok(site.count('sip_admission_queue', 'waited') > 0);
    assert.ok((call.status ?? 0) >= 300, `the INVITE got ${call.status}`);
  });
});

it('overloaded servers that send no 100 Trying keep a short queue although datagrams are lost', () => {
  const site = new LoadedSite({ peers: 3, remoteServers: 0, callsPerSecond: 10 });
  site.setServers({ behaviour: () => ({ omitsTrying: true, ringMs: 0 }) });
  for (const server of site.site.servers.values())
    server.admits = () => site.site.cluster.random() > 0.05;
  site.offerCalls(0.8, 5_000);
  site.run(5_000);
  site.offerCalls(1.5, 5_000);
  site.run(5_000);
  const calls = site.offerCalls(1.5, 8_000);
  site.run(10_000);
  const timely = calls.filter(({ call, setupMs }) => call.status === 200 && setupMs < 1_000);
  assert.ok(
    timely.length > 0.7 * 8 * site.capacity,
    `${timely.length} calls were answered in time`,
  );
});

it('the answer to a challenge follows a call that has avoided a silent server, although that has recovered', () => {
  const site = warm({ ...remote, spread: 'random' });
  site.setServers({ behaviour: afterChallenge({ ringMs: 0 }) });
  site.challengesMax = 0;
  freeze(site, 's1', 7_000);
  site.offerCalls(0.2, 1_000);
  site.run(5_000);
  const phone = site.site.client('caller', 'UDP');
  const challenged = Array.from({ length: 10 }, () => phone.call('sip:callee@example.com'));
  site.run(5_000);
  assert.deepEqual(new Set(challenged.map(({ status }) => status)), new Set([401]));
  const answered = challenged.map(({ response }) => phone.call('sip:callee@example.com', response));
  site.run(1_000);
  assert.deepEqual(new Set(answered.map(({ status }) => status)), new Set([200]));
});

describe('a call leaves a frozen server', () => {
  it('to which it was diverted from another one', () => {
    const site = new LoadedSite({ ...remote, remoteServers: 0 });
    site.run(2_000);
    freeze(site, 'p1', 100_000);
    site.offerCalls(0.1, 1_000);
    site.run(4_000);
    freeze(site, 'p2', 6_000);
    const calls = site.offerCalls(0.3, 1_000);
    site.run(10_000);
    assertAnswered(calls);
  });

  it('that is then killed, although nobody retransmits over TCP', () => {
    const site = warm({ ...remote, transport: 'TCP' });
    const server = site.site.servers.get('s1')!;
    server.standStill();
    const calls = site.offerCalls(0.4, 500);
    site.run(1_000);
    server.crash();
    site.site.wire.close('TCP', server.address);
    site.site.wire.resetConnections();
    site.run(3_000);
    assertAnswered(calls);
  });

  it('whose late rejection ends at any peer that has sent it a copy', () => {
    for (let run = 0; run < 4; run++) {
      const site = new LoadedSite({ ...remote, spread: 'random' }, undefined, run);
      site.setServers({ behaviour: () => ({ ringMs: 8_000 }) });
      site.setServers({ behaviour: () => ({ rejection: 486 }) }, 1);
      site.run(2_000);
      freeze(site, 's1', 7_000);
      const calls = site.offerCalls(0.2, 1_000);
      site.run(14_000);
      assertAnswered(calls);
    }
  });

  it('although the peer that has claimed it from another one dies', () => {
    const site = new LoadedSite(remote);
    const { wire, sockets, cluster } = site.site;
    let entry = 'p2';
    wire.listen('UDP', publicAddressOf('UDP'), () => sockets.get(entry)!.outer);
    site.run(2_000);
    freeze(site, 's1', 100_000);
    const phone = site.site.client('caller', 'UDP');
    const calls = Array.from({ length: 8 }, () => phone.call('sip:callee@example.com'));
    site.run(100);
    entry = 'p3';
    // The next server responds only after that peer has died.
    site.setServers({ behaviour: () => ({ omitsTrying: true, delayMs: 200, ringMs: 0 }) });
    const hasMoved = (name: string) =>
      cluster.peer(name).counters.get('sip_failovers', 'silent') > 0;
    while (!hasMoved('p2') && !hasMoved('p3') && site.nowMs < 60_000) site.run(5);
    const [mover, other] = hasMoved('p2') ? ['p2', 'p3'] : ['p3', 'p2'];
    entry = other;
    site.site.killPeer(mover, 'process');
    wire.listen('UDP', `10.0.1.${mover[1]}:5070`, () => sockets.get(other)!.inner);
    site.run(8_000);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([200]));
  });

  it('and every peer leads its transfer to the new server', () => {
    const site = new LoadedSite({ ...remote, spread: 'random' });
    site.run(2_000);
    freeze(site, 's1', 6_000);
    const phone = site.site.client('caller', 'UDP');
    const calls = Array.from({ length: 16 }, () => phone.call('sip:callee@example.com'));
    site.run(10_000);
    const replacing = calls.map(({ callId, response }) => {
      const replaces = `${callId};to-tag=${response!.tag('to')};from-tag=${response!.tag('from')}`;
      return phone.call('sip:other@example.com', undefined, { headers: [`Replaces: ${replaces}`] });
    });
    site.run(2_000);
    const servers = replacing.map(({ response }) => response?.tag('to')?.split('-')[0]);
    assert.deepEqual(new Set(servers), new Set(['s2']));
  });
});

describe('servers that challenge each call', () => {
  function challenging(
    layout: Partial<Layout>,
    behaviour: NonNullable<ServerModel['behaviour']>,
  ): LoadedSite {
    const site = new LoadedSite({ ...remote, ...layout });
    site.setServers({
      behaviour: (request, server) =>
        request.first('authorization').includes(`nonce=${server}-`)
          ? behaviour(request, server)
          : { rejection: 401 },
    });
    return site;
  }

  it('serve the calls that one of them rejects', () => {
    const isFull = (server: string) => server === 's1-app' && site.nowMs % 2_000 < 1_000;
    const site = challenging({ peers: 1, remoteServers: 3 }, (_, server) =>
      isFull(server) ? { rejection: 503 } : { ringMs: 0 },
    );
    site.challengesMax = 2;
    const calls = site.offerCalls(0.2, 20_000);
    site.run(22_000);
    assert.ok(site.count('sip_failovers', 'rejected') > 20);
    assertAnswered(calls);
  });
});
