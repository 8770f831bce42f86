import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { namesPeer } from '../../host/config/certificate-pair.ts';
import { possibleProcessNames } from '../../host/config/index.ts';
import { createKey } from './authority.ts';
import type { AuthorityFolder } from './authority-folder.ts';
import { hostDeployFiles } from './deploy-files.ts';
import { type NewFile, readText } from './files.ts';
import { hostFiles } from './peer-yaml.ts';
import { type Host, type SetUp, isRemote, mayHaveOwnDeployFiles } from './set-up.ts';
import type { ResolvedHost, Site } from './site.ts';

const secrets: readonly string[] = [
  hostFiles.gossipKey,
  hostFiles.stampKey,
  hostFiles.key,
  hostFiles.adminToken,
  hostFiles.readToken,
  hostFiles.tlsKey,
];
/** The files that must be identical on all hosts of a cluster. */
const shared: readonly string[] = [hostFiles.gossipKey, hostFiles.stampKey, hostFiles.authority];

export function isSecretFile(name: string): boolean {
  return secrets.includes(name);
}

/**
 * Returns the configuration, keys and certificates that have to be written to a host's folder.
 *
 * @param isOverwriting whether to replace files that differ; the host's private key and certificate are always kept
 * @throws if the folder belongs to another cluster
 */
export function hostFolder(
  folder: string,
  host: ResolvedHost,
  site: Site,
  saved: AuthorityFolder,
  isOverwriting: boolean,
): NewFile[] {
  const there = (name: string): string | undefined => readText(join(folder, name));
  const files = new Map<string, string>([
    [hostFiles.configuration, host.generatedText],
    ...sharedSecrets(host, site.setUp, saved),
    [hostFiles.authority, saved.authority.certificate],
    ...linkFiles(host.name, site.setUp, saved, there),
  ]);
  if (isOverwriting && hasOwnAuthority(there, saved)) files.delete(hostFiles.authority);
  return [...files].flatMap(([name, content]) => {
    const path = join(folder, name);
    const old = there(name);
    if (old === content) return [];
    if (old !== undefined && !isOverwriting) {
      if (!shared.includes(name)) return [];
      throw new Error(
        `${path} already exists and belongs to another cluster; move the folder away, or add --overwrite`,
      );
    }
    return [{ path, content, isSecret: isSecretFile(name) }];
  });
}

/** Returns the keys and tokens that a host gets from the `authority` folder. */
export function sharedSecrets(
  host: Host,
  { isAdminOpen }: SetUp,
  saved: AuthorityFolder,
): Map<string, string> {
  const files = new Map<string, string>([
    [hostFiles.gossipKey, saved.gossipKey],
    [hostFiles.stampKey, saved.stampKey],
  ]);
  if (isRemote(host) && isAdminOpen === true)
    files.set(hostFiles.adminToken, saved.adminToken).set(hostFiles.readToken, saved.readToken);
  return files;
}

/** A link certificate from the operator's own CA works only with the `ca.pem` beside it. */
function hasOwnAuthority(
  there: (name: string) => string | undefined,
  { authority, oldCertificate }: AuthorityFolder,
): boolean {
  // If this run has created the CA, the certificate is from the lost CA of an earlier run.
  if (oldCertificate === undefined) return false;
  if (there(hostFiles.key) === undefined || there(hostFiles.authority) === undefined) return false;
  const { publicKey } = new X509Certificate(authority.certificate);
  try {
    return !new X509Certificate(there(hostFiles.certificate) ?? '').verify(publicKey);
  } catch {
    return false;
  }
}

/** Returns the names of the files that `sailring init` has written to a host's folder. */
export function generatedNames(folder: string, host: ResolvedHost, site: Site): string[] {
  const { configuration, key, certificate, adminToken, readToken } = hostFiles;
  const tokens = site.setUp.isAdminOpen === true ? [adminToken, readToken] : [];
  const deployed = [...hostDeployFiles(host, site)].flatMap(([name, content]) => {
    const isOwn = mayHaveOwnDeployFiles(site.setUp) && readText(join(folder, name)) !== content;
    return isOwn ? [`${name}.generated`] : [name, `${name}.generated`];
  });
  return [configuration, key, certificate, ...shared, ...tokens, ...deployed];
}

/**
 * Returns a new link certificate for a host whose present one is from this site's CA and lacks the name of a worker
 * process, as those of an existing site may.
 */
export function certificateForProcesses(
  folder: string,
  { name, config: { processes } }: ResolvedHost,
  { hosts }: SetUp,
  { authority }: AuthorityFolder,
): NewFile[] {
  const path = join(folder, hostFiles.certificate);
  const text = readText(path);
  if (processes === 1 || text === undefined || readText(join(folder, hostFiles.key)) === undefined)
    return [];
  const present = new X509Certificate(text);
  const names = possibleProcessNames(name).slice(0, processes === 'auto' ? undefined : processes);
  if (names.every((each) => namesPeer(present.subjectAltName, each))) return [];
  if (!present.verify(new X509Certificate(authority.certificate).publicKey)) return [];
  const key = present.publicKey.export({ type: 'spki', format: 'pem' });
  return [{ path, content: authority.issue(name, key, hosts), isSecret: false }];
}

/**
 * Returns the private key and certificate files for a host's links. Existing files are kept, except that a certificate
 * is replaced if its private key is missing.
 */
function linkFiles(
  peer: string,
  { hosts }: SetUp,
  { authority }: AuthorityFolder,
  there: (name: string) => string | undefined,
): [string, string][] {
  const key = there(hostFiles.key);
  const certificate = key === undefined ? undefined : there(hostFiles.certificate);
  const ownKey = key ?? createKey();
  return [
    [hostFiles.key, ownKey],
    [hostFiles.certificate, certificate ?? authority.issue(peer, ownKey, hosts)],
  ];
}
