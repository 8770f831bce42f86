import { z } from 'zod';
import { formatHostPort } from '../../../base/network.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { Server, ServerAddress } from '../../../base/server.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import { canonicalHost, isLoopback, isReachedBy, parseHostPort } from '../address.ts';
import { configLimits } from '../limits.ts';
import { defaultPorts } from '../ports.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import {
  hostPort,
  ipAddress,
  jvmRoute,
  nameText,
  network,
  pattern,
  poolName,
  port,
  type Parsed,
} from '../values.ts';
import { applicationAddresses, type ApplicationSettings } from './application.ts';
import { dnsPortErrors } from './discovery.ts';
import type { HttpConfig } from './http.ts';
import { shareKeys } from './peer.ts';
import { remoteSettingErrors, remoteSettingKeys } from './remote-settings.ts';
import { sipTransport as transport } from './server-settings.ts';
import { isOwn, reachErrors, type SipConfig } from './sip.ts';

/** The configuration keys of a remote server, other than its name. */
const serverKeys = {
  sip: hostPort.exactOptional().describe('`host:port` for SIP.'),
  transport: transport
    .exactOptional()
    .describe('SIP transport towards the server. Defaults to `udp`.'),
  http: hostPort.exactOptional().describe('`host:port` for HTTP. Set `sip`, `http` or both.'),
  jvmRoute: jvmRoute
    .exactOptional()
    .describe(
      "Suffix that the server appends to its session IDs after the last dot, as Tomcat's `jvmRoute`.",
    ),
  ...shareKeys,
};

type ServerKeys = Omit<Server, 'name' | 'sip' | 'http' | 'status'> & {
  readonly sip?: string;
  readonly transport?: 'udp' | 'tcp' | 'tls';
  readonly http?: string;
};

const server = z
  .strictObject({
    name: nameText.describe('Name of the instance, unique among all peers and servers.'),
    ...serverKeys,
    machine: nameText
      .exactOptional()
      .describe(
        'Machine of the server, in a pool with `hashBy: machine`. Defaults to the host in `http`, or else in `sip`.',
      ),
  })
  .transform(({ name, ...given }): Server => ({ name, ...withAddresses(given) }));

function withAddresses({
  sip,
  transport: by = 'udp',
  http,
  pool = defaultPool,
  ...given
}: ServerKeys): Omit<Server, 'name'> {
  return {
    ...given,
    ...(pool === defaultPool ? {} : { pool }),
    ...(sip === undefined ? {} : { sip: { ...parseHostPort(sip)!, transport: by } }),
    ...(http === undefined ? {} : { http: parseHostPort(http)! }),
  };
}

/**
 * The schema of a remote server's registration: the configuration keys of an `instances.list` entry, and the server's
 * status.
 */
export const registration = z
  .strictObject({ ...serverKeys, status: z.enum(['enabled', 'draining']).exactOptional() })
  .transform(({ status, ...given }) => ({
    ...withAddresses(given),
    ...(status === 'draining' ? { status } : {}),
  }));

export const registrationKeys: readonly string[] = [...Object.keys(serverKeys), 'status'];

const dns = z
  .strictObject({
    name: pattern(
      /^(?=.{1,253}$)(?!\d+(?:\.\d+){3}$)[A-Za-z0-9_-]{1,63}(?:\.[A-Za-z0-9_-]{1,63})*\.?$/u,
      'is not a DNS name; write for example apps.example.com or _sip._udp.apps.example.com',
    ).describe('Fully qualified DNS name. No search list is applied.'),
    type: z
      .enum(['srv', 'address'])
      .describe('Record type to query: `srv` for SRV, `address` for A or AAAA.'),
    port: port.min(1).exactOptional().describe('SIP port of the servers. Only for `address`.'),
    transport: transport
      .exactOptional()
      .describe(
        'SIP transport. Defaults to `tls` for a name such as `_sips._tcp.example.com`, `tcp` for `_sip._tcp.example.com`, otherwise `udp`.',
      ),
    httpPort: port.min(1).exactOptional().describe('HTTP port at the same addresses.'),
    pool: poolName.exactOptional().describe('Pool of the servers. Defaults to `default`.'),
    nameBy: z
      .enum(['address', 'target'])
      .exactOptional()
      .describe(
        'With `target`, a server is named after its SRV target, and keeps its routing keys and sessions when its address changes. Only for `srv`. It must be the same on all peers.',
      )
      .meta({ default: 'address' }),
  })
  .transform((configured) => ({
    ...configured,
    transport: configured.transport ?? transportOfName(configured.name),
  }));

/** Returns the transport that an SRV name implies (RFC 3263 section 4.1). */
function transportOfName(name: string): 'udp' | 'tcp' | 'tls' {
  if (/^_sips\._tcp\./iu.test(name)) return 'tls';
  return /^_[^.]+\._tcp\./iu.test(name) ? 'tcp' : 'udp';
}

/** The socket for HTTP heartbeats. Unlike other listening sockets, it is opened only when it is configured. */
const heartbeats = z.strictObject({
  address: ipAddress.default('127.0.0.1').describe('IP address to listen on.'),
  port: port.default(defaultPorts.heartbeat).describe('Port to listen on. 0 selects a free port.'),
});

export const instances = z.strictObject({
  list: z
    .array(server)
    .max(serverLimits.serversMax)
    .default([])
    .describe('Static list of servers, like a dispatcher list.')
    .meta({ reloadable: true }),
  dns: z
    .union([dns, z.array(dns).max(serverLimits.dnsNamesMax)])
    .exactOptional()
    .describe(
      'DNS name that resolves to the servers, or a list of such names. Changed records are picked up while the peer runs.',
    ),
  ...remoteSettingKeys,
  register: z
    .strictObject({
      from: z
        .array(network)
        .max(configLimits.allowedSourcesMax)
        .default(['127.0.0.0/8', '::1'])
        .describe('Addresses and networks from which servers may register by heartbeat.'),
      listen: heartbeats
        .exactOptional()
        .describe(
          'TCP address for the HTTP heartbeats of Restcomm servers. It is opened only if this key is set.',
        ),
    })
    .prefault({})
    .describe(
      'Self-registration of servers. Any client with write access to the admin API can also register one.',
    ),
});

/** The value of `instances` when the file omits the section. */
export const noInstances: InstancesConfig = instances.parse({});

export type InstancesConfig = Parsed<typeof instances>;
export type InstancesDnsConfig = Parsed<typeof dns>;

/** Returns the entries of `instances.dns`, which is either one entry or a list. */
export function dnsNamesOf(instances: InstancesConfig | undefined): readonly InstancesDnsConfig[] {
  return [instances?.dns ?? []].flat();
}

/** The configuration keys and sections that are needed to validate `instances`. */
interface Related {
  readonly name?: string;
  readonly heir?: string;
  readonly application: ApplicationSettings;
  readonly instances?: InstancesConfig;
  readonly sip: SipConfig;
  readonly http: HttpConfig;
}

/** Checks the relations between the keys of `instances`, and between them and other sections. */
export function instancesErrors(settings: Related): ConfigError[] {
  const { application, instances, name, heir } = settings;
  const errors = heir === name && name !== undefined ? [ownFailoverTarget(['heir'], name)] : [];
  if (instances === undefined) return application.kind === 'none' ? [nothingServes] : errors;
  return [
    ...errors,
    ...instances.list.flatMap((server, at) =>
      serverErrors(settings, server, ['instances', 'list', at]),
    ),
    ...repeatErrors(settings, instances.list),
    ...dnsErrors(instances),
    ...remoteSettingErrors(instances, settings),
  ];
}

const nothingServes: ConfigError = {
  path: ['application'],
  at: 'key',
  message: 'application is missing, and no remote servers are configured in instances',
  remedy:
    'add application: {kind: upstream, sip: {host, port}} to run as the sidecar of a server, or instances: {list: [{name, sip: host:port}]} for remote servers',
};

function serverErrors(settings: Related, server: Server, path: KeyPath): ConfigError[] {
  const { name, sip, http, heir } = server;
  const errors: ConfigError[] = [];
  if (name === settings.name)
    errors.push(
      valueError(
        [...path, 'name'],
        `${name} is the name of this peer`,
        'give the server a unique name; if this peer is its sidecar, configure it in application instead',
      ),
    );
  if (heir === name) errors.push(ownFailoverTarget([...path, 'heir'], name));
  if (sip === undefined && http === undefined)
    errors.push(
      valueError(path, `${name} has no address`, 'add sip: host:port, http: host:port or both'),
    );
  if (sip !== undefined) errors.push(...sipServerErrors(settings, sip, [...path, 'sip']));
  if (http !== undefined && settings.http.listeners.some((listen) => isReachedBy(listen, http)))
    errors.push(itself([...path, 'http'], http));
  return errors;
}

function sipServerErrors(settings: Related, sip: ServerAddress, path: KeyPath): ConfigError[] {
  const { address } = settings.sip.internal;
  const server = { host: canonicalHost(sip.host), port: sip.port };
  if (isOwn(settings.sip, server)) return [itself(path, sip)];
  if (isLoopback(sip.host) || !isLoopback(address)) return reachErrors(settings.sip, sip, path);
  return [
    valueError(
      path,
      `the SIP server at ${sip.host} cannot reach the loopback address ${address}`,
      'set sip.internal.address to an address of this machine that the servers reach',
    ),
  ];
}

/** Rejects duplicate names and SIP addresses. The peer identifies a server by the source address of its messages. */
function repeatErrors({ application }: Related, list: readonly Server[]): ConfigError[] {
  const names = repeats(list.map(({ name }) => name)).map((at) =>
    valueError(
      ['instances', 'list', at, 'name'],
      `two servers have the name ${list[at]!.name}`,
      'give each server a unique name',
    ),
  );
  const localAddresses =
    application.kind === 'upstream' && application.sip !== undefined
      ? applicationAddresses(application.sip)
      : [];
  const addresses = list.map(({ sip }, at) =>
    sip === undefined ? String(at) : formatHostPort(canonicalHost(sip.host), sip.port),
  );
  const again = repeats([...localAddresses, ...addresses])
    .filter((at) => at >= localAddresses.length)
    .map((at) =>
      valueError(
        ['instances', 'list', at - localAddresses.length, 'sip'],
        `${addresses[at - localAddresses.length]!} is already the address of another server`,
        'correct the address, or remove the duplicate; a server in several pools needs one SIP port for each pool',
      ),
    );
  return [...names, ...again];
}

function dnsErrors(instances: InstancesConfig): ConfigError[] {
  const names = dnsNamesOf(instances);
  const pathOf = (at: number): KeyPath =>
    Array.isArray(instances.dns) ? ['instances', 'dns', at] : ['instances', 'dns'];
  const remedy = 'add port for SIP, httpPort for HTTP, or both';
  // Entries of different pools may share an HTTP address, but not a SIP address.
  const targets = names.map(({ name, type, port: sipPort, httpPort, pool = defaultPool }) => {
    const ports = type === 'srv' ? '' : (sipPort ?? `http ${httpPort ?? 0} ${pool}`);
    return `${name.toLowerCase().replace(/\.$/u, '')} ${ports}`;
  });
  return [
    ...names.flatMap((one, at) => dnsPortErrors(pathOf(at), one, remedy)),
    ...names.flatMap(({ type, nameBy }, at) =>
      type === 'address' && nameBy === 'target'
        ? valueError(
            [...pathOf(at), 'nameBy'],
            'only SRV records have a target',
            'use type: srv, or remove nameBy',
          )
        : [],
    ),
    ...repeats(targets).map((at) =>
      valueError(
        [...pathOf(at), 'name'],
        `an earlier entry already finds the servers of ${names[at]!.name}`,
        'remove the duplicate, or give each pool its own port',
      ),
    ),
  ];
}

function ownFailoverTarget(path: KeyPath, name: string): ConfigError {
  return valueError(
    path,
    `${name} cannot be its own heir (failover target)`,
    'name another instance',
  );
}

function itself(path: KeyPath, { host, port }: ServerAddress): ConfigError {
  return valueError(
    path,
    `the server at ${formatHostPort(host, port)} would be this peer or its cluster itself`,
    'write the address of the server',
  );
}
