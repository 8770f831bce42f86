import { hash } from 'node:crypto';
import { homedir } from 'node:os';
import { join, parse } from 'node:path';
import { stateHome } from '../../host/io/state/state-home.ts';

/**
 * Returns the store that the peers of `sailring cluster` share without `--store`. A developer restarts the cluster often,
 * so the file outlasts it. Its name depends on the module and the port, so that two running clusters never share it.
 */
export function defaultStore(module: string, sipPort: number): string {
  const { folder } = stateHome(process.env, process.platform, homedir);
  const name = `${parse(module).name}-${hash('sha256', module, 'hex').slice(0, 8)}-${sipPort}.db`;
  return join(folder, 'clusters', name);
}
