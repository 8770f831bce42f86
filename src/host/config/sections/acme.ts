import { z } from 'zod';
import { valueError, type ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { filePath, pattern, text, type Parsed } from '../values.ts';
import type { ServerTlsConfig } from './tls.ts';
import { isLoopback } from '../address.ts';

export const acme = z.strictObject({
  email: pattern(
    /^[^\s@,:?]+@[^\s@,?]+$/u,
    'is not an email address; write for example ops@example.com',
  )
    .exactOptional()
    .describe('Contact address with which the account at the CA is created.'),
  agreeToTerms: z
    .boolean()
    .default(false)
    .describe("Accepts the CA's terms of service. It must be `true`."),
  directory: text(
    (value) => URL.parse(value)?.protocol === 'https:',
    "is not an https URL; write the URL of the CA's ACME directory",
  )
    .default('https://acme-v02.api.letsencrypt.org/directory')
    .describe("URL of the CA's ACME directory."),
  ca: filePath
    .exactOptional()
    .describe(
      'PEM file of the CA that verifies the server of `directory`. Defaults to the public CAs.',
    ),
  keyType: z
    .enum(['ecdsa', 'rsa'])
    .exactOptional()
    .describe(
      "Type of the certificates' private keys: P-256 or 2048-bit RSA. Defaults to `rsa` for a certificate that a SIP listener uses, because some carriers and phones lack ECDSA, and to `ecdsa` for the others.",
    ),
});

export type AcmeConfig = Parsed<typeof acme>;

type WithListeners = Readonly<
  Record<
    'sip' | 'http',
    { readonly listeners: readonly { readonly address: string; readonly tls?: ServerTlsConfig }[] }
  >
>;

interface Related extends WithListeners {
  readonly acme?: AcmeConfig;
  readonly stamps: { readonly keys: readonly unknown[] };
}

/** Returns the names of each certificate. Listeners with the same names share one. */
export function acmeNamesOf({ sip, http }: WithListeners): (readonly string[])[] {
  const lists = [...sip.listeners, ...http.listeners].flatMap(({ tls }) =>
    tls?.acme ? [tls.acme] : [],
  );
  return [...new Map(lists.map((names) => [identityOf(names), names])).values()];
}

/** Returns the certificates to order. Some carriers and phones lack ECDSA, so those of SIP listeners default to RSA. */
export function certificatesOf(
  settings: Omit<Related, 'stamps'>,
): { names: readonly string[]; keyType: NonNullable<AcmeConfig['keyType']> }[] {
  const ofSip = acmeNamesOf({ sip: settings.sip, http: { listeners: [] } }).map(identityOf);
  return acmeNamesOf(settings).map((names) => ({
    names,
    keyType: settings.acme?.keyType ?? (ofSip.includes(identityOf(names)) ? 'rsa' : 'ecdsa'),
  }));
}

function identityOf(names: readonly string[]): string {
  return names.toSorted().join();
}

export function acmeErrors(settings: Related): ConfigError[] {
  if (acmeNamesOf(settings).length === 0) return [];
  const needs = [
    [
      settings.acme?.agreeToTerms === true,
      "tls.acme needs your consent to the CA's terms of service",
      'add acme: { email: ADDRESS, agreeToTerms: true }',
    ],
    [
      settings.stamps.keys.length > 0,
      'tls.acme needs a secret that encrypts the private keys',
      'add stamps.keys: [{id, secret}], the same on all peers',
    ],
    [
      settings.http.listeners.some(({ tls }) => tls === undefined),
      "tls.acme needs an HTTP listener without TLS, which gets the CA's requests to port 80",
      'add { address: 0.0.0.0, port: 80 } to http.listeners',
    ],
  ] as const;
  return needs.flatMap(([isMet, message, remedy]) =>
    isMet ? [] : valueError(['acme'], message, remedy),
  );
}

export function acmeWarnings(settings: Related): ConfigError[] {
  if (settings.acme === undefined) return [];
  if (acmeNamesOf(settings).length === 0)
    return [
      valueError(
        ['acme'],
        'acme has no effect without names',
        'give a listener tls: { acme: [NAME] }',
      ),
    ];
  if (settings.http.listeners.some(({ tls, address }) => tls === undefined && !isLoopback(address)))
    return [];
  const message =
    "the CA's challenge cannot reach an HTTP listener on loopback, unless a sprayer runs on this host";
  return [valueError(['acme'], message, 'add address: 0.0.0.0 to the listeners')];
}

export function resolveAcme({ ca, ...rest }: AcmeConfig, resolver: Resolver): AcmeConfig {
  return { ...rest, ...(ca !== undefined && resolver.pemFiles(['acme'], { ca })) };
}
