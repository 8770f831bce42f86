import {
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  rmdirSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';

/** A file to be written. */
export interface NewFile<Content = string> {
  readonly path: string;
  readonly content: Content;
  /** Whether only the owner may read the file. */
  readonly isSecret: boolean;
}

/** Returns the content of a file, or undefined if it does not exist. Other errors are thrown. */
export function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Writes each file atomically, because a running peer may be reading it. New folders are private to their owner. */
export function writeFiles(files: readonly NewFile<string | Buffer>[]): void {
  for (const { path, content, isSecret } of files) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const unfinished = `${path}.new`;
    // A leftover temporary file could have other permissions.
    rmSync(unfinished, { force: true });
    writeFileSync(unfinished, content, { mode: isSecret ? 0o600 : 0o644, flag: 'wx' });
    renameSync(unfinished, path);
  }
}

/** Returns a copy of a file under an unused name. It is private, because an edit may have added a password. */
export function copyOf(path: string): NewFile<Buffer> {
  let copy = `${path}.replaced`;
  for (let number = 2; existsSync(copy); number++) copy = `${path}.replaced.${number}`;
  return { path: copy, content: readFileSync(path), isSecret: true };
}

/** Deletes the named files, and then the folder if it is empty. Returns the names of the remaining files. */
export function removeFiles(folder: string, names: readonly string[]): string[] {
  if (!existsSync(folder)) return [];
  for (const name of names) rmSync(join(folder, name), { force: true });
  const remaining = readdirSync(folder);
  if (remaining.length === 0) rmdirSync(folder);
  return remaining;
}
