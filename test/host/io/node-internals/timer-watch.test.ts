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
import { setOwnTimeout, watchTimers } from '${watcher}';
const started = [];
let firedCount = 0;
watchTimers((state) => started.push(state), () => firedCount++);
const show = () => console.log(started.map((state) => Number(state.isPending())).join(''));
setTimeout(function (word) { console.log(word, this.hasRef(), firedCount); }, 1, 'fired');
setOwnTimeout(() => {}, 1);
const cleared = setTimeout(() => {}, 1e9);
setInterval(() => {}, 1e9);
setTimeout(() => {}, 1e9).unref();
setOwnTimeout(() => {}, 1e9);
void sleep(1e9);
const slept = promisify(setTimeout)(1);
show();
await slept;
clearTimeout(cleared);
show();
console.log(started.map((state) => state.delayMs * (state.hasRef() ? 1 : -1)).join());
await new Promise((done) => setInterval(done, 1));
console.log(firedCount);
process.exit();`;

it('a timer is pending until it is cleared or reports that it fires, and those of the peer are not reported', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--input-type=module',
    '-e',
    program,
  ]);
  assert.equal(
    stdout,
    '111111\nfired true 1\n001110\n1,1000000000,Infinity,-1000000000,1000000000,1\n3\n',
  );
});
