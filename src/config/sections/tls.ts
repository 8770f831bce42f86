import { z } from 'zod';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { filePath, serverName, type Parsed } from '../values.ts';

/** The `tls` group of a SIP or HTTP listener. */
export const serverTls = z
  .strictObject({
    certificate: filePath.describe(
      'PEM file of the certificate, followed by its intermediate certificates.',
    ),
    key: filePath.describe("PEM file of the certificate's private key."),
    servers: z
      .array(
        z.strictObject({
          name: serverName.describe(
            'Server name that the client requests (SNI). A leading `*.` matches one label.',
          ),
          certificate: filePath.describe('PEM file of the certificate for this server name.'),
          key: filePath.describe("PEM file of the certificate's private key."),
        }),
      )
      .max(64)
      .default([])
      .describe('Additional certificates, selected by server name (SNI).'),
    clientCa: z
      .exactOptional(filePath)
      .describe('PEM file of the CA that signs client certificates.'),
    clientCertificates: z
      .enum(['none', 'optional', 'required'])
      .exactOptional()
      .describe(
        '`none` requests no client certificate, `optional` verifies one if it is presented, and `required` rejects clients without one. Defaults to `optional` with `clientCa`, otherwise `none`.',
      ),
  })
  .transform((configured) => ({
    ...configured,
    clientCertificates:
      configured.clientCertificates ?? (configured.clientCa === undefined ? 'none' : 'optional'),
  }));

export type ServerTlsConfig = Parsed<typeof serverTls>;

/** Checks the relations between the keys of a listener's `tls` group, which is at `path`. */
export function serverTlsErrors(tls: ServerTlsConfig, path: KeyPath): ConfigError[] {
  const errors = repeats(tls.servers.map(({ name }) => name.toLowerCase())).map((at) =>
    valueError(
      [...path, 'servers', at, 'name'],
      `two certificates have the server name ${tls.servers[at]!.name}`,
      'remove the duplicate',
    ),
  );
  if (tls.clientCertificates !== 'none' && tls.clientCa === undefined)
    errors.push(
      valueError(
        [...path, 'clientCertificates'],
        'client certificates cannot be verified without a CA',
        'add tls.clientCa: path, or set clientCertificates: none',
      ),
    );
  return errors;
}

/** Makes the paths of the TLS files of a section's listeners absolute. */
export function resolveListeners<Listener extends { readonly tls?: ServerTlsConfig }>(
  section: 'sip' | 'http',
  listeners: readonly Listener[],
  resolver: Resolver,
): Listener[] {
  return listeners.map((listener, at) => {
    if (listener.tls === undefined) return listener;
    const path = [section, 'listeners', at, 'tls'];
    const { clientCa, ...tls } = listener.tls;
    return {
      ...listener,
      tls: {
        ...tls,
        ...resolver.pemFiles(path, { certificate: tls.certificate, key: tls.key }),
        servers: tls.servers.map(({ name, ...files }, index) => ({
          name,
          ...resolver.pemFiles([...path, 'servers', index], files),
        })),
        ...(clientCa === undefined ? {} : resolver.pemFiles(path, { clientCa })),
      },
    };
  });
}
