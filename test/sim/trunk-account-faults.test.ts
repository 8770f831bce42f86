import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accountLimits } from '../../src/proxy/sip-proxy/trunks/account/limits.ts';
import { publicAddressOf } from './site/peer-sockets.ts';
import { uriOf } from './site/text-message.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

describe('a trunk with an account', () => {
  /** Returns the index of a server whose outbound proxy is not the registrant. */
  const otherServer = (rig: TrunkSite): number => Number(rig.registrant.slice(1)) % 3;

  it('ends a call although the challenge to its BYE arrives at a peer that is cut off', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    const calls = Array.from({ length: 6 }, () => rig.establish(rig.callOut(0)));
    rig.site.cluster.divide(['p1'], 5_000, 3_000);
    for (const [caller] of calls) caller.hangUp();
    rig.run(20_000);
    for (const [caller, callee] of calls)
      assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
  });

  it('keeps the challenge to an INVITE from the server if it arrives at a peer that is cut off', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    rig.site.cluster.divide(['p1'], 5_000, 3_000);
    for (let count = 0; count < 6; count++) rig.callOut(0);
    rig.run(20_000);
    assert.ok(rig.atServers.some(({ status }) => status === 200));
    assert.ok(rig.atServers.every(({ status }) => status !== 407));
  });

  for (const transport of ['UDP', 'TCP'] as const)
    for (const fault of [2_600, 3_500, 6_000, 20_000, 'process', 'host'] as const) {
      const what = typeof fault === 'number' ? `a pause of ${fault} ms` : `a crash of the ${fault}`;
      it(`completes the calls over ${transport} that begin during ${what} of the registrant`, () => {
        const rig = new TrunkSite({ transport, serverSpread: 'fixed' });
        const servers = [otherServer(rig)];
        if (typeof fault === 'number') {
          servers.push(Number(rig.registrant.slice(1)) - 1);
          rig.site.pause(rig.registrant, fault);
        } else rig.site.killPeer(rig.registrant, fault);
        const calls = Array.from({ length: 12 }).flatMap(() => {
          rig.run(400);
          return servers.map((server) => rig.callOut(server));
        });
        rig.run(30_000);
        assert.deepEqual(
          calls.map(({ status }) => status),
          calls.map(() => 200),
        );
        const received = rig.gateways.flatMap((gateway) => gateway.received);
        assert.equal(received.length, calls.length);
      });
    }

  for (const [successor, waitMs] of [
    ['is rejected', 1_000],
    ['gets no response', accountLimits.successorMs + 2_000],
  ] as const)
    it(`sends a call without a new registration if the successor ${successor}`, () => {
      const rig = new TrunkSite({ serverSpread: 'fixed' });
      const server = otherServer(rig);
      rig.carrier.needsRegistration = false;
      rig.carrier.registerReply = () => [successor === 'is rejected' ? 403 : 100];
      rig.site.killPeer(rig.registrant, 'process');
      rig.run(5_000);
      const call = rig.callOut(server);
      rig.run(waitMs);
      assert.equal(call.status, 200);
    });

  for (const [number, waitMs] of [
    ['112', 5_000],
    ['100', accountLimits.successorMs + 6_000],
  ] as const)
    it(`takes a call to ${number} to the next trunk if both the registrant and its carrier fail`, () => {
      const spare = { name: 'spare', sources: ['198.51.100.9'], gateways: ['198.51.100.9'] };
      const rig = new TrunkSite({
        serverSpread: 'fixed',
        others: [spare],
        keys: { outbound: [{ trunks: ['acme', 'spare'] }], sip: { country: 'GB' } },
      });
      const [gateway] = rig.site.carrier('spare.example', 'UDP', ['spare'], spare.gateways);
      gateway!.behaviour = () => ({ ringMs: 10 });
      const server = rig.servers[otherServer(rig)]!;
      for (const silent of rig.gateways) silent.admits = () => false;
      rig.site.killPeer(rig.registrant, 'process');
      rig.run(100);
      const call = server.call(`sip:${number}@${server.proxy}`);
      rig.run(waitMs);
      assert.equal(call.status, 200);
    });

  it('registers again if a peer has registered during a partition and lost its record of that', () => {
    const rig = new TrunkSite();
    const { registrant } = rig;
    rig.site.cluster.divide([registrant], 10_000, 3_000);
    rig.run(9_900);
    const usurper = rig.registrant;
    assert.notEqual(usurper, registrant);
    const others = ['p1', 'p2', 'p3'].filter((peer) => peer !== registrant);
    for (const peer of others) rig.site.killPeer(peer, 'process');
    rig.run(1_000);
    for (const peer of others) rig.site.start(peer);
    rig.run(10_000);
    rig.establish(rig.callOut());
  });

  it('registers again if two REGISTERs have crossed during a partition that nobody has noticed', () => {
    const rig = new TrunkSite();
    const { registrant } = rig;
    const { cluster } = rig.site;
    const refreshAtMs = rig.carrier.of('REGISTER').at(-1)!.atMs + 60_000;
    rig.run(refreshAtMs - 100 - cluster.clock.nowMs);
    cluster.divide([registrant], 3_500, 60_000);
    // The response to the refresh comes after that to the stand-in, although the carrier has stored the refresh first.
    let delayMs = 3_200;
    for (const { transactions } of rig.gateways) {
      const respond = transactions.respond.bind(transactions);
      transactions.respond = (...response) => {
        if (response[1] !== 200 || response[2] !== 'carrier') return respond(...response);
        cluster.clock.after(delayMs, () => respond(...response));
        delayMs = 0;
      };
    }
    rig.run(3_400);
    assert.notEqual(rig.registrant, registrant);
    rig.run(6_000);
    rig.establish(rig.callOut());
  });

  it("sends a server's BYE on a new connection if the host with the carrier's connection has lost power", () => {
    const rig = new TrunkSite({ transport: 'TCP', serverSpread: 'fixed', remoteServers: 0 });
    const calls = Array.from({ length: 6 }, () =>
      rig.establish(rig.gateways[0]!.call(`sip:100@${publicAddressOf('TCP')}`)),
    );
    const { hops } = rig.site.cluster.trace;
    const ingress = hops.find((it) => it.message?.method === 'INVITE')!.to.split(' ')[0]!;
    const kept = calls.filter(([, callee]) => {
      const server = rig.servers.findIndex(({ received }) => received.includes(callee));
      return `p${server + 1}` !== ingress;
    });
    rig.site.killPeer(ingress, 'host');
    for (const [, callee] of kept) callee.hangUp();
    rig.run(20_000);
    assert.deepEqual(new Set(kept.map(([caller]) => caller.endedBy)), new Set(['remote-bye']));
  });

  it('keeps calling the gateway that has the registration after one call to it was lost', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    rig.gateways[0]!.admits = () => false;
    rig.callOut(0);
    rig.run(2_500);
    rig.gateways[0]!.admits = () => true;
    rig.establish(rig.callOut(0));
  });

  it('acknowledges the 487 of a call whose ingress peer has restarted', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    const server = otherServer(rig);
    rig.gateways[0]!.behaviour = () => ({});
    const call = rig.callOut(server);
    rig.run(1_000);
    rig.site.killPeer(`p${server + 1}`, 'process');
    rig.site.start(`p${server + 1}`);
    rig.run(5_000);
    call.cancel();
    rig.run(10_000);
    assert.equal(rig.atServers.filter(({ status }) => status === 487).length, 1);
  });

  it("ends a stalled server's late answer at the server's own Contact", () => {
    const rig = new TrunkSite({ trunk: { ...registering, advertise: 'sbc.example.com' } });
    const [stalled] = rig.servers;
    stalled!.capacity = { serviceMs: 6_000, queuedMax: Infinity, weigh: (_, waitMs) => +!waitMs };
    stalled!.behaviour = () => ({ ringMs: 0 });
    for (let count = 0; count < 9; count++)
      rig.gateways[0]!.call(`sip:100@${publicAddressOf('UDP')}`);
    rig.run(20_000);
    const byes = rig.atServers.filter(({ method, status }) => method === 'BYE' && status === 0);
    assert.deepEqual(
      new Set(byes.map(({ uri }) => uri)),
      new Set([`sip:s1-app@${stalled!.address};transport=udp`]),
    );
  });

  it('lets the registrant shut down at once after calls whose responses arrived at other peers', () => {
    const rig = new TrunkSite({ serverSpread: 'fixed', sendsFromOwnAddress: false });
    for (let count = 0; count < 9; count++) rig.callOut(count % 3);
    rig.run(9_000);
    for (const { core } of rig.site.cluster.running)
      assert.equal(core.sip.pipeline!.transactions.usage.ringing, 0);
  });

  it("leaves a proxy's challenged fork ringing when another fork is acknowledged", (t) => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    const server = rig.servers[0]!;
    const { transactions } = server;
    const { mock } = t.mock.method(transactions, 'request');
    const [other] = rig.site.carrier('other.example', 'UDP', ['other'], ['203.0.113.77']);
    other!.behaviour = () => ({ ringMs: 500 });
    rig.gateways[0]!.behaviour = () => ({});
    const call = server.call('sip:1@other.example');
    rig.run(50);
    const fork = { ...mock.calls[0]!.arguments[0], uri: 'sip:1@acme.trunk.invalid' };
    const statuses: number[] = [];
    transactions.request(fork, transactions.newBranch(), (it) => void statuses.push(it));
    rig.run(3_000);
    assert.deepEqual([call.status, statuses.at(-1)], [200, 180]);
  });

  it('responds 487 if the challenge crosses a CANCEL', () => {
    const rig = new TrunkSite();
    const { transactions } = rig.gateways[0]!;
    const respond = transactions.respond.bind(transactions);
    transactions.respond = (transaction, status, ...rest) => {
      if (status !== 407) return respond(transaction, status, ...rest);
      respond(transaction, 100, '');
      transactions.after(300, () => respond(transaction, status, ...rest));
    };
    const calls = [0, 1, 2, 0, 1, 2].map((server) => rig.callOut(server));
    for (const call of calls) call.cancel();
    rig.run(9_000);
    for (const { status, response, callId } of calls) {
      assert.deepEqual([status, response?.cseq], [487, 1]);
      assert.equal(rig.carrier.of('INVITE', callId).length, 1);
    }
  });

  it('repairs the ACK of a challenged re-INVITE that has overtaken its shared entry', () => {
    const weather = { latencyMsMin: 0, latencyMsMax: 0, loss: 0, duplicates: 0 };
    const rig = new TrunkSite({ trunk: { credentials: registering.credentials }, weather });
    rig.carrier.needsRegistration = false;
    const [caller] = rig.establish(rig.callOut());
    const { transactions } = rig.servers[0]!;
    const transmit = transactions.transmit.bind(transactions);
    transactions.transmit = (request, ...rest) => {
      const peer = request.method === 'ACK' ? 2 : 1;
      transmit({ ...request, destination: ['UDP', `10.0.1.${peer}:5070`] }, ...rest);
    };
    rig.send(caller, 'INVITE');
    const accepted = rig.carrier.of('INVITE').at(-1)!.message.cseq;
    const acks = rig.carrier.of('ACK');
    assert.deepEqual(
      acks.slice(-2).map(({ message }) => message.cseq),
      [accepted - 1, accepted],
    );
  });

  it('translates once if a proxy without Record-Route sends in-dialog requests through a peer', () => {
    const rig = new TrunkSite({ remoteServers: 1, serverSpread: 'fixed' });
    const proxy = rig.servers[0]!;
    const receive = proxy.receive.bind(proxy);
    proxy.receive = (bytes, channel) => {
      const text = bytes.toString('latin1');
      if (text.startsWith('OPTIONS')) return receive(bytes, channel);
      const via = `Via: SIP/2.0/UDP ${proxy.address};${/branch=\w+/u.exec(text)![0]}p\r\n`;
      const relayed = text.startsWith('SIP/')
        ? text.replace(/^Via:.*\r\n/mu, '')
        : text
            .replace(/^INVITE \S+/u, 'INVITE sip:100@acme.trunk.invalid')
            .replace('\r\n', `\r\n${via}`);
      proxy.transactions.pool.to('UDP', proxy.proxy).send(Buffer.from(relayed, 'latin1'));
    };
    const phone = rig.site.client('phone', 'UDP');
    const [caller, callee] = rig.establish(phone.call(`sip:100@${publicAddressOf('UDP')}`));
    caller.hangUp();
    rig.run(3_000);
    assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
  });

  for (const remoteServers of [0, 3])
    it(`finds the server for a BYE without Routes on an advertised trunk, with ${remoteServers} remote servers`, () => {
      const rig = new TrunkSite({
        trunk: { ...registering, advertise: 'sbc.example.com' },
        remoteServers,
      });
      const { transactions, proxy } = rig.gateways[0]!;
      const transmit = transactions.transmit.bind(transactions);
      transactions.transmit = (request, ...rest) => {
        const headers = request.headers.filter((line) => !line.startsWith('Route:'));
        transmit({ ...request, headers, destination: ['UDP', proxy] }, ...rest);
      };
      for (const server of [0, 1, 2, 0, 1, 2]) {
        const incoming = rig.establish(rig.gateways[0]!.call('sip:100@sbc.example.com'));
        for (const [carrier, own] of [incoming, rig.establish(rig.callOut(server)).toReversed()]) {
          carrier!.hangUp();
          rig.run(2_000);
          assert.deepEqual([carrier!.byeStatus, own!.endedBy], [200, 'remote-bye']);
        }
      }
    });

  for (const seconds of [1, 2, 3])
    it(`stays registered if the carrier grants only ${seconds} s`, () => {
      const rig = new TrunkSite({ trunk: {} });
      rig.carrier.grantedSeconds = seconds;
      rig.configure(registering);
      rig.run(1_000);
      for (let step = 0; step < 500; step++) {
        rig.run(20);
        assert.equal(rig.carrier.live.length, 1);
      }
      assert.equal(new Set(rig.carrier.of('REGISTER').map(({ source }) => source)).size, 1);
    });

  it('registers again when the carrier closes its connection, but not at every close', () => {
    const rig = new TrunkSite({ trunk: {}, transport: 'TCP' });
    rig.carrier.grantedSeconds = 600;
    rig.configure(registering);
    rig.run(3_000);
    const countAfterClose = (waitMs: number): number => {
      rig.gateways[0]!.isRunning = false;
      rig.site.wire.resetConnections();
      rig.gateways[0]!.isRunning = true;
      rig.run(waitMs);
      return rig.carrier.of('REGISTER').filter(({ status }) => status === 200).length;
    };
    assert.deepEqual([1_000, 5_000, accountLimits.reconnectMs].map(countAfterClose), [2, 2, 3]);
  });

  it("takes the registration over at a registrar that rejects the removal of another peer's Contact", () => {
    const rig = new TrunkSite({ trunk: {}, transport: 'TCP' });
    rig.carrier.grantedSeconds = 3_600;
    rig.carrier.registerReply = (request) =>
      request.all('contact').length > 1 ? [400] : undefined;
    rig.configure(registering);
    rig.run(3_000);
    const others = ['p1', 'p2', 'p3'].filter((peer) => peer !== rig.registrant);
    rig.configure({ ...registering, advertise: 'standby.example' }, others);
    rig.site.killPeer(rig.registrant, 'process');
    rig.run(accountLimits.rejectedMinMs + 15_000);
    const statuses = rig.carrier.of('REGISTER').map(({ status }) => status);
    assert.deepEqual(
      statuses.filter((status) => status !== 401),
      [200, 400, 200],
    );
  });

  it('registers again when the host of the registrant gets the floating addresses', () => {
    const rig = new TrunkSite();
    const floating = { heldSince: 1, membersChanged: () => undefined };
    Object.assign(rig.site.cluster.peer(rig.registrant).core, { floating });
    rig.run(5_000);
    assert.equal(rig.carrier.of('REGISTER').length, 4);
  });

  for (const header of ['Contact: <URI>;expires=0', 'Expires: 0'])
    it(`is not registered after a 200 with ${header}`, () => {
      const rig = new TrunkSite({ trunk: {} });
      rig.carrier.registerReply = (request) => [
        200,
        header.replace('URI', uriOf(request.first('contact'))),
      ];
      rig.configure(registering);
      rig.run(30_000);
      const { registrant } = rig.site.cluster.peer('p1').core.features.trunks.accounts;
      assert.equal(registrant.attemptAt('acme')?.state, 'rejected');
      assert.equal(rig.carrier.of('REGISTER').length, 2);
    });
});

it("the BYE for a gateway's late answer has the password of its trunk", () => {
  const rig = new TrunkSite();
  rig.carrier.needsPassword = rig.carrier.needsRegistration = false;
  let slow: (typeof rig.gateways)[number] | undefined;
  for (const gateway of rig.gateways) {
    gateway.admits = ({ method }) => method !== 'CANCEL';
    gateway.behaviour = () =>
      (slow ??= gateway) === gateway
        ? { omitsTrying: true, delayMs: 10_000, ringMs: 0 }
        : { ringMs: 0 };
  }
  const call = rig.callOut(0);
  rig.run(8_000);
  assert.equal(call.status, 200);
  rig.carrier.needsPassword = true;
  rig.run(5_000);
  assert.equal(slow!.received[0]!.endedBy, 'remote-bye');
  assert.deepEqual(
    rig.carrier.of('BYE').map(({ status }) => status),
    [407, 0],
  );
});
