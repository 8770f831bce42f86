import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { it } from 'node:test';
import { promisify } from 'node:util';

const source = import.meta.resolve('../../../../src/');

/** The program runs in a process of its own, because the watcher replaces global functions. */
const program = `
import { once } from 'node:events';
import { createServer } from 'node:net';
import { watchTimers } from '${source}host/io/node-internals/timer-watch.ts';
import { PostgresPool } from '${source}host/io/store/postgres-pool.ts';
import { PendingTimers, timerFired, timerStarted } from '${source}sessions/module/pending-timers.ts';
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
watchTimers(timerStarted, timerFired);
const pool = new PostgresPool({ host: '127.0.0.1', port: server.address().port, user: 'app', database: 'app' });
const timers = new PendingTimers(() => 0, () => {});
timers.run({ key: 'with-timer' }, () => setTimeout(() => {}, 1e9));
timers.run({ key: 'with-query' }, () => pool.query('SELECT 1'));
await once(server, 'connection');
console.log(timers.keys(() => true).join());
process.exit();`;

it('the timers of a query belong to no session, although a handler has caused the query', async () => {
  const args = ['--input-type=module', '-e', program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  assert.equal(stdout, 'with-timer\n');
});
