import { join, relative } from 'node:path';
import type { Config } from '../../host/config/index.ts';
import { hostFiles } from './peer-yaml.ts';
import { quoted } from './quoted.ts';
import type { Edit } from './shipped.ts';
import { unitFolders, type ResolvedHost } from './site.ts';
import { isInside } from './unit.ts';

/*
 * A relative `log.access` or `log.calls` names a file next to `peer.yaml`, and the systemd unit keeps that folder
 * read-only. `install.sh` therefore creates the file as a symbolic link into the unit's log folder. The same `peer.yaml`
 * then works both in a terminal and under the unit.
 */

/** A log in the folder of the configuration. */
export interface LocalLog {
  readonly key: string;
  /** The path relative to that folder. */
  readonly name: string;
}

/** Returns the logs that a configuration writes into `folder`. */
export function localLogs({ log }: Config, folder: string = unitFolders.configuration): LocalLog[] {
  return Object.entries({ 'log.access': log.access, 'log.calls': log.calls }).flatMap(
    ([key, path]) =>
      path !== undefined && isInside(path, folder) ? [{ key, name: relative(folder, path) }] : [],
  );
}

/** Returns whether a log has the name of another file of the host, which its link would replace. */
export function isNameTaken({ name }: LocalLog, { readPaths }: ResolvedHost): boolean {
  const generated: readonly string[] = Object.values(hostFiles);
  const path = join(unitFolders.configuration, name);
  return generated.includes(name) || readPaths.some((read) => isInside(read, path));
}

/** Returns the line of `install.sh` that links one log. */
export function linkCommand(name: string): string {
  const target = join(unitFolders.logs, name.replaceAll('/', '-'));
  return `link_log ${quoted(join(unitFolders.configuration, name))} ${quoted(target)}`;
}

/** Returns the edits of `install.sh` that link the logs of a host. */
export function logInstallation(host: ResolvedHost): Edit[] {
  const logs = localLogs(host.config).filter((log) => !isNameTaken(log, host));
  const names = [...new Set(logs.map(({ name }) => name))];
  if (names.length === 0) return [];
  // A run in a terminal may have left a log in the host's folder, and its copy would replace the link.
  const skipped = names.map((name) => `! -path ${quoted(`./${name}`)} `).join('');
  const links = `
# The unit keeps ${unitFolders.configuration} read-only, so each log there is a link. An existing log is kept as FILE~.
link_log() {
  install -d "$(dirname "$1")"
  [ -L "$1" ] || ln -s -b "$2" "$1"
}
${names.map(linkCommand).join('\n')}
`;
  return [
    [/(?<=! -name '\*\.generated' )/u, skipped],
    [/(?=\nif update 644 root sailring\.service )/u, links],
  ];
}
