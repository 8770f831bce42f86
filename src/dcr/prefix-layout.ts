/** Finds the header of a prefix table, and the columns with the numbers and the pools. */
import type { TextRecord } from '../base/delimited.ts';
import { digitsOf, shown } from './prefix-cell.ts';

/** The columns are counted from 0. `last` has the ends of the ranges that begin in `prefix`. */
export interface Layout {
  readonly prefix: number;
  readonly last?: number;
  readonly pool: number;
  readonly headerLine: number;
  readonly warning?: string;
}

/** The usual titles of the prefix column, the most certain first. */
const prefixTitles = [/^prefix(?:es)?$/iu, /prefix/iu, /number|\bcodes?\b|\bdids?\b|e\.?164/iu];
const poolTitles = [/^pools?$/iu, /^(?:\w+[ _-])?pool(?:[ _-]\w+)?$/iu];
const numberTitle = /prefix|number|nummer|phone|\b(?:tel|codes?|dids?|ddis?|msisdn)\b|e\.?164/iu;
const otherTitle =
  /customer|client|account|order|contract|invoice|ticket|serial|kunde|\b(?:ext|extension|id)\b/iu;
const rangeTitles = [/^(?:from|start|first|begin|von)$/iu, /^(?:to|end|last|bis)$/iu];
const rangeNouns =
  /number|prefix|range|block|(?:tele)?phone|did|ddi|e\.?164|\b(?:no|of|in)\b|\W/giu;
const plus = /^\W*\+/u;
const fullNumber = /^\W*\+|(?:\d\D*){9}/u;
const dateOrTime = /\d:\d\d|^(?:\d{4}([-./])\d\d?\1\d\d?|\d\d?([-./])\d\d?\2\d\d(?:\d\d)?)$/u;

/** Finds the columns by their titles, or else takes the first two. Titles and other text above the table are skipped. */
export function layoutOf(head: readonly TextRecord[], pools: ReadonlySet<string>): Layout {
  // A row with a known pool is never skipped, so that a mistake in the first prefix is reported.
  const known = head.findIndex(({ cells }) => cells.some((cell) => pools.has(cell.toLowerCase())));
  const above = known < 0 ? head : head.slice(0, known);
  const hasNumber = ({ cells }: TextRecord): boolean =>
    cells.some((it) => /^[+=']*\d/u.test(it) || digitsOf(it) !== undefined);
  const header =
    above.find((row) => !hasNumber(row) && row.cells.some((it) => poolTitles[1]!.test(it))) ??
    above.slice(0, [...above.map(hasNumber), true].indexOf(true)).at(-1);
  const titles = header?.cells ?? [];
  const find = (patterns: readonly RegExp[]): number | undefined =>
    patterns.map((it) => titles.findIndex((title) => it.test(title))).find((at) => at >= 0);
  const start = Math.max(0, Math.min(...head.map(({ cells }) => cells.findIndex(Boolean))));
  const pool = find(poolTitles);
  const usual = find(prefixTitles) ?? (pool === undefined ? start : pool + (pool > start ? -1 : 1));
  const headerLine = header?.line ?? 0;
  const found = numberColumns(
    titles,
    head.filter(({ line }) => line > headerLine),
    usual,
  );
  return { ...found, pool: pool ?? (found.last ?? found.prefix) + 1, headerLine };
}

/** Keeps the usual column, unless it is one end of a range or clearly holds something other than telephone numbers. */
function numberColumns(
  titles: readonly string[],
  rows: readonly TextRecord[],
  usual: number,
): Omit<Layout, 'pool' | 'headerLine'> {
  const holds = (at: number, text: RegExp) => rows.some(({ cells }) => text.test(cells[at] ?? ''));
  const title = (at: number): string => (titles[at] ?? '').replaceAll('_', ' ');
  const isOther = (at: number): boolean =>
    otherTitle.test(title(at)) &&
    !/prefix|phone|\bdid/iu.test(title(at)) &&
    !holds(at, /^\W*\+|\d{10}/u);
  const numeric = [...titles.keys()].filter((at) => holds(at, /^[^a-z]*\d/iu) && !isOther(at));
  const named = numeric.filter((at) => numberTitle.test(title(at)));
  const range = rangeColumns({ holds, title, numeric, named }, usual);
  if (range !== undefined) return range;
  if (/prefix/iu.test(title(usual))) return { prefix: usual };
  const prefix = numeric.includes(usual) ? usual : (named[0] ?? usual);
  const rival = numeric.find(
    (at) => at !== prefix && (named.includes(at) || holds(at, /^\+|^\d{10,15}$/u)),
  );
  if (rival === undefined && !isOther(prefix)) return { prefix };
  const cause =
    rival === undefined
      ? 'its title suggests other numbers'
      : `${shown(title(rival))} may have the called numbers`;
  const warning = `the prefixes are read from the column ${shown(title(prefix))}, but ${cause}; give the right column the title "prefix"`;
  return { prefix, warning };
}

/** What is known about the columns. `numeric` lists those with numbers, and `named` those whose title says so too. */
interface Columns {
  readonly holds: (at: number, text: RegExp) => boolean;
  readonly title: (at: number) => string;
  readonly numeric: readonly number[];
  readonly named: readonly number[];
}

/** Decides whether columns such as "From" and "To" hold a range of numbers, or the dates or times of a row. */
function rangeColumns(
  { holds, title, numeric, named }: Columns,
  usual: number,
): Omit<Layout, 'pool' | 'headerLine'> | undefined {
  const [first, last] = rangeTitles.map((it) =>
    numeric.find((at) => it.test(title(at).replaceAll(rangeNouns, ''))),
  );
  if (first === undefined || last === undefined) return undefined;
  const others = numeric.filter((at) => at !== first && at !== last);
  const withPlus = others.find((at) => holds(at, plus) && !holds(first, fullNumber));
  const range =
    withPlus === undefined && !holds(first, dateOrTime) ? { prefix: first, last } : undefined;
  if (others.includes(usual))
    return !named.includes(usual) && holds(first, fullNumber) ? range : undefined;
  const prefix = withPlus ?? others[0];
  if (range !== undefined || prefix === undefined) return range;
  const warning = `the prefixes are read from the column ${shown(title(prefix))}, and ${shown(title(first))} and ${shown(title(last))} are ignored; give the right column the title "prefix"`;
  return { prefix, warning };
}
