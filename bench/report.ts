import { cpus } from 'node:os';
import { median, ofPairs } from './rounds.ts';
import type { Figures, Round, Subject } from './rounds.ts';

/** A figure with a goal: a ratio of two subjects inside one round. */
export interface Goal {
  readonly name: string;
  readonly subject: string;
  readonly base: string;
  readonly figure: (subject: Figures, base: Figures) => number;
  readonly atLeast?: number;
  readonly atMost?: number;
}

/** How a measurement is printed. */
export interface ReportShape {
  /** What is counted: packets or requests. */
  readonly unit: 'packet' | 'request';
  /** Subjects that the others are divided by, and a short word for each. */
  readonly bases: readonly (readonly [subject: string, word: string])[];
  readonly goals: readonly Goal[];
  /** At a fixed rate, the subject without a proxy. The table then shows added latency in place of ratios of rates. */
  readonly latencyBase?: string;
}

/** The tables of a measurement, in Markdown. */
export function report(
  subjects: readonly Subject[],
  rounds: readonly Round[],
  shape: ReportShape,
): string {
  const { unit, bases, latencyBase } = shape;
  const isSaturated = latencyBase === undefined;
  const head = [
    'subject',
    `${unit}s/s`,
    `CPU µs per ${unit}`,
    ...bases.flatMap(([, word]) => [...(isSaturated ? [`rate ÷ ${word}`] : []), `CPU ÷ ${word}`]),
    ...(isSaturated ? [] : ['p99 added, ms']),
    'failed',
    'rounds',
  ];
  const rows = subjects.map(({ name, missing }) => {
    if (missing !== undefined) return [name, missing];
    const runs = rounds.flatMap((round) => round.get(name) ?? []);
    const against = (base: string, figure: Goal['figure']): string =>
      spread(ofPairs(rounds, name, base, figure));
    return [
      name,
      grouped(median(runs.map((run) => run.rate))),
      spread(
        runs.map((run) => run.cpuUs),
        1,
      ),
      ...bases.flatMap(([base]) => [
        ...(isSaturated ? [against(base, (a, b) => a.rate / b.rate)] : []),
        against(base, (a, b) => a.cpuUs / b.cpuUs),
      ]),
      ...(isSaturated ? [] : [against(latencyBase, addedLatencyMs)]),
      String(runs.reduce((sum, run) => sum + run.failed, 0)),
      String(runs.length),
    ];
  });
  const goals = shape.goals.map((goal) => {
    const values = ofPairs(rounds, goal.subject, goal.base, goal.figure);
    return [goal.name, spread(values), limitText(goal), verdict(goal, median(values))];
  });
  if (goals.length === 0) return `${table(head, rows)}\n`;
  return `${table(head, rows)}\n\n${table(['goal', 'measured', 'wanted', 'verdict'], goals)}\n`;
}

/** One line on the machine, for a table that is kept. */
export function machineLine(versions: readonly string[]): string {
  const [first] = cpus();
  const cores = `${cpus().length} cores, ${first?.model.trim() ?? 'unknown processor'}`;
  return [cores, `Node ${process.versions.node}`, ...versions].join('; ');
}

function addedLatencyMs({ p99Us = NaN }: Figures, { p99Us: baseUs = NaN }: Figures): number {
  return (p99Us - baseUs) / 1_000;
}

function limitText(goal: Goal): string {
  return goal.atLeast === undefined ? `≤ ${String(goal.atMost)}` : `≥ ${goal.atLeast}`;
}

function verdict(goal: Goal, value: number): string {
  if (Number.isNaN(value)) return 'not measured';
  const isMet = value >= (goal.atLeast ?? -Infinity) && value <= (goal.atMost ?? Infinity);
  return isMet ? 'met' : 'missed';
}

function grouped(value: number): string {
  return Number.isNaN(value) ? '–' : Math.round(value).toLocaleString('en-GB');
}

/** Formats the median, and the lowest and highest of several values. */
export function spread(values: readonly number[], digits = 2): string {
  const middle = decimal(median(values), digits);
  if (values.length < 2) return middle;
  return `${middle} (${decimal(Math.min(...values), digits)}–${decimal(Math.max(...values), digits)})`;
}

function decimal(value: number, digits: number): string {
  return Number.isNaN(value) ? '–' : value.toFixed(digits);
}

/** A table in Markdown. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = head.map((text, column) =>
    Math.max(3, text.length, ...rows.map((row) => row[column]?.length ?? 0)),
  );
  const line = (cells: readonly string[]): string =>
    `| ${widths.map((width, column) => (cells[column] ?? '').padEnd(width)).join(' | ')} |`;
  return [line(head), line(widths.map((width) => '-'.repeat(width))), ...rows.map(line)].join('\n');
}
