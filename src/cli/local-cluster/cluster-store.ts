import { hash } from 'node:crypto';
import { homedir } from 'node:os';
import { join, parse, resolve } from 'node:path';
import { isSqlitePath, memoryStore } from '../../base/store-address.ts';
import { stateHome } from '../../host/io/state/state-home.ts';

/**
 * Returns the store that the peers of `sailring cluster` share. A developer restarts the cluster after each edit, so the
 * default file outlasts it. Its name depends on the module and the port, so that two running clusters never share it.
 *
 * @param chosen the value of `--store`
 */
export function clusterStore(chosen: string | undefined, module: string, sipPort: number): string {
  if (chosen !== undefined) return isSqlitePath(chosen) ? resolve(chosen) : chosen;
  if (module === 'demo') return memoryStore;
  const { folder } = stateHome(process.env, process.platform, homedir);
  const name = `${parse(module).name}-${hash('sha256', module, 'hex').slice(0, 8)}-${sipPort}.db`;
  return join(folder, 'clusters', name);
}
