import type { FeatureDefinition } from '../feature.ts';
import { Bans } from './bans.ts';

/** Bans against password guessing. `ban-stage.ts` has the overview. */
export const bans: FeatureDefinition<Bans> = {
  create: (node, trunks) => new Bans(node, trunks),
  counters: {
    sip_auth_failures: `Requests with credentials that a server challenged again without stale=true, or rejected with 403.
      challenged forbidden`,
    sip_bans: `Bans that this peer has issued, guessers that it has only reported, attempts that it has let pass a ban, and limits of the ban tables that were reached.
      account source manual reported attempt-passed attempts-full evidence-full bans-full
      manual-full logins-full phones-full long-account`,
  },
  reasons: {
    sip_drops: ['banned-account', 'banned-manually', 'banned-source'],
    sip_refusals: ['banned-account', 'banned-source'],
  },
  gauges: [
    {
      name: 'sip_active_bans',
      help: 'Bans in the cluster, and guessers that are only reported. Every peer exports the same values.',
      samples: (feature) =>
        ['manual', 'automatic', 'reported'].map((kind) => ({
          labels: { kind },
          value: feature?.list.all().filter((ban) => ban.kind === kind).length ?? 0,
        })),
    },
  ],
  host: async (feature, peer) => (await import('./hosted/index.ts')).hostBans(feature, peer),
};
