import { createInterface } from 'node:readline';
import { ChildPeer } from './child-peer.ts';

/**
 * A worker process inherits its parent's standard output as this descriptor, for the logs that go to `stdout`. Its own
 * standard output carries the line that reports it as ready. The variable shows that the descriptor is there.
 */
export const parentOutput = { fd: 3, variable: 'SAILRING_PARENT_OUTPUT' } as const;

/** A worker process of a peer. */
export class PeerProcess extends ChildPeer {
  /** Resolves with the process's addresses as JSON when it listens, and rejects if it exits first. */
  readonly ready: Promise<string>;

  /**
   * @param options additional arguments for `sailring start`
   * @param env additional environment variables
   */
  constructor(
    name: string,
    configFile: string,
    options: readonly string[],
    env: NodeJS.ProcessEnv,
  ) {
    super(name, {
      execArgv: process.execArgv,
      options: ['--config', configFile, '--json', ...options],
      env: { ...process.env, ...env, [parentOutput.variable]: '1' },
      stdio: ['pipe', 'pipe', 'inherit', 1],
    });
    const { promise, resolve } = Promise.withResolvers<string>();
    this.ready = this.beforeEnd(promise);
    // An embedded module may print to standard output too, so the ready line is recognised by its beginning.
    createInterface({ input: this.child.stdout! }).on('line', (line) => {
      const start = line.indexOf(`{"pid":${this.pid},"name":`);
      if (start < 0) process.stdout.write(`${line}\n`);
      else resolve(line.slice(start));
    });
  }
}
