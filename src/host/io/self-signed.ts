import { generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto';
import { bitString, commonName, objectIdentifier, sequence, tagged } from '../../base/der.ts';

const placeholderName = 'sailring';

/**
 * Creates a self-signed certificate (RFC 5280 section 4.1) and its private key, both as PEM. A TLS server cannot
 * complete a handshake without a certificate, even if its client verifies none.
 */
export function selfSignedPair(): { readonly cert: string; readonly key: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const ecdsaWithSha256 = sequence(objectIdentifier('1.2.840.10045.4.3.2'));
  const name = commonName(placeholderName);
  const serialNumber = tagged(0x02, Buffer.of(1), randomBytes(15));
  const validity = sequence(
    tagged(0x17, Buffer.from('200101000000Z')),
    tagged(0x18, Buffer.from('99991231235959Z')),
  );
  const subjectKey = publicKey.export({ type: 'spki', format: 'der' });
  const body = sequence(serialNumber, ecdsaWithSha256, name, validity, name, subjectKey);
  const signature = bitString(sign('sha256', body, privateKey));
  return {
    cert: new X509Certificate(sequence(body, ecdsaWithSha256, signature)).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

/** Whether a certificate is one that {@link selfSignedPair} has created. */
export function isPlaceholder({ issuer, validToDate }: X509Certificate): boolean {
  return issuer === `CN=${placeholderName}` && validToDate.getUTCFullYear() === 9999;
}
