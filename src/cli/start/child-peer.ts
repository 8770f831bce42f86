import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { programFile } from '../../host/package.ts';
import { cliLimits } from '../limits.ts';

/** A phrase that describes how a process exited. */
export type PeerEnd = string;

export interface ChildStart {
  /** The options of Node itself. */
  readonly execArgv: readonly string[];
  /** The options of `sailring start`. */
  readonly options: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Standard input must be a pipe. */
  readonly stdio: StdioOptions;
}

/**
 * A peer that runs as a child process. The peer stops when its standard input closes, so it ends even if this
 * process is killed, unless its module blocks the event loop.
 */
export abstract class ChildPeer {
  readonly name: string;
  /** Resolves when the process has exited. */
  readonly ended: Promise<PeerEnd>;
  /** Resolves when the peer listens, and rejects if it exits first. */
  abstract readonly ready: Promise<unknown>;
  protected readonly child: ChildProcess;

  constructor(name: string, { execArgv, options, env, stdio }: ChildStart) {
    this.name = name;
    const args = [...execArgv, programFile(), 'start', '--exit-with-parent', ...options];
    // A separate process group keeps Ctrl-C from the child, so that the parent controls the shutdown.
    this.child = spawn(process.execPath, args, { stdio, env, detached: true });
    this.child.stdin?.on('error', () => {
      // A write error on the peer's standard input means that it has already exited, which `ended` reports.
    });
    this.ended = this.#end();
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Makes the peer drain and then exit. */
  drain(): void {
    this.child.kill('SIGTERM');
  }

  /**
   * Makes the peer reload its configuration. The signal is sent only once the peer is ready, because a peer that has
   * not installed its signal handlers yet would be killed by it.
   */
  reload(): void {
    const send = (): void => void this.child.kill('SIGHUP');
    this.ready.then(send, () => undefined);
  }

  /** Stops the peer without a drain, and kills it if that takes too long. */
  async stop(): Promise<void> {
    const killer = setTimeout(() => this.kill(), cliLimits.stopTimeoutMs);
    this.child.stdin?.end();
    await this.ended;
    clearTimeout(killer);
  }

  kill(): void {
    this.child.kill('SIGKILL');
  }

  /** Returns the outcome of a step of the start, or rejects if the process exits first. Nobody needs to await it. */
  protected beforeEnd<Outcome>(step: Promise<Outcome>): Promise<Outcome> {
    const failed = this.ended.then((how) => {
      throw new Error(`${this.name} did not start: it ${how}`);
    });
    const outcome = Promise.race([step, failed]);
    outcome.catch(() => undefined);
    return outcome;
  }

  async #end(): Promise<PeerEnd> {
    try {
      const [code, signal] = (await once(this.child, 'exit')) as [number | null, string | null];
      return signal === null ? `exited with code ${code ?? 0}` : `was killed by ${signal}`;
    } catch (error) {
      return `could not be started: ${String(error)}`;
    }
  }
}
