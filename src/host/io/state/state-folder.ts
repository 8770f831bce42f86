import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { clusterLimits } from '../../../cluster/state/limits.ts';
import type { Notice } from '../../../observability/status/notice.ts';
import { describeHolder, lockFolder, lockHolder, lockName, unlockFolder } from './folder-lock.ts';
import { folderInUse, PersistedFile, unusableFolder } from './persisted-file.ts';
import { parseStateFile, serializeStateFile, type StateOwner } from './state-file.ts';

export interface StateFolderOptions extends StateOwner {
  /** The absolute path of the folder, which is created if it does not exist. */
  readonly folder: string;
  /** Whether the folder is known to be this peer's, even if the peer had another name when it wrote the state. */
  readonly allowsRename?: boolean;
  readonly counters: Counters;
  readonly log: Log<'warn' | 'error'>;
}

/** The maximum size of the state file: the largest cluster state, plus room for the file's header. */
const fileBytesMax = clusterLimits.mergedStateBytesMax + 1_024;

/** Error codes that mean a faulty disk. Other reasons why the folder cannot be created are configuration errors. */
const diskErrors = new Set(['ENOSPC', 'EDQUOT', 'EROFS', 'EIO']);

/**
 * A peer's `dataDir`, where it saves the cluster state so that runtime overrides survive a restart of all peers.
 *
 * A lock file keeps two processes from sharing the folder, and the state file's header names its cluster and peer, so
 * that a folder is never used by the wrong peer. Either conflict stops the peer from starting.
 *
 * Disk problems do not stop the peer. A damaged file is set aside and the state is fetched from the other peers. On a
 * full, read-only or hanging disk the peer keeps the state in memory and retries the write.
 */
export class StateFolder {
  readonly #options: StateFolderOptions;
  readonly #file: PersistedFile;
  readonly #lock: string;
  #isLocked = false;
  #opening: Promise<unknown> | undefined;

  constructor(options: StateFolderOptions) {
    this.#options = options;
    const { folder, counters, log } = options;
    this.#file = new PersistedFile({
      folder,
      name: 'cluster-state',
      bytesMax: fileBytesMax,
      counters,
      counter: 'state_files',
      log,
      beforeWrite: async () => {
        // Do not overwrite the state file before it has been read and found to belong to this peer.
        await this.#opening;
        if (this.#isLocked) return;
        await mkdir(folder, { recursive: true });
        await this.#takeLock();
      },
      texts: {
        setAside:
          'a cluster state file in dataDir cannot be used and was renamed; the peer will get the state from the other peers',
        unwritten: 'the cluster state was not written; trying again',
      },
    });
    this.#lock = join(folder, lockName);
  }

  /**
   * Locks the folder and reads the saved cluster state. A damaged state file is renamed and logged. If the folder is
   * not writable, it is read without the lock, and the lock is taken at the first successful write.
   *
   * @returns undefined if there is no usable state
   * @throws Error with a remedy if the folder cannot be used or belongs to another peer
   */
  open(): Promise<Uint8Array | undefined> {
    const opening = this.#open();
    this.#opening = opening;
    return opening;
  }

  /** Waits for an operation on this folder, but not for a disk that hangs. Returns undefined after the timeout. */
  withinTimeout<T>(operation: Promise<T>): Promise<T | undefined> {
    return this.#file.withinTimeout(operation);
  }

  /**
   * Saves a state. If several saves are waiting, only the latest is written.
   *
   * @returns true once this state or a newer one is on disk; after a failure the write is retried in the background
   */
  save(state: Uint8Array): Promise<boolean> {
    return this.#file.save(serializeStateFile(this.#options, state));
  }

  /** Renames a state file with unusable content, so that the next save does not overwrite it. */
  async setAside(reason: string): Promise<void> {
    await this.#file.setAside(reason);
  }

  notices(): Notice[] {
    return this.#file.notices();
  }

  /** Waits for the write in progress and releases the lock. */
  async close(): Promise<void> {
    // A lock that stays behind is harmless, because the next process sees that its holder has exited.
    if (!(await this.#file.close()) || !this.#isLocked) return;
    this.#isLocked = false;
    await this.withinTimeout(unlockFolder(this.#lock));
  }

  async #open(): Promise<Uint8Array | undefined> {
    const { folder, peer, log } = this.#options;
    await mkdir(folder, { recursive: true }).catch((error: unknown) => {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (!diskErrors.has(code)) throw unusableFolder(folder, error);
    });
    let usedBy: string | undefined;
    try {
      usedBy = await lockFolder(this.#lock, peer);
      this.#isLocked = usedBy === undefined;
    } catch (error) {
      const holder = await lockHolder(this.#lock);
      if (holder !== undefined) throw folderInUse(folder, describeHolder(holder));
      this.#file.failure.set(error as Error);
      log.warn(
        { folder, err: error },
        'dataDir cannot be written; the peer starts, but keeps changes only in memory until you free disk space or make the folder writable',
      );
    }
    if (usedBy !== undefined) throw folderInUse(folder, usedBy);
    try {
      return await this.#load();
    } catch (error) {
      if (this.#isLocked) await unlockFolder(this.#lock);
      this.#isLocked = false;
      throw error;
    }
  }

  async #takeLock(): Promise<void> {
    const { folder, peer } = this.#options;
    const usedBy = await lockFolder(this.#lock, peer);
    if (usedBy !== undefined) throw folderInUse(folder, usedBy);
    this.#isLocked = true;
  }

  async #load(): Promise<Uint8Array | undefined> {
    const { folder, cluster, peer, allowsRename = false } = this.#options;
    const bytes = await this.#file.read();
    if (bytes === undefined) return undefined;
    const read = parseStateFile(bytes);
    if (!read.ok) {
      await this.#file.setAside(read.fault);
      return undefined;
    }
    if ((read.owner.peer !== peer && !allowsRename) || read.owner.cluster !== cluster) {
      throw new Error(
        `dataDir ${folder} belongs to peer ${read.owner.peer} of cluster ${read.owner.cluster}; ` +
          `give each peer a folder of its own, or remove ${this.#file.path} if the peer was renamed`,
      );
    }
    return read.state;
  }
}
