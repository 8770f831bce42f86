/**
 * Reads a prefix table from a CSV file as a spreadsheet saves it. The reader undoes the changes of a spreadsheet that
 * lose nothing, such as a dropped `+`. Where digits may be lost, it reports the line and the cause.
 */
import { recordsOf, type TextRecord } from '../../base/delimited.ts';
import { isPoolName } from '../../base/pool.ts';
import { dcrLimits } from './limits.ts';
import { hasPlus, readCell, readRange, shown } from './prefix-cell.ts';
import { layoutOf, titleRemedy, type Layout } from './prefix-layout.ts';
import { PrefixMap } from './prefix-map.ts';
import type { PrefixRow, PrefixTable } from './prefix-table.ts';
import { didYouMean, fileError, type RuleError } from './rule-error.ts';

export type ReadPrefixes =
  | {
      readonly ok: true;
      readonly table: PrefixTable;
      /** Names the columns from which the prefixes were read. */
      readonly source: string;
      readonly warnings: readonly RuleError[];
      /** The input of `nationalWarnings`. */
      readonly withoutPlus: readonly RuleError[];
    }
  | { readonly ok: false; readonly errors: readonly RuleError[] };

/** The separator and the header are searched in this many rows that are not empty. */
const headRowsMax = 20;

/** A doubtful column with only 0 and 1 in this many rows holds flags. Fewer rows may list the countries that share +1. */
const flagRowsMin = 30;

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
  const separator = separatorOf(text, pools);
  const layout = layoutOf(headOf(text, separator), pools, commentAbove(text, separator, pools));
  const builder = new TableBuilder(file, layout, pools);
  if (layout.error !== undefined) return builder.wrongColumn(layout.error);
  for (const record of recordsOf(text, separator)) {
    if (record.line > layout.headerLine && isFilled(record) && !builder.add(record)) break;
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

/** Returns the last row with several cells that begins with `#` and precedes the first row with a pool. */
function commentAbove(
  text: string,
  separator: string,
  pools: ReadonlySet<string>,
): TextRecord | undefined {
  let comment: TextRecord | undefined;
  let filledRows = 0;
  for (const record of recordsOf(text, separator)) {
    const hasPool = record.cells.some((cell) => pools.has(cell.toLowerCase()));
    if (isFilled(record)) {
      if (hasPool || ++filledRows === headRowsMax) break;
    } else if (!hasPool && record.cells.filter(Boolean).length > 1) comment = record;
  }
  return comment;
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

/** Collects the rows of a table, and the errors in them. */
class TableBuilder {
  readonly #file: string;
  readonly #layout: Layout;
  /** Maps each pool name to itself, so that all rows share one string and none retains the text of the file. */
  readonly #pools: ReadonlyMap<string, string>;
  readonly #unknownPools = new Set<string>();
  readonly #rows = new PrefixMap<PrefixRow>();
  readonly #errors: RuleError[] = [];
  readonly #warnings: RuleError[] = [];
  readonly #withoutPlus: RuleError[] = [];
  #rowCount = 0;
  #hasOnlyFlags = true;

  constructor(file: string, layout: Layout, pools: ReadonlySet<string>) {
    this.#file = file;
    this.#layout = layout;
    this.#pools = new Map([...pools].map((name) => [name, name]));
    if (layout.doubt !== undefined) this.#warnings.push(this.#aboutColumn(layout.doubt));
  }

  /** Adds a row, and returns whether the reader should continue. */
  add({ line, cells }: TextRecord): boolean {
    const [from, to] = [cells[this.#layout.prefix] ?? '', cells[this.#layout.last ?? -1] ?? ''];
    const name = (cells[this.#layout.pool] ?? '').toLowerCase();
    const [read, pool] = [
      from && to ? readRange(from, to) : readCell(from || to),
      this.#pools.get(name),
    ];
    this.#count(from);
    if (typeof read === 'string') return this.#reject(line, 'prefix', read);
    if (pool === undefined) return this.#rejectPool(line, name);
    this.#warn(line, read.warning);
    const bare = read.prefixes.find((it) => it.startsWith('0') || !hasPlus(from || to));
    if (bare !== undefined) this.#withoutPlus.push(this.#at(line, 'prefix', bare));
    return read.prefixes.every((digits) => this.#addPrefix(line, digits, pool));
  }

  #count(cell: string): void {
    this.#rowCount++;
    this.#hasOnlyFlags &&= cell === '0' || cell === '1';
  }

  #addPrefix(line: number, digits: string, pool: string): boolean {
    const earlier = this.#rows.get(digits);
    if (earlier !== undefined) {
      const text = `the prefix ${digits} has the pool ${pool} here, but the pool ${earlier.pool} on line ${earlier.line}; remove it from one of the rows`;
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
    const { doubt, source, prefix } = this.#layout;
    if (doubt !== undefined && this.#hasOnlyFlags && this.#rowCount >= flagRowsMin)
      return this.wrongColumn(`it holds only the flags 0 and 1; ${titleRemedy}`);
    // A wrong guess is the likely cause of errors in the guessed column, so it is reported before them.
    if (doubt !== undefined && this.#errors[0]?.column === prefix + 1)
      this.#errors.unshift(this.#aboutColumn(doubt));
    if (this.#errors.length > 0) return { ok: false, errors: this.#errors };
    if (this.#rows.size === 0)
      return failure(
        this.#file,
        'the file has no prefixes; add rows such as "+4420,london", or remove rules.prefixes',
      );
    return {
      ok: true,
      table: { file: this.#file, rows: this.#rows },
      source,
      warnings: this.#warnings,
      withoutPlus: this.#withoutPlus,
    };
  }

  wrongColumn(reason: string): ReadPrefixes {
    return { ok: false, errors: [this.#aboutColumn(reason)] };
  }

  #aboutColumn(reason: string): RuleError {
    const { headerLine, source } = this.#layout;
    return this.#at(
      Math.max(headerLine, 1),
      'prefix',
      `the prefixes are read from ${source}, but ${reason}`,
    );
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

  #reject(line: number, column: 'prefix' | 'pool', text: string): boolean {
    const isLast = this.#errors.length === dcrLimits.errorsMax;
    const shownText = isLast ? 'further errors from this line on are not shown' : text;
    this.#errors.push(this.#at(line, column, shownText));
    return !isLast;
  }

  #warn(line: number, text: string | undefined): void {
    if (text !== undefined && this.#warnings.length < dcrLimits.prefixWarningsMax)
      this.#warnings.push(this.#at(line, 'prefix', text));
  }

  #at(line: number, column: 'prefix' | 'pool', text: string): RuleError {
    return { file: this.#file, line, column: this.#layout[column] + 1, element: '', text };
  }
}
