import { Worker } from 'node:worker_threads';
import { StoreFault, type StoreFaultKind } from '../../../sessions/store/driver.ts';
import { programFile } from '../../package.ts';
import { setOwnTimeout } from '../node-internals/timer-watch.ts';
import { storeDriverLimits } from './limits.ts';
import { closedFault, type StoreConnection, type StoreOptions } from './store-connection.ts';

type Operation = Exclude<keyof StoreConnection, 'setPassword'>;

export interface SqliteSettings {
  readonly path: string;
  readonly mustExist: boolean;
  readonly lockTimeoutMs: number;
  readonly lockPollMs: number;
}

export interface SqliteRequest {
  readonly id: number;
  readonly operation: Operation;
  readonly parameters: readonly unknown[];
}

export interface SqliteReply {
  readonly id: number;
  readonly result?: unknown;
  /** Whether the thread has created the store. */
  readonly isNew?: boolean | undefined;
  readonly fault?: { readonly kind: StoreFaultKind; readonly message: string };
}

/** Keeps a store in a SQLite file. A worker thread does the work, so that no call waits for the disk. */
export class SqliteDriver implements StoreConnection {
  readonly check = this.#operation('check');
  readonly load = this.#operation('load');
  readonly commit = this.#operation('commit');
  readonly countOf = this.#operation('countOf');
  readonly idle = this.#operation('idle');
  readonly due = this.#operation('due');
  readonly list = this.#operation('list');
  readonly prune = this.#operation('prune');
  readonly register = this.#operation('register');
  readonly pools = this.#operation('pools');
  readonly #path: string;
  readonly #created: StoreOptions['created'];
  readonly #waiting = new Map<number, (reply: Omit<SqliteReply, 'id'>) => void>();
  #mustExist: boolean;
  #worker: Worker | undefined;
  #lastId = 0;
  #isClosed = false;

  constructor(path: string, { mustExist = false, created }: StoreOptions) {
    this.#created = created;
    this.#path = path;
    this.#mustExist = mustExist;
  }

  async close(): Promise<void> {
    const worker = this.#worker;
    // The last process that closes the file moves the log into it, so that the file alone is complete.
    const closing = worker && this.#send('close', []);
    this.#isClosed = true;
    await closing?.catch(() => undefined);
    this.#lose(closedFault());
    // A thread that hangs in a system call ends only when that call returns.
    void worker?.terminate();
  }

  #operation<Name extends Operation>(name: Name): StoreConnection[Name] {
    return ((...parameters: unknown[]) => this.#send(name, parameters)) as StoreConnection[Name];
  }

  #send(operation: Operation, parameters: readonly unknown[]): Promise<unknown> {
    if (this.#isClosed) return Promise.reject(closedFault());
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      (this.#worker ??= this.#startWorker()).postMessage({ id, operation, parameters });
      const settle = ({ result, fault, isNew }: Omit<SqliteReply, 'id'>): void => {
        clearTimeout(timer);
        this.#waiting.delete(id);
        if (fault !== undefined) return reject(new StoreFault(fault.kind, fault.message));
        if (isNew === true && !this.#mustExist) this.#created?.();
        this.#mustExist = true;
        resolve(result);
      };
      const fault = { kind: 'unreachable', message: 'the disk does not respond' } as const;
      const timer = setOwnTimeout(() => settle({ fault }), storeDriverLimits.replyTimeoutMs);
      this.#waiting.set(id, settle);
    });
  }

  #startWorker(): Worker {
    const { lockTimeoutMs, lockPollMs } = storeDriverLimits;
    const workerData = { path: this.#path, mustExist: this.#mustExist, lockTimeoutMs, lockPollMs };
    const file = programFile('host/io/store/sqlite-worker');
    const worker = new Worker(file, { workerData, execArgv: [] });
    worker.on('message', (reply: SqliteReply) => this.#waiting.get(reply.id)?.(reply));
    worker.on('error', ({ message }: Error) =>
      this.#lose(new StoreFault('unreachable', `the thread of SQLite has failed: ${message}`)),
    );
    // The timer of each operation keeps the process alive for as long as necessary.
    worker.unref();
    return worker;
  }

  #lose(fault: StoreFault): void {
    this.#worker = undefined;
    for (const settle of this.#waiting.values()) settle({ fault });
  }
}
