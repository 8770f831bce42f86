import { open, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import type { Notice } from '../../../observability/status/notice.ts';
import { WriteFailure } from '../write-failure.ts';
import { describeHolder, lockHolder, lockName } from './folder-lock.ts';
import { stateFolderLimits } from './limits.ts';
import { readStateFile } from './read-file.ts';

export interface PersistedFileOptions {
  /** The absolute path of an existing folder that only this process uses. */
  readonly folder: string;
  /** The file name. The temporary file adds `.new` to it, and damaged files add `.bad-N`. */
  readonly name: string;
  /** The largest valid file size. A larger file is renamed to `.bad-N` without being read. */
  readonly bytesMax: number;
  readonly counters: Counters;
  /** The name of the counter that records writes and failures. */
  readonly counter: string;
  readonly log: Log<'error'>;
  /** Runs before each write, and rejects if this process may not write to the folder. The default checks the lock. */
  readonly beforeWrite?: () => Promise<void>;
  /** The log messages for a damaged file that was renamed and for a failed write. */
  readonly texts: { readonly setAside: string; readonly unwritten: string };
}

const hanging = { message: 'the disk does not respond' };

/**
 * A file that is replaced atomically, so that a crash never leaves it partly written. New content goes to a temporary
 * file with mode 0600, which is synced and then renamed over the old one. Failed writes are retried with backoff. A
 * damaged file is "set aside": renamed to `.bad-N` for inspection.
 */
export class PersistedFile {
  readonly path: string;
  /** The reason why the file cannot be written, if that is so. */
  readonly failure: WriteFailure;
  readonly #options: PersistedFileOptions;
  readonly #newPath: string;
  /** The content to write next. A later `save` replaces it. */
  #due: Uint8Array | undefined;
  #writing: Promise<boolean> | undefined;
  #retry: NodeJS.Timeout | undefined;
  #retryMs: number = stateFolderLimits.retryMinMs;
  /** Operations that have exceeded the disk timeout and have not finished yet. */
  #overdueOperations = 0;
  #isClosed = false;

  constructor(options: PersistedFileOptions) {
    this.#options = options;
    this.path = join(options.folder, options.name);
    this.#newPath = `${this.path}.new`;
    this.failure = new WriteFailure(options.folder, () => {
      if (this.#due === undefined || this.#isClosed) this.failure.clear();
      else void this.save(this.#due);
    });
  }

  /** Names the folder and not the file, so that a full disk is one problem. */
  notices(): Notice[] {
    const loss = 'Runtime overrides, gossip keys, manual bans and logins are kept only in memory.';
    return this.failure.notices(loss, `to dataDir ${this.#options.folder}`);
  }

  /**
   * Returns the content of the file, or undefined if it is missing or too large. A temporary file left by an
   * interrupted write is set aside.
   *
   * @throws Error with a remedy if the folder cannot be used
   */
  async read(): Promise<Buffer | undefined> {
    if ((await sizeOf(this.#newPath)) !== undefined) {
      await this.#setAside(this.#newPath, 'half-written');
    }
    const size = await sizeOf(this.path);
    if (size === undefined) return undefined;
    if (size > this.#options.bytesMax) {
      await this.#setAside(this.path, 'too-large');
      return undefined;
    }
    return readStateFile(this.path).catch((error: unknown) => {
      throw unusableFolder(this.#options.folder, error);
    });
  }

  /**
   * Writes the bytes. If several saves are waiting, only the latest is written.
   *
   * @returns true once these bytes or newer ones are on disk; after a failure the write is retried in the background
   */
  async save(bytes: Uint8Array): Promise<boolean> {
    this.#due = bytes;
    clearTimeout(this.#retry);
    // An earlier write is still blocked on the disk. When the disk responds again, the write loop will save the new
    // content too.
    if (this.#overdueOperations > 0 && this.#writing !== undefined) return false;
    return (await this.withinTimeout(this.#writeDue())) ?? false;
  }

  /**
   * Waits for a disk operation for `stateFolderLimits.diskTimeoutMs` at most. The operation itself cannot be cancelled.
   *
   * @returns the result of the operation, or undefined after the timeout, which is logged and counted
   */
  async withinTimeout<T>(operation: Promise<T>): Promise<T | undefined> {
    const { counters, counter, log } = this.#options;
    const { diskTimeoutMs } = stateFolderLimits;
    const timeout = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => {
      this.#overdueOperations++;
      this.failure.set(hanging);
      void operation
        .catch((error: unknown) =>
          log.error({ file: this.path, err: error }, 'dataDir cannot be used'),
        )
        .finally(() => {
          if (--this.#overdueOperations === 0) this.failure.clear(hanging);
        });
      counters.count(counter, 'timeout');
      log.error(
        { file: this.path, timeoutMs: diskTimeoutMs },
        'dataDir does not respond; the peer continues without this file; check the disk',
      );
      timeout.resolve(undefined);
    }, diskTimeoutMs);
    try {
      return await Promise.race([operation, timeout.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  async #writeDue(): Promise<boolean> {
    // Only one write runs at a time, and the running one may have started before these bytes were queued.
    if (this.#writing !== undefined) await this.#writing;
    this.#writing ??= this.#write().finally(() => {
      this.#writing = undefined;
    });
    return this.#writing;
  }

  /** Renames a file with unusable content to `.bad-N` for inspection. At most `setAsideMax` such files are kept. */
  async setAside(reason: string): Promise<void> {
    await this.#setAside(this.path, reason);
  }

  /** Removes the file. A failure is logged. */
  async remove(): Promise<void> {
    try {
      await rm(this.path, { force: true });
      await this.#syncFolder();
    } catch (error) {
      const message = 'an outdated file in dataDir cannot be removed and is ignored';
      this.#options.log.error({ file: this.path, err: error }, message);
    }
  }

  /**
   * Stops retrying and waits for the write in progress.
   *
   * @returns false if the disk does not respond
   */
  async close(): Promise<boolean> {
    this.#isClosed = true;
    this.failure.clear();
    clearTimeout(this.#retry);
    // Loop, because a queued save starts its own write when the current one finishes.
    while (this.#writing !== undefined && this.#overdueOperations === 0)
      await this.withinTimeout(this.#writing);
    return this.#overdueOperations === 0;
  }

  async #setAside(file: string, reason: string): Promise<void> {
    const { counters, counter, log, texts } = this.#options;
    let target = '';
    let oldest = Infinity;
    for (let number = 1; number <= stateFolderLimits.setAsideMax; number++) {
      const name = `${this.path}.bad-${number}`;
      const changed = await changedAt(name);
      if (changed >= oldest) continue;
      [target, oldest] = [name, changed];
    }
    counters.count(counter, reason);
    try {
      await rename(file, target);
    } catch (error) {
      log.error(
        { file, reason, err: error },
        'a damaged file in dataDir cannot be renamed and is ignored',
      );
      return;
    }
    log.error({ file, movedTo: target, reason }, texts.setAside);
  }

  /** Writes until no content is pending. */
  async #write(): Promise<boolean> {
    const { counters, counter, log, folder, texts } = this.#options;
    for (let bytes = this.#due; bytes !== undefined; bytes = this.#due) {
      this.#due = undefined;
      try {
        await this.#replace(bytes);
      } catch (error) {
        this.#due ??= bytes;
        this.failure.set(error as Error);
        counters.count(counter, 'write-failed');
        log.error({ folder, err: error }, texts.unwritten);
        this.#retryLater();
        return false;
      }
      this.#retryMs = stateFolderLimits.retryMinMs;
      this.failure.clear();
      counters.count(counter, 'written');
    }
    return true;
  }

  async #replace(bytes: Uint8Array): Promise<void> {
    await (this.#options.beforeWrite?.() ?? this.#checkLock());
    const file = await open(this.#newPath, 'w', 0o600);
    try {
      await file.writeFile(bytes);
      await file.sync();
    } catch (error) {
      // Remove the partly written file, which would take up room on a full disk and be reported as damage at the next
      // start.
      await rm(this.#newPath, { force: true }).catch(() => undefined);
      throw error;
    } finally {
      await file.close();
    }
    await rename(this.#newPath, this.path);
    await this.#syncFolder();
  }

  /** A peer that started on a full or read-only disk could not lock `dataDir`, and another process may have done so since. */
  async #checkLock(): Promise<void> {
    const { folder } = this.#options;
    const holder = await lockHolder(join(folder, lockName));
    if (holder !== undefined && holder.pid !== process.pid)
      throw folderInUse(folder, describeHolder(holder));
  }

  /** Syncs the folder, without which a rename or removal is not durable. */
  async #syncFolder(): Promise<void> {
    const folder = await open(this.#options.folder, 'r');
    try {
      await folder.sync();
    } finally {
      await folder.close();
    }
  }

  #retryLater(): void {
    clearTimeout(this.#retry);
    if (this.#isClosed) return;
    this.#retry = setTimeout(() => {
      if (this.#due !== undefined) void this.save(this.#due);
    }, this.#retryMs);
    this.#retry.unref();
    this.#retryMs = Math.min(this.#retryMs * 2, stateFolderLimits.retryMaxMs);
  }
}

/** Returns the size of a file, or undefined if it does not exist. */
async function sizeOf(file: string): Promise<number | undefined> {
  return (await stat(file).catch(() => undefined))?.size;
}

/** Returns the modification time of a file, or -Infinity if it does not exist. */
async function changedAt(file: string): Promise<number> {
  return (await stat(file).catch(() => undefined))?.mtimeMs ?? -Infinity;
}

/** Returns the error for an unusable `dataDir`, including the remedy. */
export function unusableFolder(folder: string, cause: unknown): Error {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new Error(
    `dataDir ${folder} cannot be used: ${reason}; set dataDir to a folder that this user can write to`,
    { cause },
  );
}

/**
 * Returns the error for a `dataDir` that another process has locked.
 *
 * @param holder says which process uses the folder
 */
export function folderInUse(folder: string, holder: string): Error {
  return new Error(`dataDir ${folder} is in use: ${holder}; give each peer a folder of its own`);
}
