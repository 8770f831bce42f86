import { StoreFault, type StoreFaultKind } from '../../../sessions/store/driver.ts';

/** Earlier versions can corrupt a file in WAL mode if two processes write to it. */
const versionMin = '3.51.3';

/** The file systems that may lack the locks and the shared memory of WAL mode, by their numbers in Linux's `statfs`. */
const unsafeFileSystems: ReadonlyMap<number, string> = new Map([
  [0x6969, 'NFS'],
  [0x517b, 'SMB'],
  [0xfe534d42, 'SMB'],
  [0xff534d42, 'SMB'],
  [0x01021997, '9p'],
  [0x65735546, 'FUSE'],
  // Docker Desktop reports its shared folders with this number.
  [0x6a656a63, 'FUSE'],
]);

/** SQLite's primary result codes. The others, such as those of a corrupt or read-only file, need an operator. */
const kindsByCode: Readonly<Record<number, StoreFaultKind>> = {
  7: 'unreachable', // SQLITE_NOMEM
  10: 'unreachable', // SQLITE_IOERR
  13: 'full', // SQLITE_FULL
  18: 'data', // SQLITE_TOOBIG
  19: 'data', // SQLITE_CONSTRAINT
  20: 'data', // SQLITE_MISMATCH
};

/** SQLITE_BUSY, SQLITE_LOCKED and SQLITE_PROTOCOL. */
const lockCodes = [5, 6, 15];

/** SQLITE_IOERR_SHMSIZE, which means that the disk has no room for the index of the log. */
const noRoomForIndex = 4_874;

type SqliteError = NodeJS.ErrnoException & { readonly errcode?: number; readonly errstr?: string };

export function checkSqliteVersion(version: string): void {
  if (version.localeCompare(versionMin, 'en', { numeric: true }) >= 0) return;
  throw new StoreFault(
    'unfit',
    `this Node has SQLite ${version}, which can corrupt the file; install a release of Node with SQLite ${versionMin} or later, or use PostgreSQL`,
  );
}

export function checkFileSystem(type: number): void {
  const name = unsafeFileSystems.get(type >>> 0);
  if (name === undefined) return;
  throw new StoreFault(
    'unfit',
    `the file is on ${name}, where SQLite can corrupt it; use a local disk, a named Docker volume, or PostgreSQL`,
  );
}

export function isLocked(error: unknown): boolean {
  return lockCodes.includes(((error as SqliteError).errcode ?? 0) & 0xff);
}

/** Uses only SQLite's fixed text for a result code, because other messages may quote a module's data. */
export function sqliteFault(error: unknown): StoreFault {
  if (error instanceof StoreFault) return error;
  if (isLocked(error))
    return new StoreFault('unreachable', 'another process holds the lock of the file');
  const { errcode, errstr = '', code = '', syscall, message } = error as SqliteError;
  if (errcode === noRoomForIndex || ['ENOSPC', 'EDQUOT'].includes(code))
    return new StoreFault('full', 'the disk is full');
  if (errcode !== undefined) return new StoreFault(kindsByCode[errcode & 0xff] ?? 'unfit', errstr);
  if (syscall !== undefined) return new StoreFault('unfit', message);
  return new StoreFault('data', `SQLite cannot store a part of the batch (${code})`);
}
