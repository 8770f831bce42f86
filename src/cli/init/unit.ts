import { dirname } from 'node:path';
import type { Config } from '../../host/config/index.ts';
import { unitFolders } from './site.ts';

/* What a configuration needs from the systemd unit and its sandbox. */

/** The time that a peer gets after its drain, to close its sockets and flush its logs. */
const closeSeconds = 30;

/** `ProtectHome` and `PrivateTmp` hide these folders from the peer. */
const hiddenFolders = ['/home', '/root', '/run/user', '/tmp', '/var/tmp'];

export function isInside(path: string, folder: string): boolean {
  return path === folder || path.startsWith(`${folder}/`);
}

export function isHidden(path: string): boolean {
  return hiddenFolders.some((folder) => isInside(path, folder));
}

/** Returns the least `TimeoutStopSec` with which systemd does not kill a draining peer. */
export function stopSeconds({ drainTimeoutMs }: Config): number {
  return Math.ceil(drainTimeoutMs / 1_000) + closeSeconds;
}

/** A folder that the peer writes to, and that the shipped unit keeps read-only. */
export interface WrittenFolder {
  readonly key: string;
  readonly folder: string;
  /** Whether `ReadWritePaths` can open it. The folder of the configuration and its keys must stay read-only. */
  readonly canOpen: boolean;
}

export function writtenFolders({ dataDir, log }: Config): WrittenFolder[] {
  // A log in the folder of the configuration is a link to a writable file; see linked-logs.ts.
  const ofLog = (path = 'stdout'): string | undefined =>
    path === 'stdout' || isInside(path, '/dev') || isInside(path, unitFolders.configuration)
      ? undefined
      : dirname(path);
  const folders = { dataDir, 'log.access': ofLog(log.access), 'log.calls': ofLog(log.calls) };
  return Object.entries(folders).flatMap(([key, folder]) => {
    if (folder === undefined) return [];
    if (isInside(folder, unitFolders.state) || isInside(folder, unitFolders.logs)) return [];
    // A unit file would interpret other characters.
    const isPlain = /^\/[\w./@+-]+$/u.test(folder);
    const canOpen = isPlain && !isHidden(folder) && !isInside(folder, unitFolders.configuration);
    return [{ key, folder, canOpen }];
  });
}

/** Returns the folders that the unit lists in `ReadWritePaths`. */
export function openedFolders(config: Config): string[] {
  const folders = writtenFolders(config).filter(({ canOpen }) => canOpen);
  return [...new Set(folders.map(({ folder }) => folder))];
}
