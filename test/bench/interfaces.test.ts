import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { failuresIn } from '../../bench/interfaces/h2load.ts';
import { playClients } from '../../bench/interfaces/load.ts';
import { interfacesReport, type Measured, type RowResult } from '../../bench/interfaces/report.ts';
import { rowName, selectOperations } from '../../bench/interfaces/rows.ts';
import { isSteady } from '../../bench/interfaces/warm-up.ts';
import type { Figures } from '../../bench/rounds.ts';

const run = (cpuUs: number, more: Partial<Figures> = {}): Figures => ({
  rate: 1_000,
  cpuUs,
  failed: 0,
  foreignCores: 0,
  ...more,
});
const measured = (...runs: (Figures | undefined)[]): Measured => ({ runs, warmUp: undefined });

/** Returns the cells of the first row that a text selects, and whether the report has failures. */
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
  return [text.split('\n')[2]!.replaceAll(/ +/g, ' '), hasFailures];
}

describe('the rows of the interfaces', () => {
  it('are selected by a part of the operation, the subject or the reference', () => {
    const names = selectOperations(['SQLite', 'gRPC call; one peer; HAProxy']).flatMap(
      (operation) => operation.rows.map((row) => rowName(operation, row)),
    );
    assert.deepEqual(names, [
      'Hono write; one peer, SQLite; Durable Object, SQLite',
      'gRPC call; one peer; HAProxy',
    ]);
    assert.throws(() => selectOperations(['SQLite', 'grcp']), /"grcp" matches no row/);
  });

  it('judge the median of the ratios within each round', () => {
    const reference = measured(run(10), run(100), run(20));
    const row = (...costs: number[]): string =>
      reported('Hono write;', { own: measured(...costs.map((cost) => run(cost))), reference })[0];
    assert.match(row(9, 50, 30), /\| 0\.90 \(0\.50–1\.50\) \| 1, met \| 0 \|$/);
    assert.match(row(11, 15, 22), /\| 1\.10 \(0\.15–1\.10\) \| 1, missed \| 0 \|$/);
  });

  it('judge a target for the other checkout only against that checkout', () => {
    const parts = { own: measured(run(50)), reference: measured(run(100)) };
    assert.match(reported('Bridged', parts)[0], /not measured/);
    assert.match(
      reported('Bridged', { ...parts, other: measured(run(60)) })[0],
      /\| 0\.83 \|.*missed/,
    );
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
      warmUp: { first, isSteady: false, failed: 2 },
    };
    const [row, hasFailures] = reported('Hono write;', {
      own,
      reference: measured(run(10), undefined),
    });
    assert.match(row, /\| 50† \| 150 \|.*\| 3, 1 whole runs at the reference \|$/);
    assert.equal(hasFailures, true);
  });

  it('show cores only for a rate that the subject has served', () => {
    const row = (rate: number): string =>
      reported('1,000 Hono writes', { own: measured(run(400, { rate })) })[0];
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
