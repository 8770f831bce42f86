/** Prints the rows of the interfaces as Markdown. */
import { spread, table } from '../report.ts';
import { median, type Figures } from '../rounds.ts';
import type { Operation, Row } from './rows.ts';
import { firstMs, type WarmUp } from './warm-up.ts';

export interface Measured {
  /** The figures of each round, or undefined where the run broke off. */
  readonly runs: readonly (Figures | undefined)[];
  readonly warmUp: WarmUp | undefined;
}

export interface RowResult {
  readonly operation: Pick<Operation, 'name' | 'rate' | 'isLatency'>;
  readonly row: Row;
  readonly own: Measured;
  readonly reference: Measured | undefined;
  readonly other: Measured | undefined;
}

const foreignCoresMax = 0.1;
/** A run also waits for its last calls to end, so its rate is up to a tenth below the offered one. */
const servedShareMin = 0.85;

export function interfacesReport(results: readonly RowResult[]): {
  text: string;
  hasFailures: boolean;
} {
  const comparesCheckouts = results.some(({ other }) => other !== undefined);
  const otherHead = comparesCheckouts ? ['÷ other checkout'] : [];
  const otherCell = (result: RowResult): string[] =>
    comparesCheckouts ? [spread(ratios(result, result.other))] : [];

  const costs = results
    .filter(({ operation, row }) => operation.rate === undefined || row.reference !== undefined)
    .map((result) => [
      result.operation.name,
      result.row.subject.name,
      costCell(result, result.own),
      microseconds(firstCost(result)),
      result.row.reference?.name ?? '',
      costCell(result, result.reference),
      spread(ratios(result, result.reference)),
      ...otherCell(result),
      targetCell(result),
      failuresCell(result),
    ]);
  const cores = results.flatMap((result) => {
    const { name, rate } = result.operation;
    if (rate === undefined || result.row.reference !== undefined) return [];
    return [
      [
        name,
        result.row.subject.name,
        coresCell(result, rate),
        ...otherCell(result),
        failuresCell(result),
      ],
    ];
  });

  const all = new Set(
    results.flatMap((result) =>
      partsOf(result).flatMap(({ runs }) => runs.flatMap((run) => run ?? [])),
    ),
  );
  const disturbed = [...all].filter(({ foreignCores }) => foreignCores > foreignCoresMax).length;
  const costHead = [
    'operation',
    'Sailring',
    'µs',
    `first ${firstMs / 1_000} s`,
    'reference',
    'µs',
    'ratio',
    ...otherHead,
    'target',
    'failed',
  ];
  const paragraphs = [
    costs.length > 0 && table(costHead, costs),
    costs.flat().some((cell) => cell.endsWith('†')) &&
      '† The cost was still falling when the warm-up reached its limit.',
    cores.length > 0 && table(['load', 'Sailring', 'cores', ...otherHead, 'failed'], cores),
    disturbed > 0 &&
      `Other programs used over a tenth of a core during ${disturbed} of ${all.size} runs.`,
  ];
  return {
    text: paragraphs.filter(Boolean).join('\n\n'),
    hasFailures: results.some((result) => failuresCell(result) !== '0'),
  };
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

function microseconds(value: number): string {
  return Number.isFinite(value)
    ? value.toLocaleString('en-GB', { maximumSignificantDigits: 3 })
    : '–';
}

function costCell(result: RowResult, measured: Measured | undefined): string {
  return (
    microseconds(median(costsOf(result, measured))) +
    (measured?.warmUp?.isSteady === false ? '†' : '')
  );
}

/** The cost of a subject that fell behind says nothing about the cores that the rate would need. */
function coresCell(result: RowResult, rate: number): string {
  const served = median(result.own.runs.flatMap((run) => run?.rate ?? []));
  if (served < servedShareMin * rate) return `overloaded at ${Math.round(served)} a second`;
  return spread(costsOf(result, result.own).map((cpuUs) => (cpuUs * rate) / 1e6));
}

function targetCell(result: RowResult): string {
  const { target, checkoutTarget } = result.row;
  const limit = target ?? checkoutTarget;
  if (limit === undefined) return '';
  const ratio = median(ratios(result, target === undefined ? result.other : result.reference));
  const verdict = Number.isNaN(ratio) ? 'not measured' : ratio <= limit ? 'met' : 'missed';
  return `${limit}${target === undefined ? ' × other checkout' : ''}, ${verdict}`;
}

/** Counts the failed and wrong responses of each party, including those of its warm-up. */
function failuresCell({ own, reference, other }: RowResult): string {
  const parties = [
    [own, ''],
    [reference, ' at the reference'],
    [other, ' at the other checkout'],
  ] as const;
  const texts = parties.flatMap(([measured, place]) => {
    if (measured === undefined) return [];
    const failed = measured.runs.reduce(
      (sum, run) => sum + (run?.failed ?? 0),
      measured.warmUp?.failed ?? 0,
    );
    const broken = measured.runs.filter((run) => run === undefined).length;
    return [
      failed > 0 ? `${failed}${place}` : [],
      broken > 0 ? `${broken} whole runs${place}` : [],
    ].flat();
  });
  return texts.length > 0 ? texts.join(', ') : '0';
}
