import { z } from 'zod';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { isNetwork } from '../address.ts';
import { configLimits } from '../limits.ts';

const source = z
  .string()
  .refine(
    (text) => text === 'all' || isNetwork(text),
    'is neither an IP address nor a network; write for example 10.0.0.0/8, "fd00::/8" or all',
  );

const sources = (entry: z.ZodString) =>
  z.exactOptional(z.array(entry).max(configLimits.allowedSourcesMax));

export const access = z
  .strictObject({
    allow: sources(source.meta({ holds: 'trusted-network' })).describe(
      'Addresses and networks of the only clients that are served, or `all`. Other clients get 403.',
    ),
    deny: sources(source).describe(
      'Addresses and networks of clients that get 403, or `all`. If a client is in both lists, the smaller network decides.',
    ),
    requestsPerSecond: z
      .exactOptional(z.number().min(0).max(1_000_000))
      .describe(
        'Rate limit for one IPv4 address or IPv6 /64 at each peer. Excess requests get 429. Write 0.5 for 30 a minute, or 0 for no limit.',
      ),
    burst: z
      .exactOptional(z.int().min(1).max(1_000_000))
      .describe(
        'Number of requests that one source may send at once. Defaults to twice `requestsPerSecond`.',
      ),
    bodyBytesMax: z
      .exactOptional(z.int().min(0).max(httpLimits.requestBodyBytesMax))
      .describe(
        "Largest request body. Larger ones get 413. A context root's value replaces the listener's. 0 means no limit.",
      ),
  })
  .refine(
    ({ burst, requestsPerSecond }) => burst === undefined || requestsPerSecond !== undefined,
    { path: ['burst'], error: 'has no effect alone; set requestsPerSecond beside it' },
  );
