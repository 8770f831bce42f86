import { defaultPool } from '../../../base/pool.ts';
import { tagOfPool } from '../../../protocol/ring/index.ts';
import { SessionCatalog } from '../../../sessions/catalog/catalog.ts';
import { DatabaseCatalog } from '../../../sessions/catalog/database-catalog.ts';
import { SessionRouter } from '../../../sessions/replication/session-router.ts';
import { SessionDatabase } from '../../../sessions/store/session-database.ts';
import { sessionKeeperOf, type Config } from '../../config/index.ts';
import type { Membership } from '../membership.ts';
import type { Common } from './inputs.ts';
import type { Parts } from './parts.ts';

/* Builds the parts that keep the sessions of a module, or the values that a server stores in its peer. */

export function buildSessions(
  common: Common,
  {
    detours,
    membership,
    affinity,
    dialogs,
  }: Pick<Parts, 'detours' | 'membership' | 'affinity' | 'dialogs'>,
): SessionRouter | undefined {
  const { application } = common.config;
  if (sessionKeeperOf(application) === undefined) return undefined;
  return new SessionRouter({
    ...{ ...common, detours, dialogs },
    keyOverrides: affinity.keyOverrides,
    isUpstream: application.kind === 'upstream',
    epoch: common.world.epoch,
    cluster: membership,
  });
}

export function buildDatabase({
  config,
  world,
  clock,
  counters,
  log,
}: Common): SessionDatabase | undefined {
  if (world.sessionStore === undefined) return undefined;
  return new SessionDatabase({
    driver: world.sessionStore,
    name: config.name,
    poolTag: tagOfPool(config.pool ?? defaultPool),
    idleMs: idleMsIn(config),
    clock,
    counters,
    log,
  });
}

export function buildCatalog(
  { config, world, view, links }: Common,
  membership: Membership,
  router: SessionRouter | undefined,
): SessionCatalog | undefined {
  const { application } = config;
  if (router === undefined || application.kind !== 'embedded') return undefined;
  const { clock, counters, random, epoch, sessionStore: driver } = world;
  const { idleMs } = application;
  return new SessionCatalog({
    ...{ clock, counters, random, epoch, view, links, router },
    isInMinority: () => membership.minority !== undefined,
    failedPeers: () =>
      membership
        .members()
        .flatMap(({ name, state, announced }) =>
          state === 'dead' && announced?.sessions === 'module' ? name : [],
        ),
    access: () => world.application.sessions,
    database: driver && new DatabaseCatalog({ driver, idleMs, unixMs: clock.unixMs, random }),
  });
}

export function idleMsIn({ application }: Config): number | undefined {
  return application.kind === 'embedded' ? application.idleMs : undefined;
}
