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

it('a transient map reports each copy, and makes none for absent keys', () => {
  let copies = 0;
  const map = new TransientMap(() => copies++);
  for (let step = 0; step < 100; step++) {
    map.set('key', step);
    map.delete('key');
    map.delete('absent');
  }
  assert.equal(copies, 3);
});
