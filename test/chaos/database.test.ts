import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { bySuite } from '../support/suite.ts';
import { databaseHistory } from './database/histories.ts';
import type { Safeguard } from './database/safeguards.ts';
import type { ViolationKind } from './evidence.ts';
import { describeSite, withOperations } from './history.ts';
import { outcomeOf, report, seedsOf, shrink } from './play.ts';

/** In this seed, an alarm comes due while its session is away, and the session later begins again at that instance. */
const returningAlarmSeed = 50_324;
/** In this seed, one of two peers restarts, and then has no link for 80 s. */
const unlinkedStartSeed = 270_108_318;
/** In this seed, a write is still waiting from one outage when a request without values meets the next. */
const stalledWriteSeed = 270_111_220;
/** In this seed, a side of a partition cannot reach the database, and takes a guest for the first routing key of its digest. */
const mistakenOwnerSeed = 270_110_139;

describe('a module with a database loses nothing in overlapping faults', () => {
  const drawn = seedsOf(bySuite({ full: 7, release: 60 })).map((seed) => databaseHistory(seed));
  for (const history of [
    ...drawn.map((it) => (it.seed % 4 < 2 ? withOperations(it) : it)),
    ...[returningAlarmSeed, unlinkedStartSeed, stalledWriteSeed, mistakenOwnerSeed].map((it) =>
      databaseHistory(it),
    ),
  ]) {
    it(describeSite(history), async () => {
      const outcome = await outcomeOf(history);
      const [first] = outcome.violations;
      if (first) assert.fail(report(await shrink(outcome, first.kind)));
      assert.ok(outcome.totals!['legs that were charged']! > 0, 'the history has charged no call');
    });
  }
});

describe('the chaos test with a database', { skip: 'SAILRING_CHAOS_SEEDS' in process.env }, () => {
  const consequences: Record<Safeguard, ViolationKind> = {
    fence: 'write-lost',
    gate: 'write-lost',
    'callback-gate': 'write-lost',
    'ended-receipt': 'charged-twice',
    'answer-receipt': 'write-without-cause',
  };
  const seedsMax = 30;
  for (const [safeguard, kind] of Object.entries(consequences))
    it(`finds ${kind} without the ${safeguard}`, async () => {
      for (let seed = 1; seed <= seedsMax; seed++) {
        const { violations } = await outcomeOf(databaseHistory(seed, safeguard as Safeguard));
        if (violations.some((it) => it.kind === kind)) return;
      }
      assert.fail(`none of ${seedsMax} seeds has noticed it`);
    });
});
