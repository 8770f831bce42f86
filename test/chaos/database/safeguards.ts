import { mock } from 'node:test';
import type { StoreOperations } from '../../../src/host/io/store/sqlite-tables.ts';
import { Gates } from '../../../src/sessions/module/gates.ts';
import type { Outcome } from '../../../src/sessions/store/round.ts';

/* Removes one safeguard of the store from outside the product, to show that the checks notice its absence. */

/** Returns the functions that put the safeguard back, if it belongs to more than one simulation. */
type Removal = (tables: StoreOperations) => readonly (() => void)[];

const isOfAnswer = (receipt: string): boolean => receipt.endsWith('.2xx');

/** Makes each load report the receipts that a function selects. */
function misreporting(isFound: (receipt: string, exists: boolean) => boolean): Removal {
  return (tables) => {
    const load = tables.load.bind(tables);
    tables.load = (batch) =>
      load(batch).map(({ snapshot, receipts }, at) => ({
        snapshot,
        receipts: batch[at]!.receipts.filter((it) => isFound(it, receipts.includes(it))),
      }));
    return [];
  };
}

export const removals = {
  /** Each commit succeeds, whatever version its row has. */
  fence(tables) {
    const commit = tables.commit.bind(tables);
    tables.commit = (batch) => {
      const rows = tables.load(batch.map(({ key }) => ({ key, known: undefined, receipts: [] })));
      return commit(batch.map((it, at) => ({ ...it, from: rows[at]!.snapshot!.version })));
    };
    return [];
  },
  /** An HTTP response, a chunk and a SIP response to a MESSAGE leave at once. */
  gate() {
    const open = (_visit: unknown, done: (outcome: Outcome) => void): void => done('kept');
    const opened = mock.method(Gates.prototype, 'whenSessionCommitted', open);
    return [() => opened.mock.restore()];
  },
  /** An instance never learns that another one has committed the writes of `ended`. */
  'ended-receipt': misreporting((receipt, exists) => exists && isOfAnswer(receipt)),
  /** An instance takes it for granted that the step which accepted a call was committed. */
  'answer-receipt': misreporting((receipt, exists) => exists || isOfAnswer(receipt)),
} satisfies Record<string, Removal>;

export type Safeguard = keyof typeof removals;
