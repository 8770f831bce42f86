import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { formatHostPort } from '../../base/network.ts';
import type { Config } from '../../host/config/index.ts';
import { processLimits } from '../../host/config/limits.ts';
import { linkCommand, localLogs } from './linked-logs.ts';
import { hostFiles } from './peer-yaml.ts';
import { authorityFolder } from './set-up.ts';
import { isInside, openedFolders } from './unit.ts';

/** Returns a warning for each generated file around a `peer.yaml` that an edit of that configuration has outdated. */
export function outdatedFiles(file: string, config: Config): string[] {
  const read = (name: string): string | undefined => {
    try {
      return readFileSync(join(dirname(file), name), 'utf8');
    } catch {
      return undefined;
    }
  };
  const { address, port } = config.admin.listen;
  const checkedPort = /:(\d+)\/readyz/u.exec(read(hostFiles.keepalived) ?? '')?.[1];
  const unit = read(hostFiles.unit);
  const installer = read(hostFiles.installer);
  const stopSeconds = /^TimeoutStopSec=(\d+)$/mu.exec(unit ?? '')?.[1];
  const isInSite = existsSync(join(dirname(file), '..', authorityFolder, 'cluster.json'));
  const targets = isInSite ? read('../prometheus.yml') : undefined;
  const count = config.processes === 'auto' ? 1 : config.processes;
  const lastPort = port + (count - 1) * processLimits.portStep;
  const findings = [
    checkedPort !== undefined &&
      Number(checkedPort) !== port &&
      `${hostFiles.keepalived} checks port ${checkedPort} instead of the admin server ${formatHostPort(address, port)}, so this host never takes the floating addresses`,
    Number(stopSeconds) * 1_000 <= config.drainTimeoutMs &&
      `${hostFiles.unit} kills the peer after ${stopSeconds} s, before drainTimeoutMs is over`,
    ...openedFolders(config)
      .filter((folder) => !isInside(folder, resolve(dirname(file))))
      .map(
        (folder) =>
          unit?.includes(folder) === false &&
          `${hostFiles.unit} does not let the peer write to ${folder}`,
      ),
    ...localLogs(config, resolve(dirname(file))).map(
      ({ name }) =>
        unit !== undefined &&
        installer?.includes(linkCommand(name)) === false &&
        `${hostFiles.installer} does not link ${name} to a folder that ${hostFiles.unit} lets the peer write to`,
    ),
    targets?.includes(`:${lastPort}`) === false &&
      `prometheus.yml does not scrape the admin port ${lastPort}`,
  ];
  return findings
    .filter((text) => text !== false)
    .map((text) => `${text}; run "sailring init" again to update the generated files`);
}
