import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createFile } from './atomic-file.ts';
import { textOf } from './folder-lock.ts';
import { stateFolderLimits } from './limits.ts';

/**
 * Returns the secret in a file, which is 32 bytes in base64url. If the file is missing, it stores `candidate` first.
 *
 * @param header the text before the secret
 * @param onDamaged called before a damaged file is replaced
 * @throws the system error if the file has no secret and cannot be written
 */
export async function storedSecret(
  file: string,
  candidate: string,
  header = '',
  onDamaged?: (file: string) => void,
): Promise<string> {
  const content = new RegExp(`^${header}([\\w-]{43})\n$`, 'u');
  const text = await textOf(file);
  const stored = content.exec(text ?? '')?.[1];
  if (stored !== undefined) return stored;
  if (text !== undefined) {
    await rm(file, { force: true });
    onDamaged?.(file);
  }
  await mkdir(dirname(file), { recursive: true });
  await createFile(file, `${header}${candidate}\n`);
  // Another process may have stored its secret first.
  return content.exec((await textOf(file)) ?? '')?.[1] ?? candidate;
}

/** Returns the secret of the generated stamp key in a data folder, as {@link storedSecret} does. */
export function storedStampSecret(
  folder: string,
  candidate: string,
  onDamaged: (file: string) => void,
): Promise<string> {
  return storedSecret(join(folder, 'stamp-key'), candidate, 'sailring-stamp-key 1\n', onDamaged);
}

/** A home folder on a network disk can hang. The operation itself cannot be cancelled. */
export async function withinTimeout<Result>(operation: Result): Promise<Awaited<Result>> {
  const { promise, reject } = Promise.withResolvers<never>();
  const fail = (): void => reject(new Error('the disk does not respond'));
  const timer = setTimeout(fail, stateFolderLimits.diskTimeoutMs);
  try {
    return await Promise.race([operation, promise]);
  } finally {
    clearTimeout(timer);
  }
}
