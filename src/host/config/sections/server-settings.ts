import { z } from 'zod';
import { isRecord } from '../../../base/is-record.ts';
import { httpTimeouts } from '../../../protocol/http/limits.ts';
import { valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { filePath, host, type Parsed } from '../values.ts';

/*
 * The parts that the settings of sidecar and remote servers share. `application.ts` defines each setting once. The
 * schemas of `instances.defaults` and `instances.overrides` are derived from that definition, so a new setting of a
 * sidecar server is also a setting of remote servers.
 */

export const sipTransport = z.enum(['udp', 'tcp', 'tls']);

/** The TLS settings of connections to a server. They hold only paths, and never leave the peer. */
export const upstreamTls = z.strictObject({
  ca: filePath
    .exactOptional()
    .describe(
      "PEM file of the CAs that sign the server's certificate. Defaults to the public CAs.",
    ),
  serverName: host
    .exactOptional()
    .describe(
      "Name that the server's certificate must contain, also sent as SNI. Defaults to the server's host.",
    ),
  certificate: filePath
    .exactOptional()
    .describe('PEM file of the certificate that the peer presents to the server.'),
  key: filePath.exactOptional().describe("PEM file of that certificate's private key."),
});

export type UpstreamTlsConfig = Parsed<typeof upstreamTls>;

/** A group of settings in which every key, at any depth, may be omitted. */
export type Layer<Settings> = {
  readonly [Key in keyof Settings]?: [Extract<Settings[Key], readonly unknown[]>] extends [never]
    ? Layer<Settings[Key]>
    : Settings[Key];
};

/** Returns a schema with the same keys but without defaults, so that an omitted key keeps the value of a lower layer. */
export function layerOf<Schema extends z.ZodObject>(
  schema: Schema,
): z.ZodType<Layer<z.output<Schema>>> {
  const shape = Object.entries<z.ZodType>(schema.shape).map(([name, key]) => {
    const isWrapped =
      key instanceof z.ZodDefault ||
      key instanceof z.ZodPrefault ||
      key instanceof z.ZodExactOptional;
    const bare = isWrapped ? (key.unwrap() as z.ZodType) : key;
    const value: z.ZodType = bare instanceof z.ZodObject ? layerOf(bare) : bare;
    const optional = value.exactOptional().describe(key.description ?? '');
    const isReloadable = key.meta()?.['reloadable'] === true;
    return [name, isReloadable ? optional.meta({ reloadable: true }) : optional] as const;
  });
  const layer: z.ZodType = z.strictObject(Object.fromEntries(shape));
  return layer as z.ZodType<Layer<z.output<Schema>>>;
}

/** Merges layers of settings key by key. A later layer takes precedence, and a list counts as one value. */
export function mergeLayers(...layers: readonly (object | undefined)[]): Record<string, unknown> {
  const merged: Record<string, unknown> = {};
  for (const layer of layers) {
    for (const [name, value] of Object.entries<unknown>({ ...layer })) {
      const lower = merged[name];
      merged[name] = isRecord(lower) && isRecord(value) ? mergeLayers(lower, value) : value;
    }
  }
  return merged;
}

/**
 * Returns the response timeout of a server that has none of its own. It follows a raised `http.timeouts.responseMs`,
 * which would otherwise have no effect.
 */
export function inheritedResponseMs({ responseMs }: { readonly responseMs: number }): number {
  const { upstreamResponseMs } = httpTimeouts;
  if (responseMs === httpTimeouts.responseMs) return upstreamResponseMs;
  return Math.max(responseMs, upstreamResponseMs);
}

/** Checks the `tls` group of the server settings at `path`. */
export function upstreamTlsErrors(
  tls: UpstreamTlsConfig | undefined,
  path: KeyPath,
): ConfigError[] {
  if ((tls?.certificate === undefined) === (tls?.key === undefined)) return [];
  return [
    valueError(
      [...path, 'tls'],
      'a client certificate needs both certificate and key',
      'add the missing one',
    ),
  ];
}

/** Makes the paths of the TLS files in the `sip` and `http` settings at `path` absolute. */
export function resolveServerFiles<
  Settings extends Readonly<Partial<Record<'sip' | 'http', { readonly tls?: UpstreamTlsConfig }>>>,
>(settings: Settings, path: KeyPath, resolver: Resolver): Settings {
  const resolved = (['sip', 'http'] as const).map((protocol) => {
    const tls = settings[protocol]?.tls;
    if (tls === undefined) return undefined;
    const files = (['ca', 'certificate', 'key'] as const).flatMap((name) =>
      tls[name] === undefined ? [] : [[name, tls[name]] as const],
    );
    const absolute = resolver.pemFiles([...path, protocol, 'tls'], Object.fromEntries(files));
    return { [protocol]: { tls: absolute } };
  });
  return mergeLayers(settings, ...resolved) as Settings;
}
