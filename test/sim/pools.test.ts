import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestInPool } from '../../src/protocol/ring/index.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
import { publicAddress } from '../../src/testing/configs.ts';
import { rulesOf, Tenants } from './tenants.ts';

function times<T>(count: number, make: () => T): T[] {
  return Array.from({ length: count }, make);
}

function killPool(tenants: Tenants, pool: string): void {
  for (const name of tenants.instancesOf(pool)) tenants.kill(name);
  tenants.simulation.clock.run(3_000);
}

function hangUp({ simulation }: Tenants, call: OutgoingCall): number | undefined {
  call.bye();
  simulation.clock.run(5_000);
  return call.statuses('BYE').at(-1);
}

/** Makes the caller ignore Record-Route and use its outbound proxy, as some gateways do. */
function dropRoutes({ dialog }: OutgoingCall): void {
  dialog!.state = { ...dialog!.state, routes: [`<sip:${publicAddress};lr>`] };
}

for (const servers of ['sidecar', 'remote'] as const) {
  describe(`SIP pools with ${servers} servers`, () => {
    it('respond 404 for an unknown pool, and 500 once a pool has no server left', () => {
      const tenants = new Tenants(servers);
      for (const name of ['nobody', 'not a name']) {
        assert.deepEqual(tenants.call(name).statuses('INVITE'), [404]);
      }
      const before = tenants.call('A');
      killPool(tenants, 'a');
      const after = tenants.call('a');
      assert.deepEqual(after.statuses('INVITE'), [500]);
      assert.equal(hangUp(tenants, before), 500);
      assert.deepEqual(tenants.poolsReached(before.callId), ['a']);
      assert.deepEqual(tenants.poolsReached(tenants.call('b').callId), ['b']);
      assert.deepEqual(tenants.poolsReached(tenants.call(undefined).callId), ['default']);
    });

    it('use the fallback pool only while the pool has no server', () => {
      const tenants = new Tenants(servers, {}, { pools: { a: { fallback: 'b' }, b: {} } });
      for (const { callId } of times(6, () => tenants.call('a'))) {
        assert.deepEqual(tenants.poolsReached(callId), ['a']);
      }
      killPool(tenants, 'a');
      const call = tenants.call('a');
      assert.equal(hangUp(tenants, call), 200);
      assert.deepEqual(tenants.poolsReached(call.callId, 'BYE'), ['b']);
    });

    it('give each pool its own algorithm and round-robin position', () => {
      const sip = { algorithm: 'round-robin' };
      const tenants = new Tenants(
        servers,
        { sprayer: 'flow-sticky' },
        { pools: { a: { sip }, b: { sip } } },
      );
      const phone = tenants.simulation.phone();
      const calls = times(4, () => ['a', 'b'].map((pool) => tenants.call(pool, {}, phone))).flat();
      const order = calls.flatMap(({ callId }) => tenants.reached(callId));
      assert.equal(new Set(order.slice(0, 4)).size, 4);
      assert.deepEqual(order.slice(4), order.slice(0, 4));
    });

    it('refill the server with the fewest calls of a pool', () => {
      const tenants = new Tenants(
        servers,
        {},
        { pools: { a: { sip: { algorithm: 'least-calls' } } } },
      );
      const [first] = tenants.instancesOf('a');
      const calls = times(6, () => tenants.call('a'));
      for (const call of calls)
        if (tenants.reached(call.callId)[0] === first) hangUp(tenants, call);
      const next = times(3, () => tenants.call('a')).flatMap(({ callId }) =>
        tenants.reached(callId),
      );
      assert.deepEqual(next, [first, first, first]);
    });

    it('try a call that gets 503 only at the servers of its pool', () => {
      const tenants = new Tenants(servers);
      for (const name of tenants.poolOf.keys())
        Object.assign(tenants.server(name).options, { behaviour: () => 503 });
      assert.deepEqual(tenants.reached(tenants.call('a').callId).sort(), tenants.instancesOf('a'));
    });

    it('send a CANCEL without the header after its INVITE, and reject one without an INVITE', () => {
      const tenants = new Tenants(servers);
      const { clock } = tenants.simulation;
      const calls = times(6, () => tenants.call('a', { uri: 'sip:ring@b.example' }));
      for (const call of calls) call.cancel();
      const phone = tenants.simulation.phone();
      const { invite } = phone.call({ uri: 'sip:ring@b.example' });
      phone.sendOnce({ ...invite, method: 'CANCEL' });
      clock.run(2_000);
      for (const call of calls) {
        assert.deepEqual(call.statuses('INVITE'), [487]);
        assert.deepEqual(tenants.poolsReached(call.callId), ['a']);
      }
      const last = tenants.simulation.trace.hops.findLast(
        ({ subject }) => subject === invite.callId,
      );
      assert.deepEqual([last?.message?.status, tenants.reached(invite.callId)], [481, []]);
    });

    it('deliver a BYE that has neither the header nor a Route', () => {
      const tenants = new Tenants(servers);
      for (const call of times(4, () => tenants.call('a'))) {
        dropRoutes(call);
        assert.equal(hangUp(tenants, call), 200);
        assert.deepEqual(tenants.poolsReached(call.callId), ['a']);
      }
    });

    it('keep the branches of a forked INVITE in their own pools', () => {
      const tenants = new Tenants(servers);
      const fork = { uri: 'sip:ring@example.com', callId: 'forked', fromTag: 'same' };
      const [toA, toB] = [tenants.call('a', fork), tenants.call('b', fork)];
      assert.deepEqual(tenants.poolsReached('forked', 'INVITE'), ['a', 'b']);
      toA.cancel();
      tenants.simulation.clock.run(2_000);
      assert.deepEqual([toA.statuses('INVITE'), toB.state], [[487], 'ringing']);
    });

    it("follow Replaces to the call, unless the rules name another tenant's pool", () => {
      const tenants = new Tenants(servers);
      const { callId } = tenants.call('a');
      const headers = [`Replaces: ${callId};to-tag=x;from-tag=y`];
      for (const tenant of ['a', undefined]) {
        assert.deepEqual(
          tenants.reached(tenants.call(tenant, { headers }).callId),
          tenants.reached(callId),
        );
      }
      assert.deepEqual(tenants.poolsReached(tenants.call('b', { headers }).callId), ['b']);
    });

    it('keep a routing key apart in each pool, even if it is pinned to another pool', () => {
      const tenants = new Tenants(servers);
      const pins = new Map([[digestInPool(digestOf('1'), 'a'), tenants.instancesOf('b')[0]!]]);
      for (const { core } of tenants.simulation.running) core.affinity.pin(pins);
      for (const pool of ['b', 'a']) {
        const calls = times(4, () => tenants.call(pool, { headers: ['Room: 1'] }));
        const instances = new Set(calls.flatMap(({ callId }) => tenants.reached(callId)));
        assert.deepEqual(
          [...instances].map((name) => tenants.poolOf.get(name)),
          [pool],
        );
      }
    });

    it("connect a server's call to another pool, which either side can end", () => {
      const tenants = new Tenants(servers);
      const caller = tenants.server(tenants.instancesOf('a')[0]!);
      const [one, other] = times(2, () =>
        tenants.call('b', { uri: `sip:answer@${publicAddress}` }, caller),
      );
      assert.deepEqual(tenants.poolsReached(one!.callId, 'INVITE'), ['b']);
      assert.equal(hangUp(tenants, one!), 200);
      tenants.server(tenants.reached(other!.callId, 'INVITE')[0]!).hangUp(other!.callId);
      tenants.simulation.clock.run(2_000);
      assert.equal(other!.isHungUp, true);
    });

    it("fail a server's outgoing call over within the server's pool", () => {
      const tenants = new Tenants(servers);
      const [first = '', second = ''] = tenants.instancesOf('a');
      const phone = tenants.simulation.phone();
      const uri = `sip:answer@${phone.options.address}`;
      const { callId } = tenants.call(undefined, { uri }, tenants.server(first));
      tenants.kill(first);
      tenants.simulation.clock.run(3_000);
      phone.hangUp(callId);
      tenants.simulation.clock.run(10_000);
      assert.ok(tenants.reached(callId, 'BYE').includes(second));
      assert.deepEqual(tenants.poolsReached(callId), ['a']);
    });
  });
}

describe('SIP pools', () => {
  it("ignore another tenant's server in a Request-URI from outside, but not in that of a server", () => {
    const tenants = new Tenants('remote');
    const uri = 'sip:answer@10.0.2.3:5080';
    assert.deepEqual(tenants.poolsReached(tenants.call('a', { uri }).callId), ['a']);
    assert.deepEqual(tenants.reached(tenants.call('b', { uri }).callId), ['s3']);
    const { callId } = tenants.call(undefined, { uri }, tenants.server('s1'));
    assert.deepEqual(tenants.reached(callId, 'INVITE'), ['s3']);
  });

  it('send no CANCEL of an unknown INVITE to the server that it addresses, if a header may have chosen the pool', () => {
    const tenants = new Tenants('remote');
    const phone = tenants.simulation.phone();
    const { invite } = phone.call({ uri: 'sip:ring@10.0.2.5:5080' });
    phone.sendOnce({ ...invite, method: 'CANCEL' });
    tenants.simulation.clock.run(2_000);
    assert.deepEqual(tenants.reached(invite.callId), []);
  });

  it('route a CANCEL without the directory if the rules read only what it repeats', () => {
    const rules = rulesOf(
      '<user-centric-rules><sip-pools><header name="To" return="request.uri.host"><exist/></header></sip-pools></user-centric-rules>',
    );
    const tenants = new Tenants('remote', { rules, isDirectoryDown: true });
    const calls = times(6, () => tenants.call(undefined, { uri: 'sip:ring@a' }));
    for (const call of calls) call.cancel();
    tenants.simulation.clock.run(40_000);
    for (const call of calls) assert.deepEqual(call.statuses('INVITE'), [487]);
  });

  it("lead a provider's calls for a registered Contact to the pool of the server that registered it", () => {
    const tenants = new Tenants('sidecar');
    const provider = tenants.simulation.phone();
    const server = tenants.server('p1');
    server.single('REGISTER', [`Contact: <sip:answer@${server.options.address}>`], {
      uri: `sip:${provider.options.address}`,
    });
    tenants.simulation.clock.run(1_000);
    const uri = /<(.*;be=.*)>/.exec(provider.received[0]!.headers('contact').join('\n'))![1]!;
    assert.deepEqual(tenants.reached(tenants.call(undefined, { uri }).callId), ['p1']);
    tenants.kill('p1');
    tenants.simulation.clock.run(3_000);
    assert.deepEqual(tenants.reached(tenants.call(undefined, { uri }).callId), ['p2']);
  });

  it('deliver the BYE of a call that is older than the pool of its instance', () => {
    const tenants = new Tenants('sidecar', {}, {}, ['default', 'a', 'b']);
    const { simulation } = tenants;
    const [kept, failedOver] = times(2, () => tenants.call(undefined));
    simulation.leave('p1');
    simulation.settle();
    tenants.poolOf.set('p1', 'a');
    simulation.join('p1');
    simulation.settle();
    hangUp(tenants, kept!);
    assert.deepEqual(tenants.reached(kept!.callId, 'BYE'), ['p1']);
    tenants.kill('p1');
    simulation.clock.run(3_000);
    hangUp(tenants, failedOver!);
    assert.deepEqual(tenants.reached(failedOver!.callId, 'BYE'), ['p2']);
  });
});
