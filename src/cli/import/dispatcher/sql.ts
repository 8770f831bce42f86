import { type Rows, rowOf } from './row.ts';
import { sqlNotices } from './sql-notices.ts';
import { lineCounter, type SqlText } from './sql-text.ts';

/** The table's name, with an optional schema and the quotes of any dialect. */
const table = String.raw`(?:[^\s.]+\.)?[\x60"']?dispatcher[\x60"']?`;
const creation = new RegExp(
  String.raw`^ *CREATE TABLE (?:IF NOT EXISTS )?${table}\s*\(([^;]*)`,
  'imu',
);
const statement = new RegExp(
  String.raw`(?<=^|;)[ \t]*(?:(?:INSERT|REPLACE)[ A-Z_]*\sINTO|COPY)\s+${table}\s*(?:\(([^()]*)\)\s*)?(?:VALUES|(FROM stdin;.*\n))`,
  'gimu',
);

/** Reads the rows of the table `dispatcher` from a dump of mysqldump, pg_dump or sqlite3, and reports all other statements. */
export function readSql({ text, code, string }: SqlText): Rows {
  const created = namesOf(creation.exec(text)?.[1]?.replaceAll(/\([^()]*\)/gu, ''));
  const lineAt = lineCounter(text);
  const value = String.raw`(?:${string}|"[^"]*"|\((?:${string}|[^'()]|\(\d+\))*\)|[^'"(),])*`;
  const tuple = new RegExp(String.raw`\s*,?\s*\((${value}(?:,${value})*)\)`, 'gsuy');
  const cell = new RegExp(`(${value}),`, 'gsuy');
  const rows: Rows[number][] = [];
  const imported: number[] = [];
  for (const { 0: head, 1: listed, 2: isCopy, index } of text.matchAll(statement)) {
    imported.push(index + head.search(/\S/u));
    const names = namesOf(listed) ?? created;
    let end = index + head.length;
    const pattern = isCopy === undefined ? tuple : /(?!\\\.)(.+)\n/guy;
    pattern.lastIndex = end;
    for (const { 0: whole, 1: values = '' } of text.matchAll(pattern)) {
      const cells =
        isCopy === undefined
          ? [...`${values},`.matchAll(cell)].map(([, one = '']) => unquoted(one))
          : values.split('\t').map((one) => one.trim());
      rows.push(rowOf(lineAt(end + whole.indexOf(values)), cells, names));
      end += whole.length;
    }
    if (!/^\s*(?:;|\\\.|ON\s|$)/iu.test(text.slice(end)))
      rows.push({
        line: lineAt(end),
        text: 'the SQL statement is cut off or malformed; dump the table again',
      });
  }
  return [...rows, ...sqlNotices(code, imported)];
}

/** Returns the first word of each column name or definition in a list. */
function namesOf(list: string | undefined): string[] | undefined {
  return list?.split(',').map((column) => /\w+/u.exec(column)?.[0].toLowerCase() ?? '');
}

function unquoted(value: string): string {
  return value
    .trim()
    .replace(/^(['"])(.*)\1$/su, '$2')
    .replaceAll(/\\(["'])/gu, '$1');
}
