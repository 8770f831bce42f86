import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Site, type SiteOptions } from './site/site.ts';

const host = '203.0.113.1';
const acme = { name: 'acme', sources: [host], gateways: [host] };

/** A site that accepts only its carrier, and whose calls ring until they are cancelled. */
function ringingSite(
  trunk: object,
  layout: Partial<SiteOptions> = {},
  transport: 'UDP' | 'TCP' = 'UDP',
) {
  let trunks = [trunk];
  const listeners = ['udp', 'tcp'].map((transport) => ({ transport, trunksOnly: true }));
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 3, serverTransport: 'UDP' },
    ...{ publicSpread: 'random', serverSpread: 'fixed' },
    config: () => ({ trunks, sip: { listeners } }),
    ...layout,
  });
  const [carrier] = site.carrier('carrier.example', transport, ['gw1'], [host]);
  const parties = [carrier!, ...site.servers.values()];
  for (const agent of parties) agent.behaviour = () => ({ ringMs: 600_000 });
  site.cluster.clock.run(4_000);
  const reload = (...changed: object[]): void => {
    trunks = changed;
    for (const { name } of site.cluster.running) site.cluster.reload(name);
  };
  const endings = () => parties.flatMap(({ received }) => received.map(({ endedBy }) => endedBy));
  return { site, clock: site.cluster.clock, carrier: carrier!, reload, endings };
}

const changes = { removed: [], 'given other sources': [{ ...acme, sources: ['192.0.2.200'] }] };
const layouts: Readonly<Record<string, Partial<SiteOptions>>> = {
  'remote servers': {},
  'sidecar servers over TCP': { remoteServers: 0, serverTransport: 'TCP' },
  'one peer': { peers: 1, remoteServers: 0 },
};

describe('A carrier on a trunksOnly listener', () => {
  for (const [change, trunks] of Object.entries(changes)) {
    for (const [name, layout] of Object.entries(layouts)) {
      it(`cancels its ringing calls after its trunk is ${change}, with ${name}`, () => {
        const { site, clock, carrier, reload, endings } = ringingSite(acme, layout);
        const calls = Array.from({ length: 8 }, () => carrier.call('sip:1@example.com'));
        clock.run(70_000);
        reload(...trunks);
        for (const call of calls) call.cancel();
        const later = carrier.call('sip:1@example.com');
        clock.run(1_000);
        assert.deepEqual(
          [...calls, later].map(({ status }) => status),
          [...calls.map(() => 487), 403],
        );
        assert.deepEqual(
          endings(),
          calls.map(() => 'cancel'),
        );
        // A server over UDP would retransmit a 487 whose ACK is missing.
        if (layout.serverTransport === 'TCP') return;
        let repeated = 0;
        carrier.admits = ({ status }) => (repeated += Number(status === 487)) >= 0;
        site.cluster.clock.run(10_000);
        assert.equal(repeated, 0);
      });
    }
  }
});

describe('An INVITE that has had no response before a reload', () => {
  const reloads = {
    'removes its trunk': [],
    'adds a limit': [{ ...acme, limits: { callsMax: 1 } }],
  };
  for (const [change, trunks] of Object.entries(reloads)) {
    for (const engines of [0, 1]) {
      it(`is not rejected with its retransmission if the reload ${change}, with ${engines} engines`, () => {
        const { site, clock, carrier, reload } = ringingSite(acme, {
          publicSpread: 'floating',
          engines,
        });
        for (const server of site.servers.values())
          server.behaviour = () => ({
            omitsTrying: true,
            delayMs: engines ? 0 : 2_000,
            ringMs: 20,
          });
        for (const engine of site.engines) engine.delayMs = 800;
        const calls = Array.from({ length: 4 }, () => carrier.call('sip:1@example.com'));
        clock.run(100);
        reload(...trunks);
        clock.run(10_000);
        assert.deepEqual(
          calls.map(({ status }) => status),
          [200, 200, 200, 200],
        );
      });
    }
  }
});

describe('A call that waits for the rate of its trunk', () => {
  // The simulated network may reorder datagrams by itself.
  const overTcp = { ...acme, transport: 'tcp' };
  for (const limits of [{ callsPerSecond: 2 }, undefined]) {
    it(`is not overtaken by its CANCEL after a reload that ${limits ? 'changes' : 'removes'} the limits`, () => {
      const { site, clock, reload, endings } = ringingSite(
        { ...overTcp, limits: { callsPerSecond: 1 } },
        {},
        'TCP',
      );
      const server = site.servers.get('s1')!;
      server.call('sip:1@acme.trunk.invalid');
      clock.run(800);
      // The peer sends no 100 Trying, so only an impatient server cancels this call.
      const { pipeline } = site.cluster.peer('p1').core.sip;
      const receive = pipeline!.receive.bind(pipeline);
      let sendCancel = (): void => assert.fail('the INVITE has not arrived');
      pipeline!.receive = (bytes, ...source) => {
        const [head] = bytes.toString().replaceAll('INVITE', 'CANCEL').split('\r\n\r\n');
        sendCancel = () => receive(Buffer.from(`${head}\r\n\r\n`), ...source);
        pipeline!.receive = receive;
        receive(bytes, ...source);
      };
      const call = server.call('sip:2@acme.trunk.invalid');
      clock.run(50);
      assert.equal(endings().length, 1);
      reload({ ...overTcp, limits });
      sendCancel();
      clock.run(2_000);
      assert.deepEqual([call.status, endings()], [487, [undefined, 'cancel']]);
    });
  }
});
