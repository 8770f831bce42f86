/*
 * Holds virtual time back while modules wait for work that takes real time.
 *
 * `requests.ts` records the work whose end Node reports, such as that of the thread pool. `conversations.ts` records
 * the sockets and child processes from which a module expects a reply. Both record only what a module has begun,
 * so a listening server, a file watcher and the test runner delay nothing.
 */
import { realNowMs } from '../monotonic-time.ts';
import { isInProcess, outsideProcesses } from '../simulated-process.ts';

/** The limits in real time. Tests shorten them. */
export const realWorkLimits = {
  /** The longest time for which one step of the clock is delayed. */
  stepMsMax: 60_000,
  /** The longest wait for a reply, which may never be sent. */
  replyMsMax: 10_000,
};

/** The interval at which conditions are checked that no callback announces. */
const pollMs = 5;

// The globals follow virtual time while a cluster runs.
const { setTimeout, clearTimeout, setImmediate } = globalThis;

export interface Work {
  /** Names the work in the warning that it has not ended. */
  readonly name: () => string;
  /** The real time at which the wait is abandoned, if that is before the limit of the step. */
  readonly dueMs?: number;
  /** Called before each callback of the resource under which the work is recorded. */
  readonly called?: () => void;
  readonly isOver?: (nowMs: number) => boolean;
  readonly abandoned?: () => void;
}

/** The work by its resource. All simulations share it, because only one runs at a time. */
export const pending: Map<object, Work> = new Map<object, Work>();

let hasTicks = false;
let wake: (() => void) | undefined;

export function replyDueMs(): number {
  return realNowMs() + realWorkLimits.replyMsMax;
}

/** Records that a module has called `process.nextTick`. */
export function tickQueued(): void {
  hasTicks = true;
}

/** Has the pending work checked again after the current callback. */
export function recheck(): void {
  wake?.();
}

/** Whether virtual time is standing still for real work. */
export function isWaiting(): boolean {
  return wake !== undefined;
}

/**
 * Whether the current code may be working for a module. The callbacks of addons and of shared pools have lost the module's
 * asynchronous context, but they run while the clock waits.
 */
export function isForModule(): boolean {
  return isWaiting() || isInProcess();
}

/** Lets the event loop read its sockets once before the clock advances. */
export function awaitTurn(): void {
  const turn = {};
  pending.set(turn, { name: () => 'the event loop' });
  // The first callback may run before the event loop polls.
  outsideProcesses(() => setImmediate(() => setImmediate(() => pending.delete(turn))));
}

/**
 * Resolves when no promise callback and no real work is pending.
 * @param abandoned receives the name of each piece of work that has exceeded its limit
 */
export async function settled(abandoned: (name: string) => void): Promise<void> {
  let endMs: number | undefined;
  for (;;) {
    await new Promise<void>((resolve) => {
      // This callback runs once the microtask queue is empty.
      process.nextTick(resolve);
    });
    if (hasTicks) {
      hasTicks = false;
      continue;
    }
    if (pending.size === 0) return;
    endMs ??= realNowMs() + realWorkLimits.stepMsMax;
    if (!removeEnded(endMs, abandoned)) return;
    await nextEvent();
  }
}

/** Returns whether any work remains. */
function removeEnded(endMs: number, abandoned: (name: string) => void): boolean {
  const nowMs = realNowMs();
  for (const [resource, work] of pending) {
    if (work.isOver?.(nowMs) !== true) {
      if (nowMs < Math.min(endMs, work.dueMs ?? endMs)) continue;
      work.abandoned?.();
      abandoned(work.name());
    }
    pending.delete(resource);
  }
  return pending.size > 0;
}

async function nextEvent(): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  await new Promise<void>((resolve) => {
    // The check follows the poll phase, so that a busy process does not mistake unread input for silence.
    const check = (): void => void setImmediate(resolve);
    timer = setTimeout(check, pollMs);
    wake = () => {
      wake = () => undefined;
      check();
    };
  });
  clearTimeout(timer);
  wake = undefined;
}

/** Returns a function that tells whether a count has been defined and unchanged for some time. */
export function steady(count: () => number | undefined, forMs: number): (nowMs: number) => boolean {
  let last: number | undefined;
  let sinceMs = 0;
  return (nowMs) => {
    const current = count();
    if (current !== last) [last, sinceMs] = [current, nowMs];
    return current !== undefined && nowMs - sinceMs >= forMs;
  };
}
