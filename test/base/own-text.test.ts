import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { own } from '../../src/base/own-text.ts';
import { minorCollection } from '../../src/host/io/node-internals/buffer-collector.ts';

describe('a text in memory of its own', () => {
  it('reads the same', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary', maxLength: 30 }), (text) => own(text) === text),
    );
  });

  for (const length of [12, 13, 40]) {
    it(`of ${length} characters does not hold the message that it was cut from`, () => {
      const collect = minorCollection();
      const message = Buffer.alloc(20_000, 'x');
      collect();
      const before = process.memoryUsage().heapUsed;
      const kept = Array.from({ length: 1_000 }, () =>
        own(message.toString().slice(5, 5 + length)),
      );
      collect();
      const bytesEach = (process.memoryUsage().heapUsed - before) / kept.length;
      assert.ok(bytesEach < message.length / 4, `${bytesEach} bytes for each`);
    });
  }
});
