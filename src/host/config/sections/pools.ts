import { z } from 'zod';
import { algorithms } from '../../../base/algorithm.ts';
import { lostCallModes } from '../../../base/lost-calls.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { Server } from '../../../base/server.ts';
import { suggest } from '../../../base/suggest.ts';
import { configLimits } from '../limits.ts';
import { valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { poolName, type Parsed } from '../values.ts';
import { poolFailover } from './failover.ts';
import { health, type HealthConfig } from './health.ts';
import { poolHttp } from './http-applications.ts';
import { dnsNamesOf, type InstancesConfig } from './instances.ts';
import { mediaSetting } from './media.ts';
import { layerOf } from './server-settings.ts';

const pool = z.strictObject({
  fallback: poolName
    .exactOptional()
    .describe(
      'Pool that gets the sessions of this one while it has no usable instance. It must be the same on all peers. By default, nothing leaves a pool.',
    ),
  optional: z
    .boolean()
    .exactOptional()
    .describe(
      'Whether the pool may be empty or down on purpose, so that this raises no warning or alert. Set it on all peers.',
    )
    .meta({ default: false }),
  hashBy: z
    .enum(['name', 'machine'])
    .exactOptional()
    .describe(
      'Whether the ring places an instance by its own name or by its machine. All pools with `machine` send a routing key to the same machine, if they have the same machines and weights. It must be the same on all peers, and a change moves most routing keys of the pool.',
    )
    .meta({ default: 'name' }),
  sip: z
    .strictObject({
      algorithm: z.enum(algorithms).exactOptional().describe('Replaces `sip.algorithm`.'),
      failover: poolFailover,
    })
    .exactOptional()
    .describe('SIP settings of the pool.'),
  lostCalls: z.enum(lostCallModes).exactOptional().describe('Replaces `sip.lostCalls`.'),
  media: mediaSetting("the pool's servers", '`rtp`'),
  http: poolHttp,
  health: layerOf(health)
    .exactOptional()
    .describe(
      "Health checks of the pool's servers. An omitted key has its value from `health`. For the peer's own application, a change needs a restart.",
    ),
});

export const pools = z
  .record(poolName, pool)
  .exactOptional()
  .describe(
    'Settings of pools (backends, dispatcher sets) by name. A pool that an instance names exists without an entry here.',
  )
  .meta({ reloadable: true });

export type PoolConfig = Parsed<typeof pool>;

interface WithPools {
  readonly pools?: Readonly<Record<string, PoolConfig>>;
}

/** Returns the settings of a pool. A pool may have a name such as `constructor`, which every object inherits. */
export function poolSettings({ pools }: WithPools, name = defaultPool): PoolConfig | undefined {
  return pools !== undefined && Object.hasOwn(pools, name) ? pools[name] : undefined;
}

/** Returns the health settings of the servers of a pool. */
export function poolHealth(
  config: WithPools & { readonly health: HealthConfig },
  name: string | undefined,
): HealthConfig {
  const own = poolSettings(config, name)?.health;
  return own === undefined ? config.health : { ...config.health, ...own };
}

/** Maps the name of each pool that the configuration declares to the name of its fallback, if it has one. */
export function poolFallbacksOf(
  config: WithPools & { readonly instances?: InstancesConfig },
): ReadonlyMap<string, string | undefined> {
  // The pool of a DNS name exists even while the name resolves to no server.
  const ofDns = dnsNamesOf(config.instances).map(({ pool: name = defaultPool }) => name);
  const names = [...Object.keys(config.pools ?? {}), ...ofDns].sort();
  return new Map(names.map((name) => [name, poolSettings(config, name)?.fallback]));
}

/** Returns the names of the pools that may be empty or down on purpose. */
export function optionalPoolsOf({ pools = {} }: WithPools): ReadonlySet<string> {
  return new Set(Object.keys(pools).filter((name) => pools[name]!.optional === true));
}

/** Returns the names of the pools with `hashBy: machine` and of the listed servers, or undefined if no pool has it. */
export function machineSettingsOf({
  pools = {},
  instances,
}: WithPools & { readonly instances?: InstancesConfig }):
  | Record<'pools' | 'listed', ReadonlySet<string>>
  | undefined {
  const names = Object.keys(pools).filter((name) => pools[name]!.hashBy === 'machine');
  if (names.length === 0) return undefined;
  return { pools: new Set(names), listed: new Set(instances?.list.map(({ name }) => name)) };
}

/** The configuration keys and sections that are needed to validate pools. */
interface Related extends WithPools {
  readonly name?: string;
  readonly pool?: string;
  readonly heir?: string;
  readonly http?: { readonly contextRoots: readonly { readonly pool?: string }[] };
  readonly application: { readonly kind: string };
  readonly instances?: InstancesConfig;
}

/** An instance that the file defines. */
interface Placed extends Pick<Server, 'name' | 'pool' | 'heir'> {
  readonly path: KeyPath;
}

/** Returns the names of the pools to which a fallback, a prefix or a context root may refer. */
export function declaredPools(settings: Related): ReadonlySet<string> {
  const placed = [settings, ...(settings.instances?.list ?? [])];
  return new Set([
    defaultPool,
    ...poolFallbacksOf(settings).keys(),
    ...placed.map((instance) => instance.pool ?? defaultPool),
  ]);
}

export function poolErrors(settings: Related): ConfigError[] {
  const { name = '', application, instances } = settings;
  const listed = (instances?.list ?? []).map((server, at) => ({
    ...server,
    path: ['instances', 'list', at],
  }));
  const hasApplication = application.kind !== 'none';
  const placed = hasApplication ? [{ ...settings, name, path: [] }, ...listed] : listed;
  const known = declaredPools(settings);
  return [
    ...(hasApplication || settings.pool === undefined ? [] : [poolWithoutApplication]),
    ...Object.entries(settings.pools ?? {})
      .filter(([one, { fallback }]) => fallback === one || !known.has(fallback ?? defaultPool))
      // Each suggestion searches all pools, so only the errors that can be shown are built.
      .slice(0, configLimits.problemsMax)
      .map(([one, { fallback }]) => fallbackError(one, fallback!, known)),
    ...(settings.http?.contextRoots ?? []).flatMap(({ pool: its = defaultPool }, at) =>
      known.has(its)
        ? []
        : unknownPool(['http', 'contextRoots', at, 'pool'], 'this context root names', its, known),
    ),
    ...heirErrors(settings, placed),
  ];
}

const poolWithoutApplication = valueError(
  ['pool'],
  "pool sets the pool of this peer's own application, but the peer has none",
  'remove it, and set pool in each entry of instances.list or instances.dns',
);

function fallbackError(name: string, fallback: string, known: ReadonlySet<string>): ConfigError {
  const path = ['pools', name, 'fallback'];
  if (fallback === name)
    return valueError(path, `pool ${name} cannot be its own fallback`, 'name another pool');
  return unknownPool(path, `the fallback of pool ${name} is`, fallback, known);
}

function unknownPool(
  path: KeyPath,
  subject: string,
  name: string,
  known: ReadonlySet<string>,
): ConfigError {
  const near = suggest(name, known);
  const declare = `if only other peers or registrations name that pool, add "${name}: {}" to pools`;
  return valueError(
    path,
    `${subject} the unknown pool "${name}"`,
    near === undefined ? declare : `did you mean "${near}"? Otherwise, ${declare}`,
  );
}

/** Rejects a failover target to which the instance's sessions could never move. */
function heirErrors(settings: Related, placed: readonly Placed[]): ConfigError[] {
  const poolOf = new Map(placed.map((one) => [one.name, one.pool ?? defaultPool]));
  return placed.flatMap(({ pool: own = defaultPool, heir, path }) => {
    const other = heir === undefined ? undefined : poolOf.get(heir);
    if (other === undefined || reaches(settings, own, other)) return [];
    return valueError(
      [...path, 'heir'],
      `the heir (failover target) ${heir!} is in pool ${other}, but this instance is in pool ${own}`,
      `name an instance of pool ${own}, or give pool ${own} "fallback: ${other}" in pools`,
    );
  });
}

/** Whether the sessions of one pool may move to another, directly or along a chain of fallbacks. */
function reaches(settings: WithPools, from: string, to: string): boolean {
  const passed = new Set<string>();
  let next: string | undefined = from;
  while (next !== undefined && !passed.has(next)) {
    passed.add(next);
    next = poolSettings(settings, next)?.fallback;
  }
  return passed.has(to);
}
