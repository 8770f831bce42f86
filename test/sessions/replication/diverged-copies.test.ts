import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstKeyOwnership } from '../../../src/sessions/module/collisions/guest-session.ts';
import { mergeCopy } from '../../../src/sessions/replication/diverged-copies.ts';
import { Entries, type EntryChange } from '../../../src/sessions/replication/entries.ts';

const label = '{"name":"ann"}';
const living: EntryChange[] = [
  ['n:', 1, label],
  ['v:secret', 2, '1'],
];

/** Returns the label that remains if each of two copies is merged into the other. */
function labelsAfter(one: EntryChange[], other: EntryChange[]): (string | undefined)[] {
  return [
    [one, other],
    [other, one],
  ].map(([own, theirs]) => {
    const entries = new Entries();
    entries.merge(own!);
    mergeCopy(entries, theirs!, firstKeyOwnership);
    return entries.get('n:');
  });
}

describe('A merge with a copy whose session has ended', () => {
  const ended = (name: string): EntryChange[] => [
    ['n:', 9, null],
    [name, 9, null],
  ];

  it('keeps the owner of the values that remain', () => {
    assert.deepEqual(labelsAfter(living, ended('v:other')), [label, label]);
  });

  it('keeps no owner if only the entries of guests remain', () => {
    const withGuest: EntryChange[] = [...living, ['g:0123456789abcv:note', 3, '1']];
    assert.deepEqual(labelsAfter(withGuest, ended('v:secret')), [undefined, undefined]);
  });
});
