import { cpus } from 'node:os';
import { median } from './rounds.ts';

/** One line on the machine, for a table that is kept. */
export function machineLine(versions: readonly string[]): string {
  const [first] = cpus();
  const cores = `${cpus().length} cores, ${first?.model.trim() ?? 'unknown processor'}`;
  return [cores, `Node ${process.versions.node}`, ...versions].join('; ');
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
