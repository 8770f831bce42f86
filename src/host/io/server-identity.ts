import { X509Certificate } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { checkServerIdentity as checkByNode, type PeerCertificate } from 'node:tls';

/**
 * Checks that a certificate is valid for a host name or an IP address. Some releases of Node match no IPv6 address,
 * so OpenSSL compares those with the certificate's IP addresses.
 *
 * @returns an error if the certificate does not match, or else undefined
 */
export function checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
  const error = checkByNode(host, certificate);
  if (error === undefined || !isIPv6(host)) return error;
  // `checkIP` throws if the address has a zone.
  const address = host.replace(/%.*/u, '');
  return new X509Certificate(certificate.raw).checkIP(address) === undefined ? error : undefined;
}
