import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CallCounts } from '../../../src/cluster/calls/call-counts.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { locateBalanced } from '../../../src/cluster/routing/locate.ts';
import { LeastCalls } from '../../../src/cluster/routing/selection.ts';
import { createRing } from '../../../src/protocol/ring/index.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import { CallCountPeers } from '../../support/call-count-peers.ts';
import { suspected, clusterView, instanceOf } from '../../support/pipeline-parts.ts';
import { roomRules } from '../../support/pipeline-peer.ts';

const names = ['a', 'b', 'c', 'd'] as const;
const four = { a: 'ready', b: 'ready', c: 'ready', d: 'ready' } as const;

function spreadOf(numbers: readonly number[]): number {
  return Math.max(...numbers) - Math.min(...numbers);
}

/** So many calls a second through all peers in turn; every fourth one is long. */
function load(given: CallCountPeers, seconds: number, rate: number, name = 'call'): void {
  const entries = [...given.peers.values()];
  for (let second = 0; second < seconds; second++) {
    for (let at = 0; at < rate; at++)
      entries[at % entries.length]!.route({ callId: `${name}-${second}-${at}` });
    given.tick();
    for (let at = 0; at < rate; at++) {
      if (at % 4 !== 0) given.hangUp(`${name}-${second - 1}-${at}`);
    }
  }
}

describe('least-calls', () => {
  it('evens out calls of different length that come by all peers', () => {
    const given = new CallCountPeers(names, (name) => clusterView(name, four));
    load(given, 30, 20);
    assert.ok(Math.min(...given.sizes) > 30, `sizes ${given.sizes.join()}`);
    assert.ok(spreadOf(given.sizes) <= 12, `sizes ${given.sizes.join()}`);
  });

  it('fills an instance that lost its calls without giving it all that comes in a second', () => {
    const given = new CallCountPeers(names, (name) => clusterView(name, four));
    load(given, 30, 20);
    const [lost] = [...given.peers.values()];
    for (let second = 0; second < 30; second++)
      for (let at = 0; at < 20; at++) {
        const callId = `call-${second}-${at}`;
        if (lost!.served.some(({ message }) => message.callId === callId)) given.hangUp(callId);
      }
    assert.equal(lost!.dialogs.size, 0);
    load(given, 30, 20, 'later');
    assert.ok(spreadOf(given.sizes) <= 16, `sizes ${given.sizes.join()}`);
  });

  it('is for calls without a rule’s key only', () => {
    const given = new CallCountPeers(names, (name) => clusterView(name, four));
    const peer = given.peers.get('a')!;
    peer.route({ callId: 'x' });
    assert.equal(peer.last.envelope.reason, 'least-calls');
    assert.equal(peer.last.envelope.keyDigest, digestOf('x'));
    const registrar = peer.route({ method: 'REGISTER', callId: 'phone' });
    assert.equal(peer.last.envelope.reason, 'fallback');
    assert.equal(registrar, peer.view.ring.owner(digestOf('phone')));
    peer.rules = roomRules;
    peer.route({ callId: 'y', extra: ['X-Room: r'] });
    assert.equal(peer.last.envelope.reason, 'rule');
  });

  it('brings each retransmission through any peer to the first one’s instance', () => {
    const given = new CallCountPeers(names, (name) => clusterView(name, four));
    for (let call = 0; call < 12; call++) {
      const callId = `call-${call}`;
      const instance = given.peers.get('a')!.route({ callId });
      for (const peer of given.peers.values()) assert.equal(peer.route({ callId }), instance);
      assert.equal(given.peers.get('d')!.route({ callId, method: 'CANCEL' }), instance);
    }
  });
});

describe('The instance with the fewest calls', () => {
  const weighted = (weights: Readonly<Record<string, number>>): Partial<ClusterView> => ({
    ring: createRing(Object.entries(weights).map(([name, weight]) => ({ name, weight }))),
  });
  const cases: readonly [
    what: string,
    calls: Readonly<Record<string, number>>,
    view: Partial<ClusterView>,
    expected: string,
  ][] = [
    ['has the fewest', { a: 3, b: 2, c: 1, d: 4 }, {}, 'c'],
    [
      'has the fewest for its weight',
      { a: 3, b: 5, c: 3, d: 3 },
      weighted({ a: 1, b: 2, c: 1, d: 1 }),
      'b',
    ],
    ['has the most weight, where none has a call', {}, weighted({ a: 1, b: 1, c: 1.5, d: 1 }), 'c'],
    ['gets something new', { a: 3, b: 2, c: 1, d: 4 }, { unavailable: suspected('c') }, 'b'],
    ['was doubted lately', { a: 3, b: 2, c: 1, d: 4 }, { recovered: new Map([['c', 5_000]]) }, 'c'],
    [
      'is of the best priority that has one left',
      { a: 3, b: 2, c: 1, d: 0 },
      {
        unavailable: suspected('a'),
        priorities: [
          weighted({ a: 1 }).ring!,
          weighted({ b: 1, c: 1 }).ring!,
          weighted({ d: 1 }).ring!,
        ],
      },
      'c',
    ],
    ['is no peer that tells nothing, as one that does not count', { a: 30, b: 20, d: 40 }, {}, 'b'],
    [
      'is a server that had none so far',
      { a: 3, b: 2, d: 4 },
      { instances: new Map([['c', instanceOf('c', 3, { isServer: true })]]) },
      'c',
    ],
  ];
  for (const [what, calls, view, expected] of cases)
    it(what, () => {
      const counts = new CallCounts();
      for (const [name, number] of Object.entries(calls)) counts.replace(name, number, 0);
      const key = { kind: 'key', digest: digestOf('x'), reason: 'fallback' } as const;
      assert.equal(
        locateBalanced(new LeastCalls(counts), 'least-calls', key, clusterView('a', four, view))
          .instance,
        expected,
      );
    });

  it('is the first on the ring, of equals', () => {
    const view = clusterView('a', four);
    const counts = new CallCounts();
    for (const name of names) counts.replace(name, name === 'a' ? 1 : 0, 0);
    for (let call = 0; call < 20; call++) {
      const digest = digestOf(`call-${call}`);
      const [first] = view.ring.successors(digest, 4).filter((name) => name !== 'a');
      const key = { kind: 'key', digest, reason: 'fallback' } as const;
      assert.equal(
        locateBalanced(new LeastCalls(counts), 'least-calls', key, view).instance,
        first,
      );
    }
  });

  it('is the owner of the key when none gets anything new', () => {
    const unavailable = suspected(...names);
    const view = clusterView('a', four, { unavailable });
    const key = { kind: 'key', digest: digestOf('x'), reason: 'fallback' } as const;
    assert.equal(
      locateBalanced(new LeastCalls(new CallCounts()), 'least-calls', key, view).instance,
      view.ring.owner(key.digest),
    );
  });
});
