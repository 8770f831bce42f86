import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from './clock.ts';

const running = new AsyncLocalStorage<SimulatedProcess>();

/** Whether the current code runs on behalf of a simulated process, as a module's handlers and their callbacks do. */
export function isInProcess(): boolean {
  return running.getStore() !== undefined;
}

export function currentProcess(): SimulatedProcess | undefined {
  return running.getStore();
}

export function outsideProcesses(action: () => void): void {
  running.exit(action);
}

export type Schedule = Clock['schedule'];

/**
 * Returns the function that sets the timers of a process, by default of the current one. A timer that comes due during a
 * stall waits for its end, and can still be cancelled until it runs.
 */
export function scheduleIn(
  clock: Clock,
  owner: Pick<SimulatedProcess, 'run'> | undefined = running.getStore(),
): Schedule {
  if (owner === undefined) return clock.schedule;
  return (atMs, callback) => {
    let pending: (() => void) | undefined = callback;
    const cancel = clock.schedule(atMs, () => owner.run(() => pending?.()));
    return () => {
      pending = undefined;
      cancel();
    };
  };
}

/** A simulated process, which can run, stall, resume and end. */
export class SimulatedProcess {
  isRunning = true;
  /** The length of a stall while the process runs the actions that were queued during it, and otherwise 0. */
  stallMs = 0;
  /** The actions that wait for the end of a stall; undefined unless the process is stalled. */
  #backlog: (() => void)[] | undefined;

  get isStill(): boolean {
    return this.#backlog !== undefined;
  }

  /** Runs an action in this process: now, after a stall, or never if the process has ended. */
  run(action: () => void): void {
    if (!this.isRunning) return;
    if (this.#backlog === undefined) running.run(this, action);
    else this.#backlog.push(action);
  }

  standStill(): void {
    this.#backlog ??= [];
  }

  /**
   * Ends a stall.
   * @param inTurn runs the queued actions in order; it may defer them, so that promise callbacks run between them
   */
  goOn(stallMs = 0, inTurn: (action: () => void) => void = (action) => action()): void {
    const backlog = this.#backlog ?? [];
    this.#backlog = undefined;
    this.stallMs = stallMs;
    for (const action of backlog) inTurn(() => this.run(action));
    inTurn(() => (this.stallMs = 0));
  }
}
