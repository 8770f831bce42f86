import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { randomTraceIds } from '../../../../src/host/io/http/index.ts';

describe('ids of new traces', () => {
  it('are 48 hex digits in a whole line, different each time', () => {
    const next = randomTraceIds();
    const lines = Array.from({ length: 1_000 }, next);
    for (const line of lines)
      assert.match(line, /^traceparent: 00-[0-9a-f]{32}-[0-9a-f]{16}-01\r\n$/);
    for (const part of [1, 2]) {
      assert.equal(new Set(lines.map((line) => line.split('-')[part])).size, lines.length);
    }
    assert.notEqual(randomTraceIds()(), randomTraceIds()());
  });
});
