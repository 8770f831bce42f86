import { join } from 'node:path';
import { formatHostPort } from '../../config/address.ts';
import { defaultPorts } from '../../config/ports.ts';
import type { AuthorityFolder } from './authority-folder.ts';
import { hostDeployFiles, prometheusToken, siteDeployFiles } from './deploy-files.ts';
import type { Files, Site } from './deploy-files.ts';
import { type NewFile, readText } from './files.ts';
import { hostFolder, isSecretFile, misfits } from './host-folder.ts';
import { hostFiles } from './peer-yaml.ts';
import { type Host, authorityFolder, isRemote, mayHaveOwnDeployFiles } from './set-up.ts';
import { withoutSeeds } from './yaml-edits.ts';

/** One run of `sailring init`. */
export interface SiteChange {
  readonly output: string;
  readonly saved: AuthorityFolder;
  /** The site as the previous run left it, or undefined on the first run. */
  readonly before: Site | undefined;
  readonly after: Site;
  /** The hosts whose configuration, keys and certificate this run generates. */
  readonly generated: readonly Host[];
  readonly removed: readonly Host[];
  readonly isOverwriting: boolean;
}

/** The files that an option or the demo supplies, and that must be the same on all hosts. */
const inputFiles: readonly string[] = [hostFiles.rules, hostFiles.tlsCertificate, hostFiles.tlsKey];

/** Computes which files of the output folder a run has to write, without writing any. */
export class SitePlan {
  readonly files: NewFile[] = [];
  readonly warnings: string[] = [];
  /** The hosts whose folders have new or changed files. */
  readonly changedHosts: Host[] = [];
  readonly #change: SiteChange;

  /** @throws if a folder belongs to another cluster, or if a generated file would be invalid */
  constructor(change: SiteChange) {
    this.#change = change;
    const { output, saved, before, after } = change;
    for (const host of after.setUp.hosts) {
      const count = this.files.length;
      this.#planHost(host);
      if (this.files.length > count) this.changedHosts.push(host);
    }
    this.#update(
      output,
      siteDeployFiles(after, saved.readToken),
      before && siteDeployFiles(before, saved.readToken),
    );
    if (after.setUp.isAdminOpen !== true && after.setUp.hosts.filter(isRemote).length > 1)
      this.warnings.push(
        `the admin servers of this cluster stay on loopback, where Prometheus cannot reach them from another machine; to open them with tokens, set "isAdminOpen": true in ${join(output, authorityFolder, 'cluster.json')} and run "sailring init --overwrite"`,
      );
  }

  #planHost(host: Host): void {
    const { output, saved, before, after, generated, isOverwriting } = this.#change;
    const folder = join(output, host.name);
    const path = join(folder, hostFiles.configuration);
    const kept = isOverwriting ? undefined : readText(path);
    if (generated.includes(host))
      this.files.push(...hostFolder(folder, host, after, saved, isOverwriting));
    else if (kept === undefined) {
      this.warnings.push(
        `${path} is missing, so the files of ${host.name} were not updated; copy its folder back from the host`,
      );
      return;
    }
    if (kept !== undefined) this.#keepConfiguration(path, kept, host);
    const earlier = before?.setUp.hosts.find(({ name }) => name === host.name);
    this.#update(
      folder,
      hostDeployFiles(host, after),
      before && earlier && hostDeployFiles(earlier, before),
    );
  }

  /** A new host need not be a seed of the others, because it contacts them itself. A removed host must not stay one. */
  #keepConfiguration(path: string, text: string, host: Host): void {
    const { removed, after } = this.#change;
    const seeds = removed.map(({ address }) => formatHostPort(address, defaultPorts.gossip));
    const content = withoutSeeds(text, seeds);
    if (content !== text) this.files.push({ path, content, isSecret: true });
    this.warnings.push(...misfits(path, text, host, after.setUp));
  }

  /** Saves a file that this run replaces, because it may be the operator's own work and not an edited copy. */
  #backUp(path: string, content: string, isSecret: boolean): void {
    this.files.push({ path: `${path}.replaced`, content, isSecret });
    this.warnings.push(
      `${path} differed from the generated file; its content is in ${path}.replaced`,
    );
  }

  /** Returns whether this run replaces a file even if it has been edited. */
  #overwrites(name: string): boolean {
    const { before, isOverwriting } = this.#change;
    const mayBeOwn = before !== undefined && mayHaveOwnDeployFiles(before.setUp);
    return isOverwriting && (!mayBeOwn || inputFiles.includes(name));
  }

  /**
   * Replaces each file that still has the content of the previous run. An edited file is kept, and if the site has
   * changed, its new version is written next to it.
   */
  #update(folder: string, wanted: Files, previous: Files | undefined): void {
    for (const [name, content] of wanted) {
      const path = join(folder, name);
      const [present, earlier] = [readText(path), previous?.get(name)];
      const isSecret = isSecretFile(name) || name === prometheusToken;
      if (present === content) continue;
      if (present === undefined || present === earlier) {
        this.files.push({ path, content, isSecret });
      } else if (this.#overwrites(name)) {
        this.files.push({ path, content, isSecret });
        if (!inputFiles.includes(name)) this.#backUp(path, present, isSecret);
      } else if (content !== earlier || this.#change.isOverwriting) {
        this.files.push({ path: `${path}.generated`, content, isSecret });
        this.warnings.push(
          `${path} was edited and is kept, but it is out of date; merge ${name}.generated into it`,
        );
      }
    }
  }
}
