import assert from 'node:assert/strict';
import { it } from 'node:test';
import { retainTickShape } from '../../../../src/host/io/node-internals/tick-shape.ts';

it('Node exposes an object of its tick queue', () => {
  assert.equal(retainTickShape(), true);
});
