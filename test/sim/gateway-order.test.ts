import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { trunkLimits } from '../../src/proxy/sip-proxy/limits.ts';
import { Site } from './site/site.ts';
import type { Behaviour, Call } from './site/strict-agent.ts';

const hosts = ['203.0.113.1', '203.0.113.2', '203.0.113.3'];
const uri = 'sip:100@acme.trunk.invalid';

/** Starts three peers, of which a random one gets each packet of a server. */
function siteWith(keys: object, options = {}) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 2, serverTransport: 'UDP' },
    ...{ publicSpread: 'random', serverSpread: 'random', ...options },
    config: { trunks: [{ name: 'acme', sources: hosts, gateways: hosts, ...keys }] },
  });
  const gateways = site.carrier('acme.example', 'UDP', ['gw1', 'gw2', 'gw3'], hosts);
  const server = site.servers.get('s1')!;
  const run = (durationMs: number): void => site.cluster.clock.run(durationMs);
  const calls = (count: number): Call[] =>
    Array.from({ length: count }, () => {
      const call = server.call(uri);
      run(100);
      return call;
    });
  const counts = (): number[] => gateways.map(({ received }) => received.length);
  return { site, gateways, server, run, calls, counts };
}

const weighted = {
  balance: 'round-robin',
  gateways: [3, 1, 0].map((weight, at) => ({ address: hosts[at], weight })),
};

describe('balance: round-robin', () => {
  it('shares calls by weight, and brings a CANCEL through any peer to its gateway', () => {
    const { gateways, run, calls, counts } = siteWith(weighted);
    const ringing = calls(120);
    for (const call of ringing) call.cancel();
    run(2_000);
    const [first = 0, second, standby] = counts();
    assert.ok(Math.abs(first - 90) <= 12, `the first gateway has ${first} calls`);
    assert.deepEqual([second, standby], [120 - first, 0]);
    const endings = gateways.flatMap(({ received }) => received.map(({ endedBy }) => endedBy));
    assert.deepEqual(new Set(endings), new Set(['cancel']));
  });

  it('brings the response to a challenge to the gateway that sent it', () => {
    const { gateways, server, run, calls } = siteWith({ balance: 'round-robin' });
    for (const gateway of gateways) {
      const challenged = new Set<string>();
      gateway.behaviour = (callId): Behaviour => {
        if (challenged.has(callId)) return { ringMs: 10 };
        challenged.add(callId);
        return { rejection: 407 };
      };
    }
    const retries = calls(20).map(({ response }) => server.call(uri, response));
    run(1_000);
    assert.deepEqual(new Set(retries.map(({ status }) => status)), new Set([200]));
  });

  it('tries a standby after all other gateways', () => {
    const { gateways, calls, counts } = siteWith(weighted);
    for (const gateway of gateways.slice(0, 2))
      gateway.behaviour = () => ({ rejection: 503, rejectionHeaders: [] });
    calls(5);
    assert.deepEqual(counts(), [5, 5, 5]);
  });
});

const behindOneAddress = {
  publicSpread: 'floating',
  serverSpread: 'fixed',
  sendsFromOwnAddress: false,
};

it('An answered call does not fail over if its responses arrive on the other side of a partition', () => {
  const { site, gateways, run, calls, counts } = siteWith({}, behindOneAddress);
  for (const gateway of gateways) gateway.behaviour = () => ({ ringMs: 10 });
  site.moveAddresses();
  site.cluster.divide(['p1'], 60_000, 3_000);
  run(5_000);
  calls(5);
  run(20_000);
  assert.deepEqual(counts(), [5, 0, 0]);
  assert.ok(gateways[0]!.received.every(({ state }) => state === 'established'));
});

it('A call that is answered after such a failover has begun leaves no gateway ringing', () => {
  const { site, gateways, run, calls } = siteWith({}, behindOneAddress);
  gateways[0]!.behaviour = () => ({ ringMs: 6_000 });
  site.moveAddresses();
  site.cluster.divide(['p1'], 12_000, 3_000);
  run(5_000);
  calls(1);
  run(60_000);
  assert.deepEqual(
    gateways.map(({ received }) => received[0]?.state),
    ['established', 'ended', 'ended'],
  );
});

describe('A gateway that sends Retry-After', () => {
  for (const [value, pauseMs] of [
    ['20 (maintenance);duration=60', 20_000],
    ['86400', trunkLimits.pauseMsMax],
  ] as const) {
    it(`with ${value} is tried last by all peers for ${pauseMs} ms`, () => {
      const { gateways, run, calls, counts } = siteWith({});
      gateways[0]!.behaviour = () => ({
        rejection: 503,
        rejectionHeaders: [`Retry-After: ${value}`],
      });
      calls(1);
      gateways[0]!.behaviour = () => ({});
      run(pauseMs - 2_000);
      calls(10);
      assert.deepEqual(counts(), [1, 11, 0]);
      run(2_000);
      calls(10);
      assert.deepEqual(counts(), [11, 11, 0]);
    });
  }

  for (const [rejection, value] of [
    [480, '60'],
    [503, 'soon'],
  ] as const) {
    it(`keeps its place after a ${rejection} with ${value}`, () => {
      const { gateways, calls, counts } = siteWith({ failover: { statuses: [480, 503] } });
      gateways[0]!.behaviour = () => ({ rejection, rejectionHeaders: [`Retry-After: ${value}`] });
      calls(3);
      assert.deepEqual(counts(), [3, 3, 0]);
    });
  }
});
