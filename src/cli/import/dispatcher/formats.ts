import { readDelimited } from './delimited.ts';
import { readList } from './list.ts';
import { type Rows, openSipsTable } from './row.ts';
import { readRpc } from './rpc.ts';
import { sqlText } from './sql-text.ts';
import { readSql } from './sql.ts';

/*
 * Kamailio reads its destinations from `dispatcher.list` or from a database, and people export them in many forms. The
 * content decides the format, because a dump is often saved under the name `dispatcher.list`.
 */

const remedy =
  'run "kamcmd dispatcher.list > dispatcher.txt" on the Kamailio host and import that file, or export the table dispatcher as plain SQL or CSV';

/** The binary files that may contain the table, by their first bytes. */
const binaries = [
  [/^PGDMP/u, "an archive in pg_dump's custom format"],
  [/^SQLite format 3\0/u, 'an SQLite database'],
  [/^(?:\x1f\x8b|PK\x03\x04)/u, 'a compressed file or a spreadsheet'],
] as const;

const sqlStart =
  /^[ \t]*(?:CREATE TABLE|(?:INSERT|REPLACE)[ A-Z_]* INTO|COPY \S+ \(|-- .* dump)/imu;

/** Returns the error for a binary file that may contain the table, or undefined for any other file. */
export function binaryFileError(bytes: Buffer): string | undefined {
  const binary = binaries.find(([signature]) => signature.test(bytes.toString('latin1', 0, 16)));
  return binary && `this is ${binary[1]}, which cannot be imported; ${remedy}`;
}

/** Reads the destinations from a file in any of Kamailio's formats. Returns undefined if the file is something else. */
export function readDispatcherFile(name: string, content: string): Rows | undefined {
  const text = content.replaceAll(/\r\n?/gu, '\n');
  if (/\bNRSETS"?:|^\s*"?DEST"?: *\{/mu.test(text)) return readRpc(text);
  const rows = readTable(text);
  if (rows !== undefined) return rows;
  if (/^[ \t]*\d+[^\S\n]+<?sips?:/imu.test(text)) return readList(text);
  if (/^[^#\n]*(?:\bsetid\b|No Destination Sets)/imu.test(text))
    return unreadable('a dispatcher dump that is empty or has a layout that cannot be imported');
  return /\.list$/iu.test(name) ? readList(text) : undefined;
}

function readTable(text: string): Rows | undefined {
  const sql = sqlText(text);
  const isSql = sqlStart.test(text) || sqlStart.test(sql.code);
  const rows = isSql ? readSql(sql) : readDelimited(text);
  if (rows?.includes(openSipsTable) === true || /"PARTITIONS":|^PARTITION::/mu.test(text))
    return [openSipsTable];
  if (rows === undefined || rows.some((row) => !('notice' in row))) return rows;
  const warning = rows.find(({ line }) => line > 0);
  if (warning !== undefined)
    return [
      {
        line: warning.line,
        text: `this statement cannot be applied, and the script has no INSERT with VALUES for the table dispatcher; ${remedy}`,
      },
    ];
  return unreadable(`${isSql ? 'an SQL dump' : 'a table'} without rows of the table dispatcher`);
}

function unreadable(what: string): Rows {
  return [{ line: 0, text: `this is ${what}; ${remedy}` }];
}
