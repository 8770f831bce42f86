import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { failuresIn } from '../../bench/interfaces/h2load.ts';
import { playClients } from '../../bench/interfaces/load.ts';
import { interfacesReport, type Measured, type RowResult } from '../../bench/interfaces/report.ts';
import { rowName, selectOperations } from '../../bench/interfaces/rows.ts';
import { isSteady } from '../../bench/interfaces/warm-up.ts';
import type { Figures } from '../../bench/rounds.ts';

const run = (cpuUs: number, more: Partial<Figures> = {}): Figures => ({
  done: 1_000,
  rate: 1_000,
  cpuUs,
  failed: 0,
  foreignCores: 0,
  ...more,
});
const measured = (...runs: (Figures | undefined)[]): Measured => ({
  runs,
  warmUp: undefined,
  failedInWarmUp: 0,
});

/** Returns the report on the first row that a text selects, and whether it has failures. */
function reported(
  only: string,
  parts: Pick<RowResult, 'own'> & Partial<RowResult>,
): [string, boolean] {
  const operation = selectOperations([only])[0]!;
  const result = {
    operation,
    row: operation.rows[0]!,
    reference: undefined,
    other: undefined,
    ...parts,
  };
  const { text, hasFailures } = interfacesReport([result]);
  return [text.replaceAll(/ +/g, ' '), hasFailures];
}

describe('the rows of the interfaces', () => {
  it('are selected by a part of the operation, the subject or the reference', () => {
    const names = selectOperations(['SQLite', 'gRPC call; one peer; HAProxy']).flatMap(
      (operation) => operation.rows.map((row) => rowName(operation, row)),
    );
    assert.deepEqual(names, [
      '200 writes a second; one peer, SQLite; Durable Object, SQLite',
      'gRPC call; one peer; HAProxy',
    ]);
    assert.throws(() => selectOperations(['SQLite', 'grcp']), /"grcp" matches no row/);
  });

  it('begin with the main job, whose target applies to the median of the ratios within each round', () => {
    const reference = measured(run(10), run(100), run(20));
    const text = (...costs: number[]): string =>
      reported('', { own: measured(...costs.map((cost) => run(cost))), reference })[0];
    assert.match(
      text(39, 200, 120),
      /\| 3\.90 \(2\.00–6\.00\) \|.*"300 calls a second; three peers, remote servers; three Kamailios" meets/s,
    );
    assert.match(text(41, 50, 82), /\| 4\.10 \(0\.50–4\.10\) \|.* misses its target of 4/s);
  });

  it('show the time to the answer beside that of the reference', () => {
    const parts = {
      own: measured(run(1, { medianUs: 1_100, p99Us: 20_000 })),
      reference: measured(run(1, { medianUs: 240, p99Us: 4_000 })),
    };
    assert.match(reported('300 calls', parts)[0], /\| 1\.1 \/ 0\.24 \| 20 \/ 4 \|/);
  });

  it('show the calls that a fault costs as a result, and not as a failure of the benchmark', () => {
    const [text, hasFailures] = reported('overloaded', {
      own: measured(run(1, { done: 30, failed: 70 })),
      reference: measured(run(1, { done: 0, failed: 100 })),
    });
    assert.match(text, /\| 30 \/ 0 \|/);
    assert.equal(hasFailures, false);
  });

  it('compare the latency of context.fetch, not its processor time', () => {
    const parts = {
      own: measured(run(1, { medianUs: 300 })),
      reference: measured(run(1, { medianUs: 100 })),
    };
    assert.match(reported('context.fetch', parts)[0], /\| 3\.00 \|/);
  });

  it('show the first seconds, an unfinished warm-up, and the failures of every party', () => {
    const first = [run(300, { rate: 100 }), run(100, { rate: 300 })];
    const own = {
      runs: [run(50, { failed: 1 }), run(50)],
      warmUp: { first, isSteady: false },
      failedInWarmUp: 2,
    };
    const [row, hasFailures] = reported('Write;', {
      own,
      reference: measured(run(10), undefined),
    });
    assert.match(row, /\| 50† \| 150 \|/);
    assert.match(row, /at Sailring: 1 operations, 2 in the warm-up, 0 whole runs/);
    assert.match(row, /at the reference: 0 operations, 0 in the warm-up, 1 whole runs/);
    assert.equal(hasFailures, true);
  });

  it('show cores only for a rate that the subject has served', () => {
    const row = (rate: number): string =>
      reported('1,000 writes', { own: measured(run(400, { rate })) })[0];
    assert.match(row(990), /\| 0\.40 \|/);
    assert.match(row(700), /\| overloaded at 700 a second \|/);
  });
});

describe('the loads of the interfaces', () => {
  it('end a warm-up only when three runs have brought no gain', () => {
    const histories = [[], [9, 9, 9], [90, 50, 51, 52, 40], [90, 50, 49, 60, 50]];
    assert.deepEqual(histories.map(isSteady), [false, false, false, true]);
  });

  it('count a wrong response as a failure', async () => {
    const client = { operate: () => Promise.resolve(false), close: () => undefined };
    const { failed, rate } = await playClients([], { durationMs: 2.5, rate: 1_000 }, 1, () =>
      Promise.resolve(client),
    );
    assert.deepEqual({ failed, rate }, { failed: 4, rate: 0 });
  });

  it('time a call until its answer, and not until its end', async (t) => {
    let nowMs = 0;
    t.mock.method(performance, 'now', () => nowMs);
    const operate = (onAnswer?: () => void): Promise<boolean> => {
      nowMs += 2;
      onAnswer?.();
      nowMs += 500;
      return Promise.resolve(true);
    };
    const client = { isConnectionless: true, operate, close: () => undefined };
    const { done, medianUs } = await playClients([], { durationMs: 1_000 }, 1, () =>
      Promise.resolve(client),
    );
    assert.deepEqual({ done, medianUs }, { done: 2, medianUs: 2_000 });
  });

  it('count the errors and the short bodies that h2load has seen', () => {
    const output = (succeeded: number, bytes: number): string =>
      `status codes: ${succeeded} 2xx, 0 3xx\ntraffic: 9KB (9000) total, 1KB (1000) headers, 2KB (${bytes}) data\n`;
    const failures = [output(100, 2_000), output(97, 2_000), output(100, 1_960)].map((text) =>
      failuresIn(text, 100, 20),
    );
    assert.deepEqual(failures, [0, 3, 2]);
    assert.throws(() => failuresIn('unknown option', 100, 20), /no result/);
  });
});
