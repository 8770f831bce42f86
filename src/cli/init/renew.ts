import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { openAuthorityFolder } from './authority-folder.ts';
import { expiryOf } from './authority.ts';
import { readText, writeFiles } from './files.ts';
import { stepsToRenew } from './next-steps.ts';
import { hostFiles } from './peer-yaml.ts';
import type { Host } from './set-up.ts';

/**
 * Renews the certificates of all hosts. Each host keeps its private key, so the key matches both the old and the new
 * certificate while the files are being copied.
 */
export function renew(texts: readonly string[], output: string, now: number): string[] {
  const saved = openAuthorityFolder(output, now);
  const { setUp, authority } = saved;
  if (setUp === undefined)
    throw new Error(
      `${output} contains no cluster to renew; pass the output folder of "sailring init" with --output`,
    );
  if (texts.length > 0)
    throw new Error('--renew renews the certificates of all hosts; omit the host names');
  const renewed = setUp.hosts.flatMap(({ name }) => {
    const folder = join(output, name);
    const ca = join(folder, hostFiles.authority);
    if ((readText(ca) ?? saved.oldCertificate) !== saved.oldCertificate)
      throw new Error(`${ca} belongs to another CA; renew the certificates with that CA`);
    const path = join(folder, hostFiles.certificate);
    return [
      { path: ca, content: authority.certificate, isSecret: false },
      { path, content: authority.issue(name, publicKeyIn(path), setUp.hosts), isSecret: false },
    ];
  });
  writeFiles([...saved.files(setUp), ...renewed]);
  return [
    `New certificates for ${setUp.hosts.map(({ name }) => name).join(', ')}, valid until ${firstExpiry(output, setUp.hosts)}.`,
    ...stepsToRenew(output, setUp.hosts),
  ];
}

/** Returns the public key of a certificate file in PEM format. */
function publicKeyIn(path: string): string {
  try {
    const { publicKey } = new X509Certificate(readText(path) ?? '');
    return publicKey.export({ type: 'spki', format: 'pem' });
  } catch (error) {
    throw new Error(
      `${path} is missing or damaged; copy it back from the host, or remove a decommissioned host with --remove`,
      { cause: error },
    );
  }
}

/** Returns the day on which the first certificate of these hosts expires. */
export function firstExpiry(output: string, hosts: readonly Host[]): string {
  const ends = hosts.map(({ name }) =>
    expiryOf(readText(join(output, name, hostFiles.certificate)) ?? ''),
  );
  return new Date(Math.min(...ends)).toISOString().slice(0, 10);
}
