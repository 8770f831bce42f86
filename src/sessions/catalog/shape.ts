import { z } from 'zod';
import { isSessionDigest } from '../../protocol/ring/index.ts';

const unixMs = z.int().min(0);

/** A session in the admin API and in an export file. An unknown member is an error, because an import would lose it. */
export const sessionShape = z.strictObject({
  digest: z
    .string()
    .refine(isSessionDigest, 'this is not a digest as "sailring sessions list" shows it')
    .describe('the digest of the routing key'),
  name: z.string().exactOptional().describe('the routing key, if it is known'),
  isCookie: z.boolean().exactOptional().describe("whether the peer's cookie selects the session"),
  usedUnixMs: unixMs
    .exactOptional()
    .describe('the last use in a database, rounded up by at most a day'),
  values: z
    .array(
      z.strictObject({
        name: z.string(),
        value: z.unknown().nonoptional(),
        expiresUnixMs: z.number().exactOptional(),
      }),
    )
    .exactOptional(),
  alarms: z
    .array(
      z.strictObject({
        name: z.string(),
        atUnixMs: z.number(),
        id: z.string(),
        failures: z.int().min(0),
      }),
    )
    .exactOptional(),
});

/** Returns the first error of a value that does not have its shape. */
export function shapeErrorText({ issues: [issue] }: z.ZodError): string {
  return [issue!.path.join('.'), issue!.message].filter((part) => part !== '').join(': ');
}
