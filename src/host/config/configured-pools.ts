import { defaultPool } from '../../base/pool.ts';
import type { Config } from './config.ts';
import { findsOthers } from './sections/discovery.ts';
import { poolFallbacksOf } from './sections/pools.ts';

/**
 * Returns the names of the pools that a configuration declares or gives an instance. Returns undefined if the file
 * cannot show all pools, because the instances are other peers or register themselves.
 */
export function configuredPools(config: Config): ReadonlySet<string> | undefined {
  const { application, gossip, instances, pool = defaultPool } = config;
  const hasApplication = application.kind !== 'none';
  const isBalancer = !hasApplication && (instances.list.length > 0 || instances.dns !== undefined);
  const isAlone = gossip.seeds.length === 0 && !findsOthers(gossip.discovery);
  const listsAll = isBalancer || (isAlone && hasApplication);
  if (!listsAll || instances.register.listen !== undefined) return undefined;
  return new Set([
    ...(hasApplication ? [pool] : []),
    ...instances.list.map((server) => server.pool ?? defaultPool),
    ...poolFallbacksOf(config).keys(),
  ]);
}
