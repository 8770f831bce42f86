import { statSync } from 'node:fs';
import { loadAdminAccess } from './admin-access.ts';
import { machine } from './config-text.ts';
import { configLimits } from './limits.ts';
import type { ConfigWorld } from './resolve.ts';

/**
 * Returns a function that finds the `admin.token` which the next reload will apply. A client without any token can
 * cause a call, so the files are parsed again only after one of them has changed.
 */
export function nextTokenReader(
  file: string,
  world: ConfigWorld = machine,
): () => string | undefined {
  const versions = new Map<string, string>();
  let token = '';
  const readFile: ConfigWorld['readFile'] = (path, bytesMax) => {
    versions.set(path, versionOf(path));
    return world.readFile(path, bytesMax);
  };
  return () => {
    if (versions.size === 0 || [...versions].some(([path, known]) => versionOf(path) !== known)) {
      versions.clear();
      const access = loadAdminAccess(file, { ...world, readFile }, false);
      token = (access.ok ? access.token : undefined) ?? '';
    }
    // A token that is too short is invalid, and could be guessed.
    return token.length < configLimits.adminTokenCharactersMin ? undefined : token;
  };
}

function versionOf(path: string): string {
  try {
    const { ino, size, ctimeNs } = statSync(path, { bigint: true });
    return `${ino} ${size} ${ctimeNs}`;
  } catch {
    // The reader reports a file that is missing or closed to this account.
    return '';
  }
}
