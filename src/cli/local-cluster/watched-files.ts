import { statSync } from 'node:fs';
import { extname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { machine } from '../../host/config/config-text.ts';
import { moduleExtensions } from '../../host/config/resolve.ts';
import { moduleFiles } from '../../host/io/application/module-version.ts';
import { cliLimits } from '../limits.ts';
import { type ClusterPlan, localConfig } from './cluster-config.ts';

/** Returns the files that a peer reads when it starts, including the missing ones that it looks for. */
export async function startFiles(plan: ClusterPlan): Promise<string[]> {
  const read = new Set<string>();
  const { result } = localConfig(plan, plan.ports.peers[0]!, {
    ...machine,
    readFile: (path, bytesMax) => {
      read.add(path);
      return machine.readFile(path, bytesMax);
    },
  });
  if (result.ok && result.config.rules.prefixes !== undefined)
    read.add(result.config.rules.prefixes);
  const modules = [...read].filter((path) => moduleExtensions.includes(extname(path)));
  const imported = await Promise.all(modules.map(moduleFiles));
  return [...new Set([...read, ...imported.flat()])];
}

/**
 * Resolves with the first file that differs from its state at this call. Unlike the kernel's notifications, polling also
 * notices a file that an editor replaces, one that does not exist yet, and one in a container's mounted folder.
 */
export async function nextChange(paths: readonly string[]): Promise<string> {
  const before = paths.map(stateOf);
  for (;;) {
    await pause(cliLimits.watchPollMs);
    const changed = paths.find((path, at) => stateOf(path) !== before[at]);
    if (changed !== undefined) return changed;
  }
}

function stateOf(path: string): string {
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    return stats?.isFile() === true ? `${stats.ino} ${stats.size} ${stats.ctimeMs}` : 'missing';
  } catch {
    return 'unreadable';
  }
}
