import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, beforeEach, describe, it, type TestContext } from 'node:test';
import { storeDriverLimits } from '../../../../src/host/io/store/limits.ts';
import { makeCertificate } from '../../../support/certificate.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { Postgres } from '../../../support/postgres.ts';
import { findTool, requireTool } from '../../../support/tools.ts';
import { asked } from '../../../support/waiting.ts';
import { checkFixture, commitOf, driverContract } from './driver-contract.ts';
import { fails, keyOf, opened, snapshotOf } from './driver-contract.ts';

it('has PostgreSQL and PgBouncer to test with', (t) => {
  if (requireTool('postgres', t)) requireTool('pgbouncer', t);
});

const withPort = (url: string, port: number): string =>
  Object.assign(new URL(url), { port: String(port) }).href;

/** Forwards connections to a port until the test makes it drop all bytes. */
async function silencer(
  t: TestContext,
  port: number,
): Promise<{ port: number; isSilent: boolean }> {
  const state = { port: 0, isSilent: false };
  const forward = (from: Socket, to: Socket): void => {
    from.on('data', (bytes) => state.isSilent || to.write(bytes)).on('error', () => undefined);
    t.after(() => from.destroy());
  };
  const proxy = createServer({ allowHalfOpen: true }, (client) => {
    const server = connect(port, '127.0.0.1');
    forward(client, server);
    forward(server, client);
  });
  await once(proxy.listen(0, '127.0.0.1').unref(), 'listening');
  return Object.assign(state, { port: (proxy.address() as AddressInfo).port });
}

describe('The PostgreSQL driver', { skip: findTool('postgres') === undefined }, async () => {
  const server = await Postgres.start();
  after(() => server.remove());
  beforeEach(() => server.dropDatabases());

  driverContract(
    () => server.database(),
    (url, sql) => server.query(sql, url),
  );

  describe('through PgBouncer', { skip: findTool('pgbouncer') === undefined }, () => {
    driverContract(async () => server.pooled(await server.database()));
  });

  it("uses a user's own schema, and leaves other tables alone", async (t) => {
    const url = await server.database('');
    await server.query('REVOKE CREATE ON SCHEMA public FROM PUBLIC', url);
    const driver = await opened(t, url);
    await fails(driver.check(), 'unfit', /permission denied.*own the database/u);
    await server.query('CREATE SCHEMA AUTHORIZATION app; CREATE TABLE app.sessions (id int)', url);
    assert.deepEqual(await driver.commit([commitOf('k', '', 'v')]), [undefined]);
    const names = await server.query(
      "SELECT relname FROM pg_class WHERE relnamespace = 'app'::regnamespace AND relname !~ '^sailring_'",
      url,
    );
    assert.deepEqual(names, [{ relname: 'sessions' }]);
  });

  it('gives a cluster that names its schema a store there, and warns of the store behind it', async (t) => {
    const url = await server.database();
    const production = await opened(t, url);
    await production.commit([commitOf('k', '', 'production')]);
    await server.query('CREATE SCHEMA staging AUTHORIZATION app', url);
    const withPath = (path: string): string => `${url}?options=-c%20search_path%3D${path}`;
    const staging = await opened(t, withPath('staging,public'));
    assert.deepEqual(await staging.commit([commitOf('k', '', 'staging')]), [undefined]);
    assert.deepEqual(await production.commit([commitOf('k', 'production', 'v')]), [undefined]);
    assert.match((await staging.check()).join(), /in the schema staging, and not .* in public/u);
    assert.deepEqual(await (await opened(t, withPath('staging'))).check(), []);
  });

  it('refuses a named schema that it cannot use, and does not take the store behind it', async (t) => {
    const url = await server.database();
    await (await opened(t, url)).commit([commitOf('k', '', 'production')]);
    await server.query('CREATE SCHEMA locked; CREATE SCHEMA "My" AUTHORIZATION app', url);
    const check = async (path: string): Promise<unknown> =>
      (await opened(t, `${url}?options=-c%20search_path%3D${encodeURIComponent(path)}`)).check();
    await fails(check('staging,public'), 'unfit', /schema staging, which is missing/u);
    await fails(check('locked,public'), 'unfit', /schema locked/u);
    for (const path of ['PUBLIC', '"$user",public', '$user,public', '"My"'])
      assert.deepEqual(await check(path), []);
  });

  it("keeps a user's store when a schema is created in front of it, and gives another user its own", async (t) => {
    const url = await server.database();
    await (await opened(t, url)).commit([commitOf('k', '', 'old')]);
    await server.query("CREATE USER other PASSWORD 'other'");
    await server.query('CREATE SCHEMA AUTHORIZATION app; CREATE SCHEMA AUTHORIZATION other', url);
    const otherUrl = url.replace(/app:[^@]*/u, 'other:other');
    for (const [address, from] of [[url, 'old'] as const, [otherUrl, ''] as const]) {
      const driver = await opened(t, address);
      assert.deepEqual(await driver.commit([commitOf('k', from, 'new')]), [undefined]);
      assert.deepEqual(await driver.check(), []);
    }
  });

  const restoreFixture = (url: string): void => {
    const dump = join(import.meta.dirname, '../../../fixtures/stored/sessions-1.0.0/sessions.sql');
    const file = server.write('dump.sql', readFileSync(dump));
    server.run('psql', ['-vON_ERROR_STOP=1', '-f', file, url]);
  };

  it('adds a revision to the dump of 1.0.0 in its own schema, and keeps its functions', async (t) => {
    const url = await server.database();
    restoreFixture(url);
    await server.query('CREATE SCHEMA AUTHORIZATION app', url);
    const driver = await opened(t, url, { mustExist: true });
    await driver.check();
    const views = "SELECT schemaname FROM pg_views WHERE viewname = 'sailring_values'";
    assert.deepEqual(await server.query(views, url), []);
    await checkFixture(driver);
    assert.deepEqual(await server.query(views, url), [{ schemaname: 'public' }]);
    const load = `SELECT sailring_run(1, 1000, 'load', '[{"key":"k","receipts":[]}]')->0->'snapshot'->>'version' AS version`;
    assert.deepEqual(await server.query(load, url), [{ version: 'v2' }]);
  });

  it('adds the revision again at a start after the restore of an earlier backup', async (t) => {
    const url = await server.database();
    restoreFixture(url);
    const running = await opened(t, url);
    await running.check();
    await server.query(
      "DROP VIEW sailring_values; DELETE FROM sailring_meta WHERE id = 'revision'",
      url,
    );
    await fails(running.countOf('p1'), 'unfit', /earlier release; restart/u);
    await checkFixture(await opened(t, url));
  });

  it('reports no row that its synchronous standby may lack, whatever the default of the server', async (t) => {
    const primary = await Postgres.start();
    t.after(() => primary.remove());
    const url = await primary.database();
    const first = await opened(t, url);
    const commit = commitOf('k', '', 'v', { receipts: ['r'] });
    await first.commit([commit]);
    await primary.crash();
    await primary.resume(['synchronous_standby_names=*', 'synchronous_commit=off']);
    lowerLimits(t, storeDriverLimits, { lockTimeoutMs: 200, replyTimeoutMs: 1_000 });
    const driver = await opened(t, url);
    const load = (key: string, known?: string) =>
      driver.load([{ key: keyOf(key), known, receipts: [] }], 'p1');
    for (const text of [/not respond/u, /synchronous standby/u])
      await Promise.all(
        [driver.commit([commit], 'p1'), load('k')].map((it) => fails(it, 'unreachable', text)),
      );
    await fails(load(''), 'unreachable', /synchronous standby/u);
    await Promise.all([load('k', 'v'), load('new')]);
    assert.equal(await driver.prune(9e9, 9), 1);
    const waiting = await primary.query(
      "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
    );
    assert.equal(waiting.length, 2);
  });

  it('refuses a wrong password, database or encoding, and never quotes the password', async (t) => {
    const url = await server.database("OWNER app TEMPLATE template0 ENCODING 'LATIN1'");
    await fails((await opened(t, url)).check(), 'unfit', /encoding LATIN1/u);
    await fails((await opened(t, `${url}x`)).check(), 'unfit', /does not exist/u);
    const wrong = await opened(t, url.replace(/:pa[^@]*/u, ':hunter2'));
    await fails(wrong.check(), 'unfit', /^(?!.*hunter2)password authentication failed/u);
  });

  it('refuses a newer format, and does not replace tables that have vanished', async (t) => {
    const url = await server.database();
    const driver = await opened(t, url);
    await driver.check();
    await server.query('UPDATE sailring_meta SET format = 2', url);
    await fails(driver.commit([commitOf('k', '', 'v')]), 'unfit', /format 2.*newer release/u);
    await fails((await opened(t, url)).check(), 'unfit', /format 2/u);
    await server.query('DROP OWNED BY app', url);
    for (let count = 0; count < 2; count++) await fails(driver.check(), 'unfit', /restore them/u);
  });

  it('refuses a standby, and names the settings that can lose commits', async (t) => {
    const url = await server.database();
    const driver = await opened(t, url);
    assert.deepEqual(await driver.check(), []);
    const standby = await Postgres.start(server);
    t.after(() => standby.remove());
    await fails((await opened(t, withPort(url, standby.port))).check(), 'unfit', /is a standby/u);
    await asked(async () => /wait for no standby/u.test((await driver.check()).join()));
    await standby.crash();
    await standby.resume(['synchronous_standby_names=*']);
    await standby.query('SELECT pg_promote()');
    const promoted = await opened(t, withPort(url, standby.port));
    assert.match(
      (await promoted.check()).join(),
      /^commits wait for a standby, but none[^,]*, or clear \w+$/u,
    );
  });

  it('starts while the server is down, and connects again after a crash', async (t) => {
    const url = await server.database();
    const driver = await opened(t, url);
    for (const [from, to] of [['', 'v1'] as const, ['v1', 'v2'] as const]) {
      await server.crash();
      await fails(driver.commit([commitOf('k', from, to)]), 'unreachable', /./u);
      await server.resume();
      assert.deepEqual(await driver.commit([commitOf('k', from, to)]), [undefined]);
    }
  });

  it('gives up on a silent server, and closes without its help', async (t) => {
    const proxy = await silencer(t, server.port);
    const driver = await opened(t, withPort(await server.database(), proxy.port));
    lowerLimits(t, storeDriverLimits, { connectTimeoutMs: 1_500, replyTimeoutMs: 1_500 });
    await driver.check();
    proxy.isSilent = true;
    // One operation has a connection, and the other must open one.
    await Promise.all([1, 2].map(() => fails(driver.prune(0, 1), 'unreachable', /not respond/u)));
    proxy.isSilent = false;
    await driver.check();
    proxy.isSilent = true;
    await driver.close();
  });

  it('loads while a commit waits for a lock, and has at most three connections', async (t) => {
    lowerLimits(t, storeDriverLimits, { lockTimeoutMs: 300 });
    const url = await server.database();
    const driver = await opened(t, url);
    await driver.commit([commitOf('k', '', 'v')]);
    const holder = await server.connect(url);
    t.after(() => holder.end());
    await holder.query('BEGIN; SELECT FROM sailring_sessions FOR UPDATE');
    const blocked = fails(driver.commit([commitOf('k', 'v', 'w')]), 'unreachable', /lock timeout/u);
    await Promise.all(Array.from({ length: 20 }, () => snapshotOf(driver, 'k')));
    const own =
      "SELECT FROM pg_stat_activity WHERE usename = 'app' AND datname = current_database()";
    assert.ok((await server.query(own, url)).length <= 3);
    await blocked;
  });

  it('commits other sessions of a writer while one waits for a lock, and probes the tables', async (t) => {
    const url = await server.database();
    const driver = await opened(t, url);
    await driver.commit([commitOf('k', '', 'v')], 'p1');
    const holder = await server.connect(url);
    t.after(() => holder.end());
    await holder.query('BEGIN; SELECT FROM sailring_sessions FOR UPDATE');
    const blocked = driver.commit([commitOf('k', 'v', 'w')], 'p1');
    const waits = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    await asked(async () => (await server.query(waits, url)).length > 0);
    assert.deepEqual(await driver.commit([], 'p1'), []);
    assert.deepEqual(await driver.commit([commitOf('other', '', 'v')], 'p1'), [undefined]);
    await holder.query('COMMIT');
    assert.deepEqual(await blocked, [undefined]);
    lowerLimits(t, storeDriverLimits, { lockTimeoutMs: 50 });
    await holder.query('BEGIN; LOCK sailring_entries IN SHARE MODE');
    await fails(driver.commit([], 'p1'), 'unreachable', /lock timeout/u);
  });

  it('reads few rows for each operation, also with plans that were made for empty tables', async (t) => {
    const url = await server.database();
    const driver = await opened(t, url);
    const useAll = async (round: number): Promise<void> => {
      await driver.commit([commitOf(`k${round}`, '', 'v', { receipts: ['r'] })]);
      await driver.commit([commitOf(`k${round}`, 'v', 'w', { changes: [['n', null]] })]);
      await driver.load([{ key: keyOf('7'), known: undefined, receipts: ['r'] }]);
      await driver.due(9e9, { key: keyOf('5000'), wakeUnixMs: 5_000 }, 5);
      await driver.list('', { key: keyOf('5000'), name: undefined }, 5);
      await driver.idle('', 9e9, { key: keyOf('5000'), sinceUnixMs: 5_000 }, 5);
      await driver.pools();
      await driver.list('none', undefined, 5);
      await driver.prune(9e9, 5);
    };
    await driver.check();
    await server.query('ANALYZE', url);
    for (let round = 0; round < 8; round++) await useAll(round);
    await server.query(
      `INSERT INTO sailring_sessions SELECT i, '', 'v', i, nullif(i % 2, 0) FROM generate_series(1, 20000) i;
      INSERT INTO sailring_entries SELECT i, 'h', '"n"', '1' FROM generate_series(1, 20000) i;
      INSERT INTO sailring_idle SELECT i, '', i FROM generate_series(1, 20000) i;
      INSERT INTO sailring_receipts SELECT i, 'h', i FROM generate_series(1, 20000) i`,
      url,
    );
    await useAll(8);
    await driver.close();
    // A connection reports its statistics at the latest when it ends.
    const own = "SELECT FROM pg_stat_activity WHERE usename = 'app'";
    await asked(async () => (await server.query(own)).length === 0);
    const [read] = await server.query(
      `SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables) + sum(idx_tup_read) AS count
      FROM pg_stat_user_indexes`,
      url,
    );
    assert.ok(Number(read!['count']) < 1_000, String(read!['count']));
  });

  it('verifies the server in each mode with TLS', async (t) => {
    const url = await server.database();
    await fails((await opened(t, `${url}?sslmode=require`)).check(), 'unfit', /not support SSL/u);
    const { certificate, key } = await makeCertificate(server.folder, 'db', 'DNS:localhost');
    const keyFile = server.write('server.key', readFileSync(key));
    await server.crash();
    await server.resume(['ssl=on', `ssl_cert_file=${certificate}`, `ssl_key_file=${keyFile}`]);
    const named = url.replace('127.0.0.1', 'localhost');
    const ca = `sslrootcert=${certificate}`;
    for (const good of [`${named}?${ca}&channel_binding=require`, `${url}?${ca}&sslmode=verify-ca`])
      await (await opened(t, good)).check();
    assert.equal((await server.query('SELECT FROM pg_stat_ssl WHERE ssl')).length, 2);
    for (const bad of [`${named}?sslmode=require`, `${url}?${ca}`, `${url}?${ca}.missing`])
      await fails((await opened(t, bad)).check(), 'unfit', /^TLS failed/u);
  });
});
