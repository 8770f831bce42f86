import { z } from 'zod';
import type { FeatureHost, HostedPart } from '../../feature.ts';
import type { Bans } from '../bans.ts';
import { banPages } from './ban-pages.ts';
import { TableFile } from './table-file.ts';

/** Without its logins, an office would be an unknown source after a restart of all peers. */
export const loginFile = {
  name: 'logins',
  row: z.tuple([z.string(), z.array(z.tuple([z.string(), z.number()]))]),
  texts: {
    setAside:
      'the login file in dataDir is damaged and was renamed; phones must log in again before bans spare them',
    unwritten: 'the logins were not written; trying again',
  },
};

const banFile = {
  name: 'bans',
  row: z.object({
    network: z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()]),
    sinceUnixMs: z.number(),
    forMs: z.number().nullable(),
  }),
  texts: {
    setAside:
      'the ban file in dataDir is damaged and was renamed; check "sailring ban list" for missing manual bans',
    unwritten: 'the manual bans were not written; trying again',
  },
};

/** Serves the bans in the admin API, and keeps the logins and the manual bans in the data folder if there is one. */
export function hostBans(bans: Bans, { node, log }: FeatureHost): HostedPart {
  const { dataDir: folder } = node.config;
  const routes = banPages(bans, (message) => log.info(message));
  if (folder === undefined) return { routes };
  const common = { folder, counters: node.world.counters, log };
  const isNeeded = (): boolean => bans.isAutomatic();
  const services = [
    new TableFile({ ...common, ...loginFile, table: bans.logins, isNeeded }),
    new TableFile({ ...common, ...banFile, table: bans.list.manual }),
  ];
  return { routes, services };
}
