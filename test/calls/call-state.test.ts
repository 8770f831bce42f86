import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { legOf, mergeCalls, stages, type Call } from '../../src/calls/call-state.ts';
import { hash64 } from '../../src/sip/index.ts';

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
  it('does not depend on the order, grouping or repetition of its messages', () => {
    fc.assert(
      fc.property(fc.array(fact, { minLength: 2, maxLength: 10 }), fc.nat(), (facts, cut) => {
        const expected = facts.reduce(mergeCalls);
        const at = 1 + (cut % (facts.length - 1));
        const parts = [facts.slice(at), facts.slice(0, at).reverse()];
        assert.deepEqual(parts.map((part) => part.reduce(mergeCalls)).reduce(mergeCalls), expected);
        for (const each of facts) assert.equal(mergeCalls(expected, each), expected);
      }),
    );
  });
});
