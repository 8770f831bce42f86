import assert from 'node:assert/strict';
import { it } from 'node:test';
import { clusterNotices, type NoticeParts } from '../../../src/host/admin/notices.ts';

const well: NoticeParts = {
  name: 'a',
  minority: undefined,
  rules: { source: 'file', digest: 'R', clusters: 'R', odd: [], isOverdue: false },
  differences: [],
};

const noticesOf = (parts: Partial<NoticeParts>) =>
  clusterNotices({ ...well, ...parts }).map((it) => [it.text.slice(0, 21), it.isReason]);

it('lists mismatches with other peers, but leaves blocked links to the overview', () => {
  assert.deepEqual(noticesOf({}), []);
  const differences = [
    { kind: 'clock', peer: 'c', text: 'has a late clock', isHarmful: false },
    { kind: 'stamp-key', peer: 'd', text: 'has another key', isHarmful: true },
    { kind: 'link', peer: 'e', text: 'is blocked', isHarmful: false, isBlockedLink: true },
  ] as const;
  assert.deepEqual(noticesOf({ differences, rules: { ...well.rules, odd: ['b'] } }), [
    ['c has a late clock', false],
    ['d has another key', true],
    ['the rules of b differ', false],
  ]);
});

it('marks rules that make the peer unready as a reason', () => {
  const rules = { ...well.rules, isOverdue: true };
  assert.deepEqual(noticesOf({ rules }), [['the rules of a differ', true]]);
});
