import { mock } from 'node:test';
import type { StoreOperations } from '../../../src/host/io/store/sqlite-tables.ts';
import { Gates, type Gate, type Output } from '../../../src/sessions/module/gates.ts';
import type { Outcome } from '../../../src/sessions/store/round.ts';

/* Removes one safeguard of the store from outside the product, to show that the checks notice its absence. */

/** Returns the functions that put the safeguard back, if it belongs to more than one simulation. */
type Removal = (tables: StoreOperations) => readonly (() => void)[];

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
  /** A message waits only for what its asynchronous context has seen. */
  'callback-gate'() {
    const narrowed = mock.method(
      Gates.prototype,
      'gateOf',
      function (this: Gates, { own }: Output): Gate {
        const visit = own ?? this.current;
        return (done) => this.run(visit, () => this.whenConfirmed(done));
      },
    );
    return [() => narrowed.mock.restore()];
  },
  /** The writes of `ended` are committed without their receipt, which is the only one without a suffix. */
  'ended-receipt'(tables) {
    const commit = tables.commit.bind(tables);
    tables.commit = (batch) =>
      commit(
        batch.map((it) => ({ ...it, receipts: it.receipts.filter((id) => id.includes('.')) })),
      );
    return [];
  },
  /** An instance takes it for granted that the step which accepted a call was committed. */
  'answer-receipt'(tables) {
    const load = tables.load.bind(tables);
    tables.load = (batch) =>
      load(batch).map(({ snapshot, receipts }, at) => ({
        snapshot,
        receipts: [...receipts, ...batch[at]!.receipts.filter((id) => id.endsWith('.2xx'))],
      }));
    return [];
  },
} satisfies Record<string, Removal>;

export type Safeguard = keyof typeof removals;
