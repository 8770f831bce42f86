import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { harmsOf } from './gate.ts';
import { knownDefects } from './known-defects.ts';
import { outcomeOf, report } from './play.ts';
import { restored } from './stored-history.ts';

/*
 * A stored history must show exactly its harm. If a repair has removed that harm, move the history to `regressions.ts`.
 * If other traffic has only shifted its random numbers, replace it with one from the next series.
 */
for (const [cause, defects] of Object.entries(knownDefects))
  describe(cause, () => {
    for (const { name, harms, ...stored } of defects)
      it(name, async () => {
        const outcome = await outcomeOf(restored(stored));
        const kinds = new Set(harmsOf(outcome).map(({ kind }) => kind));
        assert.deepEqual([...kinds].toSorted(), harms, report(outcome));
      });
  });
