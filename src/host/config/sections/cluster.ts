import { z } from 'zod';
import { milliseconds, nameText } from '../values.ts';

export const cluster = z.strictObject({
  name: nameText
    .default('sailring')
    .describe('Name of the cluster. Peers with another name are rejected.'),
  minority: z
    .enum(['serve', 'unready'])
    .default('serve')
    .describe(
      'Behaviour after losing more than half of the other peers at once. `serve` continues; `unready` fails the readiness check, so that the load balancer in front stops using this peer.',
    )
    .meta({ reloadable: true }),
  probePaths: z
    .boolean()
    .default(true)
    .describe(
      "Has two other peers probe this peer's listeners, floating addresses and `sip.internal`, so that `sailring status` shows a blocked port.",
    )
    .meta({ reloadable: true }),
  mixedRulesGraceMs: milliseconds(0, 3_600_000)
    .default(60_000) // The default `mixedRulesGraceMs` is long enough for a rolling restart with a new rule file.
    .describe(
      'Time that a peer may run different rules from the rest of the cluster before it reports not ready.',
    )
    .meta({ reloadable: true }),
});
