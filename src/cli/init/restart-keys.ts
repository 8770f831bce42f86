import { join } from 'node:path';
import {
  changedOwnHealth,
  copyListenerKeys,
  hasSipServers,
  differentKeys,
  isLiveChange,
  poolHealth,
} from '../../host/config/index.ts';
import { type NewFile, readText } from './files.ts';
import { hostFiles } from './peer-yaml.ts';
import type { Host } from './set-up.ts';
import { configOf } from './site.ts';

/**
 * Returns the keys of a host's `peer.yaml` that this run changes and that a reload cannot apply.
 *
 * @param files the files of this run, which must not have been written yet
 */
export function restartKeys(host: Host, output: string, files: readonly NewFile[]): string[] {
  const path = join(output, host.name, hostFiles.configuration);
  const [oldText, newText] = [readText(path), files.find((file) => file.path === path)?.content];
  if (oldText === undefined || newText === undefined) return [];
  const [running, next] = [oldText, newText].map((text) => configOf(text, host, output));
  if (running === undefined || next === undefined) return [];
  const reloaded = { ...running, pools: next.pools ?? {} };
  copyListenerKeys(next, reloaded);
  const keys = differentKeys(reloaded, next).filter(
    (key) =>
      !isLiveChange(key, running, next) || (key === 'instances.list' && !hasSipServers(running)),
  );
  keys.push(...changedOwnHealth(poolHealth(running, running.pool), reloaded));
  // A new group, such as application.http, would otherwise be listed with each of its default values.
  return [...new Set(keys.map((key) => key.split('.').slice(0, 2).join('.')))];
}
