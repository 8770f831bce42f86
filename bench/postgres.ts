import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Postgres } from '../test/support/postgres.ts';

export interface StartedPostgres {
  /** The URL of an empty database. */
  readonly url: string;
  readonly pid: number;
  readonly stop: () => Promise<void>;
}

/** Starts a PostgreSQL server on loopback, which is also removed if this process exits without stopping it. */
export async function startPostgres(): Promise<StartedPostgres> {
  const server = await Postgres.start();
  const pid = Number.parseInt(readFileSync(join(server.folder, 'data', 'postmaster.pid'), 'utf8'));
  const abort = (): void => {
    process.kill(pid, 'SIGQUIT');
    rmSync(server.folder, { recursive: true, force: true, maxRetries: 3 });
  };
  process.on('exit', abort);
  const stop = (): Promise<void> => {
    process.off('exit', abort);
    return server.remove();
  };
  return { url: await server.database(), pid, stop };
}
