/** Formats the numbers, tables and untrusted text in the report of `dcr try`. */
import { visible } from '../explanation.ts';
import { tryLimits } from './limits.ts';
import type { Place } from './recorded.ts';
import { shortened } from './shortened.ts';

export function figure(count: number): string {
  return count.toLocaleString('en-US');
}

export function counted(count: number, noun: string): string {
  return `${figure(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function percent(share: number): string {
  if (Number.isNaN(share)) return '-';
  return share > 0 && share < 0.001 ? '<0.1%' : `${(100 * share).toFixed(1)}%`;
}

/** Escapes control characters, and the invisible characters that would reorder a line or make two keys look alike. */
export function safe(text: string): string {
  return visible(text).replaceAll(
    /[\p{Cf}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

export function cell(text: string): string {
  return shortened(text, tryLimits.cellCharactersMax);
}

/** Quotes a routing key or pool, so that spaces at its ends are seen. */
export function quoted(value: string | null): string {
  return value === null ? 'none' : `"${cell(value)}"`;
}

export function placeText({ file, line }: Place): string {
  return `${file}:${line}`;
}

/** Indents rows whose last cell is text, and aligns the figures in all other cells to the right. */
export function figureTable(rows: readonly (readonly string[])[]): string[] {
  const widths = rows[0]!
    .slice(0, -1)
    .map((_, at) => Math.max(...rows.map((row) => row[at]!.length)));
  return rows.map((row) => row.map((text, at) => `  ${text.padStart(widths[at] ?? 0)}`).join(''));
}
