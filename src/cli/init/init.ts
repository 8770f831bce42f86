import { dirname, join, relative } from 'node:path';
import { formatWarning } from '../../host/config/index.ts';
import { printError, type CliOutput } from '../output.ts';
import { appliedKeys, rejectDepartingAddresses, restrictionNotes } from './applied-settings.ts';
import { openAuthorityFolder } from './authority-folder.ts';
import { readText, removeFiles, writeFiles } from './files.ts';
import { generatedNames } from './host-folder.ts';
import {
  type Inputs,
  copyPath,
  inputCopies,
  readInputs,
  rejectNewInputs,
  savedInputs,
} from './inputs.ts';
import { layoutAdvice } from './layout-advice.ts';
import {
  type Outcome,
  authorityWarning,
  stepsToConnect,
  stepsToInstall,
  stepsToOpenPorts,
  stepsToRemove,
} from './next-steps.ts';
import { hostFiles } from './peer-yaml.ts';
import { PrintedRecord } from './printed-record.ts';
import { quoted } from './quoted.ts';
import { firstExpiry, renew } from './renew.ts';
import { type InitOptions, requestedSetUp } from './request.ts';
import { scriptNotes } from './script-file.ts';
import { restartKeys } from './restart-keys.ts';
import {
  type Host,
  type RequestedSetUp,
  type SetUp,
  extendSetUp,
  isFromSettings,
} from './set-up.ts';
import {
  droppedServerWarnings,
  missingServerWarnings,
  serversOfSettings,
} from './settings-servers.ts';
import { namingPastedCause, settingsWarnings } from './settings-warnings.ts';
import { type ResolvedHost, type Site, type SiteDescription, resolveSite } from './site.ts';
import { type SiteChange, SitePlan } from './site-plan.ts';

/*
 * `sailring init` generates all files of a site, so that they fit together and operators do not have to create a CA and
 * keys by hand.
 *
 * The output has one folder per host, with its configuration, link certificate, the shared keys and the files for
 * systemd and keepalived. Next to these folders are the files for Prometheus and the front end, and an `authority`
 * folder with the CA key and the description of the site. A later run reads `authority` to add or remove hosts, or to
 * renew certificates.
 *
 * Link keys are never replaced, and edited files only with `--overwrite`, which keeps a copy. All files are computed
 * and validated before the first one is written, so an error leaves the output unchanged unless the disk itself fails.
 */

/**
 * Writes or updates the files of a site, or renews all certificates.
 *
 * @param hosts the hosts as `name=address`
 * @param now Unix time in milliseconds
 * @returns the exit code: 0, or 1 after an error was printed
 */
export function init(
  hosts: readonly string[],
  options: InitOptions,
  out: CliOutput,
  now: number = Date.now(),
): number {
  try {
    const lines = options.renew
      ? renew(hosts, options.output, now)
      : apply(changeOf(hosts, options, now), options, out);
    out.out(`${lines.join('\n')}\n`);
    return 0;
  } catch (error) {
    printError(out, error instanceof Error ? error.message : String(error));
    return 1;
  }
}

function requireLastingAuthority(saved: SiteChange['saved'], output: string): void {
  if (saved.oldCertificate !== undefined && saved.oldCertificate !== saved.authority.certificate)
    throw new Error(
      `the CA certificate would expire before a new host certificate; first run: sailring init --renew --output ${quoted(output)}`,
    );
}

function changeOf(texts: readonly string[], options: InitOptions, now: number): SiteChange {
  const { output } = options;
  const isOverwriting = options.overwrite === true;
  const saved = openAuthorityFolder(output, now);
  const demoRules = isOverwriting ? undefined : rulesOfHosts(output, saved.setUp?.hosts ?? []);
  const earlierInputs = savedInputs(output);
  const before = saved.setUp && { setUp: saved.setUp, inputs: earlierInputs, demoRules };
  if (texts.length === 0) requireChange(options, before !== undefined);
  requireLastingAuthority(saved, output);
  const requested = requestedSetUp(texts, options);
  const inputs = readInputs(earlierInputs, options);
  const setUp = namingPastedCause(inputs.settings, () =>
    setUpOf(before, requested, inputs, isOverwriting),
  );
  if (before !== undefined && !isOverwriting) rejectNewInputs(before.inputs, inputs);
  const secrets = new Map([
    [hostFiles.gossipKey, saved.gossipKey],
    [hostFiles.stampKey, saved.stampKey],
    [hostFiles.adminToken, saved.adminToken],
    [hostFiles.readToken, saved.readToken],
  ]);
  const after = namingPastedCause(inputs.settings, () =>
    resolveSite({ setUp, inputs, demoRules }, { output, secrets, isKeeping: !isOverwriting }),
  );
  const earlier = before && resolveSite(asGenerated(before), { output, secrets, isKeeping: false });
  const named = requested.hosts.map(({ name }) => name);
  return {
    output,
    saved,
    before: earlier,
    earlierInputs,
    after,
    generated: after.hosts.filter(({ name }) => isOverwriting || named.includes(name)),
    removed: earlier?.hosts.filter(({ name }) => requested.removed.includes(name)) ?? [],
    isOverwriting,
    hasNewSettings: inputs.settings !== before?.inputs.settings,
  };
}

/** Releases without a record of their files ignored the settings, but could not take the servers from them either. */
function asGenerated(site: SiteDescription): SiteDescription {
  if (isFromSettings(site.setUp.servers)) return site;
  return { ...site, inputs: { ...site.inputs, settings: undefined } };
}

function setUpOf(
  before: SiteDescription | undefined,
  requested: RequestedSetUp,
  { settings }: Inputs,
  isOverwriting: boolean,
): SetUp {
  const known = before?.setUp;
  const servers = requested.servers ?? serversOfSettings(settings, known?.servers);
  const extended = extendSetUp(known, { ...requested, servers }, isOverwriting);
  const appliedSettings = appliedKeys(known, extended.hosts, before?.inputs.settings, settings);
  const setUp = { ...extended, appliedSettings };
  rejectDepartingAddresses(known, setUp, settings);
  return setUp;
}

/** A warning is printed once, and again if the run replaces edits, which may have stood in for the ignored settings. */
function newSettingsWarnings(
  { output, after: { inputs, hosts, setUp } }: SiteChange,
  options: InitOptions,
  printed: PrintedRecord,
  replacesEdits: boolean,
): string[] {
  if (inputs.settings === undefined) return [];
  const file = options.settings ?? copyPath(output, 'settings');
  const configurations = hosts.map((host) => host.generatedText);
  return settingsWarnings(inputs.settings, file, configurations, setUp.appliedSettings)
    .filter(({ message, remedy }) => printed.add(`${message}; ${remedy}`) || replacesEdits)
    .map(formatWarning);
}

function rulesOfHosts(output: string, hosts: readonly Host[]): string | undefined {
  return hosts
    .map(({ name }) => readText(join(output, name, hostFiles.rules)))
    .find((text) => text !== undefined);
}

/** Without hosts, a run needs an existing site. */
function requireChange({ output, ...options }: InitOptions, hasSite: boolean): void {
  if (!hasSite && options.remove !== undefined)
    throw new Error(
      `${output} contains no cluster; pass the output folder of "sailring init" with --output`,
    );
  if (!hasSite)
    throw new Error('name the hosts, each as name=address; for example peer-1=192.0.2.11');
}

/** Writes the files, and returns the lines to print. */
function apply(change: SiteChange, options: InitOptions, out: CliOutput): string[] {
  const { output, saved, before, after, removed } = change;
  const { files, copies, warnings, changedHosts } = new SitePlan(change);
  const added = after.hosts.filter(({ name }) => !before?.hosts.some((old) => old.name === name));
  const printed = new PrintedRecord(output);
  const outcome: Outcome = {
    output,
    site: after,
    added,
    changed: after.hosts.filter((host) => added.includes(host) || changedHosts.includes(host)),
    written: new Set(files.map(({ path }) => path)),
    restartKeys: new Map(changedHosts.map((host) => [host, restartKeys(host, output, files)])),
    printed,
  };
  const steps = [stepsToOpenPorts, stepsToInstall, stepsToConnect].flatMap((each) => each(outcome));
  const ofSettings = newSettingsWarnings(change, options, printed, copies.length > 0);
  const ofServers = missingServerWarnings(after).filter((text) => printed.add(text));
  const ofListeners = after.hosts
    .filter(({ generatedText }) => files.some(({ content }) => content === generatedText))
    .flatMap((host) => restrictionNotes(host.generatedText, after.inputs.settings, after.setUp));
  const advice = [
    ...new Set(ofListeners),
    ...layoutAdvice(after),
    ...scriptNotes(after.inputs.settings),
  ].filter((text) => printed.add(text));
  writeFiles([
    ...copies,
    ...saved.files(after.setUp),
    ...inputCopies(output, after.inputs),
    ...files,
    printed.file(),
  ]);
  for (const text of ofSettings) out.err(`${text}\n`);
  const lines = [
    ...outcome.changed.map((host) => folderSummary(host, outcome)),
    ...removed.map((host) => removeFolder(output, host, before ?? after)),
    ...[...warnings, ...ofServers, ...droppedServerWarnings(before, after)].map(
      (text) => `warning: ${text}`,
    ),
    ...advice.map((text) => `note: ${text}`),
    ...removed.flatMap((host) => stepsToRemove(host, before ?? after)),
    ...steps,
    ...closingNotes(change, added),
  ];
  if (lines.length === 0)
    return [`${output}: no generated file has changed`, ...settingsNote(change, options)];
  return lines[0] === '' ? lines.slice(1) : lines;
}

/** A run without `--settings` reads the saved copy, and not the file that the operator may have edited. */
function settingsNote({ after }: SiteChange, options: InitOptions): string[] {
  if (after.inputs.settings === undefined || options.settings !== undefined) return [];
  return ['To apply an edited settings file, add --settings FILE --overwrite.'];
}

function folderSummary(host: ResolvedHost, { output, added, written }: Outcome): string {
  const folder = join(output, host.name);
  if (added.includes(host)) return `${folder}: written`;
  const paths = [...written].filter((path) => dirname(path) === folder);
  return `${folder}: updated ${paths.map((path) => relative(folder, path)).join(', ')}`;
}

function closingNotes({ output, before }: SiteChange, added: readonly Host[]): string[] {
  if (before !== undefined) return [];
  return [
    '',
    authorityWarning(output),
    `Certificates expire on ${firstExpiry(output, added)}. Before then, run: sailring init --renew --output ${quoted(output)}`,
  ];
}

/** Deletes the generated files of a host. Files that the operator has added stay. */
function removeFolder(output: string, host: ResolvedHost, site: Site): string {
  const folder = join(output, host.name);
  const remaining = removeFiles(folder, generatedNames(folder, host, site));
  return `${folder}: deleted${remaining.length === 0 ? '' : `, except for ${remaining.join(', ')}`}`;
}
