import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { gossipLimits } from '../../../src/protocol/gossip/limits.ts';
import { decodePacket, labelHeader } from '../../../src/protocol/gossip/wire/packet.ts';
import type { Seed } from '../../../src/protocol/gossip/index.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { GossipNetwork, type SimulatedPeer } from '../../support/gossip-network.ts';

const header = labelHeader('test');

function seedOf({ endpoint }: SimulatedPeer): Seed {
  return { host: endpoint.address, port: endpoint.port };
}

/** Names told as alive in packets of one peer. */
function told(network: GossipNetwork, by: SimulatedPeer): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { from, bytes } of network.packets) {
    if (from !== by.name) continue;
    const packet = decodePacket(bytes, header);
    assert.ok(packet.ok);
    for (const message of packet.value.messages) {
      if (message.kind === 'alive') names.add(message.node);
    }
  }
  return names;
}

describe('a peer that joins alone', () => {
  it('tells of itself, and not of those that it learnt of', () => {
    const network = new GossipNetwork({ seed: 1 });
    const peers = network.grow(30);
    network.run(20_000);
    network.packets.length = 0;
    const joiner = network.add('new', { seeds: [seedOf(peers[7]!)] });
    assert.ok(network.runUntil(() => network.allSeeAlive([...peers, joiner]), 5_000) <= 600);
    network.run(5_000);
    assert.deepEqual([...told(network, joiner)], ['new']);
    assert.ok(!joiner.has('suspect'));
  });

  it('tells on what came to it before the answer to its own join', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const network = new GossipNetwork({ seed });
      const ends = [1, 2, 3].map((n) => ({ host: `10.0.0.${n}`, port: 7946 }));
      // Both dial each other while a third dials one of them; no later full sync is waited for.
      const peers = [
        network.add('a', { seeds: [ends[1]!] }),
        network.add('b', { seeds: [ends[0]!] }),
        network.add('c', { seeds: [ends[0]!] }),
      ];
      const tookMs = network.runUntil(() => network.allSeeAlive(peers), 5_000);
      assert.ok(tookMs <= 500, `seed ${seed}: ${tookMs} ms`);
    }
  });
});

describe('a peer that joins while another is not there', () => {
  for (const isBack of [true, false]) {
    it(`knows of it at once, and in time that it ${isBack ? 'is back' : 'failed'}`, () => {
      const network = new GossipNetwork({ seed: 1 });
      const peers = network.grow(4);
      const [seed, lost] = [peers[0]!, peers[3]!];
      network.pause(lost);
      assert.ok(network.runUntil(() => seed.state(lost.name) === 'suspect', 30_000) < Infinity);
      const joiner = network.add('new', { seeds: [seedOf(seed)] });
      assert.ok(network.runUntil(() => joiner.state(seed.name) === 'alive', 5_000) < Infinity);
      assert.equal(joiner.state(lost.name), 'suspect');
      if (isBack) network.resume(lost);
      const outcome = isBack ? 'alive' : 'dead';
      assert.ok(network.runUntil(() => joiner.state(lost.name) === outcome, 60_000) < Infinity);
    });
  }

  it('knows of those who failed before, and all forget them', (t) => {
    lowerLimits(t, gossipLimits, { forgetFailedMs: 600_000 });
    const network = new GossipNetwork({ seed: 1 });
    const peers = network.grow(4);
    const [seed, lost] = [peers[0]!, peers[3]!];
    network.pause(lost);
    assert.ok(network.runUntil(() => seed.state(lost.name) === 'dead', 60_000) < Infinity);
    const { forgetFailedMs } = gossipLimits;
    const joined = (name: string, by: SimulatedPeer): SimulatedPeer => {
      const joiner = network.add(name, { seeds: [seedOf(by)] });
      assert.ok(network.runUntil(() => joiner.state(by.name) === 'alive', 5_000) < Infinity);
      return joiner;
    };
    network.run(forgetFailedMs / 2);
    const second = joined('second', seed);
    assert.equal(second.state(lost.name), 'dead');
    network.run(forgetFailedMs / 2 + 60_000);
    assert.deepEqual(
      [seed, second].map((peer) => peer.state(lost.name)),
      [undefined, 'dead'],
    );
    // Else each newcomer would tell the next, for ever.
    const third = joined('third', second);
    network.run(forgetFailedMs / 2);
    assert.deepEqual(
      [second, third].map((peer) => peer.state(lost.name)),
      [undefined, undefined],
    );
  });
});

describe('peers that join at the same time', () => {
  it('end with equal views, by whatever seeds and in whatever order', async () => {
    const peer = fc.record({ delayMs: fc.nat(300), seeds: fc.array(fc.nat(20), { maxLength: 2 }) });
    let slow = 0;
    await fc.assert(
      fc.property(fc.nat(1e6), fc.array(peer, { minLength: 2, maxLength: 9 }), (seed, wanted) => {
        const network = new GossipNetwork({ seed });
        const peers = wanted.map(({ delayMs, seeds }, i) => {
          network.run(delayMs);
          // A chain makes them one cluster; the other seeds are earlier peers, later ones and itself.
          const hosts = [Math.max(0, i - 1), ...seeds.map((at) => at % wanted.length)];
          return network.add(`p${i}`, {
            seeds: hosts.map((at) => ({ host: `10.0.0.${at + 1}`, port: 7946 })),
          });
        });
        const tookMs = network.runUntil(() => network.allSeeAlive(peers), 60_000);
        assert.ok(tookMs < Infinity);
        if (tookMs > 5_000) slow += 1;
      }),
      { numRuns: 200 },
    );
    // Gossip goes to random members: one time in 30,000 somebody hears by a full sync only.
    assert.ok(slow <= 2, `${slow} of 200 took more than 5 s`);
  });
});
