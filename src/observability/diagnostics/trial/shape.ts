import { z } from 'zod';
import type { DeepReadonly } from '../../../base/deep-readonly.ts';
import { explanation } from '../explain/shape.ts';

/* Import only the types statically, so that the schemas are not built when a peer starts. */

const text = z.string();

export const trialInput = z.object({
  draft: text.describe('a rule file in XML'),
  requests: z.array(text).exactOptional().describe('up to two SIP URIs, URLs or whole requests'),
  from: text.exactOptional().describe('the IP address of their client, with or without a port'),
});

const findings = z.array(
  z.object({ line: z.int().describe('0 for the whole file'), column: z.int(), text }),
);

const route = explanation
  .pick({ protocol: true, outcome: true, summary: true, steps: true })
  .extend({
    source: z
      .enum(['rule', 'plugin', 'fallback', 'unused'])
      .describe('`fallback` if no rule matches, `unused` if none was evaluated'),
    line: z.int().exactOptional().describe('the line of the rule that gives the routing key'),
    pool: text,
    key: text.exactOptional(),
  });

const sample = z.object({
  error: text.exactOptional().describe('why the request cannot be routed'),
  inForce: route.exactOptional(),
  draft: route.exactOptional().describe('omitted if the draft has errors'),
});

export const trial = z.object({
  errors: findings,
  warnings: findings,
  requests: z.array(sample).describe('an empty request has an empty result'),
  unresolved: z.array(text).describe('numbers whose ENUM record is not in the cache'),
});

/** The result of trying a draft of the rules. */
export type Trial = DeepReadonly<z.infer<typeof trial>>;
export type TriedSample = Trial['requests'][number];
export type TriedRoute = NonNullable<TriedSample['draft']>;
export type Finding = Trial['errors'][number];
