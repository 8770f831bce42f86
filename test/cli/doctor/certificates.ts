import { createPrivateKey, createPublicKey } from 'node:crypto';
import { createKey } from '../../../src/cli/init/authority.ts';
import { signCertificate } from '../../../src/cli/init/certificate.ts';

const dayMs = 86_400_000;

/** Issues a certificate of a private CA, with a lifetime of 90 days of which `daysLeft` remain. */
export function issue(name: string, daysLeft = 60, key = createKey()) {
  const notAfter = Date.now() + daysLeft * dayMs;
  const content = {
    subject: name,
    issuer: 'private CA',
    publicKey: createPublicKey(key),
    notBefore: notAfter - 90 * dayMs,
    notAfter,
    names: [name],
  };
  return { certificate: signCertificate(content, createPrivateKey(createKey())), key };
}
