/** Counts the system calls and wake-ups of running programs, which the instruction count leaves out. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { families, wakeUps } from './cpu.ts';
import { table } from './report.ts';

/** Counts by their column in the report. */
export type Counts = Readonly<Record<string, number>>;

const named = (...calls: string[]): string[] => calls.map((call) => `syscalls:sys_enter_${call}`);

/** The kernel's tracepoints that each column adds up. */
const tracepoints = {
  'system calls': ['raw_syscalls:sys_enter'],
  epoll_pwait: named('epoll_pwait'),
  epoll_ctl: named('epoll_ctl'),
  'recv…': named('recvfrom', 'recvmsg', 'recvmmsg'),
  'send…': named('sendto', 'sendmsg', 'sendmmsg'),
  read: named('read'),
  'write…': named('write', 'writev'),
  futex: named('futex'),
};

/**
 * Returns the counts for each operation, over all threads and descendants of the processes.
 *
 * @param play sends the load and resolves with the number of operations
 */
export async function countSystemCalls(
  pids: readonly number[],
  play: () => Promise<number>,
): Promise<Counts> {
  const events = Object.values(tracepoints).flat().join();
  // perf counts while its command runs. The echo of `cat` shows that counting has begun, and closing its input ends it.
  const parameters = ['stat', '-x;', '-e', events, '-p', families(pids).join(), '--', 'cat'];
  const perf = promisify(execFile)('perf', parameters);
  // If perf fails, its promise reports the cause.
  const input = perf.child.stdin!.on('error', () => undefined);
  input.write('\n');
  await Promise.race([perf, once(perf.child.stdout!, 'data')]);
  const wakeUpsBefore = wakeUps(pids);
  const operations = await play().finally(() => input.end());
  const wakeUpsPerOperation = (wakeUps(pids) - wakeUpsBefore) / operations;
  return { 'wake-ups': wakeUpsPerOperation, ...callsPerOperation((await perf).stderr, operations) };
}

/** Reads the output of `perf stat -x;`. */
export function callsPerOperation(output: string, operations: number): Counts {
  const countOf = (event: string): number => {
    const count = new RegExp(`^(\\d+);;${event};`, 'm').exec(output)?.[1];
    if (count === undefined) throw new Error(`perf did not count ${event}:\n${output}`);
    return Number(count);
  };
  return Object.fromEntries(
    Object.entries(tracepoints).map(([column, events]) => [
      column,
      events.reduce((sum, event) => sum + countOf(event), 0) / operations,
    ]),
  );
}

/** Returns a table with a row for each name. */
export function systemCallsReport(counts: ReadonlyMap<string, Counts>): string {
  const columns = ['wake-ups', ...Object.keys(tracepoints)];
  const rows = [...counts].map(([name, each]) => [
    name,
    ...columns.map((column) => (each[column] ?? NaN).toFixed(2)),
  ]);
  return table(['per operation', ...columns], rows);
}
