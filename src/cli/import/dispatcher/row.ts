import type { Remark } from '../remark.ts';

/** A destination as a file spells it, with the column names of Kamailio's `dispatcher` table. */
export interface Row {
  /** The line number, counted from 1. */
  readonly line: number;
  readonly setid: string;
  readonly destination: string;
  readonly flags?: string | undefined;
  readonly priority?: string | undefined;
  readonly attrs?: string | undefined;
}

/** A line of the report about input that was not imported. It does not stop the import. */
export interface Notice {
  readonly line: number;
  readonly notice: string;
}

/** The rows of a file in the order in which Kamailio loads them, with an error in place of each malformed one. */
export type Rows = readonly (Row | Remark | Notice)[];

const tableColumns = ['id', 'setid', 'destination', 'flags', 'priority', 'attrs', 'description'];

/** The table of OpenSIPS has the same name, but its states, priorities and algorithms mean something else. */
export const openSipsTable: Remark = {
  line: 0,
  text: "this is the dispatcher table of OpenSIPS, and only Kamailio's is imported; convert it as docs/guides/migrating.md describes",
};

/**
 * Maps the cells of a table row to a row.
 *
 * @param names the column names in lower case; without them, the cells must be in the order of Kamailio's table
 */
export function rowOf(
  line: number,
  cells: readonly string[],
  names?: readonly string[],
): Row | Remark {
  // The columns `id` and `setid` are both numbers, so a row without `id` has its URI in the second cell.
  const columns =
    names?.map((name) => (name === 'attributes' ? 'attrs' : name)) ??
    tableColumns.slice(/^\d+$/u.test(cells[1] ?? '') ? 0 : 1);
  if (columns.includes('state') && !columns.includes('flags')) return openSipsTable;
  if (cells.slice(columns.length).some((cell) => cell !== ''))
    return {
      line,
      text: `the row has ${cells.length} values, but Kamailio's dispatcher table has only the columns ${columns.join(', ')}; export it with its column names, and quote values that contain the separator`,
    };
  const [setid = '', destination = '', flags, priority, attrs] = tableColumns
    .slice(1)
    .map((name) => {
      const cell = cells[columns.indexOf(name)] ?? '';
      return /^(?:|null|\\N)$/iu.test(cell) ? undefined : cell;
    });
  return { line, setid, destination, flags, priority, attrs };
}
