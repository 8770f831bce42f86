import assert from 'node:assert/strict';
import { it } from 'node:test';
import { findSlots, fitsSip } from '../../../../src/observability/diagnostics/trace/find-hops.ts';
import { HopTable } from '../../../../src/observability/diagnostics/trace/hop-table.ts';
import type { Wanted } from '../../../../src/observability/diagnostics/trace/index.ts';
import { digestInPool, digestWithoutTag } from '../../../../src/protocol/ring/index.ts';
import { digestOf } from '../../../../src/cluster/routing/routing-key.ts';

it('finds a routing key in all pools, unless the filter names one', () => {
  const room = digestOf('room');
  const digests = [
    room,
    digestInPool(room, 'a'),
    digestInPool(room, 'b'),
    digestInPool(digestOf('other'), 'a'),
    // A request that has followed its call from a named pool into the default pool.
    digestWithoutTag(digestInPool(room, 'a')),
  ];
  const table = new HopTable(digests.length);
  for (const [slot, digest] of digests.entries()) {
    table.begin(slot, slot + 1, slot);
    for (const text of ['taker', 'call', digest]) table.write(text);
  }
  const found = (wanted: Wanted): number[] => findSlots(table, fitsSip(table, wanted), 0);
  assert.deepEqual(found({ keyDigest: room }), [0, 1, 2, 4]);
  assert.deepEqual(found({ text: 'room' }), [0, 1, 2, 4]);
  assert.deepEqual(found({ keyDigest: room, pool: 'b' }), [2]);
  assert.deepEqual(found({ keyDigest: room, pool: 'default' }), [0, 4]);
  assert.deepEqual(found({ keyDigest: digests[1]! }), [1]);
  assert.deepEqual(found({ pool: 'a' }), [1, 3]);
});
