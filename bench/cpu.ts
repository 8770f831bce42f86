import { readFileSync, readdirSync } from 'node:fs';

/** Returns the processor time of these processes and all their descendants, including those that have exited. */
export function cpuSeconds(pids: readonly number[]): number {
  const members = families(pids);
  const seconds = members.reduce((sum, pid) => sum + processSeconds(pid), 0);
  // The time of a child moves to its parent when it exits, so an exit during the reading could lose it.
  return families(pids).join() === members.join() ? seconds : cpuSeconds(pids);
}

/**
 * The scheduler counts nanoseconds, but only for threads that are alive. Fields 14 to 17 of proc_pid_stat(5) count
 * whole ticks, and include the threads and the children that have exited.
 */
function processSeconds(pid: number): number {
  const stat = read(`/proc/${pid}/stat`);
  const [user = 0, system = 0, childrenUser = 0, childrenSystem = 0] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 15)
    .map((ticks) => Number(ticks) / ticksPerSecond);
  const liveThreads = sumOverThreads(pid, 'schedstat', /^(\d+)/) / 1e9;
  return Math.max(liveThreads, user + system) + childrenUser + childrenSystem;
}

/** Returns how often the threads of these processes and of their descendants have slept until an event woke them. */
export function wakeUps(pids: readonly number[]): number {
  const field = /^voluntary_ctxt_switches:\s+(\d+)/m;
  return families(pids).reduce((sum, pid) => sum + sumOverThreads(pid, 'status', field), 0);
}

function sumOverThreads(pid: number, file: string, field: RegExp): number {
  return list(`/proc/${pid}/task`).reduce(
    (sum, thread) =>
      sum + Number(field.exec(read(`/proc/${pid}/task/${thread}/${file}`))?.[1] ?? 0),
    0,
  );
}

/** Processor time of the whole machine, in seconds: everything but idle and waiting for disks. */
export function machineCpuSeconds(): number {
  const [, user, nice, system, , , irq, softIrq, steal] = read('/proc/stat')
    .split('\n', 1)[0]!
    .split(/\s+/)
    .map(Number);
  const ticks = user! + nice! + system! + irq! + softIrq! + steal!;
  return ticks / ticksPerSecond;
}

/** USER_HZ; the same on every Linux architecture that Node runs on. */
const ticksPerSecond = 100;

/** Returns the processes and all their descendants, each once. */
export function families(pids: readonly number[]): readonly number[] {
  return [...new Set(pids.flatMap(family))];
}

function family(root: number): readonly number[] {
  const children = list(`/proc/${root}/task`).flatMap((thread) =>
    read(`/proc/${root}/task/${thread}/children`).split(' ').filter(Boolean).map(Number),
  );
  return [root, ...children.flatMap((child) => family(child))];
}

// A process or thread may end between listing and reading; it then counts as nothing.
function read(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

function list(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}
