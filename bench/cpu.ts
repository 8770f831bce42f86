import { readFileSync, readdirSync } from 'node:fs';

/**
 * Processor time that the threads of these processes and of all their descendants have used, in
 * seconds, exact to the nanosecond of the scheduler (`/proc/<pid>/task/<tid>/schedstat`).
 */
export function cpuSeconds(pids: readonly number[]): number {
  return sumOverThreads(pids, 'schedstat', /^(\d+)/) / 1e9;
}

/** Returns how often the threads of these processes and of their descendants have slept until an event woke them. */
export function wakeUps(pids: readonly number[]): number {
  return sumOverThreads(pids, 'status', /^voluntary_ctxt_switches:\s+(\d+)/m);
}

function sumOverThreads(pids: readonly number[], file: string, field: RegExp): number {
  let sum = 0;
  for (const pid of pids.flatMap((root) => family(root))) {
    for (const thread of list(`/proc/${pid}/task`)) {
      sum += Number(field.exec(read(`/proc/${pid}/task/${thread}/${file}`))?.[1] ?? 0);
    }
  }
  return sum;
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

/** Returns a process and all its descendants. */
export function family(root: number): readonly number[] {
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
