import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { cliLimits } from '../limits.ts';
import { programFile } from '../../host/package.ts';

/**
 * A child process inherits its parent's standard output as this descriptor, for the logs that go to `stdout`. Its own
 * standard output only carries the line that reports it as ready. The variable shows that the descriptor is there.
 */
export const parentOutput = { fd: 3, variable: 'SAILRING_PARENT_OUTPUT' } as const;

/** A phrase that describes how a process exited. */
export type PeerEnd = string;

/**
 * A peer that runs as a child process. The peer stops when its standard input closes, so it cannot outlive this
 * process, even after SIGKILL.
 */
export class PeerProcess {
  readonly name: string;
  /** Resolves when the process has exited. */
  readonly ended: Promise<PeerEnd>;
  /** Resolves with the peer's addresses as JSON when it listens, and rejects if it exits first. */
  readonly ready: Promise<string>;
  readonly #child: ChildProcess;

  /**
   * @param options additional arguments for `sailring start`
   * @param env additional environment variables
   */
  constructor(
    name: string,
    configFile: string,
    options: readonly string[] = [],
    env: NodeJS.ProcessEnv = {},
  ) {
    this.name = name;
    const start = ['start', '--config', configFile, '--json', '--exit-with-parent', ...options];
    this.#child = spawn(process.execPath, [...process.execArgv, programFile(), ...start], {
      stdio: ['pipe', 'pipe', 'inherit', 1],
      env: { ...process.env, ...env, [parentOutput.variable]: '1' },
      // A separate process group keeps Ctrl-C from the child, so that the parent controls the shutdown.
      detached: true,
    });
    this.#child.stdin?.on('error', () => {
      // A write error on the peer's standard input means that it has already exited, which `ended` reports.
    });
    this.ended = this.#end();
    this.ready = this.#ready();
    // Callers that await `ready` report a failed start. If nobody awaits it, the rejection must not count as unhandled.
    this.ready.catch(() => undefined);
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Makes the peer drain and then exit. */
  drain(): void {
    this.#child.kill('SIGTERM');
  }

  /**
   * Makes the peer reload its configuration. The signal is sent only once the peer is ready, because a peer that has
   * not installed its signal handlers yet would be killed by it.
   */
  reload(): void {
    const send = (): void => void this.#child.kill('SIGHUP');
    this.ready.then(send, () => undefined);
  }

  /** Stops the peer without a drain, and kills it if that takes too long. */
  async stop(): Promise<void> {
    const killer = setTimeout(() => this.kill(), cliLimits.stopTimeoutMs);
    this.#child.stdin?.end();
    await this.ended;
    clearTimeout(killer);
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  async #end(): Promise<PeerEnd> {
    try {
      const [code, signal] = (await once(this.#child, 'exit')) as [number | null, string | null];
      return signal === null ? `exited with code ${code ?? 0}` : `was killed by ${signal}`;
    } catch (error) {
      return `could not be started: ${String(error)}`;
    }
  }

  async #ready(): Promise<string> {
    const { stdout } = this.#child;
    if (stdout === null) throw new Error('a peer process needs its standard output');
    const lines = createInterface({ input: stdout });
    // An embedded module may print to standard output too, so the ready line is recognised by its beginning.
    const found = new Promise<{ line: string }>((resolve) =>
      lines.on('line', (line) => {
        const start = line.indexOf(`{"pid":${this.pid},"name":`);
        if (start >= 0) resolve({ line: line.slice(start) });
      }),
    );
    const outcome = await Promise.race([found, this.ended]);
    // Read and discard all output after the line that reports the peer as ready. Unread output would fill buffers in
    // the peer or in this process.
    lines.close();
    stdout.resume();
    if (typeof outcome === 'string') throw new Error(`${this.name} did not start: it ${outcome}`);
    return outcome.line;
  }
}
