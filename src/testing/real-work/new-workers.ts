/**
 * Records the start of worker threads. A new worker may be computing a result or waiting for its first job, so it is
 * awaited until it sends a message, ends or falls idle.
 */
import { subscribe } from 'node:diagnostics_channel';
import type { Worker } from 'node:worker_threads';
import { isForModule, pending, replyDueMs, steady } from './pending.ts';

/** The real time without activity after which a new worker counts as idle. */
const quietMs = 100;

/** The running workers of modules that have sent no message. */
const silent = new Set<Worker>();

/** Whether a module may be waiting for a worker that the simulation has taken for idle. */
export function hasSilentWorker(): boolean {
  return silent.size > 0;
}

/** Returns the CPU time of all other threads in steps of 10 ms. It shows a worker's use of the thread pool. */
function otherThreadsTime(): number {
  return Math.round((process.cpuUsage().user - process.threadCpuUsage().user) / 10_000);
}

function created(message: unknown): void {
  const { worker } = message as { readonly worker: Worker };
  // A pool that a module has created while it was imported may still be starting.
  const endMs = isForModule() ? Infinity : replyDueMs();
  if (isForModule()) silent.add(worker);
  let hasSpoken = false;
  // A listener would keep an unreferenced worker alive.
  const emit = worker.emit.bind(worker);
  worker.emit = (...event: Parameters<typeof emit>): boolean => {
    hasSpoken ||= event[0] === 'message' || event[0] === 'exit';
    if (hasSpoken) silent.delete(worker);
    return emit(...event);
  };
  const isIdle = steady(() => {
    if (hasSpoken) return 0;
    const { idle, active } = worker.performance.eventLoopUtilization();
    return idle === 0 ? undefined : Math.round(active) + otherThreadsTime();
  }, quietMs);
  pending.set(worker, {
    name: () => 'a new worker thread',
    isOver: (nowMs) => nowMs > endMs || isIdle(nowMs),
  });
}

let isWatching = false;

/** Begins to record new workers, for the rest of the process's life. */
export function watchWorkers(): void {
  if (!isWatching) subscribe('worker_threads', created);
  isWatching = true;
}
