import { createContext, Script, type Context } from 'node:vm';

/** Returns the CPU time that this thread has used. */
export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Only a script can have a timeout, so this script calls the function that is to be limited. */
const caller = new Script('work()');
let context: Context | undefined;

/**
 * Limits the CPU time of synchronous work whose cost cannot be predicted. A regular expression of a few hundred
 * characters, for example, can take a second to compile.
 */
export class CpuBudget {
  #leftMs: number;
  #isExceeded = false;

  constructor(cpuMsMax: number) {
    this.#leftMs = cpuMsMax;
  }

  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  /**
   * Returns the result of `work`, or throws when the budget is used up. The work can be interrupted anywhere, without
   * running its `finally` blocks, so it must not change shared state.
   */
  run<Result>(work: () => Result): Result {
    context ??= createContext();
    // The timeout measures elapsed time. If other processes had the CPU, the work starts again with the remaining budget.
    while (this.#leftMs > 0) {
      const startMs = threadCpuMs();
      context['work'] = work;
      try {
        return caller.runInContext(context, { timeout: Math.ceil(this.#leftMs) }) as Result;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      } finally {
        context['work'] = undefined;
        this.#leftMs -= threadCpuMs() - startMs;
      }
    }
    return this.abort();
  }

  /** Ends the work as if it had used up the budget. */
  abort(): never {
    this.#isExceeded = true;
    throw new Error('the work exceeds its CPU budget');
  }
}
