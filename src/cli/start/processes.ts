import { availableParallelism } from 'node:os';
import { lifeLimits } from '../../host/core/limits.ts';
import { processLimits } from '../../host/config/limits.ts';
import { processErrors, processName, type Config } from '../../host/config/index.ts';
import { printError, type CliOutput } from '../output.ts';
import type { PeerEnd } from './child-peer.ts';
import { PeerProcess } from './peer-process.ts';

/** Returns the number of worker processes. `wanted` comes from the command line and overrides the configuration. */
export function processCount(config: Config, wanted: number | 'auto' = config.processes): number {
  return wanted === 'auto' ? Math.min(availableParallelism(), processLimits.max) : wanted;
}

/** Returns whether the configuration supports `count` worker processes, and prints the errors if it does not. */
export function supportsProcesses(
  count: number,
  config: Config,
  file: string,
  out: CliOutput,
): boolean {
  const faults = processErrors(config, count);
  for (const fault of faults) printError(out, `${file}: ${fault}`);
  return faults.length === 0;
}

/** Returns one start function for each worker process. */
export function processStarts(
  count: number,
  name: string,
  configFile: string,
  env: NodeJS.ProcessEnv,
): (() => PeerProcess)[] {
  return Array.from({ length: count }, (_, at) => {
    const options = ['--processes', String(count), '--process', String(at + 1)];
    return () => new PeerProcess(processName(name, at + 1), configFile, options, env);
  });
}

/** The part of a child process that the supervisor uses, which tests replace. */
export type OneProcess = Pick<PeerProcess, 'name' | 'pid' | 'ready' | 'ended' | 'drain' | 'reload'>;

/** Supervises the worker processes of one peer. They never outlive the supervisor. */
export class Processes {
  readonly #workers: readonly SupervisedProcess[];
  #isRestarting = false;

  /**
   * @param starts one start function for each worker process
   * @param report prints a message when a worker process exits unexpectedly
   */
  constructor(starts: readonly (() => OneProcess)[], report: (message: string) => void) {
    this.#workers = starts.map((spawn) => new SupervisedProcess(spawn, report));
  }

  /**
   * Starts all worker processes. Returns, for each process, the JSON line of addresses that it prints when it is ready.
   */
  start(): Promise<readonly string[]> {
    return Promise.all(this.#workers.map((worker) => worker.start()));
  }

  /**
   * Restarts the worker processes one at a time and reports each new process. Does nothing if a restart is already in
   * progress. Rejects if a process does not come back, and leaves the remaining processes running.
   */
  async restart(report: (name: string, pid: number) => void): Promise<void> {
    if (this.#isRestarting) return;
    this.#isRestarting = true;
    try {
      for (const [at, worker] of this.#workers.entries()) {
        // Let gossip announce the previous worker's return first. Otherwise other peers could briefly see no worker at
        // all.
        if (at > 0) await new Promise((resolve) => setTimeout(resolve, lifeLimits.gossipDelayMs));
        const process = await worker.restart();
        if (process !== undefined) report(process.name, process.pid);
      }
    } finally {
      this.#isRestarting = false;
    }
  }

  /** Makes all worker processes reload their configuration. */
  async reload(): Promise<void> {
    for (const worker of this.#workers) worker.reload();
    return Promise.resolve();
  }

  /** Drains all worker processes and resolves when they have exited. */
  async stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.stop()));
  }
}

/** A worker process that is restarted with exponential backoff when it exits unexpectedly. */
class SupervisedProcess {
  readonly #spawn: () => OneProcess;
  readonly #report: (message: string) => void;
  #process: OneProcess | undefined;
  /** The process that is being stopped for a rolling restart. */
  #leaving: OneProcess | undefined;
  #beganMs = 0;
  #pauseMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #isStopping = false;

  constructor(spawn: () => OneProcess, report: (message: string) => void) {
    this.#spawn = spawn;
    this.#report = report;
  }

  /** Starts the worker process and returns the JSON line that it prints when it is ready. Rejects if it exits first. */
  async start(): Promise<string> {
    const process = this.#spawn();
    this.#process = process;
    this.#beganMs = performance.now();
    const readyLine = await process.ready;
    void process.ended.then((how) => this.#hasEnded(process, how));
    return readyLine;
  }

  /**
   * Returns the new process, or undefined during shutdown. If the start fails, it rejects and retries in the
   * background.
   */
  async restart(): Promise<OneProcess | undefined> {
    const process = this.#process;
    if (process === undefined) return undefined;
    // The process may have crashed and be waiting for its automatic restart.
    clearTimeout(this.#timer);
    this.#leaving = process;
    process.drain();
    await process.ended;
    const fault = this.#isStopping ? undefined : await this.#again();
    if (this.#isStopping) return undefined;
    if (fault !== undefined) throw fault;
    return this.#process;
  }

  reload(): void {
    this.#process?.reload();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    clearTimeout(this.#timer);
    this.#process?.drain();
    await this.#process?.ended;
  }

  #hasEnded(process: OneProcess, how: PeerEnd): void {
    if (this.#isStopping || this.#leaving === process) return;
    const isSteady = performance.now() - this.#beganMs >= processLimits.steadyMs;
    if (isSteady) this.#pauseMs = 0;
    const when = this.#pauseMs === 0 ? '' : ` in ${this.#pauseMs / 1000} s`;
    this.#report(`${process.name} (pid ${process.pid}) ${how}; restarting it${when}`);
    this.#timer = setTimeout(() => void this.#again(), this.#pauseMs);
    const { restartMs, restartMaxMs } = processLimits;
    this.#pauseMs = Math.min(Math.max(2 * this.#pauseMs, restartMs), restartMaxMs);
  }

  /** Starts the process again. On failure it schedules a retry and returns the error. */
  async #again(): Promise<Error | undefined> {
    try {
      await this.start();
      return undefined;
    } catch (error) {
      const process = this.#process;
      if (process !== undefined) this.#hasEnded(process, await process.ended);
      return error instanceof Error ? error : new Error(String(error));
    }
  }
}
