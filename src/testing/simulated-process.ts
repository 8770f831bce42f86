import { AsyncLocalStorage } from 'node:async_hooks';

const running = new AsyncLocalStorage<SimulatedProcess>();

/**
 * Binds an action to the current simulated process, which may have stalled or ended by the time the action is called.
 */
export function inThisProcess(action: () => void): () => void {
  const current = running.getStore();
  return current === undefined ? action : () => current.run(action);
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
