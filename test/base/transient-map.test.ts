import assert from 'node:assert/strict';
import { it } from 'node:test';
import { TransientMap } from '../../src/base/transient-map.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';

it('a transient map keeps the entries and the order of a Map through its copies', () => {
  const [map, model, random] = [new TransientMap(), new Map(), seededRandom(1)];
  for (let step = 0; step < 2_000; step++) {
    const [added, deleted] = [random(), random()].map((it) => it.toFixed(1)) as [string, string];
    for (const each of [map, model]) each.set(added, step);
    assert.equal(map.delete(deleted), model.delete(deleted));
    assert.deepEqual(
      [map.size, map.has(added), map.get(added), map.keys(), map.values()],
      [model.size, model.has(added), model.get(added), [...model.keys()], [...model.values()]],
    );
  }
});
