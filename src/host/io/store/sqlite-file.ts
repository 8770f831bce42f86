import { chmodSync, mkdirSync, statfsSync, statSync, writeFileSync, type Stats } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { StoreFault } from '../../../sessions/store/driver.ts';
import { checkFileSystem, checkSqliteVersion } from './sqlite-faults.ts';
import { SqliteTables } from './sqlite-tables.ts';
import { formatFault, storeFormat } from './store-connection.ts';

const formatQuery = "SELECT format FROM meta WHERE id = 'sailring'";

/** An open SQLite file that is known to be a session store. It never waits for a lock, but throws SQLite's error. */
export class SqliteFile {
  /** Whether the file had no store before. */
  readonly isNew: boolean;
  readonly #path: string;
  readonly #inode: number;
  readonly #database: DatabaseSync;
  readonly #format: StatementSync;
  readonly #tables: SqliteTables;

  constructor(path: string, mustExist: boolean) {
    checkSqliteVersion(process.versions['sqlite'] ?? '0');
    const { ino } = prepareFile(path, mustExist);
    const database = new DatabaseSync(path);
    try {
      // Another program's database must stay as it is, so the check precedes the change of the journal mode.
      this.isNew = isEmpty(database);
      if (this.isNew && mustExist) throw new StoreFault('unfit', 'the file is empty');
      if (!this.isNew) checkFormat(database.prepare(formatQuery));
      database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON');
      this.#tables = new SqliteTables(database);
      this.#format = database.prepare(formatQuery);
    } catch (error) {
      database.close();
      throw error;
    }
    this.#path = path;
    this.#inode = ino;
    this.#database = database;
  }

  /** Returns the tables for one operation. SQLite would go on writing to a deleted file, and so lose every commit. */
  tables(): SqliteTables {
    if (statSync(this.#path, { throwIfNoEntry: false })?.ino !== this.#inode)
      throw new StoreFault(
        'unfit',
        'the file was deleted, moved or replaced while it was open; put it back, or restart the peer',
      );
    checkFormat(this.#format);
    return this.#tables;
  }

  close(): void {
    this.#database.close();
  }
}

function checkFormat(query: StatementSync): void {
  const format = query.get()?.['format'];
  if (format !== storeFormat) throw formatFault(format);
}

/** Creates the file if necessary, and keeps other users out. SQLite gives its log files the same permissions. */
function prepareFile(path: string, mustExist: boolean): Stats {
  if (!mustExist) mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  if (process.platform === 'linux') checkFileSystem(statfsSync(dirname(path)).type);
  try {
    // An existing file must not be opened here, because closing it would release this process's locks on it.
    if (!mustExist) writeFileSync(path, '', { flag: 'wx', mode: 0o600 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  const found = statSync(path);
  if (!found.isFile()) throw new StoreFault('unfit', 'the path is not a regular file');
  // A restored backup is often readable by all. Access for a group alone is the operator's choice.
  if ((found.mode & 0o007) !== 0 && found.uid === process.getuid?.()) chmodSync(path, 0o600);
  return found;
}

/** @throws StoreFault if the database belongs to another program */
function isEmpty(database: DatabaseSync): boolean {
  if (database.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) return true;
  const columns = "SELECT 1 FROM pragma_table_info('meta') WHERE name IN ('id', 'format')";
  const hasMeta = database.prepare(columns).all().length === 2;
  if (hasMeta && database.prepare("SELECT 1 FROM meta WHERE id = 'sailring'").get()) return false;
  throw new StoreFault(
    'unfit',
    "the file has another program's tables; give the store a file of its own",
  );
}
