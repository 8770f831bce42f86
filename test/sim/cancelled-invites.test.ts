import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClientTransport } from './site/peer-sockets.ts';
import { Site } from './site/site.ts';
import type { StrictAgent } from './site/strict-agent.ts';

const hosts = ['203.0.113.1', '203.0.113.2'];

/** A caller with two callees, which are servers or gateways. They lose all INVITEs while `network.losesInvites` is set. */
function scene(target: 'server' | 'gateway', transport: ClientTransport) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 2, publicSpread: 'random', serverSpread: 'random' },
    serverTransport: target === 'gateway' && transport === 'TCP' ? 'TCP' : 'UDP',
    config: {
      sip: { failover: { statuses: [503] } },
      trunks: [{ name: 'acme', sources: hosts, gateways: hosts }],
    },
  });
  const gateways = site.carrier('acme.example', 'UDP', ['gw1', 'gw2'], hosts);
  const callees = target === 'server' ? [...site.servers.values()] : gateways;
  const network = { losesInvites: true };
  for (const callee of callees)
    callee.admits = ({ method }) => method !== 'INVITE' || !network.losesInvites;
  return {
    ...{ site, callees, network },
    dial: () =>
      target === 'server'
        ? site.client('phone', transport).call('sip:100@example.com')
        : site.servers.get('s1')!.call('sip:100@acme.trunk.invalid'),
    run: (durationMs: number): void => site.cluster.clock.run(durationMs),
    legs: () => callees.flatMap(({ received }) => received),
  };
}

/** Holds back the INVITEs to a callee, and returns a function that delivers them. */
function delayInvites(callee: StrictAgent): () => void {
  const held: (() => void)[] = [];
  const receive = callee.receive.bind(callee);
  callee.admits = () => true;
  callee.receive = (bytes, channel) => {
    if (bytes.toString().startsWith('INVITE')) held.push(() => receive(bytes, channel));
    else receive(bytes, channel);
  };
  return () => held.forEach((deliver) => deliver());
}

for (const transport of ['UDP', 'TCP'] as const) {
  for (const target of ['server', 'gateway'] as const)
    describe(`a cancelled call over ${transport} to a silent ${target}`, () => {
      it('does not start if its INVITE was lost', () => {
        const { dial, run, network, legs } = scene(target, transport);
        const call = dial();
        call.cancel();
        run(1_200);
        network.losesInvites = false;
        run(40_000);
        assert.deepEqual([call.status, legs().length], [487, 0]);
      });

      it('gets 487 and does not start if its INVITE was lost after a failover', () => {
        const { dial, run, network, callees, legs } = scene(target, transport);
        network.losesInvites = false;
        for (const callee of callees)
          callee.behaviour = (_, { method }) => {
            if (method !== 'INVITE' || legs().length > 1) return {};
            network.losesInvites = true;
            return { delayMs: 50, rejection: 503 };
          };
        const call = dial();
        run(200);
        call.cancel();
        run(100);
        network.losesInvites = false;
        run(500);
        assert.equal(call.status, 487);
        run(40_000);
        assert.equal(legs().length, 1);
      });

      for (const omitsTrying of [false, true])
        it(`stops ringing if its CANCEL overtakes the INVITE, ${omitsTrying ? 'without' : 'with'} 100 Trying`, () => {
          const { dial, run, callees, legs } = scene(target, transport);
          for (const callee of callees) callee.behaviour = () => ({ omitsTrying, delayMs: 300 });
          const deliveries = callees.map(delayInvites);
          const call = dial();
          call.cancel();
          run(2_000);
          for (const deliver of deliveries) deliver();
          run(1_000);
          assert.deepEqual(
            [call.status, legs().map(({ endedBy }) => endedBy)],
            [487, ['remote-bye']],
          );
        });

      it('is hung up again if its callee ignores the early dialog and answers', () => {
        const { dial, run, callees, legs } = scene(target, transport);
        const deliveries = callees.map(delayInvites);
        for (const callee of callees) {
          callee.behaviour = () => ({ ringMs: 500 });
          callee.admits = ({ method, cseq }) => method !== 'BYE' || cseq > 2;
        }
        dial().cancel();
        run(2_000);
        for (const deliver of deliveries) deliver();
        run(1_000);
        assert.deepEqual(
          legs().map(({ wasAnswered, endedBy }) => [wasAnswered, endedBy]),
          [[true, 'remote-bye']],
        );
      });

      it('ends there although the peers die before the first response', () => {
        const { site, dial, run, network, callees, legs } = scene(target, transport);
        network.losesInvites = false;
        for (const callee of callees)
          callee.behaviour = (_, { method }) =>
            method === 'INVITE' ? { omitsTrying: true, delayMs: 5_000 } : {};
        dial().cancel();
        run(2_000);
        for (const peer of ['p1', 'p2', 'p3']) site.killPeer(peer, 'host');
        run(10_000);
        assert.deepEqual(
          legs().map(({ endedBy }) => endedBy),
          ['cancel'],
        );
      });
    });

  it(`a call over ${transport} does not start at a silent gateway after the next one has answered`, () => {
    const { dial, run, network, callees, legs } = scene('gateway', transport);
    callees[1]!.admits = () => true;
    callees[1]!.behaviour = () => ({ ringMs: 10 });
    const call = dial();
    run(5_000);
    assert.equal(call.status, 200);
    network.losesInvites = false;
    run(40_000);
    assert.deepEqual(
      legs().map(({ state }) => state),
      ['established'],
    );
  });
}
