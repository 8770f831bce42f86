import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { isSqlitePath, newStoreBeside } from '../../base/store-address.ts';
import { storeOf, usesDefaultStore, type Config } from '../config/index.ts';
import { inUseName } from '../io/state/default-folder.ts';
import { lockHolder, lockName } from '../io/state/folder-lock.ts';
import { knownStores, recordStore, type KnownStore } from '../io/state/known-stores.ts';
import { hasSameFile, marksOf, originName, type Origin } from '../io/state/origin.ts';
import { withinTimeout } from '../io/state/secret-file.ts';
import { stateHomes } from '../io/state/state-home.ts';

/*
 * Keeps a peer from beginning with an empty SQLite store while its earlier one exists. That happens when its configuration
 * file is moved, copied or edited, or when it is started in another way, such as by systemd. The module would see every
 * session as new, so the operator must choose between the two stores.
 */

/**
 * Records the store of a starting peer. A fault of the disk ends the search without an error.
 *
 * @param defaultFolder the peer's folder, if its configuration names none
 * @throws Error if that store does not exist, and the peer seems to have had another one
 */
export async function claimStore(
  config: Config,
  user: Origin,
  defaultFolder: string | undefined,
): Promise<void> {
  const store = storeOf({ ...config, dataDir: config.dataDir ?? defaultFolder });
  if (store === undefined || !isSqlitePath(store)) return;
  const isDefault = usesDefaultStore(config.application);
  const place = !isDefault ? 'store' : defaultFolder === undefined ? 'dataDir' : 'default';
  const search = async (): Promise<string | undefined> => {
    const own = { ...user, store, marks: await marksOf(user.file) };
    const earlier = existsSync(store) ? undefined : await earlierStore(own, place);
    const [home] = homes();
    if (earlier === undefined && place !== 'default' && own.file !== undefined && home)
      await recordStore(home, own);
    return earlier;
  };
  const earlier = await withinTimeout(search()).catch(() => undefined);
  if (earlier === undefined) return;
  throw new Error(
    `this peer would begin with an empty session store, but it seems to have used another one before; to continue with that, set application.store: ${earlier}, or move that file and its -wal file to ${store}; to begin empty, set application.store: ${newStoreBeside(store)}`,
  );
}

/** Returns the store that a peer without `dataDir` has had with this configuration file, if there is exactly one. */
export async function storeOfFile({ file, peer, cluster }: Origin): Promise<string | undefined> {
  for (const home of homes()) {
    const [found, ...others] = (await knownStores(home)).filter(
      (it) =>
        [it.file, it.peer, it.cluster].join() === [file, peer, cluster].join() &&
        existsSync(join(dirname(it.store), originName)),
    );
    if (found !== undefined) return others.length === 0 ? found.store : undefined;
  }
  return undefined;
}

/** @param place the setting that decides where the store is */
async function earlierStore(
  own: KnownStore,
  place: 'store' | 'dataDir' | 'default',
): Promise<string | undefined> {
  const found: KnownStore[] = [];
  for (const [at, home] of homes().entries()) {
    const wasOwn = (earlier: KnownStore): boolean => {
      // An operator who edits `application.store` has chosen the new store, unless the same path now leads elsewhere.
      if (place === 'store') return wasMoved(earlier, own) && isSamePath(earlier, own, 'store');
      const mayBeCopy = place === 'default' && at === 0 && resembles(earlier, own);
      return mayBeCopy || wasMoved(earlier, own) || isSamePeer(earlier, own);
    };
    for (const earlier of (await knownStores(home)).filter(wasOwn))
      if (!(await isInUse(earlier.store))) found.push(earlier);
  }
  return (found.find(({ peer }) => peer === own.peer) ?? found[0])?.store;
}

/** One file can serve several peers through environment variables, which then differ in name and address. */
function hasSameIdentity(earlier: Origin, own: Origin): boolean {
  return earlier.peer === own.peer || (own.admin !== '' && earlier.admin === own.admin);
}

function isSamePeer(earlier: Origin, own: Origin): boolean {
  return hasSameFile(earlier, own) && hasSameIdentity(earlier, own);
}

/** A file that is gone may also have belonged to a retired peer of the same module. */
function wasMoved(earlier: Origin, own: Origin): boolean {
  if (earlier.file === undefined || existsSync(earlier.file)) return false;
  return (
    hasSameFile(earlier, own) || (earlier.module === own.module && hasSameIdentity(earlier, own))
  );
}

/** Whether two of the name, the admin address and the file match, and the module may be the same. */
function resembles(earlier: Origin, own: Origin): boolean {
  const { file, peer, admin, module = own.module } = earlier;
  if (file === undefined) return false;
  const matches = [peer === own.peer, admin === own.admin, !existsSync(file)].filter(Boolean);
  return matches.length >= 2 && (module === own.module || isSamePath(earlier, own, 'module'));
}

/** Whether a path is the same when it is seen from each configuration file. */
function isSamePath(earlier: Origin, own: Origin, key: 'store' | 'module'): boolean {
  const pathIn = (it: Origin): string => relative(dirname(it.file ?? ''), it[key] ?? '');
  return pathIn(earlier) === pathIn(own);
}

async function isInUse(store: string): Promise<boolean> {
  const locks = [inUseName, lockName].map((name) => lockHolder(join(dirname(store), name)));
  return (await Promise.all(locks)).some((it) => it !== undefined && it.pid !== process.pid);
}

function homes(): ReturnType<typeof stateHomes> {
  return stateHomes(process.env, process.platform, homedir);
}
