import { randomBytes } from 'node:crypto';
import { z } from 'zod';
import { isLoopback } from '../address.ts';
import { configLimits } from '../limits.ts';
import { formatPath, repeats, valueError, type ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import type { ListeningSocket } from '../sockets.ts';
import { keyId, secret, type Parsed } from '../values.ts';

export const stamps = z.strictObject({
  keys: z
    .array(
      z.strictObject({
        id: keyId.describe('Identifier of the signing key, which is written into every stamp.'),
        secret: secret.describe(
          `Signing secret of at least ${configLimits.stampSecretBytesMin} bytes.`,
        ),
      }),
    )
    .max(8)
    .default([])
    .describe(
      'Signing keys, the same on all peers. The first signs, and all verify. Without keys, a single peer on loopback generates one and keeps it in its data folder.',
    )
    .meta({ reloadable: true }),
  onInvalid: z
    .enum(['ignore', 'reject'])
    .default('ignore')
    .describe(
      'Handling of a request whose stamp has an invalid signature: `ignore` routes it as a new request, `reject` responds with 403.',
    ),
});

type StampSettings = Parsed<typeof stamps>;

export interface StampConfig extends Omit<StampSettings, 'keys'> {
  /** The secret keys that sign stamps. The list is never empty: a random key is generated if the file has none. */
  readonly keys: readonly StampSecret[];
  /** Set when the file has no signing key. `sailring start` then replaces the random key with the one that it has stored. */
  readonly isRandom?: true;
}

export interface StampSecret {
  readonly id: string;
  readonly secret: Uint8Array;
}

export function stampErrors(
  stamps: StampSettings,
  sockets: readonly ListeningSocket[],
  joinsCluster: boolean,
): ConfigError[] {
  const errors = repeats(stamps.keys.map((key) => key.id)).map((at) =>
    valueError(
      ['stamps', 'keys', at, 'id'],
      `two stamp keys have the id "${stamps.keys[at]!.id}"`,
      'give each key a unique id',
    ),
  );
  if (stamps.keys.length > 0) return errors;
  const open = sockets.find(
    ({ listen, section }) => section !== 'admin' && !isLoopback(listen.address),
  );
  if (open !== undefined)
    errors.push({
      path: ['stamps', 'keys'],
      at: 'key',
      message: `${formatPath(open.path)} listens on a non-loopback address, but no stamp keys are configured`,
      remedy: 'add stamps.keys: [{id, secret}], the same on all peers',
    });
  else if (joinsCluster)
    errors.push({
      path: ['stamps', 'keys'],
      at: 'key',
      message: 'this peer joins a cluster, but no stamp keys are configured',
      remedy: 'add stamps.keys: [{id, secret}], the same on all peers',
    });
  return errors;
}

export function generatedStampKeys(secret: Uint8Array): StampSecret[] {
  return [{ id: 'random', secret }];
}

export function resolveStamps(stamps: StampSettings, resolver: Resolver): StampConfig {
  // A peer that runs alone need not share its stamp signing key with other peers, so a random secret is enough.
  if (stamps.keys.length === 0)
    return { ...stamps, keys: generatedStampKeys(randomBytes(32)), isRandom: true };
  const keys = stamps.keys.map(({ id, secret }, at) => {
    const path = ['stamps', 'keys', at, 'secret'];
    const bytes = resolver.secret(path, secret, 'bytes');
    if (bytes !== undefined && bytes.length < configLimits.stampSecretBytesMin)
      resolver.reject(
        path,
        `the secret of stamp key "${id}" has fewer than ${configLimits.stampSecretBytesMin} bytes`,
        'generate one with: openssl rand -base64 32',
      );
    return { id, secret: bytes ?? new Uint8Array() };
  });
  return { ...stamps, keys };
}
