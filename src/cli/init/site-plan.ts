import { join } from 'node:path';
import { parse } from 'yaml';
import { formatPath } from '../../host/config/index.ts';
import type { AuthorityFolder } from './authority-folder.ts';
import { hostDeployFiles, inputFiles, prometheusToken, siteDeployFiles } from './deploy-files.ts';
import { engineWarnings, withEngines } from './engine-files.ts';
import { type NewFile, copyOf, readText } from './files.ts';
import { GeneratedRecord } from './generated-record.ts';
import { certificateForProcesses, hostFolder, isSecretFile, sharedSecrets } from './host-folder.ts';
import type { Inputs } from './inputs.ts';
import { conflicts, gaps } from './misfits.ts';
import { hostFiles, peerYaml } from './peer-yaml.ts';
import { authorityFolder, mayHaveOwnDeployFiles } from './set-up.ts';
import { keysNotIn } from './settings-warnings.ts';
import type { Files } from './shipped.ts';
import { remoteHosts, type ResolvedHost, type Site } from './site.ts';
import { withSeeds } from './yaml-edits.ts';

/** One run of `sailring init`. */
export interface SiteChange {
  readonly output: string;
  readonly saved: AuthorityFolder;
  /** The site of the previous run, without the operator's edits. Undefined on the first run. */
  readonly before: Site | undefined;
  /** The inputs of the previous run, with the settings that `before` may omit. */
  readonly earlierInputs: Inputs;
  readonly after: Site;
  /** The hosts whose configuration, keys and certificate this run generates. */
  readonly generated: readonly ResolvedHost[];
  readonly removed: readonly ResolvedHost[];
  readonly isOverwriting: boolean;
  /** Whether `--settings` is new or changed. Only then is a conflict an error, so that an existing site can still grow. */
  readonly hasNewSettings: boolean;
}

/** Computes which files of the output folder a run has to write, without writing any. */
export class SitePlan {
  readonly files: NewFile[] = [];
  /** The copies of the edited files that this run replaces. They must be written first. */
  readonly copies: NewFile<Buffer>[] = [];
  readonly warnings: string[] = [];
  /** The hosts whose folders have new or changed files. */
  readonly changedHosts: ResolvedHost[] = [];
  readonly #change: SiteChange;
  readonly #record: GeneratedRecord;
  /** The paths of the configuration files that each warning applies to. */
  readonly #misfits = new Map<string, string[]>();

  /** @throws if a folder belongs to another cluster, or if a generated file would be invalid */
  constructor(change: SiteChange) {
    this.#change = change;
    const { output, saved, before, after } = change;
    this.#record = new GeneratedRecord(output);
    for (const host of after.hosts) {
      const count = this.files.length;
      this.#planHost(host);
      if (this.files.length > count) this.changedHosts.push(host);
    }
    this.#update(
      output,
      siteDeployFiles(after, saved.readToken),
      before && siteDeployFiles(before, saved.readToken),
    );
    this.files.push(this.#record.file());
    this.warnings.push(...engineWarnings(after.setUp));
    for (const [text, [path, ...others]] of this.#misfits)
      this.warnings.push(
        `${path} ${text}${others.length === 0 ? '' : ` (also ${others.join(', ')})`}`,
      );
    const isClosed = remoteHosts(after).some(({ config }) => config.admin.token === undefined);
    if (after.setUp.isAdminOpen !== true && isClosed && remoteHosts(after).length > 1)
      this.warnings.push(
        `the admin servers of this cluster stay on loopback, where Prometheus cannot reach them from another machine; to open them with tokens, set "isAdminOpen": true in ${join(output, authorityFolder, 'cluster.json')} and run "sailring init --overwrite"`,
      );
  }

  #planHost(host: ResolvedHost): void {
    const { output, saved, before, after, generated, isOverwriting } = this.#change;
    const folder = join(output, host.name);
    const path = join(folder, hostFiles.configuration);
    const kept = isOverwriting ? undefined : readText(path);
    if (generated.includes(host)) this.#generate(folder, host);
    else if (kept === undefined) {
      this.warnings.push(
        `${path} is missing, so the files of ${host.name} were not updated; copy its folder back from the host`,
      );
      return;
    }
    this.#record.add(path, host.generatedText);
    this.#recordSecrets(folder, host);
    if (kept !== undefined) this.#keepConfiguration(path, kept, host);
    this.#checkFit(folder, host, kept === undefined);
    this.files.push(...certificateForProcesses(folder, host, after.setUp, saved));
    const earlier = before?.hosts.find(({ name }) => name === host.name);
    this.#update(
      folder,
      hostDeployFiles(host, after),
      before && earlier && hostDeployFiles(earlier, before),
    );
  }

  #generate(folder: string, host: ResolvedHost): void {
    const { saved, after, isOverwriting } = this.#change;
    for (const file of hostFolder(folder, host, after, saved, isOverwriting)) {
      const present = readText(file.path);
      const isEdited =
        present !== undefined &&
        !this.#record.has(file.path, present, undefined) &&
        !this.#isGeneratedConfiguration(file.path, present, host);
      if (isEdited) this.#backUp(file.path);
      this.files.push(file);
    }
  }

  /** A secret that has been rotated in the `authority` folder is outdated at the hosts, and must not count as edited. */
  #recordSecrets(folder: string, host: ResolvedHost): void {
    const { saved, after } = this.#change;
    for (const [name, content] of sharedSecrets(host, after.setUp, saved)) {
      const path = join(folder, name);
      const written = this.files.find((file) => file.path === path)?.content ?? readText(path);
      if (written === content) this.#record.add(path, content);
      else this.#record.keep(path);
    }
  }

  /** Returns whether a file is the host's `peer.yaml` as the previous run has left it, without edits. */
  #isGeneratedConfiguration(path: string, text: string, host: ResolvedHost): boolean {
    const { before, earlierInputs } = this.#change;
    const earlier = before?.hosts.find(({ name }) => name === host.name);
    if (before === undefined || earlier === undefined) return false;
    const seeds = before.hosts.map(({ seed }) => seed);
    return this.#record.has(path, text, peerYaml(earlier, before.setUp, earlierInputs, seeds));
  }

  /** The seeds must list exactly the hosts of the site, because `sailring status` reports a stopped host only if it is a seed. */
  #keepConfiguration(path: string, text: string, host: ResolvedHost): void {
    const { removed, before, after, generated } = this.#change;
    const added = generated.filter(({ name }) => !before?.hosts.some((old) => old.name === name));
    const content = withSeeds(
      withEngines(text, before?.setUp, after.setUp),
      added.map(({ seed }) => seed),
      removed.map(({ address }) => address),
    );
    if (content !== text) this.files.push({ path, content, isSecret: true });
    if (this.#isGeneratedConfiguration(path, text, host)) this.#record.add(path, content);
    if (host.keptError !== undefined) {
      this.#warnOf(path, `is invalid, so the other files ignore your edits: ${host.keptError}`);
      return;
    }
    const edited = keysNotIn(parse(content), parse(host.generatedText))
      .map(formatPath)
      .filter((key) => !['gossip.seeds', 'dataDir'].includes(key));
    if (added.length > 0 && edited.length > 0)
      this.#warnOf(
        path,
        `has keys that ${added.map(({ name }) => name).join(', ')} did not get: ${edited.join(', ')}; copy those that must be the same on all hosts`,
      );
  }

  #checkFit(folder: string, host: ResolvedHost, isNew: boolean): void {
    const { after, hasNewSettings } = this.#change;
    const found = conflicts(host, after);
    if (isNew && hasNewSettings && found.length > 0)
      throw new Error(
        `with these --settings, the configuration of ${host.name} ${found.join('. It ')}`,
      );
    for (const text of [...found, ...gaps(host, after, folder)])
      this.#warnOf(join(folder, hostFiles.configuration), text);
  }

  #warnOf(path: string, text: string): void {
    this.#misfits.set(text, [...(this.#misfits.get(text) ?? []), path]);
  }

  #backUp(path: string): void {
    const copy = copyOf(path);
    this.copies.push(copy);
    const advice = path.endsWith(hostFiles.configuration)
      ? '; move the edits that you need into the --settings file'
      : '';
    this.warnings.push(
      `${path} differed from the generated file; its content is in ${copy.path}${advice}`,
    );
  }

  #isUnedited(name: string, path: string, present: string, earlier: string | undefined): boolean {
    // The record can hold edited rules, because a demo site passes the rule file of one host on to the others.
    if (name === hostFiles.rules && this.#change.isOverwriting) return present === earlier;
    return this.#record.has(path, present, earlier);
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
    for (const [name, content] of wanted)
      this.#updateFile(folder, name, content, previous?.get(name));
  }

  #updateFile(folder: string, name: string, content: string, earlier: string | undefined): void {
    const path = join(folder, name);
    const present = readText(path);
    const isSecret = isSecretFile(name) || name === prometheusToken;
    this.#record.add(path, content);
    if (present === content) return;
    const isOutdated = !this.#record.has(path, content, earlier);
    // The options of rtpengine have no place in `--settings`, so edits stay while the engine's addresses do.
    if (name === hostFiles.engine && present !== undefined && !isOutdated) return;
    if (present === undefined || this.#isUnedited(name, path, present, earlier)) {
      this.files.push({ path, content, isSecret });
    } else if (this.#overwrites(name)) {
      this.files.push({ path, content, isSecret });
      this.#backUp(path);
    } else if (isOutdated || this.#change.isOverwriting) {
      this.files.push({ path: `${path}.generated`, content, isSecret });
      this.warnings.push(
        `${path} was edited and is kept, but it is out of date; merge ${name}.generated into it`,
      );
    }
  }
}
