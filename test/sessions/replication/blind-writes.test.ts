import assert from 'node:assert/strict';
import { it } from 'node:test';
import { BlindWrites } from '../../../src/sessions/replication/blind-writes.ts';
import { Entries } from '../../../src/sessions/replication/entries.ts';

it('a blind write gives way to the latest change that it has missed, in any order of arrival', () => {
  const [entries, blind] = [new Entries(), new BlindWrites()];
  entries.merge([['list', 10, 'a']]);
  blind.add('list', entries);
  entries.set('list', 'ax', 20);
  const receive = (clock: number, text: string) => {
    entries.merge(blind.giveWay([['list', clock, text]], entries));
    return entries.get('list');
  };
  assert.deepEqual(
    [receive(10, 'a'), receive(12, 'abc'), receive(11, 'ab'), receive(13, 'abcd')],
    ['ax', 'abc', 'abc', 'abcd'],
  );
});
