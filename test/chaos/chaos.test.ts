import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import { rowNamed, withScript } from '../scenarios/options.ts';
import { bySuite, suite } from '../support/suite.ts';
import { overlappingHistory } from './embedded/histories.ts';
import { allKinds } from './faults.ts';
import { describeSite, historyOf, withOperations, type Fault, type History } from './history.ts';
import {
  outcomeOf,
  report,
  seedsOf,
  selectedHistory,
  shrink,
  simulate,
  simulatedChoices,
  withSelectedFaults,
} from './play.ts';
import { regressions } from './regressions.ts';

const isPartial = 'SAILRING_CHAOS_SEEDS' in process.env;

describe('the guarantees hold ten seconds after overlapping faults', () => {
  for (const seed of seedsOf(bySuite({ full: 4, release: 60 }))) {
    const drawn = selectedHistory(seed, simulatedChoices);
    const scripted = seed % 2 === 0 ? { ...drawn, row: withScript(drawn.row) } : drawn;
    const history = seed % 4 < 2 ? withSelectedFaults(withOperations(scripted)) : scripted;
    it(describeSite(history), async () => {
      const outcome = await simulate(history);
      const first = outcome.violations.find((it) => !it.isOfService);
      if (first) assert.fail(report(await shrink(outcome, first.kind), 'chaos.test.ts'));
    });
  }
});

describe('an embedded module loses nothing in overlapping faults', { skip: isPartial }, () => {
  for (const seed of seedsOf(bySuite({ full: 4, release: 24 }))) {
    const drawn = overlappingHistory(seed);
    const history = seed % 4 < 2 ? withOperations(drawn) : drawn;
    it(describeSite(history), async () => {
      const outcome = await outcomeOf(history);
      const [first] = outcome.violations;
      if (first) assert.fail(report(await shrink(outcome, first.kind)));
    });
  }
});

describe('the guarantees hold in a stored history', { skip: isPartial }, () => {
  // The newest histories belong to the code that has changed last. The release suite plays all.
  const played = bySuite({ full: regressions.slice(-8), release: regressions });
  for (const { name, history, losses } of played) {
    // Ten hosts or an outage of an hour take as long as several other histories.
    const isLong = history.hostCount >= 10 || (history.lull?.forMs ?? 0) > 3_000_000;
    if (isLong && suite !== 'release') continue;
    it(name, async () => {
      const outcome = await outcomeOf(history);
      const further = outcome.excused.filter(
        ({ reason, kind }) => reason === 'no-path' && !losses.includes(kind),
      );
      const violations = [...outcome.violations, ...further].filter((it) => !it.isOfService);
      assert.equal(violations.length, 0, report({ ...outcome, violations }));
      const skipped = history.faults.filter(
        (it) => !outcome.outages.some(({ fault }) => fault === it),
      );
      assert.deepEqual(skipped, [], 'a fault found no target, so the history has lost its meaning');
    });
  }
});

describe('the chaos test', { skip: isPartial }, () => {
  const period = { target: 0, other: 1, atMs: 4_000, forMs: 6_000 };
  const faults: Fault[] = [
    { ...period, index: 0, kind: 'rules' },
    { ...period, index: 1, kind: 'bad-frames' },
  ];
  const row = rowNamed('instances=remote,key=rule');
  const history: History = {
    seed: 1,
    row,
    hostCount: 3,
    shutdown: 'drain',
    hasOffice: false,
    busyMs: 10_000,
    faults,
  };
  const isRepair = (text: string): boolean => /"(?:totals|buckets)":/u.test(text);

  it('fails if the repair of the tables is switched off, and finds the fault that matters', async () => {
    const { violations, callIds, evidence } = await simulate(history);
    assert.deepEqual(violations, []);
    assert.ok(callIds.length < evidence.workload.calls.length, 'the calls of the checks count');
    const failed = await simulate({ ...history, losesFrame: isRepair });
    const kinds = failed.violations.map(({ kind }) => kind);
    assert.ok(kinds.includes('tables-differ'), kinds.join());
    const shrunk = await shrink(failed, 'tables-differ');
    assert.match(report(shrunk, 'chaos.test.ts'), /SAILRING_CHAOS_FAULTS=1 npm test/u);
  });

  it('plans every kind of fault, and ends the last fault of a history with its workload', () => {
    const histories = Array.from({ length: 100 }, (_, seed) => historyOf(seed, simulatedChoices));
    const planned = histories.flatMap((it) => it.faults);
    assert.deepEqual(new Set(planned.map(({ kind }) => kind)), new Set(allKinds));
    assert.ok(planned.some(({ forMs }) => forMs > tableLimits.awayTombstoneMs));
    for (const { faults: own, busyMs, lull } of histories) {
      const endMs = Math.max(...own.map(({ atMs, forMs }) => atMs + forMs));
      if (lull === undefined) assert.equal(endMs, busyMs);
      else assert.ok(lull.atMs + lull.forMs <= endMs && endMs <= busyMs + lull.forMs);
    }
  });
});
