import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import type { SqliteReply, SqliteRequest, SqliteSettings } from './sqlite-driver.ts';
import { isLocked, sqliteFault } from './sqlite-faults.ts';
import { SqliteFile } from './sqlite-file.ts';

/* The thread that waits for the disk on behalf of `SqliteDriver`. */

const { path, mustExist, lockTimeoutMs, lockPollMs } = workerData as SqliteSettings;
const port = parentPort!;
let file: SqliteFile | undefined;

function attempt({ operation, parameters }: SqliteRequest): unknown {
  if (operation === 'close') return file?.close();
  const tables = (file ??= new SqliteFile(path, mustExist)).tables();
  if (operation === 'check') return [];
  return (tables[operation] as (...all: readonly unknown[]) => unknown)(...parameters);
}

/** SQLite's own busy timeout would block the thread, and with it the loads, which need no lock. */
async function replyTo(request: SqliteRequest): Promise<SqliteReply> {
  const endMs = performance.now() + lockTimeoutMs;
  for (;;) {
    try {
      return { id: request.id, result: attempt(request), isNew: file?.isNew };
    } catch (error) {
      if (!isLocked(error) || performance.now() >= endMs) {
        const { kind, message } = sqliteFault(error);
        return { id: request.id, fault: { kind, message } };
      }
    }
    await sleep(lockPollMs);
  }
}

port.on('message', (request: SqliteRequest) => {
  void replyTo(request).then((reply) => port.postMessage(reply));
});
