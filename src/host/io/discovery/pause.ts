import { setTimeout as sleep } from 'node:timers/promises';

/** Resolves after `ms`, or as soon as `signal` aborts. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  try {
    await sleep(ms, undefined, { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/**
 * Returns the delay after `tries` failed attempts. It doubles from `leastMs` to `mostMs`, and jitter shortens it by up
 * to half.
 */
export function backoffMs(tries: number, leastMs: number, mostMs: number): number {
  return Math.min(mostMs, leastMs * 2 ** Math.min(tries - 1, 30)) * (0.5 + Math.random() / 2);
}
