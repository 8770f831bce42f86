import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { ExchangeTable } from '../../../../src/host/io/link/exchange-table.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;

describe('the exchanges of a lane', () => {
  it('are found by number while they are open', () => {
    const table = new ExchangeTable<string>();
    for (const id of [1, 3, 70_000]) table.add(id, `end ${id}`);
    table.delete(3);
    table.delete(3);
    table.delete(4);
    assert.equal(table.size, 2);
    assert.deepEqual([table.get(1), table.get(3), table.get(4)], ['end 1', undefined, undefined]);
    assert.deepEqual(table.all(), ['end 1', 'end 70000']);
  });

  it('stay open while thousands of later exchanges begin and end', () => {
    const table = new ExchangeTable<number>();
    const open = new Set<number>();
    for (let step = 1; step <= 3_000; step++) {
      const id = 2 ** 32 - 1_000 + step;
      table.add(id, id);
      open.add(id);
      const ended = id - (step % 3 === 0 ? 600 : 7);
      table.delete(ended);
      open.delete(ended);
      assert.equal(table.get(ended), undefined);
    }
    assert.equal(table.size, open.size);
    assert.deepEqual(table.all(), [...open]);
  });

  it('are gone with the next quick collection, however old their table is', () => {
    const table = new ExchangeTable<readonly number[]>();
    const open = 48;
    let id = 0;
    const pass = (exchanges: number): void => {
      for (let count = 0; count < exchanges; count++) {
        table.add(++id, new Array<number>(250).fill(id));
        table.delete(id - open);
      }
    };
    pass(open);
    collect();
    const before = process.memoryUsage().heapUsed;
    pass(10_000);
    collect({ type: 'minor' });
    const keptBytes = process.memoryUsage().heapUsed - before;
    assert.equal(table.size, open);
    assert.ok(keptBytes < 4_000_000, `${keptBytes} of some 20,000,000 bytes are kept`);
  });
});
