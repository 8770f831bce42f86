import { z } from 'zod';
import { isLoopback } from '../address.ts';
import { configLimits } from '../limits.ts';
import { defaultPorts } from '../ports.ts';
import { valueError, type ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { listen, secret, type Parsed, type Resolved, type SecretSource } from '../values.ts';

export const admin = z.strictObject({
  listen: listen('127.0.0.1', defaultPorts.admin).describe('TCP address of the admin server.'),
  token: secret
    .exactOptional()
    .describe(
      `Bearer token for full access, of at least ${configLimits.adminTokenCharactersMin} characters. Required on a non-loopback address. Without it, the peer generates one in its data folder.`,
    )
    .meta({ reloadable: true }),
  readToken: secret
    .exactOptional()
    .describe('Bearer token for read-only access, for example for Prometheus. Requires `token`.')
    .meta({ reloadable: true }),
});

type AdminSettings = Parsed<typeof admin>;
export type AdminConfig = Resolved<AdminSettings, { token?: string; readToken?: string }>;

export function adminErrors(admin: AdminSettings): ConfigError[] {
  if (admin.readToken !== undefined && admin.token === undefined)
    return [
      valueError(
        ['admin', 'readToken'],
        'admin.readToken has no effect without admin.token',
        'add admin.token',
      ),
    ];
  if (isLoopback(admin.listen.address) || admin.token !== undefined) return [];
  return [
    valueError(
      ['admin', 'listen', 'address'],
      `the admin server on ${admin.listen.address} would be open to the network`,
      'add admin.token or listen on loopback',
    ),
  ];
}

export function resolveAdmin(
  { token, readToken, ...rest }: AdminSettings,
  resolver: Resolver,
): AdminConfig {
  return {
    ...rest,
    ...resolveToken('token', token, resolver),
    ...resolveToken('readToken', readToken, resolver),
  };
}

function resolveToken(
  name: 'token' | 'readToken',
  source: SecretSource | undefined,
  resolver: Resolver,
): Pick<AdminConfig, 'token' | 'readToken'> {
  const path = ['admin', name];
  const token = source === undefined ? undefined : resolver.secret(path, source)?.toString('utf8');
  if (token === undefined) return {};
  if (!/^[\x21-\x7e]+$/u.test(token) || token.length < configLimits.adminTokenCharactersMin)
    resolver.reject(
      path,
      `admin.${name} must be at least ${configLimits.adminTokenCharactersMin} printable ASCII characters without spaces`,
      'generate one with: openssl rand -hex 32',
    );
  return { [name]: token };
}
