import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recordSetLimits } from '../../../../src/host/io/discovery/limits.ts';
import { RecordSet } from '../../../../src/host/io/discovery/record-set.ts';
import { seededRandom } from '../../../../src/testing/seeded-random.ts';

const names = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `s${at}`).sort();

/** Returns a function that performs one lookup every 10 s at a name server that returns `limit` random records. */
function polling(seed: number, limit: number, ttlMs = 0) {
  const random = seededRandom(seed);
  const set = new RecordSet<string>(String);
  let nowMs = 0;
  let cached = { records: [] as string[], untilMs: 0 };
  const lookUp = (all: readonly string[]): readonly string[] => {
    nowMs += 10_000;
    set.beginLookup();
    for (let queries = 0; queries < recordSetLimits.queriesMax && !set.isSettled; queries++) {
      if (nowMs >= cached.untilMs) {
        const left = [...all];
        const take = (): string[] => left.splice(Math.floor(random() * left.length), 1);
        cached = { records: Array.from({ length: limit }, take).flat(), untilMs: nowMs + ttlMs };
      }
      set.add(cached.records, ttlMs, nowMs);
    }
    return set.items;
  };
  const after = (lookups: number, all: readonly string[]): readonly string[] =>
    Array.from({ length: lookups }, () => lookUp(all)).at(-1)!;
  return { set, lookUp, after };
}

describe('the records of a DNS name', () => {
  for (const [limit, count] of [
    [3, 6],
    [3, 5],
    [8, 30],
  ] as const)
    it(`are exact after every lookup if responses hold ${limit} of ${count}`, () => {
      for (let seed = 1; seed <= 30; seed++) {
        const { set, lookUp } = polling(seed, limit);
        for (const all of [count, count, count - 1, count + 1, count].map(names))
          assert.deepEqual(lookUp(all), all, `seed ${seed}`);
        assert.ok(set.isPartial);
      }
    });

  it('follow complete responses at once, even a rollback and a flapping server', () => {
    const { set, lookUp } = polling(1, 9);
    for (const all of ['ab', 'ac', 'ab', 'a', 'ab', 'a', 'ab', 'a', 'ab', 'cd']) {
      assert.deepEqual(lookUp(all.split('')), all.split(''));
      assert.ok(!set.isPartial);
    }
  });

  it('are complete again when they fit into one response', () => {
    const { set, lookUp, after } = polling(1, 3);
    lookUp(names(6));
    assert.deepEqual(after(3, names(2)), names(2));
    assert.ok(!set.isPartial);
  });

  it('converge behind a cache that repeats each partial response', () => {
    const { lookUp, after } = polling(1, 3, 30_000);
    after(60, names(6));
    for (let count = 0; count < 100; count++) assert.deepEqual(lookUp(names(6)), names(6));
  });

  it('converge over several lookups if responses hold 8 of 1,000', () => {
    assert.deepEqual(polling(1, 8).after(8, names(1_000)), names(1_000));
  });

  it('are limited in number', () => {
    const set = new RecordSet<string>(String);
    const all = names(6_000);
    for (const at of [0, 1, 0, 1, 0, 2]) set.add(all.slice(at * 2_000, (at + 1) * 2_000), 0, 0);
    assert.equal(set.items.length, recordSetLimits.recordsMax);
  });
});
