import { existsSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import { enableCompileCache, getCompileCacheDir } from 'node:module';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';

/*
 * Node's compile cache saves each later start the work of stripping types and compiling. The cache holds executable code,
 * and Node's own default is a folder in `/tmp`, which another account could have prepared. It therefore lives in the
 * user's cache folder, and only if no other account can write there. Without it, the program merely starts more slowly.
 */

/** Enables the compile cache for all modules that are loaded from now on, unless Node's variables decide otherwise. */
export function useCompileCache(): void {
  const { env } = process;
  if (getCompileCacheDir() !== undefined || env['NODE_DISABLE_COMPILE_CACHE'] !== undefined) return;
  try {
    const chosen = env['XDG_CACHE_HOME'] ?? '';
    const usual = process.platform === 'darwin' ? 'Library/Caches' : '.cache';
    const folder = privateFolder(
      join(isAbsolute(chosen) ? chosen : join(homedir(), usual), 'sailring'),
    );
    if (folder !== undefined) enableCompileCache(folder);
  } catch {
    // A service may have no home folder, and a disk may be full or read-only.
  }
}

/** Creates a folder and returns its real path, unless another account could replace it or write into it. */
function privateFolder(path: string): string | undefined {
  if (!isAbsolute(path)) return undefined;
  // With `sudo`, the home folder may be another user's, in which root must leave nothing behind.
  if (!isProtected(realpathSync(withParents(path).find((it) => existsSync(it))!))) return undefined;
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const real = realpathSync(path);
  // Node creates its files with the umask, so others must not even enter the folder.
  const { uid, mode } = statSync(real);
  return uid === process.geteuid?.() && (mode & 0o077) === 0 && isProtected(real)
    ? real
    : undefined;
}

/** Returns whether only this user and root can change a folder and those above it. */
function isProtected(path: string): boolean {
  return withParents(path).every((folder) => {
    const { uid, mode } = statSync(folder);
    return (uid === 0 || uid === process.geteuid?.()) && (mode & 0o022) === 0;
  });
}

function withParents(path: string): string[] {
  return dirname(path) === path ? [path] : [path, ...withParents(dirname(path))];
}
