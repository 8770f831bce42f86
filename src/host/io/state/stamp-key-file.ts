import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createFile } from './atomic-file.ts';
import { textOf } from './folder-lock.ts';

const content = /^sailring-stamp-key 1\n([\w-]{43})\n$/u;

/**
 * Returns the secret of the generated stamp key in a data folder. If the folder has none, it stores `candidate` first.
 *
 * @param onDamaged called before a damaged file is replaced
 * @throws the system error if the folder has no key and cannot be written
 */
export async function storedStampSecret(
  folder: string,
  candidate: string,
  onDamaged: (file: string) => void,
): Promise<string> {
  const file = join(folder, 'stamp-key');
  const text = await textOf(file);
  const stored = content.exec(text ?? '')?.[1];
  if (stored !== undefined) return stored;
  if (text !== undefined) {
    await rm(file, { force: true });
    onDamaged(file);
  }
  await mkdir(folder, { recursive: true });
  await createFile(file, `sailring-stamp-key 1\n${candidate}\n`);
  // Another process may have stored its key first.
  return content.exec((await textOf(file)) ?? '')?.[1] ?? candidate;
}
