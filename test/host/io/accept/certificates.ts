import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { env } from 'node:process';
import type { ServerTlsConfig } from '../../../../src/host/config/config.ts';
import { newKeyOptions } from '../../../support/certificate.ts';

const version = spawnSync('openssl', ['version'], { encoding: 'utf8' });
const hasOpenssl = version.status === 0;
const isRequired = env['SAILRING_REQUIRE_TOOLS'] === '1';

/** Why tests with TLS cannot run; false: they can. */
export const withoutOpenssl: string | false =
  hasOpenssl || isRequired ? false : 'openssl is not installed';

/** The `openssl` of macOS is LibreSSL. */
export const isLibreSsl: boolean = hasOpenssl && version.stdout.startsWith('LibreSSL');

/** Replaces the system's configuration, which in LibreSSL does not mark a self-signed certificate as a CA. */
const configuration = `
[req]
distinguished_name = subject
x509_extensions = authority
string_mask = utf8only
[subject]
[authority]
basicConstraints = critical,CA:true
subjectKeyIdentifier = hash
[ca]
default_ca = issuer
[issuer]
database = issued
serial = serial
new_certs_dir = .
default_md = sha256
unique_subject = no
policy = policy
[policy]
commonName = supplied
`;

/** Returns the time in so many days as YYMMDDHHMMSSZ. */
function inDays(days: number): string {
  const digits = new Date(Date.now() + days * 86_400_000).toISOString().replaceAll(/\D/gu, '');
  return `${digits.slice(2, 14)}Z`;
}

export interface Pair {
  readonly certificate: string;
  readonly key: string;
}

/** Authorities and certificates made for one run, in a directory that goes with it. */
export class Certificates {
  readonly #directory = mkdtempSync(join(tmpdir(), 'sailring-certificates-'));

  constructor() {
    writeFileSync(this.path('openssl.cnf'), configuration);
    writeFileSync(this.path('issued'), '');
    writeFileSync(this.path('serial'), '01\n');
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true });
  }

  /** Makes an authority. */
  authority(name: string): void {
    this.#openssl(
      ...['req', '-x509', ...newKeyOptions],
      ...['-subj', `/CN=${name}`, '-keyout', this.path(`${name}.key`)],
      ...['-out', this.path(`${name}.pem`)],
    );
  }

  /** Certificate of an authority, as a client believes it. */
  ca(name: string): Buffer {
    return readFileSync(this.path(`${name}.pem`));
  }

  /** @param names of the SAN, as openssl writes them; none: the common name alone */
  issue(
    file: string,
    authority: string,
    names: string,
    {
      days = 1,
      commonName = file,
      usage,
    }: { days?: number; usage?: string; commonName?: string } = {},
  ): Pair {
    const extensions = this.path(`${file}.cnf`);
    const lines = [names && `subjectAltName=${names}`, usage && `extendedKeyUsage=${usage}`];
    writeFileSync(extensions, lines.join('\n'));
    const key = this.path(`${file}.key`);
    const certificate = this.path(`${file}.pem`);
    this.#openssl(
      ...['req', ...newKeyOptions],
      ...['-subj', `/CN=${commonName}`, '-keyout', key, '-out', this.path(`${file}.csr`)],
    );
    // LibreSSL's `x509` cannot issue an expired certificate, but its `ca` can.
    this.#openssl(
      ...['ca', '-batch', '-notext', '-in', this.path(`${file}.csr`), '-enddate', inDays(days)],
      ...['-cert', this.path(`${authority}.pem`), '-keyfile', this.path(`${authority}.key`)],
      ...['-extfile', extensions, '-out', certificate],
    );
    return { certificate, key };
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  #openssl(...parameters: string[]): void {
    execFileSync('openssl', [...parameters, '-config', 'openssl.cnf'], {
      cwd: this.#directory,
      stdio: 'pipe',
    });
  }
}

/** TLS files of a listener that asks for no client certificate. */
export function tlsOf(pair: Pair, more: Partial<ServerTlsConfig> = {}): ServerTlsConfig {
  return { ...pair, servers: [], clientCertificates: 'none', ...more };
}
