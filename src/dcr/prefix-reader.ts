/**
 * Reads a prefix table from a CSV file as a spreadsheet saves it. The reader undoes the changes of a spreadsheet that
 * lose nothing, such as a dropped `+`. Where digits may be lost, it reports the line and the cause.
 */
import { recordsOf, type TextRecord } from '../base/delimited.ts';
import { isPoolName } from '../base/pool.ts';
import { dcrLimits } from './limits.ts';
import { prefixDigitsMax, PrefixMap } from './prefix-map.ts';
import { comparedDigits, type PrefixRow, type PrefixTable } from './prefix-table.ts';
import { didYouMean, fileError, type RuleError } from './rule-error.ts';

export type ReadPrefixes =
  | { readonly ok: true; readonly table: PrefixTable }
  | { readonly ok: false; readonly errors: readonly RuleError[] };

/** The positions of the two columns, counted from 0. */
interface Columns {
  readonly prefix: number;
  readonly pool: number;
}

/** The separator and the header are searched in this many rows that are not empty. */
const headRowsMax = 20;

/** The usual titles of the prefix column, the most certain first. */
const prefixTitles = [/^prefix(?:es)?$/iu, /prefix/iu, /number|\bcodes?\b|\bdids?\b|e\.?164/iu];
const poolTitles = [/^pools?$/iu, /^(?:\w+[ _-])?pool(?:[ _-]\w+)?$/iu];

const asText = 'format the column as text, and enter the prefix again';

/**
 * Reads a table. The generator yields after each row, so that its caller can let other work run.
 *
 * @param file used only in messages
 * @param pools the names of the pools that the configuration declares
 */
export function* readPrefixes(
  text: string,
  file: string,
  pools: ReadonlySet<string>,
): Generator<void, ReadPrefixes> {
  if (/^(?:PK\x03\x04|ÐÏ\x11)/u.test(text))
    return failure(file, 'the file is a workbook and not text; save it as CSV');
  const separator = separatorOf(text, pools);
  const { columns, firstLine } = layoutOf(headOf(text, separator), pools);
  const builder = new TableBuilder(file, columns, pools);
  for (const record of recordsOf(text, separator)) {
    if (record.line >= firstLine && isFilled(record) && !builder.add(record)) break;
    yield;
  }
  return builder.result();
}

function failure(file: string, text: string): ReadPrefixes {
  return { ok: false, errors: [fileError(file, text)] };
}

/** Whether a row is neither empty nor a comment. `#NAME?` and `####` are the remains of a number, not comments. */
function isFilled({ cells }: TextRecord): boolean {
  const first = cells.find((cell) => cell !== '');
  return (
    first !== undefined && (!first.startsWith('#') || /^#(?:[A-Z/0]+[!?]|N\/A|#+)$/u.test(first))
  );
}

function headOf(text: string, separator: string): TextRecord[] {
  const head: TextRecord[] = [];
  for (const record of recordsOf(text, separator)) {
    if (isFilled(record) && head.push(record) === headRowsMax) break;
  }
  return head;
}

/** Returns the separator that Excel's `sep=` line names, or else the one that best splits the first rows. */
function separatorOf(text: string, pools: ReadonlySet<string>): string {
  const declared = /^"?sep=([,;|\t])/iu.exec(text)?.[1];
  if (declared !== undefined) return declared;
  const scoreOf = (separator: string): number => {
    const split = headOf(text, separator).filter(({ cells }) => cells.length > 1);
    const withPool = split.filter(({ cells }) => cells.some((it) => pools.has(it.toLowerCase())));
    return split.length + withPool.length * headRowsMax;
  };
  return [',', ';', '\t', '|'].toSorted((one, other) => scoreOf(other) - scoreOf(one))[0]!;
}

/** Finds the columns by their titles, or else takes the first two. Titles and other text above the table are skipped. */
function layoutOf(
  head: readonly TextRecord[],
  pools: ReadonlySet<string>,
): { readonly columns: Columns; readonly firstLine: number } {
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
  const prefix =
    find(prefixTitles) ?? (pool === undefined ? start : pool + (pool > start ? -1 : 1));
  return { columns: { prefix, pool: pool ?? prefix + 1 }, firstLine: (header?.line ?? 0) + 1 };
}

/** Returns the {@link comparedDigits} of a cell, or undefined if it is not a prefix. */
function digitsOf(cell: string): string | undefined {
  const number = /^\+?\d+$/u.test(cell) ? cell : typedNumber(cell);
  const digits = comparedDigits(number);
  return /^\d+$/u.test(digits) && digits.length <= prefixDigitsMax ? digits : undefined;
}

/** Removes what keeps a cell text in a spreadsheet, as in `="+44"` and `'+44`, and the separators that people type. */
function typedNumber(cell: string): string {
  // `44.0` is a number with decimals, and its zeros are not digits of the prefix.
  if (/^\d+\.0+$/u.test(cell)) return '';
  return cell
    .normalize('NFKC')
    .replaceAll(/[\s\p{Cf}]/gu, '')
    .replaceAll(/^=?["'‘’]?|["'’]$/gu, '')
    .replace(/^((?:\+|00)\d+)\(0\)/u, '$1')
    .replaceAll(/[\p{Pd}−.()]/gu, '');
}

/** Explains why a cell is not a prefix. */
function prefixProblem(cell: string): string {
  if (cell === '') return 'the prefix is missing; enter one, or delete the row';
  if (/^[+-]?\d+(?:[.,]\d+)?E[+-]?\d+$/iu.test(cell))
    return `the spreadsheet has rounded this prefix to ${cell} (scientific notation), so digits may be lost; ${asText}`;
  if (/^#|^\d+[.,]\d+$/u.test(cell))
    return `the spreadsheet has turned this prefix into ${cell}; ${asText}`;
  return `${shown(cell)} is not a prefix; write up to ${prefixDigitsMax} digits with an optional "+", such as +4420, and give the columns the titles "prefix" and "pool" if they are not the first two`;
}

function shown(cell: string): string {
  return JSON.stringify(cell.length > 40 ? `${cell.slice(0, 40)}…` : cell);
}

/** Collects the rows of a table, and the errors in them. */
class TableBuilder {
  readonly #file: string;
  readonly #columns: Columns;
  /** Maps each pool name to itself, so that all rows share one string and none retains the text of the file. */
  readonly #pools: ReadonlyMap<string, string>;
  readonly #unknownPools = new Set<string>();
  readonly #rows = new PrefixMap<PrefixRow>();
  readonly #errors: RuleError[] = [];

  constructor(file: string, columns: Columns, pools: ReadonlySet<string>) {
    this.#file = file;
    this.#columns = columns;
    this.#pools = new Map([...pools].map((name) => [name, name]));
  }

  /** Adds a row, and returns whether the reader should continue. */
  add({ line, cells }: TextRecord): boolean {
    const cell = cells[this.#columns.prefix] ?? '';
    const name = (cells[this.#columns.pool] ?? '').toLowerCase();
    const [digits, pool] = [digitsOf(cell), this.#pools.get(name)];
    if (digits === undefined) return this.#reject(line, 'prefix', prefixProblem(cell));
    if (pool === undefined) return this.#rejectPool(line, name);
    const earlier = this.#rows.get(digits);
    if (earlier !== undefined) {
      const text = `the prefix ${cell} has the pool ${pool} here, but the pool ${earlier.pool} on line ${earlier.line}; delete one of the rows`;
      return earlier.pool === pool || this.#reject(line, 'prefix', text);
    }
    if (this.#rows.size === dcrLimits.prefixesMax) {
      const text = `the table has more than ${dcrLimits.prefixesMax} prefixes; replace ranges of numbers with their common prefix`;
      this.#reject(line, 'prefix', text);
      return false;
    }
    this.#rows.add(digits, { line, pool, digitCount: digits.length });
    return true;
  }

  result(): ReadPrefixes {
    if (this.#errors.length > 0) return { ok: false, errors: this.#errors };
    if (this.#rows.size === 0)
      return failure(
        this.#file,
        'the file has no prefixes; add rows such as "+4420,london", or remove rules.prefixes',
      );
    return { ok: true, table: { file: this.#file, rows: this.#rows } };
  }

  /** Reports an unknown pool only in its first row, because thousands of rows may name it. */
  #rejectPool(line: number, name: string): boolean {
    if (name === '')
      return this.#reject(
        line,
        'pool',
        'the pool is missing; write the prefix and its pool with a comma, semicolon or tab between them',
      );
    if (this.#unknownPools.has(name)) return true;
    this.#unknownPools.add(name);
    const remedy = isPoolName(name)
      ? `; if only other peers or registrations name that pool, add "${name}: {}" to pools`
      : '; a pool name has only letters a-z, digits, ".", "_" and "-"; if another column has the pools, give it the title "pool"';
    const near = didYouMean(name, this.#pools.keys());
    return this.#reject(line, 'pool', `unknown pool ${shown(name)}${near || remedy}`);
  }

  #reject(line: number, column: keyof Columns, text: string): boolean {
    const isLast = this.#errors.length === dcrLimits.errorsMax;
    this.#errors.push({
      file: this.#file,
      line,
      column: this.#columns[column] + 1,
      element: '',
      text: isLast ? 'further errors from this line on are not shown' : text,
    });
    return !isLast;
  }
}
