import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { atTurnEnd, withinTurn } from '../../../src/host/io/turn.ts';

it('a write that the end of a turn causes follows its other callbacks in the same turn', async () => {
  const order: string[] = [];
  atTurnEnd(() => withinTurn(() => order.push('write')));
  atTurnEnd(() => order.push('other'));
  await setImmediate();
  assert.deepEqual(order, ['other', 'write']);
});
