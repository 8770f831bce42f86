import assert from 'node:assert/strict';
import { chmodSync, copyFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { after, describe, it, type TestContext } from 'node:test';
import { storeDriverLimits } from '../../../../src/host/io/store/limits.ts';
import * as faults from '../../../../src/host/io/store/sqlite-faults.ts';
import { SqliteTables } from '../../../../src/host/io/store/sqlite-tables.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { checkFixture, commitOf, driverContract } from './driver-contract.ts';
import { fails, opened, snapshotOf } from './driver-contract.ts';

describe('The SQLite driver', () => {
  const root = mkdtempSync(join(tmpdir(), 'sailring-sqlite-'));
  after(() => {
    rmSync(root, { recursive: true, force: true });
  });
  const newFile = (): string => join(mkdtempSync(join(root, 'store-')), 'sessions.db');
  const other = (t: TestContext, file: string): DatabaseSync => {
    const database = new DatabaseSync(file);
    t.after(() => {
      database.close();
    });
    return database;
  };

  driverContract(newFile, (file, sql) => {
    using database = new DatabaseSync(file);
    return database.prepare(sql).all();
  });

  it('lets only the owner read its files, and leaves one file when it closes', async (t) => {
    const folder = join(dirname(newFile()), 'new');
    const driver = await opened(t, join(folder, 's.db'));
    await driver.commit([commitOf('k', '', 'v')]);
    const modes = readdirSync(folder).map((name) => statSync(join(folder, name)).mode & 0o777);
    assert.deepEqual(modes, [0o600, 0o600, 0o600]);
    await driver.close();
    assert.deepEqual(readdirSync(folder), ['s.db']);
  });

  it('opens a restored file of format 1, and keeps other users out of it', async (t) => {
    const file = newFile();
    copyFileSync(
      join(import.meta.dirname, '../../../fixtures/stored/sessions-1.0.0/sessions.db'),
      file,
    );
    chmodSync(file, 0o644);
    await checkFixture(await opened(t, file));
    assert.equal(statSync(file).mode & 0o777, 0o600);
  });

  it('loads while a commit waits for the lock of another process', async (t) => {
    const file = newFile();
    const driver = await opened(t, file);
    await driver.check();
    const holder = other(t, file);
    holder.exec('BEGIN IMMEDIATE');
    const commit = driver.commit([commitOf('k', '', 'v')]);
    assert.equal((await snapshotOf(driver, 'k')).version, '');
    assert.equal((await snapshotOf(await opened(t, file), 'k')).version, '');
    holder.exec('COMMIT');
    assert.deepEqual(await commit, [undefined]);
  });

  it('gives up on a lock that is not released', async (t) => {
    lowerLimits(t, storeDriverLimits, { lockTimeoutMs: 20 });
    const file = newFile();
    const driver = await opened(t, file);
    await driver.check();
    other(t, file).exec('BEGIN IMMEDIATE');
    await fails(driver.commit([commitOf('k', '', 'v')]), 'unreachable', /holds the lock/u);
  });

  it('refuses a newer format, also while it runs', async (t) => {
    const file = newFile();
    const driver = await opened(t, file);
    await driver.check();
    other(t, file).exec('UPDATE meta SET format = 2');
    await fails(driver.commit([commitOf('k', '', 'v')]), 'unfit', /format 2.*newer release/u);
    await fails((await opened(t, file)).check(), 'unfit', /format 2/u);
  });

  it("refuses another program's file, and leaves it unchanged", async (t) => {
    const [file, text] = [newFile(), newFile()];
    const database = other(t, file);
    database.exec('CREATE TABLE sessions (id)');
    await fails((await opened(t, file)).check(), 'unfit', /another program/u);
    assert.equal(database.prepare('PRAGMA journal_mode').get()?.['journal_mode'], 'delete');
    writeFileSync(text, 'This is no database. '.repeat(9));
    await fails((await opened(t, text)).check(), 'unfit', /not a database/u);
  });

  it('confirms no commit to a file that was deleted', async (t) => {
    const file = newFile();
    const driver = await opened(t, file);
    await driver.check();
    rmSync(file);
    await fails(driver.commit([commitOf('k', '', 'v')]), 'unfit', /deleted/u);
  });

  it('recognises a full database', (t) => {
    const database = other(t, ':memory:');
    const tables = new SqliteTables(database);
    database.exec('PRAGMA max_page_count = 1');
    assert.throws(
      () => tables.commit([commitOf('k', '', 'v', { changes: [['n', '1'.repeat(99_999)]] })]),
      (error) => faults.sqliteFault(error).kind === 'full',
    );
  });

  it('refuses old versions of SQLite and file systems without reliable locks', () => {
    for (const old of ['3.51.2', '3.9.9'])
      assert.throws(() => {
        faults.checkSqliteVersion(old);
      }, /3\.51\.3 or later/u);
    for (const good of ['3.51.3', '3.100.0']) faults.checkSqliteVersion(good);
    const types = { NFS: 0x6969, SMB: 0xff534d42 | 0, '9p': 0x01021997, FUSE: 0x65735546 };
    for (const [name, type] of Object.entries(types))
      assert.throws(
        () => {
          faults.checkFileSystem(type);
        },
        new RegExp(`is on ${name},`, 'u'),
      );
    faults.checkFileSystem(0xef53);
  });
});
