import { createContext, Script, type Context } from 'node:vm';

/** Returns the CPU time that this thread has used. */
export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Only a script can have a timeout, so this script calls the function that is to be limited. */
const caller = new Script('work()');
let context: Context | undefined;

/** The factors by which a second attempt is longer. The upper one limits how long a busy peer stalls. */
const [stretchMin, stretchMax] = [1.2, 2.5];

type Attempt<Result> =
  | { readonly isDone: true; readonly result: Result }
  | { readonly isDone: false; readonly timeoutMs: number; readonly cpuMs: number };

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
    const first = this.#attempt(work, this.#leftMs);
    if (first.isDone) return first.result;
    // The timeout measures elapsed time. If other processes had the CPU, the work starts again with as much more time.
    const stretch = first.timeoutMs / first.cpuMs;
    if (stretch < stretchMin) return this.abort();
    const second = this.#attempt(work, this.#leftMs * Math.min(stretch, stretchMax));
    return second.isDone ? second.result : this.abort();
  }

  /** Only work that ends is charged, because interrupted work is repeated or aborted. */
  #attempt<Result>(work: () => Result, timeoutMs: number): Attempt<Result> {
    if (timeoutMs <= 0) return this.abort();
    context ??= createContext();
    context['work'] = work;
    const startMs = threadCpuMs();
    try {
      const result = caller.runInContext(context, { timeout: Math.ceil(timeoutMs) }) as Result;
      this.#leftMs -= threadCpuMs() - startMs;
      return { isDone: true, result };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      return { isDone: false, timeoutMs, cpuMs: threadCpuMs() - startMs };
    } finally {
      context['work'] = undefined;
    }
  }

  /** Ends the work as if it had used up the budget. */
  abort(): never {
    this.#isExceeded = true;
    throw new Error('the work exceeds its CPU budget');
  }
}
