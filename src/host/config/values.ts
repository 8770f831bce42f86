import { isIP } from 'node:net';
import { z } from 'zod';
import { isPoolName } from '../../base/pool.ts';
import { isHost, isNetwork, parseAdvertised, parseHostPort } from './address.ts';
import { configLimits } from './limits.ts';

/** A secret as it is written in the file: the text itself, or the file or environment variable that holds it. */
export type SecretSource = string | { readonly file: string } | { readonly env: string };

/** Defines a string that must pass `check`. The error has the form `message; remedy`. */
export function text(check: (value: string) => boolean, error: string): z.ZodString {
  return z.string().refine(check, { error });
}

/** Defines a string that must match a pattern. Unlike a check, a pattern appears in the JSON Schema for editors. */
export function pattern(expression: RegExp, error: string): z.ZodString {
  return z.string().regex(expression, { error });
}

export const nameText = pattern(
  /^[A-Za-z0-9._-]{1,64}$/u,
  'is not a valid name; use 1 to 64 of the characters A-Z a-z 0-9 . _ -',
);

export const poolName = text(
  isPoolName,
  'is not a valid pool name; use 1 to 128 of the characters a-z 0-9 . _ - in lower case, and do not begin with . or -',
);

export const ipAddress = text(
  (value) => isIP(value) !== 0,
  'is not an IP address; write an address of this machine such as 127.0.0.1, 0.0.0.0 or "::1"',
);

export const host = text(isHost, 'is not a host; write an IP address or a DNS name without a port');

/** A TLS server name (SNI). A leading `*.` stands for one label. */
export const serverName = text(
  (value) => isHost(value.replace(/^\*\./u, '')),
  'is not a server name; write a DNS name, or a wildcard such as "*.example.com"',
);

export const hostPort = text(
  (value) => (parseHostPort(value)?.port ?? 0) > 0,
  'is not host:port; write for example 192.0.2.1:5060, sip.example.com:5060 or "[2001:db8::1]:5060"',
);

/** A `host:port` with an optional `tls:` or `wss:` prefix: see {@link parseAdvertised}. */
export const advertisedAddress = text(
  (value) => (parseHostPort(parseAdvertised(value).address)?.port ?? 0) > 0,
  'is not host:port; write for example sip.example.com:5060, or tls:sip.example.com:5061 if TLS is terminated in front of the peers',
);

export const hostOrHostPort = text(
  (value) => isHost(value) || (parseHostPort(value)?.port ?? 0) > 0,
  'is neither host nor host:port; write for example sip.example.com or sip.example.com:5060',
);

export const ipPort = text(
  isUsableIpPort,
  'is not ip:port; write for example 192.0.2.53:53 or "[2001:db8::53]:53"',
);

export const ipOrIpPort = text(
  (value) => isIP(value) !== 0 || isUsableIpPort(value),
  'is neither an IP address nor ip:port; write for example 192.0.2.20, 192.0.2.20:5060 or "[2001:db8::20]:5060"',
);

export const network = text(
  isNetwork,
  'is neither an IP address nor a network; write for example 10.0.0.0/8 or "fd00::/8"',
).meta({ holds: 'trusted-network' });

/** Marks a text that is compared literally, where other products accept wildcards or regular expressions. */
export function literal(schema: z.ZodString): z.ZodString {
  return schema.meta({ holds: 'literal' });
}

export const absolutePath = pattern(
  /^\/[\x21-\x3a\x3c-\x7e]*$/u,
  'is not an absolute path; start it with "/" and use no spaces or semicolons',
);

export const cookieName = pattern(
  /^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,64}$/u,
  'is not a cookie name; use letters, digits, "_" and "-"',
);

export const parameterName = pattern(
  /^[A-Za-z0-9._~-]{1,64}$/u,
  'is not a valid URL parameter name; use 1 to 64 of the characters A-Z a-z 0-9 . _ ~ -',
);

/** The suffix that Tomcat and similar servers append to a session ID, after the last dot. */
export const jvmRoute = pattern(
  /^[A-Za-z0-9_-]{1,64}$/u,
  'is not a valid jvmRoute; use 1 to 64 of the characters A-Z a-z 0-9 _ -',
);

export const keyId = pattern(
  /^[A-Za-z0-9]{1,16}$/u,
  'is not a key id; use 1 to 16 letters and digits',
);

export const filePath = text((value) => value !== '', 'is empty; write the path of a file');

/** A port number. Port 0 selects any free port. */
export const port = z.int().min(0).max(65_535);

/** Defines a group of `address` and `port` with the given defaults. */
export function listen(address: string, defaultPort: number) {
  return z
    .strictObject({
      address: ipAddress.default(address).describe('IP address to listen on.'),
      port: port.default(defaultPort).describe('Port to listen on. 0 selects a free port.'),
    })
    .prefault({});
}

export const secret = z.union([
  z.string(),
  z.strictObject({
    file: filePath.describe('File that holds the secret. A final line break is ignored.'),
  }),
  z.strictObject({ env: z.string().describe('Environment variable that holds the secret.') }),
]);

/** Defines a duration in ms with inclusive bounds. */
export function milliseconds(least: number, most: number): z.ZodInt {
  return z.int().min(least).max(most);
}

function isUsableIpPort(value: string): boolean {
  const parsed = parseHostPort(value);
  return parsed !== undefined && parsed.port > 0 && isIP(parsed.host) !== 0;
}

/** The type of a section after validation, with its defaults filled in. */
export type Parsed<Schema extends z.ZodType> = DeepReadonly<z.output<Schema>>;

/**
 * The type of a configuration section after loading. The keys in `Changed` get a new type: for example, the reference
 * to a secret is replaced by the secret itself.
 */
export type Resolved<Section, Changed> = Omit<Section, keyof Changed> & Readonly<Changed>;

type DeepReadonly<Value> = Value extends object
  ? { readonly [Key in keyof Value]: DeepReadonly<Value[Key]> }
  : Value;

export const dayMs = 86_400_000;

export const nameServers = z
  .array(ipPort)
  .max(configLimits.nameServersMax)
  .default([])
  .describe('`ip:port` of the name servers to query. An empty list uses those of the system.');

export const proxySources = z
  .array(network)
  .max(configLimits.proxySourcesMax)
  .default([])
  .describe(
    'Addresses and networks of load balancers that send a PROXY protocol header. The header is required from them and rejected from all other sources.',
  );

export const advertisedToPeers = z
  .exactOptional(hostPort)
  .describe('`host:port` at which other peers reach this socket. Defaults to the listen address.');

export const automatic = 'auto';

/** A switch whose default differs from both `true` and `false`. `auto` names that default, and is read as an omitted key. */
export const automaticSwitch = z
  .union([z.boolean(), z.literal(automatic)])
  .transform((value) => (value === automatic ? undefined : value))
  .optional();
