import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accountLimits } from '../../src/proxy/sip-proxy/trunks/account/limits.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { account } from './site/account-carrier.ts';
import { registering, TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

const lossy = { latencyMsMin: 1, latencyMsMax: 20, loss: 0.05, duplicates: 0 };
const variants: Record<string, TrunkSiteOptions> = {
  'UDP, and any peer for each packet': {},
  'UDP with losses': { weather: lossy, seed: 2 },
  'a TCP carrier': { transport: 'TCP' },
  'TCP servers': { serverTransport: 'TCP' },
  'sidecar servers and two processes': { remoteServers: 0, workers: 2 },
};

const statusesOf = (rig: TrunkSite, method: string, callId?: string): number[] =>
  rig.carrier.of(method, callId).map(({ status }) => status);
const counted = (rig: TrunkSite, reason: string): number =>
  ['p1', 'p2', 'p3'].reduce(
    (sum, it) => sum + rig.site.cluster.peer(it).counters.get('trunk_logins', reason),
    0,
  );

for (const [title, options] of Object.entries(variants))
  describe(`a trunk with an account, over ${title},`, () => {
    it('carries outgoing calls whose INVITE, re-INVITE, INFO and BYE are all challenged', () => {
      const rig = new TrunkSite(options);
      for (const server of [0, 1, 2, 0, 1, 2]) {
        const call = rig.callOut(server);
        const [caller, callee] = rig.establish(call);
        assert.equal(call.response?.cseq, 1);
        for (const [at, method] of ['INVITE', 'INFO', 'INVITE'].entries()) {
          const response = rig.send(caller, method);
          assert.deepEqual([response?.status, response?.cseq], [200, at + 2]);
        }
        caller.hangUp();
        rig.run(9_000);
        assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
        const numbers = (method: string): number[] => [
          ...new Set(rig.carrier.of(method, call.callId).map(({ message }) => message.cseq)),
        ];
        assert.deepEqual(numbers('ACK').sort(), numbers('INVITE').sort());
      }
      assert.deepEqual(
        rig.atServers.filter(({ status }) => status > 200),
        [],
      );
    });

    it("answers the challenge to a server's BYE in an incoming call", () => {
      const rig = new TrunkSite(options);
      const [contact] = rig.carrier.registrations.keys();
      const call = rig.gateways[0]!.call(contact!);
      const [caller, callee] = rig.establish(call);
      assert.equal(rig.send(callee, 'INVITE')?.status, 200);
      assert.equal(rig.send(caller, 'INVITE')?.status, 200);
      callee.hangUp();
      rig.run(9_000);
      assert.deepEqual([callee.byeStatus, caller.endedBy], [200, 'remote-bye']);
      assert.deepEqual(statusesOf(rig, 'BYE'), [407, 0]);
    });

    it("delivers the server's BYE if the carrier has replaced our Record-Route with our source address", () => {
      const rig = new TrunkSite(options);
      for (const gateway of rig.gateways) {
        const receive = gateway.receive.bind(gateway);
        gateway.receive = (bytes, channel) => {
          const text = bytes
            .toString()
            .replace(/(?<=^Record-Route: <sip:)[^;>]+/mu, channel.remote);
          receive(Buffer.from(text), channel);
        };
      }
      for (const server of [0, 1, 2]) {
        const [caller, callee] = rig.establish(rig.callOut(server));
        caller.hangUp();
        rig.run(9_000);
        assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
      }
    });

    it('cancels a call that rings after its challenge, with a CANCEL that has no credentials', () => {
      const rig = new TrunkSite(options);
      for (const gateway of rig.gateways) gateway.behaviour = () => ({});
      const calls = [0, 1, 2, 0, 1, 2].map((server) => rig.callOut(server));
      rig.run(5_000);
      for (const call of calls) call.cancel();
      rig.run(9_000);
      assert.deepEqual(
        calls.map(({ status }) => status),
        calls.map(() => 487),
      );
      assert.ok(rig.gateways[0]!.received.every(({ endedBy }) => endedBy === 'cancel'));
      for (const method of ['CANCEL', 'ACK']) {
        const counts = rig.carrier
          .of(method)
          .map(({ message }) => message.all('proxy-authorization').length);
        assert.deepEqual(new Set(counts), new Set([0]), method);
      }
    });

    for (const death of ['process', 'host'] as const)
      it(`registers again within seconds after the ${death} of the registrant has died`, () => {
        const rig = new TrunkSite(options);
        const dead = rig.registrant;
        const server = (Number(dead.slice(1)) + 1) % 3;
        rig.site.killPeer(dead, death);
        rig.run(6_000);
        assert.equal(rig.carrier.live.length, 1);
        assert.notEqual(rig.registrant, dead);
        rig.establish(rig.callOut(server));
      });
  });

describe('digest authentication for a trunk', () => {
  const unregistered = (
    trunk: object = { credentials: account },
    options: TrunkSiteOptions = {},
  ): TrunkSite => {
    const rig = new TrunkSite({ trunk, ...options });
    rig.carrier.needsRegistration = false;
    return rig;
  };

  it('tries a wrong password once, and passes the challenge on', () => {
    const rig = unregistered({ credentials: { ...account, password: 'wrong' } });
    const call = rig.callOut();
    rig.run(3_000);
    assert.deepEqual([call.status, call.response?.cseq], [407, 1]);
    assert.deepEqual(statusesOf(rig, 'INVITE'), [407, 407]);
    assert.equal(counted(rig, 'rejected'), 1);
  });

  it('answers a stale nonce once more, but not for ever', () => {
    const rig = unregistered();
    let changesLeft = 1;
    Object.defineProperty(rig.carrier, 'nonce', {
      get: () => `n${Math.min(changesLeft, rig.carrier.of('INVITE').length)}`,
    });
    rig.establish(rig.callOut());
    assert.deepEqual(statusesOf(rig, 'INVITE'), [407, 407, 0]);
    changesLeft = Infinity;
    const call = rig.callOut();
    rig.run(3_000);
    assert.equal(call.status, 407);
    assert.equal(rig.carrier.of('INVITE', call.callId).length, accountLimits.challengesMax + 1);
  });

  it('gives a PRACK the CSeq of the INVITE that the carrier has accepted', () => {
    const rig = unregistered();
    const [caller] = rig.establish(rig.callOut());
    rig.send(caller, 'PRACK', ['RAck: 7 1 INVITE']);
    const accepted = rig.carrier.of('INVITE').at(-1)!.message.cseq;
    assert.equal(rig.carrier.of('PRACK').at(-1)!.message.first('rack'), `7 ${accepted} INVITE`);
  });

  it('carries the call of a server that ignores Record-Route', () => {
    const rig = unregistered(undefined, { serverSpread: 'fixed' });
    const { transactions, proxy } = rig.servers[0]!;
    const uri = 'sip:100@acme.trunk.invalid';
    const headers = ['From: <sip:a@b>;tag=1', 'Call-ID: plain', 'Contact: <sip:a@10.0.2.1:5080>'];
    const invite = {
      method: 'INVITE',
      uri,
      cseq: 1,
      to: `<${uri}>`,
      headers,
      destination: ['UDP', proxy] as const,
    };
    let to = '';
    transactions.request(invite, transactions.newBranch(), (status, response) => {
      to = response!.first('to');
      if (status === 200)
        transactions.transmit({ ...invite, method: 'ACK', to }, transactions.newBranch());
    });
    rig.run(2_000);
    const [callee] = rig.gateways[0]!.received;
    assert.equal(callee?.state, 'established');
    transactions.request(
      { ...invite, method: 'BYE', cseq: 2, to },
      transactions.newBranch(),
      () => undefined,
    );
    rig.run(2_000);
    assert.equal(callee.endedBy, 'remote-bye');
  });

  it('logs in at the next gateway after a failover', () => {
    const rig = unregistered();
    rig.gateways[0]!.behaviour = () => ({ rejection: 503 });
    const [caller, callee] = rig.establish(rig.callOut());
    assert.deepEqual(
      rig.carrier.of('INVITE').map((it) => it.gateway),
      ['gw1', 'gw1', 'gw2', 'gw2'],
    );
    caller.hangUp();
    rig.run(3_000);
    assert.equal(callee.endedBy, 'remote-bye');
  });

  it('cancels a call whose ingress peer has died', () => {
    const rig = unregistered(undefined, { serverSpread: 'floating' });
    rig.gateways[0]!.behaviour = () => ({});
    const call = rig.callOut();
    rig.run(1_000);
    rig.site.killPeer('p1', 'process');
    rig.run(4_000);
    call.cancel();
    rig.run(5_000);
    assert.equal(rig.gateways[0]!.received[0]?.endedBy, 'cancel');
  });

  it('ends the calls that began before a reload added or removed it', () => {
    const rig = unregistered({});
    rig.carrier.needsPassword = false;
    const [early, earlyCallee] = rig.establish(rig.callOut());
    rig.configure({ credentials: account });
    rig.carrier.needsPassword = true;
    const [late, lateCallee] = rig.establish(rig.callOut());
    early.hangUp();
    rig.run(3_000);
    rig.configure(undefined);
    rig.carrier.needsPassword = false;
    late.hangUp();
    rig.run(3_000);
    assert.deepEqual([earlyCallee.endedBy, lateCallee.endedBy], ['remote-bye', 'remote-bye']);
  });
});

describe("the cluster's registration at a trunk", () => {
  it('is refreshed by one peer before it expires, and survives the restart of another', () => {
    const rig = new TrunkSite();
    const { registrant } = rig;
    const other = registrant === 'p1' ? 'p2' : 'p1';
    rig.site.killPeer(other, 'process');
    rig.run(5_000);
    rig.site.start(other);
    for (let second = 0; second < 300; second++) {
      rig.run(1_000);
      assert.equal(rig.registrant, registrant);
    }
    assert.equal(statusesOf(rig, 'REGISTER').filter((status) => status === 200).length, 6);
  });

  it('backs off after a wrong password, and tries a corrected one at once', () => {
    const rig = new TrunkSite({
      trunk: { ...registering, credentials: { ...account, password: 'wrong' } },
    });
    rig.run(500_000);
    // The attempts begin after 0, 60, 180 and 420 s, and each has a request without credentials.
    assert.equal(rig.carrier.of('REGISTER').length, 8);
    rig.configure(registering);
    rig.run(1_000);
    assert.equal(rig.carrier.live.length, 1);
  });

  it('obeys Min-Expires and Retry-After', () => {
    const rig = new TrunkSite({ trunk: {} });
    rig.carrier.registerReply = () => [503, 'Retry-After: 100'];
    rig.configure(registering);
    rig.run(95_000);
    assert.deepEqual(statusesOf(rig, 'REGISTER'), [401, 503, 401, 503]);
    rig.carrier.registerReply = (request) =>
      Number(request.first('expires')) < 900 ? [423, 'Min-Expires: 900'] : undefined;
    rig.run(10_000);
    assert.equal(rig.carrier.live.length, 1);
  });

  it('moves to the next gateway if the first is silent, and calls follow it', () => {
    const rig = new TrunkSite({ trunk: {} });
    rig.gateways[0]!.isRunning = false;
    rig.configure(registering);
    rig.run(6_000);
    rig.gateways[0]!.isRunning = true;
    for (const server of [0, 1, 2]) rig.establish(rig.callOut(server));
    assert.deepEqual(new Set(rig.carrier.of('INVITE').map((it) => it.gateway)), new Set(['gw2']));
  });

  it('is made although only one peer has the key so far', () => {
    for (const peer of ['p1', 'p2', 'p3']) {
      const rig = new TrunkSite({ trunk: {} });
      rig.configure(registering, [peer]);
      rig.run(3 * accountLimits.standInMs);
      assert.equal(rig.registrant, peer);
    }
  });

  it('is removed with its key, and replaced when its Contact changes', () => {
    const rig = new TrunkSite();
    rig.configure({ ...registering, register: { contactUser: '+442079460000' } });
    rig.run(3_000);
    assert.match([...rig.carrier.registrations.keys()].join(), /^sip:\+442079460000@[^,]*$/u);
    rig.configure({ credentials: account });
    rig.run(3_000);
    assert.deepEqual(rig.carrier.live, []);
  });

  it('leaves a draining peer that has no server of its own', () => {
    const rig = new TrunkSite();
    const leaving = rig.registrant;
    rig.site.cluster.peer(leaving).core.life.drain();
    rig.run(3_000);
    assert.notEqual(rig.registrant, leaving);
    for (const peer of ['p1', 'p2', 'p3']) rig.site.cluster.peer(peer).core.life.drain();
    rig.run(20_000);
    assert.deepEqual(statusesOf(rig, 'REGISTER'), [401, 200, 401, 200]);
  });

  it('leaves a peer that shuts down, which waits for the calls that ring through it', async () => {
    const rig = new TrunkSite({ serverSpread: 'fixed' });
    const leaving = rig.registrant;
    rig.gateways[0]!.behaviour = () => ({ ringMs: 20_000 });
    const call = rig.callOut(Number(leaving.slice(1)) % 3);
    rig.run(1_000);
    void rig.site.terminate(leaving, 60_000);
    await new VirtualTime(rig.site.cluster.clock).run(40_000);
    assert.equal(rig.site.cluster.peer(leaving).isRunning, false);
    assert.notEqual(rig.registrant, leaving);
    assert.equal(call.status, 200);
  });
});

describe("a server's registration at a trunk", () => {
  it("loses no other server's BYE over TCP when the host of its peer dies", () => {
    const transports = { transport: 'TCP', serverTransport: 'TCP' } as const;
    const rig = new TrunkSite({ trunk: {}, serverSpread: 'fixed', ...transports });
    rig.carrier.needsPassword = false;
    rig.servers[0]!.send('REGISTER', 'sip:acme.trunk.invalid', {}, () => undefined);
    rig.run(1_000);
    const [caller, callee] = rig.establish(rig.callOut(1));
    rig.site.killPeer('p1', 'host');
    caller.hangUp();
    rig.run(10_000);
    assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
  });

  for (const transport of ['UDP', 'TCP'] as const)
    it(`leads the calls of all servers to its gateway and through its peer, over ${transport}`, () => {
      const rig = new TrunkSite({ trunk: {}, transport, serverSpread: 'fixed' });
      rig.carrier.needsPassword = false;
      rig.carrier.registerReply = () =>
        rig.carrier.of('REGISTER').length === 0 ? [503] : undefined;
      rig.servers[1]!.send('REGISTER', 'sip:acme.trunk.invalid', {}, () => undefined);
      rig.run(1_000);
      assert.deepEqual([rig.carrier.live[0]?.gateway, rig.registrant], ['gw2', 'p2']);
      for (const server of [0, 1, 2]) rig.establish(rig.callOut(server));
      rig.run(120_000);
      const late = rig.callOut();
      rig.run(1_000);
      assert.equal(rig.carrier.of('INVITE', late.callId)[0]?.gateway, 'gw1');
    });
});
