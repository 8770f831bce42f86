import type { FeatureHost, HostedPart } from '../../feature.ts';
import type { Bans } from '../bans.ts';
import { banPages } from './ban-pages.ts';
import { LoginFile } from './login-file.ts';

/** Serves the bans in the admin API, and keeps the logins in the data folder if there is one. */
export function hostBans(bans: Bans, { node, log }: FeatureHost): HostedPart {
  const { dataDir: folder } = node.config;
  const { counters } = node.world;
  const routes = banPages(bans, (message) => log.info(message));
  if (folder === undefined) return { routes };
  const isNeeded = (): boolean => bans.isAutomatic();
  return {
    routes,
    service: new LoginFile({ folder, counters, log, isNeeded, logins: bans.logins }),
  };
}
