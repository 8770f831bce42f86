import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { defaultStoreName } from '../../../base/store-address.ts';
import { replaceFile } from './atomic-file.ts';
import { foldersIn, originIn, type Origin } from './origin.ts';
import type { StateHome } from './state-home.ts';

/*
 * The SQLite stores that the peers of one user or service have opened. A store in a default folder is known by that folder's
 * origin. Any other store gets a record in the state home, because nothing else leads to it after its configuration file has
 * been moved or edited.
 */

export interface KnownStore extends Origin {
  /** The absolute path of the SQLite file. */
  readonly store: string;
}

const recordsName = 'stores';

/** Returns the stores that still exist. */
export async function knownStores(home: StateHome): Promise<KnownStore[]> {
  const ofFolders = (await foldersIn(home)).map(({ folder, origin }) => ({
    ...origin,
    store: join(folder, defaultStoreName),
  }));
  return [...(await recordsIn(home)).values(), ...ofFolders].filter(({ store }) =>
    existsSync(store),
  );
}

/** Replaces the record of a peer, and deletes those whose configuration file and store are both gone. */
export async function recordStore(home: StateHome, known: KnownStore): Promise<void> {
  for (const [path, { file = '', store }] of await recordsIn(home))
    if (!existsSync(file) && !existsSync(store)) await rm(path, { force: true });
  const folder = join(home.folder, recordsName);
  const name = hash('sha256', JSON.stringify([known.file, known.peer]), 'hex').slice(0, 16);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await replaceFile(join(folder, name), `${JSON.stringify(known)}\n`);
}

async function recordsIn(home: StateHome): Promise<Map<string, KnownStore>> {
  const folder = join(home.folder, recordsName);
  const records = new Map<string, KnownStore>();
  for (const name of await readdir(folder).catch(() => [])) {
    const origin = await originIn(join(folder, name));
    if (origin?.store !== undefined)
      records.set(join(folder, name), { ...origin, store: origin.store });
  }
  return records;
}
