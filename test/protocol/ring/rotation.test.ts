import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createRing } from '../../../src/protocol/ring/index.ts';

const cases: readonly [string, Readonly<Record<string, number>>, string][] = [
  ['equal weights, by name', { b: 1, a: 1, c: 1 }, 'abc'],
  ['any unit of weight', { a: 7, b: 7 }, 'ab'],
  ['four times the weight', { a: 1, b: 1, c: 4 }, 'ccabcc'],
  ['nobody', {}, ''],
];

describe('turns', () => {
  for (const [name, weights, expected] of cases) {
    it(`follow weights: ${name}`, () => {
      const members = Object.entries(weights).map(([each, weight]) => ({ name: each, weight }));
      assert.equal(createRing(members).rotation.join(''), expected);
    });
  }

  it('are bounded where weights differ by far', () => {
    const { rotation } = createRing([
      { name: 'a', weight: 0.1 },
      { name: 'b', weight: 100 },
    ]);
    assert.ok(rotation.length <= 1_001, String(rotation.length));
    assert.ok(rotation.includes('a'));
  });
});
