import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { it } from 'node:test';
import { promisify } from 'node:util';

const watcher = import.meta.resolve('../../../../src/host/io/node-internals/timer-watch.ts');

/** The program runs in a process of its own, because the watcher replaces global functions. */
const program = `
import { setInterval } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { watchTimers } from '${watcher}';
const started = [];
watchTimers((isPending) => started.push(isPending));
const show = () => console.log(started.map((isPending) => Number(isPending())).join(''));
setTimeout(() => {}, 1);
const cleared = setTimeout(() => {}, 1e9);
setInterval(() => {}, 1);
setTimeout(() => {}, 1e9).unref();
void sleep(1e9);
const slept = promisify(setTimeout)(1);
show();
await slept;
clearTimeout(cleared);
show();
process.exit();`;

it('a timer is pending until it has fired or was cleared, unless it is unreferenced', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--input-type=module',
    '-e',
    program,
  ]);
  assert.equal(stdout, '111011\n001010\n');
});
