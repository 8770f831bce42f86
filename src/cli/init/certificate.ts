import { type KeyObject, createHash, createPublicKey, randomBytes, sign } from 'node:crypto';
import * as der from '../../base/der.ts';

/** The fields of a certificate (RFC 5280 section 4.1). All keys use the curve P-256. */
export interface CertificateContent {
  /** The common name of the subject. */
  readonly subject: string;
  /** The common name of the CA. */
  readonly issuer: string;
  readonly publicKey: KeyObject;
  /** The validity period, as Unix time in milliseconds. */
  readonly notBefore: number;
  readonly notAfter: number;
  /** The DNS names of a TLS client and server for links. A CA has none. */
  readonly names: readonly string[];
}

const ecdsaWithSha256 = der.sequence(der.objectIdentifier('1.2.840.10045.4.3.2'));

/** Signs a certificate with the CA's private key and returns it in PEM format. */
export function signCertificate(content: CertificateContent, authorityKey: KeyObject): string {
  const { subject, issuer, publicKey, notBefore, notAfter } = content;
  const version3 = der.tagged(0xa0, der.integer(Buffer.from([2])));
  const signed = der.sequence(
    version3,
    der.integer(serialNumber()),
    ecdsaWithSha256,
    der.commonName(issuer),
    der.sequence(der.time(notBefore), der.time(notAfter)),
    der.commonName(subject),
    spki(publicKey),
    der.tagged(0xa3, der.sequence(...extensions(content, createPublicKey(authorityKey)))),
  );
  const signature = der.bitString(sign('sha256', signed, authorityKey));
  return pem(der.sequence(signed, ecdsaWithSha256, signature));
}

/**
 * Strict verifiers, such as Python 3.13, require both key identifiers and the critical flags of RFC 5280 section 4.2.1.
 * The identifiers depend only on the keys, so issued certificates stay valid when the CA certificate is renewed.
 */
function extensions(content: CertificateContent, authorityKey: KeyObject): Buffer[] {
  const { names, publicKey } = content;
  const own = keyIdentifier(publicKey);
  const both = [
    der.extension('2.5.29.14', der.octets(own)),
    der.extension('2.5.29.35', der.sequence(der.tagged(0x80, keyIdentifier(authorityKey)))),
  ];
  if (names.length === 0) {
    const signsPeersOnly = der.sequence(der.truth(), der.integer(Buffer.from([0])));
    const keyCertSign = der.bitString(Buffer.from([0x04]), 2);
    return [
      criticalExtension('2.5.29.19', signsPeersOnly),
      criticalExtension('2.5.29.15', keyCertSign),
      ...both,
    ];
  }
  const digitalSignature = der.bitString(Buffer.from([0x80]), 7);
  const serverAuth = der.objectIdentifier('1.3.6.1.5.5.7.3.1');
  const clientAuth = der.objectIdentifier('1.3.6.1.5.5.7.3.2');
  const dnsNames = names.map((name) => der.tagged(0x82, Buffer.from(name, 'latin1')));
  return [
    criticalExtension('2.5.29.19', der.sequence()),
    criticalExtension('2.5.29.15', digitalSignature),
    der.extension('2.5.29.37', der.sequence(serverAuth, clientAuth)),
    der.extension('2.5.29.17', der.sequence(...dnsNames)),
    ...both,
  ];
}

function criticalExtension(identifier: string, value: Buffer): Buffer {
  return der.sequence(der.objectIdentifier(identifier), der.truth(), der.octets(value));
}

/** Returns a positive, unique serial number without leading zeros (RFC 5280 section 4.1.2.2). */
function serialNumber(): Buffer {
  const bytes = randomBytes(16);
  bytes[0] = (bytes[0]! & 0x7f) | 0x40;
  return bytes;
}

function spki(key: KeyObject): Buffer {
  return key.export({ type: 'spki', format: 'der' });
}

/**
 * Returns the SHA-1 hash of the curve point at the end of the key's DER encoding (RFC 5280 section 4.2.1.2, method 1).
 */
function keyIdentifier(key: KeyObject): Buffer {
  const pointBytes = 65;
  return createHash('sha1').update(spki(key).subarray(-pointBytes)).digest();
}

function pem(content: Buffer): string {
  const lines = content.toString('base64').replaceAll(/.{64}(?=.)/gu, '$&\n');
  return `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
}
