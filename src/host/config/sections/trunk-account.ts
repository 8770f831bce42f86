import { z } from 'zod';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { dayMs, milliseconds, pattern, secret, type Parsed, type Resolved } from '../values.ts';

/** The characters that need no escaping in the user part of a SIP URI (RFC 3261 section 25.1). */
const uriUser = /^[\w.!~*'()&=+$%-]{1,128}$/u;
const user = pattern(uriUser, 'is not the user part of a SIP URI; leave out "sip:" and the domain');

const expiresMsDefault = 600_000;

export const trunkCredentials = z.strictObject({
  user: pattern(
    /^[\x20-\x7e]{1,128}$/u,
    'is not a user name; use 1 to 128 printable ASCII characters',
  ).describe('User name for digest authentication.'),
  password: secret.describe('Password for digest authentication.'),
});

const registration = z.strictObject({
  user: user
    .exactOptional()
    .describe('User of the address of record. Defaults to `credentials.user` up to any `@`.'),
  contactUser: user
    .exactOptional()
    .describe(
      'User of the Contact, which many carriers put into the Request-URI of incoming calls. Defaults to `user`.',
    ),
  expiresMs: milliseconds(10_000, dayMs)
    .default(expiresMsDefault)
    .describe('Lifetime to request. The carrier may grant another one.'),
});

export const trunkRegister = z.union([z.boolean(), registration]);

/** The password is bytes, because `shownConfig` masks all bytes. */
type CredentialsConfig = Resolved<Parsed<typeof trunkCredentials>, { password: Buffer }>;

interface AccountSettings {
  readonly accept?: Parsed<typeof trunkCredentials> | undefined;
  readonly credentials?: Parsed<typeof trunkCredentials> | undefined;
  readonly register?: Parsed<typeof trunkRegister> | undefined;
}

export interface TrunkAccountConfig {
  readonly accept?: CredentialsConfig;
  readonly credentials?: CredentialsConfig;
  readonly register?: Required<Parsed<typeof registration>>;
}

export function accountErrors(
  one: AccountSettings & { readonly name: string; readonly gateways: readonly unknown[] },
  path: KeyPath,
): ConfigError[] {
  const { name, gateways, register = false } = one;
  if (register === false) return [];
  const error = (message: string, remedy: string): ConfigError[] => [
    valueError([...path, 'register'], `the trunk ${name} ${message}`, remedy),
  ];
  if (gateways.length === 0)
    return error('has no gateway to register at', "add the carrier's registrar to gateways");
  const named = recordUser(one);
  if (named === undefined)
    return error('has no user to register', 'add credentials, or set register.user');
  return uriUser.test(named)
    ? []
    : error('has a user name that cannot be part of a SIP URI', 'set register.user');
}

/** The user of a login selects its trunk. */
export function acceptErrors(all: readonly AccountSettings[]): ConfigError[] {
  const users = all.flatMap(({ accept }, at) => (accept ? { name: accept.user, at } : []));
  return repeats(users.map(({ name }) => name)).map((place) => {
    const { name, at } = users[place]!;
    const message = `two trunks accept the user ${name}`;
    return valueError(['trunks', at, 'accept', 'user'], message, 'give each trunk its own user');
  });
}

/** Reads the passwords, and fills in the defaults of the registration. */
export function resolveAccount(
  one: AccountSettings,
  path: KeyPath,
  resolver: Resolver,
): TrunkAccountConfig {
  const { accept, credentials, register = false } = one;
  const named = recordUser(one) ?? '';
  const defaults = { user: named, contactUser: named, expiresMs: expiresMsDefault };
  return {
    ...(accept && { accept: resolveCredentials(accept, [...path, 'accept'], resolver) }),
    ...(credentials && {
      credentials: resolveCredentials(credentials, [...path, 'credentials'], resolver),
    }),
    ...(register !== false && { register: { ...defaults, ...(register !== true && register) } }),
  };
}

function resolveCredentials(
  credentials: Parsed<typeof trunkCredentials>,
  path: KeyPath,
  resolver: Resolver,
): CredentialsConfig {
  const passwordPath = [...path, 'password'];
  const password = resolver.secret(passwordPath, credentials.password);
  if (password?.length === 0)
    resolver.reject(
      passwordPath,
      "the trunk's password is empty",
      'check its file or environment variable',
    );
  return { ...credentials, password: password ?? Buffer.alloc(0) };
}

/** Returns the user of the Contact that a trunk registers, or undefined if it does not register. */
export function contactUserOf(one: AccountSettings): string | undefined {
  const { register = false } = one;
  if (register === false) return undefined;
  return (register === true ? undefined : register.contactUser) ?? recordUser(one);
}

function recordUser({ credentials, register }: AccountSettings): string | undefined {
  const own = typeof register === 'object' ? register.user : undefined;
  return own ?? credentials?.user.replace(/@.*/u, '');
}
