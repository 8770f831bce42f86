import { createPublicKey, sign, type KeyObject, type X509Certificate } from 'node:crypto';
import * as der from '../../../base/der.ts';

/** The longest common name (RFC 5280 appendix A.1). */
const commonNameMax = 64;

/** Returns a certificate signing request (RFC 2986). The first name is also the common name, which old phones read. */
export function signingRequest(names: readonly string[], key: KeyObject): Buffer {
  const common = names.find(({ length }) => length <= commonNameMax);
  const dnsNames = der.sequence(...names.map((name) => der.tagged(0x82, Buffer.from(name))));
  const extensions = der.sequence(der.extension('2.5.29.17', dnsNames));
  const extensionRequest = der.objectIdentifier('1.2.840.113549.1.9.14');
  const signed = der.sequence(
    der.integer(Buffer.of(0)),
    common === undefined ? der.sequence() : der.commonName(common),
    createPublicKey(key).export({ type: 'spki', format: 'der' }),
    der.tagged(0xa0, der.sequence(extensionRequest, der.set(extensions))),
  );
  const algorithm =
    key.asymmetricKeyType === 'rsa'
      ? der.sequence(der.objectIdentifier('1.2.840.113549.1.1.11'), der.tagged(0x05))
      : der.sequence(der.objectIdentifier('1.2.840.10045.4.3.2'));
  return der.sequence(signed, algorithm, der.bitString(sign('sha256', signed, key)));
}

/** Returns the identifier by which a CA knows a certificate (RFC 9773 section 4.1), if the certificate has its parts. */
export function renewalIdOf({ raw, serialNumber }: X509Certificate): string | undefined {
  const authorityKey = der.objectIdentifier('2.5.29.35');
  const at = raw.indexOf(authorityKey);
  if (at < 0) return undefined;
  const extension = der.contentOf(0x04, raw.subarray(at + authorityKey.length));
  const keyIdentifier = der.contentOf(0x80, der.contentOf(0x30, extension));
  if (keyIdentifier.length === 0) return undefined;
  const serial = Buffer.from(serialNumber.replace(/^[89A-F]/u, '00$&'), 'hex');
  return `${keyIdentifier.toString('base64url')}.${serial.toString('base64url')}`;
}

export function lifetimeMsOf({ validFromDate, validToDate }: X509Certificate): number {
  return validToDate.getTime() - validFromDate.getTime();
}

export function coveredCount(certificate: X509Certificate, names: readonly string[]): number {
  return names.filter((name) => certificate.checkHost(name) !== undefined).length;
}
