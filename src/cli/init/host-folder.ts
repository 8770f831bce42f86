import { dirname, basename, join, resolve } from 'node:path';
import { parseAdminAccess } from '../../config/admin-access.ts';
import { isLoopback, parseHostPort } from '../../config/address.ts';
import { parseConfig } from '../../config/index.ts';
import { createKey } from './authority.ts';
import type { AuthorityFolder } from './authority-folder.ts';
import { hostDeployFiles, type Site } from './deploy-files.ts';
import { type NewFile, readText } from './files.ts';
import { dataDirLine, hostFiles, peerYaml } from './peer-yaml.ts';
import { type Host, type SetUp, isRemote, mayHaveOwnDeployFiles } from './set-up.ts';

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
 * @throws if the folder belongs to another cluster or the configuration would be invalid
 */
export function hostFolder(
  folder: string,
  host: Host,
  site: Site,
  saved: AuthorityFolder,
  isOverwriting: boolean,
): NewFile[] {
  const there = (name: string): string | undefined => readText(join(folder, name));
  const files = new Map<string, string>([
    [hostFiles.configuration, peerYaml(host, site.setUp, site.inputs)],
    [hostFiles.gossipKey, saved.gossipKey],
    [hostFiles.stampKey, saved.stampKey],
    [hostFiles.authority, saved.authority.certificate],
    ...linkFiles(host.name, site.setUp, saved, there),
  ]);
  if (isRemote(host) && site.setUp.isAdminOpen === true)
    files.set(hostFiles.adminToken, saved.adminToken).set(hostFiles.readToken, saved.readToken);
  check(host.name, folder, new Map([...files, ...hostDeployFiles(host, site)]));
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

/** Returns the names of the files that `sailring init` has written to a host's folder. */
export function generatedNames(folder: string, host: Host, site: Site): string[] {
  const { configuration, key, certificate, adminToken, readToken } = hostFiles;
  const tokens = site.setUp.isAdminOpen === true ? [adminToken, readToken] : [];
  const deployed = [...hostDeployFiles(host, site)].flatMap(([name, content]) => {
    const isOwn = mayHaveOwnDeployFiles(site.setUp) && readText(join(folder, name)) !== content;
    return isOwn ? [`${name}.generated`] : [name, `${name}.generated`];
  });
  return [configuration, key, certificate, ...shared, ...tokens, ...deployed];
}

/** Returns warnings about a kept configuration that does not fit the unit, the health checks or Prometheus. */
export function misfits(path: string, text: string, host: Host, setUp: SetUp): string[] {
  if (!isRemote(host)) return [];
  const warnings: string[] = [];
  const admin = parseAdminAccess(text, path);
  const isLocal =
    admin.ok && isLoopback(parseHostPort(admin.address)!.host) && admin.token === undefined;
  if (isLocal && setUp.isAdminOpen === true)
    warnings.push(
      `${path} has its admin server on loopback, where Prometheus and health checks cannot reach it; set admin.listen, admin.token and admin.readToken, or add --overwrite to regenerate the file`,
    );
  if (/^dataDir: data\b/mu.test(text))
    warnings.push(
      `${path} has a dataDir that the systemd unit cannot write to; to use the unit, write "${dataDirLine(host).text.split(' #')[0]}"`,
    );
  return warnings;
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

/** Validates the configuration as `sailring check` would, without writing any file, and throws its errors. */
function check(peer: string, folder: string, files: ReadonlyMap<string, string>): void {
  const result = parseConfig(
    files.get(hostFiles.configuration)!,
    join(folder, hostFiles.configuration),
    {
      hostname: '',
      env: process.env,
      // `--settings` may name files that exist only on the hosts. The installer checks those, so they get a stand-in here.
      readFile: (path) =>
        Buffer.from(
          (dirname(path) === resolve(folder) ? files.get(basename(path)) : undefined) ??
            'x'.repeat(32),
        ),
    },
  );
  if (result.ok) return;
  const errors = result.problems.map(({ message, remedy }) => `${message}; ${remedy}`);
  throw new Error(`the configuration of ${peer} would be invalid: ${errors.join('. ')}`);
}
