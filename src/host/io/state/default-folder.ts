import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from './atomic-file.ts';
import { readStateFile } from './read-file.ts';
import { foreignHolder, lockFolder, lockHolder, lockName, unlockFolder } from './folder-lock.ts';
import { foldersIn, hasSameFile, marksOf, originIn, originName, type Origin } from './origin.ts';
import { parseStateFile, type StateOwner } from './state-file.ts';
import type { StateHome } from './state-home.ts';

/*
 * Finds the data folder of a peer without `dataDir`.
 *
 * No value in a configuration tells an edited file from an unrelated one, because most files use the same default name
 * and ports. A folder therefore belongs to the configuration file itself, which its file `origin` describes. The path
 * recognises a file that was edited, and the marks recognise one that was moved. A copy gets a folder of its own.
 *
 * One file can serve several peers through environment variables. Each peer locks its folder with the file `in-use`, and
 * prefers the folder that it had before. That lock is separate from the one of `StateFolder`, because a supervisor
 * holds it while its worker processes restart.
 */

/** A starting peer. */
export interface FolderUser extends StateOwner {
  /** The absolute path of the configuration file. A peer that is configured by options has none. */
  readonly file: string | undefined;
  /** The marks of a peer without a file. It continues with the data of a peer that had any of them. */
  readonly marks: string[];
  /** The absolute path of the embedded module, if the peer has one. */
  readonly module?: string | undefined;
  /** The address of the admin server, which two running peers cannot share. It is empty if the port is not fixed. */
  readonly admin: string;
}

export interface DefaultFolder {
  readonly path: string;
  /** If the folder is new, one of the same peer whose configuration file is gone. The file may have been moved and edited. */
  readonly orphan?: string | undefined;
  /** Records the present state of the configuration file, and unlocks the folder. It never rejects. */
  release(): Promise<void>;
}

export class AlreadyRunning extends Error {}

export const inUseName = 'in-use';

/**
 * Finds or creates a peer's folder, and locks it.
 *
 * @throws AlreadyRunning, or the system error if the peer has no folder and none can be created
 */
export async function openDefaultFolder(home: StateHome, user: FolderUser): Promise<DefaultFolder> {
  const own = { ...user, marks: [...user.marks, ...(await marksOf(user.file))] };
  for (const folder of await earlierFolders(home, own)) {
    const taken = await take(folder, own).catch(async (error: unknown) => {
      if (error instanceof AlreadyRunning) throw error;
      // A peer still reads its folder on a full or read-only disk, and `StateFolder` reports that disk.
      const { pid = process.pid } = (await lockHolder(join(folder, inUseName))) ?? {};
      return pid === process.pid ? { path: folder, release: () => Promise.resolve() } : undefined;
    });
    if (taken !== undefined) return taken;
  }
  // Two starts of the same peer try the same names, so that the lock decides between them.
  const name = hash('sha256', JSON.stringify(own), 'hex').slice(0, 8);
  for (let number = home.isOfUnit ? 0 : 1; ; number++) {
    const folder = number === 0 ? home.folder : join(home.folder, `${name}-${number}`);
    if (await isOfAnother(folder, own, home)) continue;
    await mkdir(folder, { recursive: true, mode: 0o700 });
    const taken = await take(folder, own);
    if (taken !== undefined) return { ...taken, orphan: await orphanOf(home, own) };
  }
}

async function orphanOf(home: StateHome, own: Origin): Promise<string | undefined> {
  const isOrphan = ({ cluster, peer, admin, file }: Origin): boolean =>
    [cluster, peer, admin].join() === [own.cluster, own.peer, own.admin].join() &&
    file !== undefined &&
    !existsSync(file);
  return (await foldersIn(home)).find(({ origin }) => isOrphan(origin))?.folder;
}

/** Returns the folders with which a peer may continue, the most likely one first. */
async function earlierFolders(home: StateHome, own: Origin): Promise<string[]> {
  const found: { folder: string; rank: number }[] = [];
  for (const { folder, origin } of await foldersIn(home)) {
    if (!continues(own, origin, home)) continue;
    const matches = (['peer', 'admin', 'file'] as const).map((key) => origin[key] === own[key]);
    found.push({ folder, rank: matches.reduce((rank, isSame) => 2 * rank + Number(isSame), 0) });
  }
  return found.sort((one, other) => other.rank - one.rank).map(({ folder }) => folder);
}

function continues(own: Origin, earlier: Origin, { isOfUnit }: StateHome): boolean {
  if (earlier.cluster !== own.cluster) return false;
  // The unit identifies the peer, even if each deployment gives its file a new path.
  if (isOfUnit && earlier.admin === own.admin) return true;
  // An unchanged file gives another name and another address only to another peer.
  const isUnchanged = earlier.marks.join() === own.marks.join();
  if (isUnchanged && earlier.peer !== own.peer && earlier.admin !== own.admin) return false;
  return hasSameFile(earlier, own);
}

/** A folder without `origin` may be in use as an explicit `dataDir`. Only the peer that wrote its state adopts it. */
async function isOfAnother(folder: string, own: Origin, home: StateHome): Promise<boolean> {
  const origin = await originIn(join(folder, originName));
  if (origin !== undefined) return !continues(own, origin, home);
  const bytes = await readStateFile(join(folder, 'cluster-state')).catch(() => undefined);
  const read = bytes && parseStateFile(bytes);
  if (read?.ok === true && (read.owner.cluster !== own.cluster || read.owner.peer !== own.peer))
    return true;
  return (await lockHolder(join(folder, lockName))) !== undefined;
}

/** Locks a folder and records its origin. Returns undefined if another peer uses it. */
async function take(folder: string, own: Origin): Promise<DefaultFolder | undefined> {
  const lock = join(folder, inUseName);
  const label = `${own.peer} at ${own.admin}`;
  if (((await foreignHolder(lock))?.peer ?? label) !== label) return undefined;
  if ((await lockFolder(lock, label)) !== undefined) {
    const holder = await lockHolder(lock);
    // With a new folder, this start could succeed just after the running peer has stopped, and would lack its data.
    if (own.admin !== '' && holder?.peer === label)
      throw new AlreadyRunning(
        `peer ${label} is already running as process ${holder.pid}; stop it first, or give this peer another name and other ports`,
      );
    return undefined;
  }
  const record = (marks: readonly string[]): Promise<void> =>
    replaceFile(join(folder, originName), `${JSON.stringify({ ...own, marks })}\n`);
  await record(own.marks);
  const release = async (): Promise<void> => {
    // An editor may have replaced the file since the start, and the next start may follow a move.
    const marks = await marksOf(own.file);
    if (marks.length > 0) await record(marks);
    await unlockFolder(lock);
  };
  // A lock that stays behind is harmless, because the next process sees that its holder has exited.
  return { path: folder, release: () => release().catch(() => undefined) };
}
