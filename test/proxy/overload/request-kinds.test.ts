import assert from 'node:assert/strict';
import { it } from 'node:test';
import { kindOf } from '../../../src/proxy/overload/queue-growth.ts';

const kind = (target: string, method = 'GET'): number => kindOf({ method, target });

it('the kind of a request ignores the query and the segments with a digit', () => {
  assert.equal(kind('/rooms/a1b/poll?after=/x'), kind('/rooms/42/poll'));
  assert.equal(kind('/rooms/1?a'), kind('/rooms/x2'));
  const others = [kind('/rooms/1/poll'), kind('/rooms/1/page'), kind('/rooms/1/poll', 'POST')];
  assert.equal(new Set(others).size, 3);
});
