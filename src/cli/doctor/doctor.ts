import { X509Certificate } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import type { Overview } from '../../admin/overview/shape.ts';
import { Counters } from '../../base/counters.ts';
import { announcedDigest, digestWithPrefixes } from '../../cluster/state/index.ts';
import { readBoundedFile } from '../../config/bounded-file.ts';
import { pemFile } from '../../config/certificate-pair.ts';
import { loadConfig, shownConfig } from '../../config/index.ts';
import { configLimits } from '../../config/limits.ts';
import { dcrLimits } from '../../dcr/limits.ts';
import { readHosts } from '../../io/dns/hosts.ts';
import { SipResolver } from '../../io/dns/index.ts';
import { rulesDigest } from '../../io/rules/index.ts';
import type { AdminOptions } from '../admin-client.ts';
import { defaultConfigFile } from '../admin-target.ts';
import { check } from '../commands/check.ts';
import { visible } from '../dcr/explanation.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';
import { packageVersion } from '../package.ts';
import { errorsInto, queryOtherPeer, queryOwnPeer } from './cluster.ts';
import type { OtherPeer, OwnPeer } from './cluster.ts';
import { finding, type Finding } from './finding.ts';
import { certificateFinding, dnsFinding, probeFinding } from './network-findings.ts';
import { engineFindings, gossipFindings, settingsFinding } from './peer-findings.ts';
import { probe } from './probe.ts';
import { floatingTargets, listenerTargets, publicNames, publicTargets } from './targets.ts';
import type { Settings, Target } from './targets.ts';

/*
 * `sailring doctor` tests a site as its clients reach it. It works in three steps, each of which runs its queries
 * concurrently under `cliLimits.doctorTimeoutMs`: it reads the file and the peer of this host, then DNS and the other
 * peers, and then it probes every socket that these have named.
 */

/** Runs `sailring doctor`. Returns 1 if a check has failed, or else 0. */
export async function doctor(options: AdminOptions, out: CliOutput): Promise<number> {
  const file = options.config ?? defaultConfigFile;
  const [ofFile, peer] = await Promise.all([fileFindings(file), queryOwnPeer(options)]);
  const loaded = loadConfig(file);
  // The file may be invalid, or need environment variables that only the service has.
  const settings = loaded.ok ? (shownConfig(loaded.config) as Settings) : peer.running;
  const checks = [
    ...ofFile,
    ...(await ownPeerFindings(peer, settings)),
    ...(settings === undefined ? [] : await siteFindings(settings, peer, options)),
  ];
  const isOk = checks.every(({ result }) => result !== 'failed');
  const lines = options.json === true ? [JSON.stringify({ ok: isOk, checks })] : checks.map(lineOf);
  out.out(`${lines.join('\n')}\n`);
  return isOk ? 0 : 1;
}

function lineOf({ result, check, text, remedy }: Finding): string {
  const word = result === 'ok' || result === 'skipped' ? result : result.toUpperCase();
  return visible(
    `${word.padEnd(7)}  ${check}: ${text}${remedy === undefined ? '' : `; ${remedy}`}`,
  );
}

async function fileFindings(file: string): Promise<Finding[]> {
  const lines: string[] = [];
  await check(file, errorsInto(lines));
  if (lines.length === 0) return [finding('ok', 'file', `${file} is valid`)];
  return lines.map((line) => {
    if (line.includes(': warning: ')) return finding('warning', 'file', line);
    const isUnset = /the environment variable \S+ is not set/u.test(line);
    return finding(isUnset ? 'skipped' : 'failed', 'file', line);
  });
}

/** Returns the digest that the peer would announce after a reload, or undefined if a file cannot be read. */
async function digestOnDisk(settings: Settings | undefined): Promise<string | undefined> {
  const { file, prefixes } = settings?.rules ?? {};
  const rules = await readIfPossible(file, dcrLimits.fileBytesMax);
  const table = await readIfPossible(prefixes, dcrLimits.prefixFileBytesMax);
  if ((file !== undefined && !rules) || (prefixes !== undefined && !table) || !(rules ?? table))
    return undefined;
  return digestWithPrefixes(
    rules ? announcedDigest(rulesDigest(rules)) : 'none',
    table && rulesDigest(table),
  );
}

async function ownPeerFindings(
  { status, overview }: OwnPeer,
  settings: Settings | undefined,
): Promise<Finding[]> {
  if (status.body?.rules === undefined) return [finding('failed', 'peer', status.error)];
  const found = [
    finding('ok', 'peer', `${status.body.name} is running and ${status.body.state}`),
    ...gossipFindings(status.body, await digestOnDisk(settings)),
  ];
  if (overview === undefined) return found;
  const { severity, summary } = overview;
  const result = severity === 'critical' ? 'failed' : severity;
  const remedy = result === 'ok' ? undefined : 'run "sailring status"';
  return [...found, finding(result, 'status', summary, remedy), ...engineFindings(overview)];
}

async function siteFindings(
  settings: Settings,
  peer: OwnPeer,
  options: AdminOptions,
): Promise<Finding[]> {
  const [resolved, { others, found }] = await Promise.all([
    resolveNames(settings),
    comparePeers(settings, peer, options),
  ]);
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map((a) => a.address));
  const targets = [
    ...publicTargets(settings, resolved, own),
    ...floatingTargets(settings),
    ...listenerTargets(settings),
    ...others.flatMap((other) => listenerTargets(other.settings, other.host)),
  ];
  const probed = await Promise.all(targets.map((each) => targetFindings(each, peer.overview)));
  const floating = settings.sip.floating?.public ?? [];
  const ofDns = [...resolved].map(([name, addresses]) => dnsFinding(name, addresses, floating));
  const ofListeners = probed.filter((_, at) => targets[at]!.place === 'listener');
  // A peer that is down is one finding, and not one more for each of its listeners.
  const isDown =
    peer.status.body === undefined && ofListeners.every(([first]) => first!.result === 'failed');
  const shown = isDown ? probed.filter((each) => !ofListeners.includes(each)) : probed;
  return [...found, ...ofDns, ...shown.flat()];
}

async function comparePeers(
  settings: Settings,
  { overview, running }: OwnPeer,
  options: AdminOptions,
): Promise<{ others: OtherPeer[]; found: Finding[] }> {
  const others: OtherPeer[] = [];
  const living = overview?.peers.filter(({ processes }) => processes > 0) ?? [];
  const found = living.map(async (row) => {
    const skipped = (text: string): Finding => finding('skipped', `settings ${row.name}`, text);
    if (row.version !== packageVersion()) return skipped('it runs another release');
    if (row.name === running?.name) return settingsFinding(settings, running);
    const other = await queryOtherPeer(row, settings, options);
    if (typeof other === 'string') return skipped(other);
    others.push(other);
    return settingsFinding(settings, other.settings);
  });
  return {
    found: await Promise.all(found),
    others: others.sort((a, b) => a.settings.name.localeCompare(b.settings.name)),
  };
}

/** Clients do not have the hosts file of this machine, so it counts only for a name that DNS does not know. */
async function resolveNames(settings: Settings): Promise<Map<string, readonly string[]>> {
  const resolver = new SipResolver({
    ...settings.sip.dns,
    counters: new Counters(),
    now: () => performance.now(),
    transports: new Set(['UDP']),
    hosts: new Map(),
  });
  const timer = setTimeout(() => resolver.close(), cliLimits.doctorTimeoutMs);
  const entries = publicNames(settings).map(async (host) => {
    const found = await new Promise<string[]>((resolve) =>
      resolver.resolve({ scheme: 'sip', host, port: 1, transport: 'UDP' }, '', (targets) =>
        resolve(targets.map(({ address }) => address).sort()),
      ),
    );
    return [host, found.length > 0 ? found : (readHosts().get(host.toLowerCase()) ?? [])] as const;
  });
  const resolved = new Map(await Promise.all(entries));
  clearTimeout(timer);
  resolver.close();
  return resolved;
}

async function targetFindings(target: Target, overview: Overview | undefined): Promise<Finding[]> {
  const outcome = await probe(target, cliLimits.doctorTimeoutMs);
  const found = probeFinding(target, outcome, overview);
  // A router without hairpinning may respond itself, with a certificate of its own.
  if (outcome.served === undefined || found.result === 'skipped') return [found];
  const onDisk = await Promise.all((target.files ?? []).map(fingerprintIn));
  return [found, certificateFinding(target, outcome.served, onDisk.flat(), Date.now())];
}

async function fingerprintIn(file: string): Promise<string[]> {
  try {
    const { content } = pemFile(file, await readBoundedFile(file, configLimits.pemFileBytesMax));
    return [new X509Certificate(content).fingerprint256];
  } catch {
    // The check of the configuration file reports a certificate file that cannot be used.
    return [];
  }
}

/** The check of the configuration file reports a file that cannot be read. */
async function readIfPossible(
  file: string | undefined,
  bytesMax: number,
): Promise<Buffer | undefined> {
  return file === undefined ? undefined : readBoundedFile(file, bytesMax).catch(() => undefined);
}
