import { recordsOf, type TextRecord } from '../../../base/delimited.ts';
import { type Rows, rowOf } from './row.ts';

/** A row of a table without column names. After a set number alone, a tab belongs to `dispatcher.list`. */
const firstRow = /^(?:"?\d+"?([,;|\t:]) *"?\d+"?\1|"?\d+"?([,;|])) *"?sips?\\?:/imu;

/** Reads CSV and similar text: db_text, and the tables that mysql, psql and sqlite3 print. Returns undefined for other text. */
export function readDelimited(text: string): Rows | undefined {
  const lines = text.split('\n');
  // Text that is copied from a database client begins with the query, which may name the columns too.
  const at = lines.findIndex((line) => /^(?!.*\bselect\s)[^#]*\bsetid\b/iu.test(line));
  const header = lines[at] ?? '';
  // db_text writes its columns as "id(int,auto) setid(int)", and separates the values with colons.
  const isDbText = /\bsetid\(int/u.test(header);
  const separator = isDbText ? ':' : /[,;|\t]/u.exec(header)?.[0];
  if (separator === undefined) {
    const [, afterId, unnamed = afterId] = firstRow.exec(text) ?? [];
    return unnamed === undefined ? undefined : rowsOf([...recordsOf(text, unnamed)]);
  }
  const records = [...recordsOf(text, separator)];
  const names = isDbText
    ? header.match(/\w+(?=\()/gu)
    : records.find(({ line }) => line === at + 1)?.cells.map((name) => name.toLowerCase());
  if (names?.includes('destination') !== true) return undefined;
  return rowsOf(
    records.filter(({ line }) => line > at + 1),
    names,
  );
}

/** Leaves out comments, empty rows, rules and footers such as "(3 rows)". */
function rowsOf(records: readonly TextRecord[], names?: readonly string[]): Rows {
  return records.flatMap(({ line, cells }) => {
    const filled = cells.filter((cell) => /[a-z\d]/iu.test(cell));
    const isData = filled.length > 1 || /sips?:/iu.test(filled[0] ?? '');
    return isData && !cells[0]!.startsWith('#') ? [rowOf(line, cells, names)] : [];
  });
}
