import { z } from 'zod';
import { scriptLimits } from '../../features/script/limits.ts';
import { enumLimits } from '../../io/dns/limits.ts';
import { configLimits } from '../limits.ts';
import { moduleExtensions, type Resolver } from '../resolve.ts';
import { filePath, host, ipPort, type Parsed } from '../values.ts';

export const rules = z.strictObject({
  file: z
    .exactOptional(filePath)
    .describe(
      'Rule file: XML (`.xml`) or a plug-in module (`.js`, `.mjs`, `.ts`, `.mts`). It must be the same on all peers.',
    )
    .meta({ reloadable: true }),
  prefixes: z
    .exactOptional(filePath)
    .describe(
      'CSV file that maps prefixes of the called number to pools. It applies if no rule selects a pool, and must be the same on all peers.',
    )
    .meta({ reloadable: true }),
  script: z
    .exactOptional(filePath)
    .describe(
      'Routing script (`.js`, `.mjs`, `.ts`, `.mts`), which decides about each new request before the rules. It must be the same on all peers.',
    )
    .meta({ reloadable: true }),
  scriptTimeoutMs: z
    .int()
    .min(scriptLimits.timeoutMsMin)
    .max(scriptLimits.timeoutMsMax)
    .default(scriptLimits.timeoutMs)
    .describe('Time after which a request that waits for the routing script gets 500.')
    .meta({ reloadable: true }),
  mergeSimilarKeys: z
    .boolean()
    .default(false)
    .describe(
      'Whether every routing key is normalized like the numbers and hosts that the rules read. `020-555` and `020555` then meet, but so do the rooms `2-23` and `22-3`. It must be the same on all peers.',
    )
    .meta({ reloadable: true }),
  enum: z
    .exactOptional(
      z.strictObject({
        suffix: host
          .default(enumLimits.suffix)
          .describe('DNS zone under which numbers are looked up.'),
        servers: z
          .array(ipPort)
          .max(configLimits.nameServersMax)
          .default([])
          .describe(
            '`ip:port` of the name servers to query. An empty list uses those of the system.',
          ),
        timeoutMs: z
          .int()
          .min(10)
          .max(30_000)
          .default(enumLimits.timeoutMs)
          .describe('Timeout of one DNS query.'),
      }),
    )
    .describe('ENUM lookups (RFC 6116) for `resolve` in rules.'),
});

export type RulesConfig = Parsed<typeof rules>;

export function resolveRules(
  { file, prefixes, script, ...rest }: RulesConfig,
  resolver: Resolver,
): RulesConfig {
  return {
    ...rest,
    ...(file !== undefined && {
      file: resolver.fileOfType(['rules', 'file'], file, ['.xml', ...moduleExtensions]),
    }),
    ...(script !== undefined && {
      script: resolver.fileOfType(['rules', 'script'], script, [...moduleExtensions]),
    }),
    ...(prefixes !== undefined && {
      prefixes: resolver.fileOfType(['rules', 'prefixes'], prefixes, ['.csv', '.tsv', '.txt']),
    }),
  };
}
