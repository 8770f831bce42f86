/** Finds the header of a prefix table, and the columns with the numbers and the pools. */
import type { TextRecord } from '../../base/delimited.ts';
import { digitsOf, shown } from './prefix-cell.ts';
import { Columns, fullNumber, plus } from './prefix-columns.ts';

/** The columns are counted from 0. `last` has the ends of the ranges that begin in `prefix`. */
interface Choice {
  readonly prefix: number;
  readonly last?: number;
  /** The reason why the choice may be wrong, with the remedy. */
  readonly doubt?: string;
  /** The reason why the choice cannot be right, with the remedy. */
  readonly error?: string;
}

export interface Layout extends Choice {
  readonly pool: number;
  readonly headerLine: number;
  /** Names the columns with the prefixes in a message. */
  readonly source: string;
}

export const titleRemedy = 'give the right column the title "prefix"';

/** The usual titles of the prefix column, the most certain first. */
const prefixTitles = [/^prefix(?:es)?$/iu, /prefix/iu, /number|\bcodes?\b|\bdids?\b|e\.?164/iu];
const poolTitles = [/^pools?$/iu, /^(?:\w+[ _-])?pool(?:[ _-]\w+)?$/iu];
const rangeTitles = [/^(?:from|start|first|begin|von)$/iu, /^(?:to|end|last|bis)$/iu];
const rangeNouns =
  /number|prefix|range|block|(?:tele)?phone|did|ddi|e\.?164|\b(?:no|of|in)\b|\W/giu;
const dateOrTime = /\d:\d\d|^(?:\d{4}([-./])\d\d?\1\d\d?|\d\d?([-./])\d\d?\2\d\d(?:\d\d)?)$/u;

/**
 * Finds the columns by their titles. Without a title, the prefixes are expected beside the pools, or else in the first
 * column. Other text above the table is skipped.
 *
 * @param comment the last row above the table that begins with `#` and has several cells
 */
export function layoutOf(
  head: readonly TextRecord[],
  pools: ReadonlySet<string>,
  comment?: TextRecord,
): Layout {
  const header = headerOf(head, pools, comment);
  const titles = header?.cells ?? [];
  const find = (patterns: readonly RegExp[]): number | undefined =>
    patterns.map((it) => titles.findIndex((title) => it.test(title))).find((at) => at >= 0);
  const start = Math.max(0, Math.min(...head.map(({ cells }) => cells.findIndex(Boolean))));
  const pool = find(poolTitles);
  const usual = find(prefixTitles) ?? (pool === undefined ? start : pool + (pool > start ? -1 : 1));
  const headerLine = header?.line ?? 0;
  const columns = new Columns(
    titles,
    head.filter(({ line }) => line > headerLine),
  );
  const found = rangeColumns(columns, usual) ?? singleColumn(columns, usual, pool);
  const source = [found.prefix, found.last ?? []]
    .flat()
    .map((at) => columns.name(at))
    .join(' and ');
  return { ...found, pool: pool ?? (found.last ?? found.prefix) + 1, headerLine, source };
}

function headerOf(
  head: readonly TextRecord[],
  pools: ReadonlySet<string>,
  comment: TextRecord | undefined,
): TextRecord | undefined {
  // A row with a known pool is never skipped, so that a mistake in the first prefix is reported.
  const known = head.findIndex(({ cells }) => cells.some((cell) => pools.has(cell.toLowerCase())));
  const above = known < 0 ? head : head.slice(0, known);
  const hasNumber = ({ cells }: TextRecord): boolean =>
    cells.some((it) => /^[+=']*\d/u.test(it) || digitsOf(it) !== undefined);
  return (
    above.find((row) => !hasNumber(row) && row.cells.some((it) => poolTitles[1]!.test(it))) ??
    commentedHeader(comment, head, pools) ??
    above.slice(0, [...above.map(hasNumber), true].indexOf(true)).at(-1)
  );
}

/** Recognises headers such as `# pool,prefix` and `#,pool,number`, if they fit the next row. */
function commentedHeader(
  comment: TextRecord | undefined,
  head: readonly TextRecord[],
  pools: ReadonlySet<string>,
): TextRecord | undefined {
  const first = comment && head.find(({ line }) => line > comment.line);
  if (comment === undefined || first === undefined) return undefined;
  const cells = comment.cells.map((cell) => cell.replace(/^#\s*(?=\S)/u, ''));
  const below = (title: RegExp): string =>
    first.cells[cells.findIndex((cell) => title.test(cell))] ?? '';
  const hasPools = pools.has(below(poolTitles[1]!).toLowerCase());
  const hasPrefixes = /\d/u.test(below(prefixTitles[0]!));
  const hasRowNumbers = /^[01]$/u.test(below(/^#$/u));
  return hasPools && (hasPrefixes || hasRowNumbers) ? { ...comment, cells } : undefined;
}

/** Keeps the usual column, unless it holds something else or the title of another column is clearer. */
function prefixColumn(columns: Columns, usual: number, pool: number | undefined): number {
  if (prefixTitles[0]!.test(columns.title(usual))) return usual;
  const named = columns.named.filter((at) => columns.misfit(at) === undefined);
  if (!columns.numeric.includes(usual) || columns.misfit(usual) !== undefined)
    return named.find((at) => columns.hasNumberTitle(at)) ?? named[0] ?? usual;
  // Pools without a title are expected after the prefixes, so they would move with them.
  if (pool === undefined || named.includes(usual) || columns.holds(usual, fullNumber)) return usual;
  return (
    named.find(
      (at) =>
        columns.hasDialCodeTitle(at) && !columns.hasVagueTitle(at) && !columns.repeats(usual, at),
    ) ?? usual
  );
}

/** Chooses the column, and gives any reason why it cannot or may not be the one that the author means. */
function singleColumn(columns: Columns, usual: number, pool: number | undefined): Choice {
  const prefix = prefixColumn(columns, usual, pool);
  if (!prefixTitles[0]!.test(columns.title(prefix))) {
    const misfit = columns.misfit(prefix);
    if (misfit !== undefined) return { prefix, error: `it holds ${misfit}; ${titleRemedy}` };
    const doubt = doubtAbout(columns, prefix, usual, pool);
    if (doubt !== undefined) return { prefix, doubt: `${doubt}; ${titleRemedy}` };
  }
  const ends = rangeEnds(columns);
  if (ends === undefined || columns.holds(ends[0], dateOrTime)) return { prefix };
  const remedy =
    'write a range in one cell, as in "+442079460100 to 199", or rename these columns if they hold no range';
  return { prefix, doubt: `${ignored(columns, ends)}; ${remedy}` };
}

function doubtAbout(
  columns: Columns,
  prefix: number,
  usual: number,
  pool = prefix + 1,
): string | undefined {
  const { numeric, named } = columns;
  const others = numeric.filter(
    (at) => at !== prefix && at !== pool && columns.misfit(at) === undefined,
  );
  const rival = others.find(
    (at) =>
      columns.hasVagueTitle(prefix) ||
      at === usual ||
      named.includes(at) ||
      columns.holds(at, /^\+|^\d{10,15}$/u),
  );
  if (rival !== undefined) return `${columns.name(rival)} may have the called numbers`;
  if (columns.isOther(prefix)) return 'its title suggests other numbers';
  if (named.includes(prefix) || columns.holds(prefix, plus)) return undefined;
  const hasAlternative = others.length > 0 || columns.titleCount > 2;
  return hasAlternative ? 'that is a guess from its position' : undefined;
}

function rangeEnds(columns: Columns): readonly [number, number] | undefined {
  const [first, last] = rangeTitles.map((it) =>
    columns.numeric.find((at) => it.test(columns.title(at).replaceAll(rangeNouns, ''))),
  );
  return first === undefined || last === undefined ? undefined : [first, last];
}

function ignored(columns: Columns, ends: readonly number[]): string {
  return `${ends.map((at) => shown(columns.title(at))).join(' and ')} are ignored`;
}

/** Decides whether columns such as "From" and "To" hold a range of numbers, or the dates or times of a row. */
function rangeColumns(columns: Columns, usual: number): Choice | undefined {
  const ends = rangeEnds(columns);
  if (ends === undefined) return undefined;
  const [first, last] = ends;
  const others = columns.numeric.filter((at) => !ends.includes(at));
  const hasFullNumbers = columns.holds(first, fullNumber);
  const withPlus = others.find((at) => columns.holds(at, plus) && !hasFullNumbers);
  const range =
    withPlus === undefined && !columns.holds(first, dateOrTime)
      ? { prefix: first, last }
      : undefined;
  if (others.includes(usual))
    return !columns.hasNumberTitle(usual) && hasFullNumbers ? range : undefined;
  const candidates = others.filter((at) => columns.misfit(at) === undefined);
  const prefix = withPlus ?? candidates[0];
  if (prefix === undefined) return range;
  if (range === undefined) return { prefix, doubt: `${ignored(columns, ends)}; ${titleRemedy}` };
  if (hasFullNumbers) return range;
  return {
    ...range,
    doubt: `${columns.name(prefix)} is ignored; write both ends as full numbers with "+", or ${titleRemedy}`,
  };
}
