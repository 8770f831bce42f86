import { isIP } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import { checkServerIdentity } from './server-identity.ts';

/**
 * Checks that a certificate is valid for a SIP domain or an IP address (RFC 5922 section 7). A domain must match a SIP
 * URI or a DNS name in the certificate, or the common name if it has neither.
 *
 * @param acceptsWildcards whether `*` matches the first label. Section 7.2 forbids that, but large carriers rely on it.
 * @returns an error if the certificate does not match, or else undefined
 */
export function checkSipServer(
  serverName: string,
  certificate: PeerCertificate,
  acceptsWildcards: boolean,
): Error | undefined {
  if (isIP(serverName) !== 0) return checkServerIdentity(serverName, certificate);
  const name = serverName.toLowerCase();
  // Node quotes names that contain separators, so a crafted name cannot split into the expected name.
  const alternative = (certificate.subjectaltname ?? '')
    .split(', ')
    .filter((entry) => entry.startsWith('DNS:') || entry.startsWith('URI:sip:'))
    .map((entry) => entry.replace(/^DNS:|^URI:sip:/, ''));
  const names = (alternative.length > 0 ? alternative : [certificate.subject.CN ?? []].flat()).map(
    (known) => known.toLowerCase(),
  );
  if (names.includes(name)) return undefined;
  // The wildcard stands for exactly one label, and never for a whole top-level domain such as `*.com`.
  const parent = /^[^.]+(\.[^.]+\..+)$/.exec(name)?.[1];
  const matchesWildcard = parent !== undefined && names.includes(`*${parent}`);
  if (matchesWildcard && acceptsWildcards) return undefined;
  const error = new Error(`the certificate does not name ${serverName}, but ${names.join(', ')}`);
  const code = matchesWildcard ? 'ERR_SIP_WILDCARD' : 'ERR_TLS_CERT_ALTNAME_INVALID';
  return Object.assign(error, { code });
}
