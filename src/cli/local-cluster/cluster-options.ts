import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import inspector from 'node:inspector';
import { resolve } from 'node:path';
import { isSqlitePath } from '../../base/store-address.ts';
import type { SprayerMode } from '../../host/io/sprayer/sprayer.ts';
import { cliLimits } from '../limits.ts';
import type { ClusterPlan } from './cluster-config.ts';
import { clusterAddress, clusterPorts, wantedPorts } from './cluster-ports.ts';
import { findOccupied } from './free-ports.ts';
import { hasInspectOption } from './inspector-options.ts';

export interface ClusterOptions {
  readonly peers: number;
  readonly basePort?: number;
  readonly dcr?: string;
  readonly rules?: string;
  /** The path of an application module. The default is that of the settings, or else the demo. */
  readonly application?: string;
  readonly settings?: string;
  readonly envFile?: string;
  /** The store of the module's values, as in `application.store`. */
  readonly store?: string;
  readonly watch?: boolean;
  /** The inspector's port at the first peer. */
  readonly inspect?: number;
  readonly sprayer: SprayerMode;
  readonly json?: boolean;
}

/**
 * @param folder the temporary folder of the cluster
 * @throws if an option names a file that does not exist, or a port is not free
 */
export async function planOf(options: ClusterOptions, folder: string): Promise<ClusterPlan> {
  const { peers, basePort, store } = options;
  const ownInspectorPort = releaseInspector();
  const plan = {
    ports: clusterPorts(peers, basePort, options.inspect ?? ownInspectorPort),
    secret: randomBytes(32).toString('base64url'),
    memberSecret: randomBytes(32).toString('base64url'),
    folder,
    settings: existing('--settings', options.settings),
    rules: existing('--dcr', options.dcr) ?? existing('--rules', options.rules),
    module: existing('--application', options.application),
    envFile: existing('--env-file', options.envFile),
    store: store !== undefined && isSqlitePath(store) ? resolve(store) : store,
    isWatched: options.watch === true,
  };
  const occupied = await findOccupied(wantedPorts(plan.ports), clusterAddress);
  if (occupied === undefined) return plan;
  const { port, purpose, option = '--base-port' } = occupied;
  throw new Error(
    `port ${port} (${purpose}) is in use or not allowed; stop the program that uses it, or choose other ports with ${option} N`,
  );
}

function existing(option: string, file: string | undefined): string | undefined {
  if (file === undefined) return undefined;
  if (!existsSync(file)) throw new Error(`${option} ${file} does not exist; correct the path`);
  return resolve(file);
}

/** Whoever starts this program with `node --inspect` wants to debug the module, so its port goes to the peers. */
function releaseInspector(): number | undefined {
  if (!hasInspectOption(process)) return undefined;
  const port = URL.parse(inspector.url() ?? '')?.port;
  inspector.close();
  return port === undefined ? cliLimits.inspectorPort : Number(port);
}
