/** Prints the rows of the interfaces as Markdown. */
import { spread, table } from '../report.ts';
import { median, type Figures } from '../rounds.ts';
import { rowName, type Operation, type Row } from './rows.ts';
import { firstMs, type WarmUp } from './warm-up.ts';

export interface Measured {
  /** The figures of each round, or undefined where the run broke off. */
  readonly runs: readonly (Figures | undefined)[];
  readonly warmUp: WarmUp | undefined;
  readonly failedInWarmUp: number;
}

export interface RowResult {
  readonly operation: Operation;
  readonly row: Row;
  readonly own: Measured;
  readonly reference: Measured | undefined;
  readonly other: Measured | undefined;
}

const foreignCoresMax = 0.1;
const servedShareMin = 0.9;

type Column = readonly [head: string, cell: (result: RowResult) => string];

const subject: Column = ['Sailring', ({ row }) => row.subject.name];
const reference: Column = ['reference', ({ row }) => row.reference?.name ?? ''];
const ratio: Column = [
  'CPU ratio',
  (result) => (result.reference === undefined ? '' : spread(ratios(result, result.reference))),
];
const otherRatio: Column = ['÷ other checkout', (result) => spread(ratios(result, result.other))];
const times: readonly Column[] = [
  ['median ms', (result) => pairCell(result, ({ medianUs = NaN }) => medianUs / 1_000)],
  ['p99 ms', (result) => pairCell(result, ({ p99Us = NaN }) => p99Us / 1_000)],
];

const columnsOfTables = {
  fixedRate: [
    ['load', ({ operation }) => operation.name],
    subject,
    ['cores', coresCell],
    reference,
    ratio,
    ...times,
  ],
  fault: [
    ['fault', ({ operation }) => operation.name],
    [
      'answered calls, %',
      (result) => pairCell(result, ({ done, failed }) => (100 * done) / (done + failed)),
    ],
    ...times,
  ],
  saturation: [
    ['operation', ({ operation }) => operation.name],
    subject,
    ['µs', (result) => costCell(result, result.own)],
    [`first ${firstMs / 1_000} s`, (result) => rounded(firstCost(result))],
    reference,
    ['µs', (result) => costCell(result, result.reference)],
    ['ratio', ratio[1]],
  ],
} satisfies Record<string, readonly Column[]>;

function tableOf({ operation }: RowResult): keyof typeof columnsOfTables {
  if (operation.load.hasFault === true) return 'fault';
  return operation.rate === undefined ? 'saturation' : 'fixedRate';
}

export function interfacesReport(results: readonly RowResult[]): {
  text: string;
  hasFailures: boolean;
} {
  const comparesCheckouts = results.some(({ other }) => other !== undefined);
  const tables = Object.entries(columnsOfTables).flatMap(([name, own]) => {
    const columns = comparesCheckouts ? [...own, otherRatio] : own;
    const rows = results
      .filter((result) => tableOf(result) === name)
      .map((result) => columns.map(([, cell]) => cell(result)));
    return rows.length === 0
      ? []
      : table(
          columns.map(([head]) => head),
          rows,
        );
  });
  const all = new Set(
    results.flatMap((result) =>
      partsOf(result).flatMap(({ runs }) => runs.flatMap((run) => run ?? [])),
    ),
  );
  const disturbed = [...all].filter(({ foreignCores }) => foreignCores > foreignCoresMax).length;
  const failures = results.flatMap(failureLines);
  const paragraphs = [
    ...tables,
    tables.join().includes('†') &&
      '† The cost was still falling when the warm-up reached its limit.',
    [...results.flatMap(targetLines), ...failures].join('\n'),
    disturbed > 0 &&
      `Other programs used over a tenth of a core during ${disturbed} of ${all.size} runs.`,
  ];
  return { text: paragraphs.filter(Boolean).join('\n\n'), hasFailures: failures.length > 0 };
}

function partsOf({ own, reference, other }: RowResult): readonly Measured[] {
  return [own, reference ?? [], other ?? []].flat();
}

function costOf({ operation }: RowResult, run: Figures | undefined): number {
  return (operation.isLatency === true ? run?.medianUs : run?.cpuUs) ?? NaN;
}

function costsOf(result: RowResult, measured: Measured | undefined): readonly number[] {
  return (measured?.runs ?? []).map((run) => costOf(result, run)).filter(Number.isFinite);
}

/** Weights the runs, which are equally long, by their operations. */
function firstCost(result: RowResult): number {
  const runs = result.own.warmUp?.first ?? [];
  const sum = (of: (run: Figures) => number): number =>
    runs.reduce((total, run) => total + of(run), 0);
  return sum((run) => run.rate * costOf(result, run)) / sum((run) => run.rate);
}

/** Divides the costs within each round. */
function ratios(result: RowResult, base: Measured | undefined): readonly number[] {
  return result.own.runs
    .map((run, round) => costOf(result, run) / costOf(result, base?.runs[round]))
    .filter(Number.isFinite);
}

function rounded(value: number): string {
  return Number.isFinite(value)
    ? value.toLocaleString('en-GB', { maximumSignificantDigits: 3 })
    : '–';
}

/** Shows the median of a figure over the rounds, first for Sailring and then for the reference. */
function pairCell({ own, reference: base }: RowResult, figure: (run: Figures) => number): string {
  return [own, base ?? []]
    .flat()
    .map(({ runs }) =>
      rounded(median(runs.flatMap((run) => (run === undefined ? [] : figure(run))))),
    )
    .join(' / ');
}

function costCell(result: RowResult, measured: Measured | undefined): string {
  return (
    rounded(median(costsOf(result, measured))) + (measured?.warmUp?.isSteady === false ? '†' : '')
  );
}

/** The cost of a subject that fell behind says nothing about the cores that the rate would need. */
function coresCell(result: RowResult): string {
  const { rate = NaN } = result.operation;
  const served = median(result.own.runs.flatMap((run) => run?.rate ?? []));
  if (served < servedShareMin * rate) return `overloaded at ${Math.round(served)} a second`;
  return ((median(costsOf(result, result.own)) * rate) / 1e6).toFixed(2);
}

function targetLines(result: RowResult): readonly string[] {
  const { operation, row } = result;
  const value = median(ratios(result, result.reference));
  if (row.target === undefined || Number.isNaN(value)) return [];
  const verdict = value <= row.target ? 'meets' : 'misses';
  return [`- "${rowName(operation, row)}" ${verdict} its target of ${row.target}.`];
}

/** Counts the failed and wrong responses of each party, including those of its warm-up, but not those that a fault causes. */
function failureLines(result: RowResult): readonly string[] {
  const { operation, row } = result;
  const parties = [
    [result.own, 'Sailring'],
    [result.reference, 'the reference'],
    [result.other, 'the other checkout'],
  ] as const;
  return parties.flatMap(([measured, party]) => {
    if (measured === undefined) return [];
    const runs = operation.load.hasFault === true ? [] : measured.runs;
    const failed = runs.reduce((sum, run) => sum + (run?.failed ?? 0), 0);
    const broken = measured.runs.filter((run) => run === undefined).length;
    if (failed + measured.failedInWarmUp + broken === 0) return [];
    return `- "${rowName(operation, row)}" failed at ${party}: ${failed} operations, ${measured.failedInWarmUp} in the warm-up, ${broken} whole runs.`;
  });
}
