import type { KeyObject } from 'node:crypto';
import {
  X509Certificate,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
} from 'node:crypto';
import { possibleProcessNames } from '../../host/config/processes.ts';
import { certificateDays } from '../limits.ts';
import { signCertificate } from './certificate.ts';
import type { Host } from './set-up.ts';

const subject = 'Sailring links';
const dayMs = 86_400_000;

/** Generates a P-256 private key in PEM format. */
export function createKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' });
}

/**
 * The certificate authority (CA) of one cluster, which signs the peers' link certificates.
 *
 * A renewed CA certificate keeps its name and key, so the old and new ones are valid together and peers can be updated
 * in any order.
 */
export class Authority {
  /** The CA certificate in PEM format. */
  readonly certificate: string;
  readonly #key: KeyObject;
  readonly #now: number;

  /**
   * @param key the CA's private key in PEM format
   * @param certificate the current CA certificate, which is replaced if it would expire before a newly issued
   *   certificate
   * @param now Unix time in milliseconds
   */
  constructor(key: string, certificate: string | undefined, now: number) {
    this.#key = createPrivateKey(key);
    this.#now = now;
    const isLasting =
      certificate !== undefined && expiryOf(certificate) >= now + certificateDays.peer * dayMs;
    this.certificate = isLasting
      ? certificate
      : this.#sign(subject, this.#key, [], certificateDays.authority);
  }

  /**
   * Issues a peer's certificate in PEM format. It names all worker processes that the peer can have, because their
   * number may change at any start.
   *
   * @param key the peer's public or private key in PEM format
   * @param hosts all hosts of the site, whose names are left out
   */
  issue(peer: string, key: string, hosts: readonly Host[]): string {
    const names = possibleProcessNames(peer).filter(
      (name) => name === peer || hosts.every((host) => host.name !== name),
    );
    const certificate = this.#sign(peer, createPublicKey(key), names, certificateDays.peer);
    const [issued, own] = [certificate, this.certificate].map((pem) => new X509Certificate(pem));
    // The operator may have replaced the generated CA files with another CA.
    if (!issued!.checkIssued(own!) || !issued!.verify(own!.publicKey))
      throw new Error(
        'ca.pem and ca.key are not the pair that "sailring init" generated; restore that pair, or issue the certificates with openssl',
      );
    return certificate;
  }

  #sign(name: string, key: KeyObject, names: readonly string[], days: number): string {
    // Backdate the certificate, so that it is already valid on a host whose clock is behind.
    const notBefore = this.#now - certificateDays.backdated * dayMs;
    const notAfter = this.#now + days * dayMs;
    const publicKey = key.type === 'private' ? createPublicKey(key) : key;
    const content = { subject: name, issuer: subject, publicKey, notBefore, notAfter, names };
    return signCertificate(content, this.#key);
  }
}

/** Returns the expiry time of a certificate as Unix time in milliseconds. */
export function expiryOf(certificate: string): number {
  return Date.parse(new X509Certificate(certificate).validTo);
}
