import { z } from 'zod';
import { discoveryLimits } from '../../io/discovery/limits.ts';
import { isLoopback } from '../address.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import {
  filePath,
  milliseconds,
  pattern,
  port,
  secret,
  text,
  nameServers,
  type Parsed,
  type Resolved,
} from '../values.ts';

const dnsName = z.strictObject({
  name: pattern(
    /^(?=.{1,253}$)(?!\d+(?:\.\d+){3}$)[A-Za-z0-9_-]{1,63}(?:\.[A-Za-z0-9_-]{1,63})*\.?$/u,
    'is not a DNS name; write for example peers.example.com or _sailring._udp.example.com',
  ).describe(
    'DNS name to query. Only a name without dots is completed with the search domains of the system.',
  ),
  type: z
    .enum(['srv', 'address'])
    .describe('Record type to query: `srv` for SRV, `address` for A and AAAA.'),
  port: port
    .min(1)
    .exactOptional()
    .describe('Gossip port of the peers. Required for `address`, and not allowed for `srv`.'),
});

const tls = z.strictObject({
  ca: filePath
    .exactOptional()
    .describe("PEM file of the CA that signed etcd's certificate. Defaults to the CAs of Node.js."),
  certificate: filePath
    .exactOptional()
    .describe("PEM file of this peer's client certificate for etcd."),
  key: filePath.exactOptional().describe("PEM file of the certificate's private key."),
});

const etcd = z.strictObject({
  endpoints: z
    .array(text(isOrigin, 'is not an etcd URL; write for example https://etcd-1.example.com:2379'))
    .min(1)
    .max(discoveryLimits.etcdEndpointsMax)
    .describe('`http` or `https` URLs of one etcd cluster, tried one after another.'),
  prefix: pattern(
    /^(?:\/[A-Za-z0-9._-]{1,64}){1,3}$/u,
    'is not a valid prefix; write one to three path segments, such as /sailring',
  )
    .default('/sailring')
    .describe('Prefix of the etcd keys, which have the form `PREFIX/CLUSTER/members/NAME`.'),
  ttlMs: milliseconds(2_000, 3_600_000)
    .default(15_000)
    .describe("Lease time: a peer's entry expires this long after its last renewal."),
  username: z.string().min(1).max(256).exactOptional().describe('User name for etcd.'),
  password: secret.exactOptional().describe('Password for etcd.').meta({ reloadable: true }),
  tls: tls.exactOptional().describe('Certificates for `https` endpoints.'),
});

export const discovery = z.strictObject({
  dns: z
    .array(dnsName)
    .max(discoveryLimits.dnsNamesMax)
    .default([])
    .describe('DNS names that resolve to peers.'),
  dnsServers: nameServers,
  etcd: etcd.exactOptional().describe('An etcd cluster in which peers register their addresses.'),
  pollIntervalMs: milliseconds(1_000, 3_600_000)
    .default(30_000)
    .describe(
      'Interval between polls of DNS and etcd. A peer polls more often until it finds another peer.',
    ),
});

export type DiscoverySettings = Parsed<typeof discovery>;
type EtcdSettings = Parsed<typeof etcd>;
export type DiscoveryConfig = Resolved<DiscoverySettings, { etcd?: EtcdDiscoveryConfig }>;
export type EtcdDiscoveryConfig = Resolved<EtcdSettings, { password?: string }>;
export type DnsDiscoveryConfig = Parsed<typeof dnsName>;

const here: KeyPath = ['gossip', 'discovery'];

/** Returns whether DNS or etcd discovery is configured. */
export function findsOthers({ dns, etcd }: DiscoverySettings): boolean {
  return dns.length > 0 || etcd !== undefined;
}

/**
 * Checks the relations between the keys of `gossip.discovery`.
 * @param isInsecure the value of `gossip.insecure`, which allows a password in clear text
 */
export function discoveryErrors(
  { dns, etcd }: DiscoverySettings,
  isInsecure: boolean,
): readonly ConfigError[] {
  const errors = dns.flatMap((name, at) =>
    dnsPortErrors([...here, 'dns', at], name, 'add port with the gossip port of the peers'),
  );
  return etcd === undefined ? errors : [...errors, ...etcdErrors(etcd, isInsecure)];
}

/**
 * Checks the port after a DNS name. The port is required if the DNS record type supplies none, and not allowed if the
 * record type supplies one.
 * @param remedy the advice for a missing port
 */
export function dnsPortErrors(
  path: KeyPath,
  { type, port, httpPort }: Pick<DnsDiscoveryConfig, 'type' | 'port'> & { httpPort?: number },
  remedy: string,
): ConfigError[] {
  const missing = 'type: address needs a port, because A and AAAA records have none';
  const surplus = 'port is not allowed with type: srv, because SRV records include the port';
  if (type === 'srv')
    return port === undefined ? [] : [valueError([...path, 'port'], surplus, 'remove port')];
  return (port ?? httpPort) === undefined ? [valueError(path, missing, remedy)] : [];
}

function etcdErrors(etcd: EtcdSettings, isInsecure: boolean): readonly ConfigError[] {
  const path: KeyPath = [...here, 'etcd'];
  const { endpoints, username, password } = etcd;
  const errors = repeats(endpoints).map((at) =>
    valueError(
      [...path, 'endpoints', at],
      `the etcd endpoint ${endpoints[at]!} is listed twice`,
      'remove the duplicate',
    ),
  );
  if ((username === undefined) !== (password === undefined))
    errors.push(
      valueError(
        [...path, username === undefined ? 'password' : 'username'],
        'a login to etcd needs both username and password',
        'set both keys, or remove this one',
      ),
    );
  const open = endpoints.findIndex(isOpen);
  if (password !== undefined && open !== -1 && !isInsecure)
    errors.push(
      valueError(
        [...path, 'endpoints', open],
        `the etcd password would be sent unencrypted to ${endpoints[open]!}`,
        'use https, or set gossip.insecure: true on a trusted network',
      ),
    );
  return [...errors, ...tlsErrors(etcd, [...path, 'tls'])];
}

function tlsErrors({ endpoints, tls }: EtcdSettings, path: KeyPath): readonly ConfigError[] {
  if (tls === undefined) return [];
  const errors: ConfigError[] = [];
  if (!endpoints.some((endpoint) => endpoint.startsWith('https:')))
    errors.push(
      valueError(path, 'tls is set, but no etcd endpoint uses https', 'use https, or remove tls'),
    );
  const { certificate, key } = tls;
  if ((certificate === undefined) !== (key === undefined))
    errors.push(
      valueError(
        [...path, certificate === undefined ? 'key' : 'certificate'],
        'a certificate for etcd needs both certificate and key',
        'set both keys, or remove this one',
      ),
    );
  return errors;
}

/** Returns whether traffic to an endpoint leaves this machine unencrypted. */
function isOpen(endpoint: string): boolean {
  const { protocol, hostname } = new URL(endpoint);
  return protocol === 'http:' && !isLoopback(hostname.replace(/^\[|\]$/gu, ''));
}

/** Returns whether a URL is a bare HTTP origin: no path, no query, and no password that a log could reveal. */
function isOrigin(value: string): boolean {
  if (!URL.canParse(value)) return false;
  const { protocol, username, password, pathname, search, hash } = new URL(value);
  const isBare = pathname === '/' && `${username}${password}${search}${hash}` === '';
  return isBare && ['http:', 'https:'].includes(protocol);
}

export function resolveDiscovery(
  { etcd: given, ...rest }: DiscoverySettings,
  resolver: Resolver,
): DiscoveryConfig {
  if (given === undefined) return rest;
  const path: KeyPath = [...here, 'etcd'];
  const { password, tls, ...etcd } = given;
  return {
    ...rest,
    etcd: {
      ...etcd,
      ...resolver.password(path, password),
      ...(tls === undefined ? {} : { tls: resolver.pemFiles([...path, 'tls'], tls) }),
    },
  };
}
