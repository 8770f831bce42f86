import type { X509Certificate } from 'node:crypto';
import { readBoundedFile } from '../config/bounded-file.ts';
import {
  lastToExpire,
  pemFile,
  readCertificates,
  readPair,
  unreadable,
  type FileError,
  type PemFile,
  type Read,
  type Validity,
} from '../config/certificate-pair.ts';
import { configLimits } from '../config/limits.ts';

/** A certificate and its private key, as they were read from their files. */
export interface CertificatePair {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly certificate: X509Certificate;
  /** The CA certificates that follow it in its file. */
  readonly intermediates: readonly Validity[];
}

/** A certificate in use, and the file that it was read from. */
export interface ShownCertificate {
  readonly file: string;
  readonly certificate: Validity;
  /** The intermediate CAs that must be valid too. Public chains are omitted, because clients may find another path. */
  readonly intermediates?: readonly Validity[];
  /** The reason why the current certificate or key file cannot be used. It is absent while both files are valid. */
  readonly fault?: string;
}

/** The paths of the PEM files of a certificate and its private key. */
export interface PairFiles {
  readonly certificate: string;
  readonly key: string;
}

/** Reads a certificate and its private key, and checks that TLS can use them. */
export async function readPairFiles(files: PairFiles): Promise<Read<CertificatePair>> {
  const certificate = await readPem(files.certificate);
  if (!certificate.ok) return certificate;
  const key = await readPem(files.key);
  if (!key.ok) return key;
  const chain = readPair(certificate.value, key.value);
  if (!chain.ok) return chain;
  const value = {
    cert: certificate.value.content,
    key: key.value.content,
    certificate: chain.value[0]!,
    intermediates: chain.value.slice(1),
  };
  return { ok: true, value };
}

/** The CA certificates, as they were read from their file. */
export interface Authorities {
  readonly content: Buffer;
  /**
   * The validity of the CA certificate that expires last. After a CA rotation, the file still contains the old one too.
   */
  readonly last: Validity;
}

/**
 * Reads a CA file. A file without certificates is an error, because Node would accept it and then trust no certificate.
 */
export async function readAuthorityFile(path: string): Promise<Read<Authorities>> {
  const file = await readPem(path);
  if (!file.ok) return file;
  const found = readCertificates(file.value);
  if (!found.ok) return found;
  return { ok: true, value: { content: file.value.content, last: lastToExpire(found.value) } };
}

async function readPem(path: string): Promise<Read<PemFile>> {
  try {
    return {
      ok: true,
      value: pemFile(path, await readBoundedFile(path, configLimits.pemFileBytesMax)),
    };
  } catch (error) {
    return unreadable(path, error);
  }
}

/** Builds the error to throw for an unusable file when there is no earlier version to fall back on. */
export function fileError({ message, remedy }: FileError): Error {
  return new Error(`${message}; ${remedy}`);
}
