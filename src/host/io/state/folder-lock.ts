import { createHash, randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { link, rename, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { readStateFile } from './read-file.ts';

/** The process that holds the lock, as recorded in the lock file. */
interface LockHolder {
  readonly peer: string;
  readonly pid: number;
  /** The start time of the process from /proc. It distinguishes the holder from a later process with the same pid. */
  readonly started: string;
  /** Identifies the running kernel, which the containers of one host share. */
  readonly place?: string | undefined;
}

/** The name of the lock file in `dataDir`. */
export const lockName = 'lock';

/** The number of attempts to take the lock while other processes are taking or releasing it. */
const attempts = 3;

/**
 * Locks a folder by creating a lock file that names this process. A stale lock file left by a killed process is
 * replaced. If several processes try at once, exactly one succeeds.
 *
 * @returns undefined on success, or a description of the running process that holds the lock
 * @throws the system error if the file cannot be written
 */
export async function lockFolder(file: string, peer: string): Promise<string | undefined> {
  const own: LockHolder = {
    peer,
    pid: process.pid,
    started: startOf(process.pid) ?? '',
    place: ownPlace(),
  };
  const draft = `${file}.${randomUUID()}`;
  try {
    await writeFile(draft, `${JSON.stringify(own)}\n`, { mode: 0o600, flush: true });
    for (let attempt = 0; attempt < attempts; attempt++) {
      if (await linkIfAbsent(draft, file)) return undefined;
      const found = await textOf(file);
      if (found === undefined) continue;
      const holder = readHolder(found);
      if (holder !== undefined && isRunning(holder)) return describeHolder(holder);
      const taken = await takeOver(file, found, draft, peer);
      if (taken.kind === 'busy') return taken.by;
      if (taken.kind === 'done') return undefined;
    }
    return 'other processes are trying to lock it at the same time';
  } finally {
    await rm(draft, { force: true });
  }
}

/** Returns the running process that holds the lock, if there is one. It only reads, so it works on a full disk. */
export async function lockHolder(file: string): Promise<LockHolder | undefined> {
  const holder = readHolder((await textOf(file).catch(() => undefined)) ?? '');
  return holder !== undefined && isRunning(holder) ? holder : undefined;
}

/** Returns the holder of a lock if it is on another host, where it may still run. */
export async function foreignHolder(file: string): Promise<LockHolder | undefined> {
  const holder = readHolder((await textOf(file)) ?? '');
  return holder?.place === ownPlace() ? undefined : holder;
}

function ownPlace(): string {
  const bootId = '/proc/sys/kernel/random/boot_id';
  return existsSync(bootId) ? readFileSync(bootId, 'utf8').trim() : hostname();
}

export function describeHolder({ pid, peer }: LockHolder): string {
  return `the process ${pid} (peer ${peer}) uses it`;
}

type TakeOver =
  | { readonly kind: 'done' | 'changed' }
  | { readonly kind: 'busy'; readonly by: string };

/**
 * Replaces a stale lock file with `draft`, the lock file prepared for this process. Another process could take the lock
 * between the staleness check and the rename, and the rename would then overwrite its lock. A second lock file, named
 * after the hash of the stale content, therefore guards both steps. If a crash leaves the second lock file stale too,
 * it is taken over in the same way.
 */
async function takeOver(
  file: string,
  staleText: string,
  draft: string,
  peer: string,
): Promise<TakeOver> {
  const takeOverLock = `${file}.${createHash('sha256').update(staleText).digest('hex').slice(0, 16)}`;
  const by = await lockFolder(takeOverLock, peer);
  if (by !== undefined) return { kind: 'busy', by };
  try {
    if ((await textOf(file)) !== staleText) return { kind: 'changed' };
    await rename(draft, file);
    return { kind: 'done' };
  } finally {
    await unlockFolder(takeOverLock);
  }
}

/**
 * Creates `file` atomically as a hard link to `draft`, so that it is never seen half-written. Returns false if it
 * exists.
 */
async function linkIfAbsent(draft: string, file: string): Promise<boolean> {
  try {
    await link(draft, file);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    return false;
  }
}

export async function unlockFolder(file: string): Promise<void> {
  await rm(file, { force: true });
}

/** Returns the content of a file, or undefined if the file does not exist. */
export async function textOf(file: string): Promise<string | undefined> {
  try {
    return (await readStateFile(file)).toString();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Parses a lock file. Returns undefined if it is malformed, for example after a crash. */
function readHolder(text: string): LockHolder | undefined {
  try {
    const { peer, pid, started, place } = JSON.parse(text) as Partial<LockHolder>;
    if (typeof pid !== 'number' || !Number.isSafeInteger(pid) || pid <= 0) return undefined;
    return { peer: String(peer), pid, started: String(started), place };
  } catch {
    return undefined;
  }
}

function isRunning({ pid, started }: LockHolder): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process is running as another user.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  const now = startOf(pid);
  return now === undefined || now === started;
}

/**
 * Returns a process's start time: field 22 of /proc/<pid>/stat (proc_pid_stat(5)). Returns undefined without procfs.
 */
function startOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The program name, which is in parentheses, can contain spaces.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19];
  } catch {
    return undefined;
  }
}
