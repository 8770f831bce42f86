import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { historyOf } from '../../../src/observability/status/history.ts';
import { overviewLimits } from '../../../src/observability/status/limits.ts';
import type { CopiedRow, PeerReport } from '../../../src/observability/status/report.ts';
import { SharedHistory } from '../../../src/observability/status/shared-history.ts';
import { peersNamed } from '../../cluster/tables/table-peers.ts';

const { historyStepMs, repeatedCallsMsMax, sharedRowsMax } = overviewLimits;

function callsOf(copiedHistory: readonly CopiedRow[]): number[] {
  const reports = new Map([['p1', { copiedHistory } as PeerReport]]);
  return historyOf(reports, 50 * historyStepMs).points.map(({ calls }) => calls);
}

describe('the history of calls', () => {
  it('repeats a complete count only for a limited time', () => {
    const repeats = repeatedCallsMsMax / historyStepMs;
    const rows = Array.from({ length: repeats + 2 }, (_, step): CopiedRow => [
      'p1',
      step === 0 ? [step, 20, 0, 0, 0, 0, 1] : [step, 5, 0, 0, 0, 0, 2],
    ]);
    assert.deepEqual(callsOf(rows), [...Array<number>(repeats + 1).fill(20), 5]);
  });

  it('does not add the count that a dead peer of the previous release took in the middle of a step', () => {
    const rows: CopiedRow[] = [
      ['old', [0, 20, 0, 0, 0, 0]],
      ['p1', [0, 1, 0, 0, 0, 0, 2]],
      ['old', [1, 20, 0, 0, 0, 0]],
      ['p1', [1, 21, 0, 0, 0, 0, 1]],
    ];
    assert.deepEqual(callsOf(rows), [21, 21]);
  });

  it('keeps a limited number of rows', () => {
    const site = peersNamed(1);
    const history = new SharedHistory(site.peer('p1').tables, site.counters);
    for (let step = 0; step <= sharedRowsMax; step++) history.set('p1', [step, 0, 0, 0, 0, 0]);
    assert.equal(history.rows.length, sharedRowsMax);
    assert.equal(site.counters.get('shared_tables', 'traffic-history-full'), 1);
  });
});
