import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { noDigest } from '../../../src/base/key-digest.ts';
import { at, mergeCalls, withLegs, type Call } from '../../../src/cluster/calls/call-state.ts';
import { legOf, stages } from '../../../src/cluster/calls/legs.ts';
import { channelOf, occupiedChannels } from '../../../src/cluster/calls/trunk-legs.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { hash64 } from '../../../src/protocol/sip/index.ts';

const { answered, confirmed, ended, ...ofInvites } = stages;
const id = fc.constantFrom('a', 'b', 'c').map((text) => hash64(text));
const leg = fc.oneof(
  fc.tuple(fc.constantFrom('i', 'o'), id, fc.constantFrom(...Object.values(ofInvites))),
  fc.tuple(fc.constant('d'), id, fc.constantFrom(answered, confirmed, ended)),
);
const fact = fc.tuple(
  leg.map((parts) => legOf(...parts)),
  fc.constantFrom('', 'digest', 'other'),
  fc.constantFrom('', 'call-id'),
  fc.nat(3),
  fc.nat(3),
  fc.constantFrom(0, 1),
  fc.nat(2),
) as fc.Arbitrary<Call>;

describe('the state of a call', () => {
  it('does not depend on the order, grouping or repetition of its messages', async () => {
    await fc.assert(
      fc.property(fc.array(fact, { minLength: 2, maxLength: 10 }), fc.nat(), (facts, cut) => {
        const expected = facts.reduce(mergeCalls);
        const split = 1 + (cut % (facts.length - 1));
        const parts = [facts.slice(split), facts.slice(0, split).reverse()];
        assert.deepEqual(parts.map((part) => part.reduce(mergeCalls)).reduce(mergeCalls), expected);
        for (const each of facts) assert.equal(mergeCalls(expected, each), expected);
      }),
    );
  });

  it('has the routing key of its latest initial INVITE, which a re-INVITE does not replace', () => {
    const keyed = (key: string, keyedUnixMs: number): Call => [
      '',
      digestOf(key),
      '',
      0,
      0,
      0,
      keyedUnixMs,
    ];
    for (const [first, second] of [
      ['a', 'b'],
      ['b', 'a'],
    ] as const) {
      assert.equal(mergeCalls(keyed(first, 1), keyed(second, 2))[at.digest], digestOf(second));
      assert.equal(mergeCalls(keyed(first, 1), keyed(second, 0))[at.digest], digestOf(first));
    }
  });
});

describe('the trunks of a call', () => {
  const [first, second] = [hash64('1'), hash64('2')];
  const on = (trunk: string, kind: 'i' | 'o', invite: string): Call => {
    const trunkLegs = [legOf(kind, invite, stages.trying) + trunk];
    return ['', noDigest, '', 0, 0, 0, 0, trunkLegs];
  };

  it('leave out a trunk that has rejected the call before a proxy tried another', async () => {
    const facts = [
      ...[on('pbx', 'i', first), on('cheap', 'o', first), on('dear', 'o', second)],
      withLegs(legOf('o', first, stages.rejected)),
    ];
    await fc.assert(
      fc.property(fc.shuffledSubarray(facts, { minLength: facts.length }), (shuffled) => {
        const call = [...shuffled, withLegs(legOf('d', first, confirmed))].reduce(mergeCalls);
        const expected = [channelOf('pbx', 'incoming'), channelOf('dear', 'outgoing')];
        assert.deepEqual(occupiedChannels(call[at.trunkLegs]!, true), expected);
        for (const each of facts) assert.equal(mergeCalls(call, each), call);
      }),
    );
  });
});
