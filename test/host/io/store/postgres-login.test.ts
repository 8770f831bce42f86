import assert from 'node:assert/strict';
import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { userInfo } from 'node:os';
import { after, describe, it, type TestContext } from 'node:test';
import pg from 'pg';
import { makeCertificate } from '../../../support/certificate.ts';
import { Postgres } from '../../../support/postgres.ts';
import { findTool } from '../../../support/tools.ts';
import { commitOf, fails, opened, snapshotOf } from './driver-contract.ts';

const check = async (t: TestContext, url: string): Promise<readonly string[]> =>
  (await opened(t, url)).check();

/** Returns the URL of a server that rejects each login. */
async function rejecting(t: TestContext, code: string, text: string): Promise<string> {
  const message = Buffer.from(`E....SFATAL\0C${code}\0M${text}\0\0`);
  message.writeInt32BE(message.length - 1, 1);
  const server = createServer((socket) => {
    socket.on('error', () => undefined).once('data', () => socket.end(message));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `postgres://app@127.0.0.1:${(server.address() as AddressInfo).port}/app`;
}

describe('A rejected login to PostgreSQL', () => {
  for (const [kind, code, text] of [
    ['unfit', 'XX000', 'Tenant or user not found'],
    ['unfit', 'XX000', 'tenant/user app.x not found'],
    ['unfit', 'XX000', 'SSL connection is required'],
    ['unfit', '08P01', 'unsupported startup parameter: options'],
    ['unfit', '22023', 'invalid value for parameter "work_mem"'],
    ['unfit', '55P02', 'parameter "port" cannot be changed'],
    ['unreachable', 'XX000', 'Max client connections reached'],
    ['unreachable', 'XX000', "Couldn't connect to compute node"],
    ['unreachable', '08P01', 'no more connections allowed'],
    ['unreachable', '53300', 'sorry, too many clients already'],
    ['unreachable', '57P03', 'the database system is starting up'],
  ] as const)
    it(`is ${kind} for ${code} "${text}", and shows that text`, async (t) => {
      await fails(check(t, await rejecting(t, code, text)), kind, new RegExp(text, 'u'));
    });

  it('names the fault of a URL', async (t) => {
    await fails(check(t, 'postgres://a@127.0.0.1:1,127.0.0.1:2/a'), 'unfit', /one host/u);
    await fails(check(t, 'postgres://a:b,c/d@127.0.0.1:1/a'), 'unfit', /percent-encoded/u);
    await fails(check(t, 'postgres://127.0.0.1:1/a?channel_binding=requir'), 'unfit', /prefer/u);
  });
});

describe('A connection to PostgreSQL', { skip: findTool('postgres') === undefined }, async () => {
  const server = await Postgres.start();
  after(() => server.remove());
  const { certificate, key } = await makeCertificate(server.folder, 'db', 'DNS:localhost');
  const keyFile = server.write('server.key', readFileSync(key));
  await server.crash();
  await server.resume(['ssl=on', `ssl_cert_file=${certificate}`, `ssl_key_file=${keyFile}`]);
  const url = await server.database();
  const secure = `${url.replace('127.0.0.1', 'localhost')}?sslrootcert=${certificate}`;

  it('names the remedy that fits a failure of TLS', async (t) => {
    const pem = {
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-128-cbc',
      passphrase: 'abcd',
    } as const;
    const locked = server.write('locked.key', createPrivateKey(readFileSync(key)).export(pem));
    await fails(
      check(t, `${secure}&sslcert=${certificate}&sslkey=${locked}`),
      'unfit',
      /passphrase/u,
    );
    await fails(check(t, `${url}?sslrootcert=${certificate}`), 'unfit', /verify-ca/u);
    await fails(check(t, `${url}?sslrootcert=system`), 'unfit', /--use-system-ca/u);
    await fails(check(t, `${url}?sslrootcert=${server.folder}`), 'unfit', /PEM files/u);
  });

  it('fails each operation that waits for a connection if a TLS file is missing', async (t) => {
    const ca = server.write('ca.pem', readFileSync(certificate));
    const driver = await opened(t, secure.replace(certificate, ca));
    await driver.check();
    rmSync(ca);
    const overflow = 1e30;
    const results = await Promise.allSettled([1, 2, 3, 4, 5].map(() => driver.prune(overflow, 1)));
    assert.match(results.map((it) => String(Reflect.get(it, 'reason'))).at(-1)!, /PEM files/u);
  });

  it('warns if it lacks the channel binding that the URL requires', async (t) => {
    assert.match((await check(t, `${url}?channel_binding=require`)).join(), /channel binding/u);
    assert.deepEqual(await check(t, `${secure}&channel_binding=require`), []);
    assert.deepEqual(await check(t, `${url}?channel_binding=prefer`), []);
  });

  it("ignores a module's settings of pg", async (t) => {
    for (const oid of [pg.types.builtins.JSON, pg.types.builtins.BOOL]) {
      const parser = pg.types.getTypeParser(oid) as (text: string) => unknown;
      pg.types.setTypeParser(oid, String);
      t.after(() => {
        pg.types.setTypeParser(oid, parser);
      });
    }
    t.mock.property(process, 'env', { PGSSLNEGOTIATION: 'direct', PGCLIENT_ENCODING: 'latin1' });
    t.mock.property(pg.defaults, 'binary', true);
    const driver = await opened(t, url);
    await driver.commit([commitOf('k', '', 'v', { changes: [['n', '"€"']] })]);
    assert.deepEqual((await snapshotOf(driver, 'k')).entries, [['n', '"€"']]);
  });

  it('has the user of the process if the URL names none', async (t) => {
    t.mock.property(pg.defaults, 'user', undefined);
    t.mock.property(process, 'env', {});
    const anonymous = url.replace(/app:[^@]*/u, ':wrong');
    await fails(check(t, anonymous), 'unfit', new RegExp(`user "${userInfo().username}"`, 'u'));
  });
});
