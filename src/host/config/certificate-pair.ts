import { X509Certificate, createPrivateKey, type KeyObject } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { lenientText } from '../../base/file-text.ts';
import { FileTooLargeError } from './bounded-file.ts';
import { certificateLimits } from './limits.ts';

/** The content of a PEM file, with its path for error messages. */
export interface PemFile {
  readonly path: string;
  readonly content: Buffer;
}

/** Converts a PEM file to UTF-8 without a byte order mark, because OpenSSL does not find the BEGIN line otherwise. */
export function pemFile(path: string, content: Buffer): PemFile {
  return { path, content: Buffer.from(lenientText(content)) };
}

/** The validity period of a certificate. */
export type Validity = Pick<X509Certificate, 'validFromDate' | 'validToDate'>;

/** The reason why a file cannot be used. The message includes the path. */
export interface FileError {
  readonly path: string;
  readonly message: string;
  readonly remedy: string;
}

export type Read<Value> =
  | { readonly ok: true; readonly value: Value }
  | ({ readonly ok: false } & FileError);

/** Converts the error of a failed file read into a result. */
export function unreadable(path: string, error: unknown): { readonly ok: false } & FileError {
  if (error instanceof FileTooLargeError) return failure(path, error.message, 'use a PEM file');
  const { code } = error as NodeJS.ErrnoException;
  return failure(
    path,
    `cannot read ${path}: ${code}`,
    "check that the file exists and that the peer's user can read it",
  );
}

const beginning = /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----/gu;
const whole =
  /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]*-----END (?:X509 |TRUSTED )?CERTIFICATE-----/gu;

/** Parses all certificates of a PEM file. Fails if there is none or if one is damaged. */
export function readCertificates({ path, content }: PemFile): Read<readonly X509Certificate[]> {
  const text = content.toString('latin1');
  const blocks = text.match(whole) ?? [];
  const begun = text.match(beginning)?.length ?? 0;
  if (begun === 0)
    return failure(
      path,
      `${path} contains no certificate`,
      'use a PEM file with a line "-----BEGIN CERTIFICATE-----"; to convert DER, run openssl x509 -inform der',
    );
  try {
    if (blocks.length === begun)
      return { ok: true, value: blocks.map((block) => new X509Certificate(block)) };
  } catch {
    // OpenSSL's message would not help an operator, so the error below replaces it.
  }
  return failure(
    path,
    `${path} contains a truncated or damaged certificate`,
    'copy the file again',
  );
}

/**
 * Returns the certificate chain of a certificate and key pair, leaf first. Fails if TLS could not use the pair, for
 * example when the key belongs to another certificate or a file is half written.
 */
export function readPair(certificate: PemFile, key: PemFile): Read<readonly X509Certificate[]> {
  const chain = readCertificates(certificate);
  if (!chain.ok) return chain;
  const own = readKey(key);
  if (!own.ok) return own;
  const at = chain.value.findIndex((one) => one.checkPrivateKey(own.value));
  if (at === -1)
    return failure(
      certificate.path,
      `the key in ${key.path} does not belong to the certificate in ${certificate.path}`,
      'use the certificate and the key from the same renewal',
    );
  if (at > 0)
    return failure(
      certificate.path,
      `${certificate.path} does not begin with the certificate of ${key.path}`,
      'put this certificate first, followed by its CA certificates',
    );
  try {
    createSecureContext({ cert: certificate.content, key: key.content });
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return failure(
      certificate.path,
      `${certificate.path} and ${key.path} cannot be used: ${reason}`,
      'create a new key and certificate',
    );
  }
  return chain;
}

function readKey({ path, content }: PemFile): Read<KeyObject> {
  try {
    return { ok: true, value: createPrivateKey(content) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_MISSING_PASSPHRASE')
      return failure(
        path,
        `the key in ${path} is encrypted`,
        `remove the passphrase: openssl pkey -in ${path} -out NEW`,
      );
    return failure(
      path,
      `${path} contains no private key`,
      'use a PEM file with a line "-----BEGIN PRIVATE KEY-----"',
    );
  }
}

/** Returns an error if a certificate has expired or is not yet valid at `now`, in ms since 1970. */
export function validityError(
  path: string,
  { validFromDate, validToDate }: Validity,
  now: number,
): FileError | undefined {
  if (validToDate.getTime() <= now)
    return {
      path,
      message: `the certificate in ${path} expired on ${validToDate.toISOString()}`,
      remedy: 'renew it',
    };
  if (validFromDate.getTime() <= now) return undefined;
  return {
    path,
    message: `the certificate in ${path} is not valid until ${validFromDate.toISOString()}`,
    remedy: 'check the clocks of this machine and of the machine that signed it',
  };
}

/** Returns whether a certificate expires so soon that automatic renewal should already have replaced it. */
export function expiresSoon({ validFromDate, validToDate }: Validity, now: number): boolean {
  const lifeMs = validToDate.getTime() - validFromDate.getTime();
  const { expiryWarningMs, expiryWarningShare } = certificateLimits;
  return validToDate.getTime() - now < Math.min(expiryWarningMs, lifeMs * expiryWarningShare);
}

/** Returns the certificate that expires last. The list must not be empty. */
export function lastToExpire(certificates: readonly X509Certificate[]): X509Certificate {
  return certificates.reduce((a, b) => (a.validToDate >= b.validToDate ? a : b));
}

/**
 * Returns whether a DNS name in the subject alternative names equals the peer's name. Wildcards do not match, because a
 * link certificate identifies one peer. Node quotes names that contain separators, so a forged name cannot split into
 * the expected one.
 */
export function namesPeer(subjectAltName: string | undefined, peer: string): boolean {
  return subjectAltName?.split(', ').includes(`DNS:${peer}`) === true;
}

/** Returns the reason why other peers would reject this link certificate: its validity period or its name. */
export function linkCertificateError(
  path: string,
  certificate: X509Certificate,
  peer: string,
  now: number,
): FileError | undefined {
  const error = validityError(path, certificate, now);
  if (error !== undefined || namesPeer(certificate.subjectAltName, peer)) return error;
  // A certificate may name dozens of worker processes.
  const names = certificate.subjectAltName?.replace(/^((?:.+?, ){3}).+/u, '$1...');
  return {
    path,
    message: `the certificate in ${path} is for ${names ?? 'no name'}, not for this peer, ${peer}`,
    remedy: `issue one with the subject alternative name DNS:${peer}, or correct the key "name"; for a worker process of a generated site, run sailring init --renew`,
  };
}

/** A certificate without an extended key usage allows every use (RFC 5280 section 4.2.1.12). */
export function allowsClientAuth({ keyUsage }: Partial<X509Certificate>): boolean {
  return keyUsage?.includes('1.3.6.1.5.5.7.3.2') ?? true;
}

/** Returns whether the chain leads to a self-signed root among the CAs, as TLS requires. */
export function isSignedBy(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  const known = [...authorities, ...chain.slice(1)];
  let current = chain[0];
  // A chain contains each certificate at most once, which bounds the loop.
  for (let step = 0; step <= known.length && current !== undefined; step++) {
    const { fingerprint256, subject, issuer: signer } = current;
    if (subject === signer) return authorities.some((one) => one.fingerprint256 === fingerprint256);
    const signed: X509Certificate = current;
    current = known.find((issuer) => isIssuedBy(signed, issuer));
  }
  return false;
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

function failure(path: string, message: string, remedy: string): { ok: false } & FileError {
  return { ok: false, path, message, remedy };
}
