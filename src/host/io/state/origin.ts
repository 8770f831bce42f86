import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { textOf } from './folder-lock.ts';
import type { StateHome } from './state-home.ts';

/* The description of the peer and the configuration file to which a default folder or a store belongs. */

const originSchema = z.object({
  cluster: z.string(),
  peer: z.string(),
  admin: z.string(),
  file: z.string().optional(),
  marks: z.array(z.string()),
  module: z.string().optional(),
  store: z.string().optional(),
});

export type Origin = z.infer<typeof originSchema>;

export const originName = 'origin';

/** Returns the default folders. */
export async function foldersIn(home: StateHome): Promise<{ folder: string; origin: Origin }[]> {
  const names = await readdir(home.folder).catch(() => []);
  const found = [];
  for (const name of ['', ...names.sort()]) {
    const folder = join(home.folder, name);
    const origin = await originIn(join(folder, originName));
    if (origin !== undefined) found.push({ folder, origin });
  }
  return found;
}

/** Returns undefined if the file is missing or damaged. */
export async function originIn(path: string): Promise<Origin | undefined> {
  try {
    return originSchema.parse(JSON.parse((await textOf(path)) ?? ''));
  } catch {
    return undefined;
  }
}

export function hasSameFile({ file, marks }: Origin, own: Origin): boolean {
  if (file !== undefined && file === own.file) return true;
  const shared = marks.filter((mark) => own.marks.includes(mark));
  // A copy may have the modification time of its original, but then the original still exists.
  const isGone = file === undefined || !existsSync(file);
  return shared.some((mark) => isGone || mark.startsWith('inode '));
}

/**
 * Returns the properties of a file that a move keeps. An edit in place keeps the inode, and a move to another disk keeps
 * the modification time. File systems reuse inode numbers, so the number counts only together with the time of creation.
 */
export async function marksOf(file: string | undefined): Promise<string[]> {
  const found = file && (await stat(file, { bigint: true }).catch(() => undefined));
  if (!found) return [];
  const { ino, birthtimeNs, mtimeNs, size } = found;
  const modified = `modified ${mtimeNs} ${size}`;
  return birthtimeNs === 0n ? [modified] : [modified, `inode ${ino} ${birthtimeNs}`];
}
