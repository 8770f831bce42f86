import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accountLimits } from '../../src/proxy/sip-proxy/trunks/account/limits.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import type { AccountCarrier } from './site/account-carrier.ts';
import { registering, TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

const peers = ['p1', 'p2', 'p3'];

/** Returns a site that has registered at a carrier with these settings. */
function registered(carrier: Partial<AccountCarrier>, options: TrunkSiteOptions = {}): TrunkSite {
  const rig = new TrunkSite({ ...options, trunk: {} });
  Object.assign(rig.carrier, carrier);
  rig.configure({ ...registering, ...options.trunk });
  rig.run(3_000);
  return rig;
}

function countOf(rig: TrunkSite, counter: string, reason: string): number {
  const counts = rig.site.cluster.running.map(({ counters }) => counters.get(counter, reason));
  return counts.reduce((sum, count) => sum + count, 0);
}

const removalsOf = (rig: TrunkSite): AccountCarrier['requests'] =>
  rig.carrier.of('REGISTER').filter(({ message }) => message.first('expires') === '0');

describe('the binding of a peer that stops', () => {
  /** Stops peers in order, and returns the time during which the carrier had no binding of the cluster. */
  async function stop(rig: TrunkSite, leaving: readonly string[]): Promise<number> {
    const { clock } = rig.site.cluster;
    let gapMs = 0;
    const sample = (): void => {
      if (rig.carrier.live.every(({ source }) => source === 'phone')) gapMs += 5;
      clock.after(5, sample);
    };
    sample();
    for (const peer of leaving) void rig.site.terminate(peer, 60_000);
    await new VirtualTime(clock).run(45_000);
    for (const peer of leaving) assert.equal(rig.site.cluster.peer(peer).isRunning, false);
    return gapMs;
  }

  const phone = { gateway: 'gw1', source: 'phone', untilMs: Infinity };

  for (const transport of ['UDP', 'TCP'] as const)
    for (const excessStatus of [403, 503])
      it(`makes room for its successor's after a ${excessStatus} over ${transport}`, async () => {
        const carrier = { correctsContacts: true, contactsMax: 1, excessStatus };
        const rig = registered(carrier, { transport });
        const leaving = rig.registrant;
        const gapMs = await stop(rig, [leaving]);
        assert.ok(gapMs < 200, `${gapMs} ms without a binding`);
        assert.notEqual(rig.registrant, leaving);
        rig.establish(rig.callOut(Number(leaving.slice(1)) % 3));
      });

  for (const remoteServers of [0, 3])
    it(`is removed once its successor has its own, with ${remoteServers} remote servers`, async () => {
      const rig = registered({ correctsContacts: true }, { remoteServers });
      const leaving = rig.registrant;
      rig.carrier.registrations.set('sip:account@192.0.2.9', phone);
      assert.equal(await stop(rig, [leaving]), 0);
      assert.equal(rig.carrier.live.length, 2);
      assert.ok(rig.carrier.registrations.delete('sip:account@192.0.2.9'));
      assert.notEqual(rig.registrant, leaving);
      assert.equal(countOf(rig, 'trunk_registrations', 'rejected'), 0);
    });

  it('is removed although the carrier is slower than the drain', async () => {
    const rig = registered({ correctsContacts: true });
    const leaving = rig.registrant;
    Object.assign(rig.site.cluster.peer(leaving).core.config, { drainQuietMs: 0 });
    const { transactions } = rig.gateways[0]!;
    const respond = transactions.respond.bind(transactions);
    transactions.respond = (...all) => transactions.after(1_500, () => respond(...all));
    await stop(rig, [leaving]);
    assert.equal(rig.carrier.live.length, 1);
    assert.notEqual(rig.registrant, leaving);
  });

  for (const [name, correctsContacts, sendsFromOwnAddress] of [
    ['the same Contact', false, true],
    ['the same source address', true, false],
  ] as const)
    it(`stays if its successor refreshes it with ${name}`, async () => {
      const rig = new TrunkSite({ trunk: {}, sendsFromOwnAddress });
      rig.carrier.correctsContacts = correctsContacts;
      rig.carrier.registrations.set('sip:account@192.0.2.9', phone);
      rig.configure(registering);
      rig.run(3_000);
      const { registrant } = rig.site.cluster.peer('p1').core.features.trunks.accounts;
      assert.equal(await stop(rig, [registrant.attemptAt('acme')!.peer]), 0);
      assert.deepEqual(removalsOf(rig), []);
    });

  it('stays if the whole cluster stops', async () => {
    const rig = registered({ correctsContacts: true, contactsMax: 1 });
    assert.equal(await stop(rig, peers), 0);
  });

  it('stays if the other peers have a wrong password', async () => {
    const rig = registered({});
    const leaving = rig.registrant;
    const credentials = { ...registering.credentials, password: 'wrong' };
    const others = peers.filter((peer) => peer !== leaving);
    rig.configure({ ...registering, credentials }, others);
    assert.equal(await stop(rig, [leaving]), 0);
  });

  it('is not registered again because of a 423 to its removal', () => {
    const rig = registered({});
    rig.carrier.registerReply = () => [423, 'Min-Expires: 900'];
    rig.configure({ credentials: registering.credentials });
    rig.run(3_000);
    assert.deepEqual(rig.carrier.of('REGISTER').slice(2), removalsOf(rig));
  });
});

describe('a redirected REGISTER', () => {
  /** The trunk has only the first gateway, which redirects each REGISTER for the domain. */
  function redirected(contacts: string, trunk: object = {}): TrunkSite {
    const registerReply: AccountCarrier['registerReply'] = ({ uri }) =>
      uri === 'sip:acme.example' ? [302, `Contact: ${contacts}`] : undefined;
    return registered({ registerReply }, { trunk: { gateways: ['203.0.113.1'], ...trunk } });
  }

  const attemptOf = (rig: TrunkSite) =>
    rig.site.cluster.peer('p1').core.features.trunks.accounts.registrant.attemptAt('acme');

  it('goes to the preferred Contact, and so do calls and its removal', () => {
    const rig = redirected('<sip:203.0.113.1>;q=0.5, <sip:203.0.113.2;x=1?Subject=a>;q=0.9');
    const [first, , , last] = rig.carrier.of('REGISTER');
    assert.deepEqual([last?.gateway, last?.message.uri], ['gw2', 'sip:203.0.113.2;x=1']);
    for (const name of ['to', 'from', 'call-id'])
      assert.equal(last?.message.first(name), first?.message.first(name));
    for (const server of [0, 1, 2]) rig.establish(rig.callOut(server));
    assert.deepEqual(new Set(rig.carrier.of('INVITE').map((it) => it.gateway)), new Set(['gw2']));
    rig.configure(undefined);
    rig.run(3_000);
    assert.deepEqual(rig.carrier.live, []);
  });

  it('goes to the next Contact if the first is silent', () => {
    const rig = redirected('<sip:203.0.113.77>, <sip:203.0.113.2>');
    rig.run(accountLimits.nextGatewayMs);
    assert.equal(rig.carrier.live[0]?.gateway, 'gw2');
  });

  for (const [name, contact, trunk] of [
    ["an address that is not the trunk's", '<sip:203.0.113.2>', { sources: ['203.0.113.1'] }],
    ['another transport', '<sip:203.0.113.2;transport=tcp>', {}],
    ['a SIPS URI on a trunk without TLS', '<sips:203.0.113.2:5060>', {}],
    ['a URI that is not SIP', '<mailto:help@acme.example>', {}],
  ] as const)
    it(`is not sent to ${name}`, () => {
      const rig = redirected(contact, trunk);
      assert.ok(rig.carrier.requests.every(({ gateway }) => gateway === 'gw1'));
      assert.match(attemptOf(rig)!.cause, /^302: no Contact has/u);
    });

  it('ends a loop', () => {
    const rig = redirected('<sip:acme.example>');
    const redirections = rig.carrier.of('REGISTER').filter(({ status }) => status === 302);
    assert.equal(redirections.length, accountLimits.redirectsMax + 1);
    assert.equal(attemptOf(rig)?.cause, '302: too many redirections');
    assert.equal(countOf(rig, 'trunk_logins', 'too-many-redirects'), 1);
  });
});

describe('a Service-Route', () => {
  const route = ['<sip:edge.acme.example;lr>', '<sip:orig@core.acme.example;lr>', '<sip:x;lr>'];
  const registerHeaders = [`Service-Route: ${route[0]}, ${route[1]}`, `Service-Route: ${route[2]}`];

  function assertRoutes(rig: TrunkSite, methods: string[], expected: readonly string[]): void {
    for (const method of methods) {
      assert.notEqual(rig.carrier.of(method).length, 0, method);
      for (const { message } of rig.carrier.of(method))
        assert.deepEqual(message.all('route'), expected, method);
    }
  }

  it('is the Route of initial requests at every peer, but not of a dialog or a REGISTER', () => {
    const rig = registered({ registerHeaders }, { serverSpread: 'fixed' });
    const calls = [0, 1, 2].map((server) => rig.establish(rig.callOut(server)));
    assertRoutes(rig, ['INVITE'], route);
    const acks = rig.carrier.of('ACK').map(({ message }) => message.all('route'));
    assert.deepEqual(acks, [route, [], route, [], route, []]);
    rig.carrier.requests.length = 0;
    rig.carrier.nonce = 'n2';
    for (const [caller] of calls) rig.send(caller, 'INVITE');
    for (const [caller] of calls) caller.hangUp();
    rig.run(60_000);
    assertRoutes(rig, ['INVITE', 'ACK', 'BYE', 'REGISTER'], []);
  });

  it('is repeated in the CANCEL and the ACK, even if a refresh has removed it', () => {
    const rig = registered({ registerHeaders, grantedSeconds: 10 }, { serverSpread: 'fixed' });
    rig.gateways[0]!.behaviour = () => ({});
    const calls = [0, 1, 2].map((server) => rig.callOut(server));
    rig.run(1_000);
    rig.carrier.registerHeaders = [];
    rig.run(10_000);
    for (const call of calls) call.cancel();
    rig.run(3_000);
    assertRoutes(rig, ['INVITE', 'CANCEL', 'ACK'], route);
    rig.carrier.requests.length = 0;
    rig.callOut();
    rig.run(1_000);
    assertRoutes(rig, ['INVITE'], []);
  });

  it('is in the CANCEL of a call whose ingress peer has died', () => {
    const rig = registered({ registerHeaders }, { serverSpread: 'floating' });
    rig.gateways[0]!.behaviour = () => ({});
    const call = rig.callOut();
    rig.run(1_000);
    rig.site.killPeer('p1', 'process');
    rig.run(4_000);
    call.cancel();
    rig.run(5_000);
    assertRoutes(rig, ['CANCEL'], route);
  });

  it('is not in the ACK and the BYE with which the peer ends a late answer', () => {
    const rig = registered({ registerHeaders, needsRegistration: false, needsPassword: false });
    const slow = rig.gateways[0]!;
    const receive = slow.receive.bind(slow);
    slow.receive = (...all) => slow.transactions.after(6_000, () => receive(...all));
    slow.behaviour = () => ({ ringMs: 0 });
    rig.callOut();
    rig.run(30_000);
    assertRoutes(rig, ['BYE'], []);
  });

  it("follows a server's own registration", () => {
    const rig = new TrunkSite({ trunk: { credentials: registering.credentials } });
    rig.carrier.registerHeaders = registerHeaders;
    rig.servers[0]!.send('REGISTER', 'sip:acme.trunk.invalid', {}, () => undefined);
    rig.run(3_000);
    rig.establish(rig.callOut());
    assertRoutes(rig, ['INVITE'], route);
  });

  it('is ignored if it is too long', () => {
    const user = 'a'.repeat(accountLimits.serviceRouteBytesMax);
    const rig = registered({ registerHeaders: [`Service-Route: <sip:${user}@acme.example;lr>`] });
    rig.establish(rig.callOut());
    assertRoutes(rig, ['INVITE'], []);
    assert.equal(countOf(rig, 'trunk_logins', 'route-too-long'), 1);
  });
});
