import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { cpuSeconds } from '../../bench/cpu.ts';

/** Runs until its whole process has used 0.3 s of processor time. */
const work = JSON.stringify('while (process.cpuUsage().user + process.cpuUsage().system < 3e5);');

describe('the processor time of a process', { skip: process.platform !== 'linux' }, () => {
  for (const [part, start] of [
    ['child', `child_process.spawn(process.execPath, ['-e', ${work}])`],
    ['thread', `new worker_threads.Worker(${work}, { eval: true })`],
  ] as const) {
    it(`includes that of a ${part} that has exited`, async (t) => {
      const script = `${start}.on('exit', () => console.log('exited')); process.stdin.resume();`;
      const parent = spawn(process.execPath, ['-e', script]);
      t.after(() => parent.kill());
      await once(parent.stdout, 'data');
      // The kernel rounds the time of an exited part down to ticks of 10 ms.
      assert.ok(cpuSeconds([parent.pid!]) >= 0.28);
    });
  }
});
