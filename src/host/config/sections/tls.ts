import { domainToASCII } from 'node:url';
import { z } from 'zod';
import { acmeLimits } from '../../features/acme/limits.ts';
import { repeats, formatPath, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { filePath, serverName, text, type Parsed } from '../values.ts';

const acmeName = text(
  (value) =>
    /^(?:[a-z\d-]{1,63}\.)*[a-z][a-z\d-]*$/u.test(asciiName(value)) &&
    !/[/\\?#%]|(?:^|\.)-|-(?:\.|$)/u.test(value),
  'is not a DNS name; write for example example.com, and use certificate files for a wildcard or an IP address',
);

function asciiName(name: string): string {
  return domainToASCII(name).replace(/\.$/u, '');
}

/** The `tls` group of a SIP or HTTP listener. */
export const serverTls = z
  .strictObject({
    acme: z
      .array(acmeName)
      .min(1)
      .max(acmeLimits.namesMax)
      .exactOptional()
      .describe('DNS names of a certificate that the peers get and renew themselves.'),
    certificate: filePath
      .exactOptional()
      .describe(
        'PEM file of the certificate, followed by its intermediate certificates. With `acme`, it is optional and serves only until the CA has issued one.',
      ),
    key: filePath.exactOptional().describe("PEM file of the certificate's private key."),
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
    ...(configured.acme && { acme: [...new Set(configured.acme.map(asciiName))] }),
    clientCertificates:
      configured.clientCertificates ?? (configured.clientCa === undefined ? 'none' : 'optional'),
  }));

export type ServerTlsConfig = Parsed<typeof serverTls>;

/** Returns the DNS names for which a listener gets a certificate from a CA, or undefined if it has only files. */
export function issuedNamesOf(
  tls: Partial<ServerTlsConfig> | undefined,
): readonly string[] | undefined {
  return tls?.acme;
}

/** Returns the files of a listener's default certificate, which it need not have with `acme`. */
export function pairFilesOf({
  certificate,
  key,
}: Pick<ServerTlsConfig, 'certificate' | 'key'>): { certificate: string; key: string } | undefined {
  return certificate === undefined || key === undefined ? undefined : { certificate, key };
}

/** Checks the relations between the keys of a listener's `tls` group, which is at `path`. */
export function serverTlsErrors(tls: ServerTlsConfig, path: KeyPath): ConfigError[] {
  const errors = repeats(tls.servers.map(({ name }) => name.toLowerCase())).map((at) =>
    valueError(
      [...path, 'servers', at, 'name'],
      `two certificates have the server name ${tls.servers[at]!.name}`,
      'remove the duplicate',
    ),
  );
  const missing = (['certificate', 'key'] as const).filter((name) => tls[name] === undefined);
  if (missing.length === 1 || (missing.length === 2 && tls.acme === undefined))
    errors.push(
      valueError(
        path,
        `${formatPath(path)} lacks ${missing.join(' and ')}`,
        'set both certificate and key to PEM files, or write acme: [NAME]',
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
        ...resolver.pemFiles(path, pairFilesOf(tls) ?? {}),
        servers: tls.servers.map(({ name, ...files }, index) => ({
          name,
          ...resolver.pemFiles([...path, 'servers', index], files),
        })),
        ...(clientCa === undefined ? {} : resolver.pemFiles(path, { clientCa })),
      },
    };
  });
}
