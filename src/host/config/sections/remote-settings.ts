import { z } from 'zod';
import type { ServerAddress } from '../../../base/server.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { nameText, type Parsed } from '../values.ts';
import {
  applicationNode,
  ejectionErrors,
  upstreamHttp,
  upstreamSip,
  type ApplicationConfig,
  type UpstreamHttpConfig,
} from './application.ts';
import type { HttpConfig } from './http.ts';
import {
  inheritedResponseMs,
  layerOf,
  mergeLayers,
  resolveServerFiles,
  upstreamTlsErrors,
  type UpstreamTlsConfig,
} from './server-settings.ts';
import { isOwn, type SipConfig } from './sip.ts';

/*
 * The connection settings of remote servers. Every peer looks them up in its own configuration by the server's name,
 * whether the server is listed, found in DNS, registered or adopted. A registration therefore cannot choose a file, and
 * no TLS material enters gossip or the cluster state.
 */

const http = layerOf(upstreamHttp.omit({ host: true, port: true }))
  .exactOptional()
  .describe('The keys of `application.http`, except for the address.');

const defaults = z.strictObject({
  sip: layerOf(upstreamSip.pick({ tls: true }))
    .exactOptional()
    .describe('Settings of SIP servers.'),
  http,
});

const override = z.strictObject({
  name: nameText.describe('Name of a listed, discovered, registered or adopted server.'),
  sip: layerOf(upstreamSip.omit({ host: true, port: true, transport: true }))
    .exactOptional()
    .describe('The keys of `application.sip`, except for the address and the transport.'),
  http,
});

/** The keys of `instances` that hold connection settings. */
export const remoteSettingKeys = {
  defaults: defaults.exactOptional().describe('Connection settings of all remote servers.'),
  overrides: z
    .array(override)
    .max(serverLimits.serversMax)
    .exactOptional()
    .describe('Connection settings of single servers. Each key takes precedence over `defaults`.')
    .meta({ reloadable: true }),
};

interface RemoteSettings {
  readonly defaults?: Parsed<typeof defaults>;
  readonly overrides?: readonly Parsed<typeof override>[];
}

/**
 * Returns the complete settings of a remote HTTP server, in the same form as those of a sidecar server.
 * @param sidecar the settings of the peer's own server, which are the lowest layer for an adopted one
 */
export function remoteHttpSettings(
  { instances, http }: { readonly instances: RemoteSettings; readonly http: HttpConfig },
  name: string,
  { host, port }: ServerAddress,
  sidecar?: UpstreamHttpConfig,
): UpstreamHttpConfig {
  const inherited = { timeouts: { responseMs: inheritedResponseMs(http.timeouts) } };
  const own = instances.overrides?.find((one) => one.name === name);
  const layers = mergeLayers(inherited, sidecar, instances.defaults?.http, own?.http);
  // The address is not parsed again, because a registration accepts host names that the configuration does not.
  return { ...upstreamHttp.parse({ ...layers, host: 'localhost' }), host, port };
}

/**
 * Returns the settings of a remote or adopted SIP server. The TLS settings of the peer's own server are the lowest layer
 * for an adopted one, because the sidecars of a cluster usually share their CA.
 */
export function remoteSipSettings(
  config: { readonly instances: RemoteSettings; readonly application: ApplicationConfig },
  name: string,
  isAdopted: boolean,
): { readonly tls: UpstreamTlsConfig; readonly extraServerNodes: readonly string[] } {
  const { instances, application } = config;
  const sidecar = isAdopted && application.kind === 'upstream' ? application.sip : undefined;
  const own = instances.overrides?.find((one) => one.name === name)?.sip ?? {};
  return {
    tls: { ...sidecar?.tls, ...instances.defaults?.sip?.tls, ...own.tls },
    extraServerNodes: own.extraServerNodes ?? [],
  };
}

/** Returns `instances.defaults` and each entry of `instances.overrides`, with their key paths. */
export function remoteLayers({
  defaults = {},
  overrides = [],
}: RemoteSettings): (readonly [KeyPath, Partial<Parsed<typeof override>>])[] {
  return [
    [['instances', 'defaults'], defaults],
    ...overrides.map((one, at) => [['instances', 'overrides', at], one] as const),
  ];
}

export function remoteSettingErrors(
  instances: RemoteSettings,
  { http, sip }: { readonly http: HttpConfig; readonly sip: SipConfig },
): ConfigError[] {
  const names = (instances.overrides ?? []).map(({ name }) => name);
  const duplicates = repeats(names).map((at) =>
    valueError(
      ['instances', 'overrides', at, 'name'],
      `two overrides have the name ${names[at]!}`,
      'merge them into one',
    ),
  );
  const anywhere = { host: 'localhost', port: 1 };
  const errors = remoteLayers(instances).flatMap(([path, layer]) => [
    ...upstreamTlsErrors(layer.sip?.tls, [...path, 'sip']),
    ...upstreamTlsErrors(layer.http?.tls, [...path, 'http']),
    ...ejectionErrors(
      layer.http?.ejection && remoteHttpSettings({ instances, http }, layer.name ?? '', anywhere),
      [...path, 'http'],
    ),
    ...(layer.sip?.extraServerNodes ?? [])
      .filter((node) => isOwn(sip, applicationNode(node, 0)))
      .map((node) =>
        valueError(
          [...path, 'sip', 'extraServerNodes'],
          `${node} is an address of this peer or its cluster, not of the server`,
          'write the address from which the server sends',
        ),
      ),
  ]);
  return [...duplicates, ...errors];
}

/** Makes the paths of the TLS files in `instances` absolute. */
export function resolveRemoteSettings<Instances extends RemoteSettings>(
  instances: Instances,
  resolver: Resolver,
): Instances {
  const { defaults, overrides } = instances;
  return {
    ...instances,
    ...(defaults && {
      defaults: resolveServerFiles(defaults, ['instances', 'defaults'], resolver),
    }),
    ...(overrides && {
      overrides: overrides.map((one, at) =>
        resolveServerFiles(one, ['instances', 'overrides', at], resolver),
      ),
    }),
  };
}
