import { X509Certificate } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import { Counters } from '../../base/counters.ts';
import { announcedDigest, combinedDigest } from '../../cluster/state/index.ts';
import { canonicalHost } from '../../host/config/address.ts';
import { readBoundedFile } from '../../host/config/bounded-file.ts';
import { pemFile } from '../../host/config/certificate-pair.ts';
import { loadConfig, effectiveConfig } from '../../host/config/index.ts';
import { configLimits } from '../../host/config/limits.ts';
import { dcrLimits } from '../../protocol/dcr/limits.ts';
import { relativeFilesDigest } from '../../host/io/application/module-version.ts';
import { readHosts } from '../../host/io/dns/hosts.ts';
import { SipResolver } from '../../host/io/dns/index.ts';
import { rulesDigest } from '../../host/io/rules/index.ts';
import type { AdminOptions } from '../admin-client.ts';
import { defaultConfigFile, isAbsent } from '../admin-target.ts';
import { check } from '../commands/check.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';
import { audioFindings } from './audio-findings.ts';
import { errorsInto, queryOwnPeer, type OwnPeer } from './cluster.ts';
import { finding, textOf, verdictOf, type Finding } from './finding.ts';
import { certificateFinding, dnsFinding, probeFinding } from './network-findings.ts';
import type { Circumstances } from './network-findings.ts';
import { hasPath, pathFindings } from './path-findings.ts';
import { statusFindings, unappliedFindings } from './peer-findings.ts';
import { probe } from './probe.ts';
import { storeFindings } from './store-findings.ts';
import { floatingTargets, listenerTargets, publicNames, publicTargets } from './targets.ts';
import type { Settings, Target } from './targets.ts';

/*
 * `sailring doctor` prints the problems of the cluster overview, as `sailring status` does, and adds the checks that a
 * peer cannot make: the files on disk, the DNS name, the public address, and a real request to each listener of this
 * host. It reads the file and the peer, then DNS, and then it probes the sockets. Each step runs its queries
 * concurrently under `cliLimits.doctorTimeoutMs`.
 */

const noFile = finding(
  'skipped',
  'file',
  `${defaultConfigFile} does not exist; if the peer has a configuration file, pass it with --config`,
);

/** Runs `sailring doctor`. Returns 1 if a check has failed or `status --check` would not exit with 0, or else 0. */
export async function doctor(options: AdminOptions, out: CliOutput): Promise<number> {
  const file = options.config ?? defaultConfigFile;
  const [ofFile, peer] = await Promise.all([fileFindings(file), queryOwnPeer(options)]);
  const loaded = loadConfig(file);
  const onDisk = loaded.ok ? (effectiveConfig(loaded.config) as Settings) : undefined;
  // The file may be invalid, or need environment variables that only the service has.
  const settings = onDisk ?? peer.running;
  // A peer that was started with --sip-server or --http-server has no file.
  const hasNoFile = options.config === undefined && peer.running !== undefined && isAbsent(file);
  const checks = [
    ...(hasNoFile ? [noFile] : ofFile),
    ...unappliedFindings(peer, onDisk, await digestOnDisk(settings)),
    ...statusFindings(peer),
    ...(await storeFindings(loaded, peer)),
    ...pathFindings(peer, settings),
    ...(settings === undefined ? [] : await siteFindings(settings, peer)),
  ];
  const verdict = verdictOf(checks);
  out.out(`${options.json === true ? JSON.stringify(verdict) : textOf(checks)}\n`);
  return verdict.ok ? 0 : 1;
}

async function fileFindings(file: string): Promise<Finding[]> {
  const lines: string[] = [];
  // Top-level code that needs the service's environment would cause a lasting warning on a healthy site.
  await check(file, errorsInto(lines), { runsTopLevel: false });
  if (lines.length === 0) return [finding('ok', 'file', `${file} is valid`)];
  return lines.map((line) => {
    if (line.includes(': warning: ')) return finding('warning', 'file', line);
    const isUnset = /the environment variable \S+ is not set/u.test(line);
    return finding(isUnset ? 'skipped' : 'failed', 'file', line);
  });
}

/** Returns the digest that the peer would announce after a reload, or undefined if a file cannot be read. */
async function digestOnDisk(settings: Settings | undefined): Promise<string | undefined> {
  const { file, prefixes, script } = settings?.rules ?? {};
  const digests: (string | undefined)[] = [];
  for (const path of [file, prefixes]) {
    const bytes = await readIfPossible(path, dcrLimits.prefixFileBytesMax);
    if (path !== undefined && bytes === undefined) return undefined;
    digests.push(bytes && rulesDigest(bytes));
  }
  if (script !== undefined) {
    const { digest, isComplete } = await relativeFilesDigest(script);
    if (!isComplete) return undefined;
    digests.push(digest);
  }
  if (digests.every((digest) => digest === undefined)) return undefined;
  const [rules = 'none', ...further] = digests;
  return combinedDigest(announcedDigest(rules), further);
}

async function siteFindings(settings: Settings, peer: OwnPeer): Promise<Finding[]> {
  const { overview, status } = peer;
  const resolved = await resolveNames(settings);
  const own = Object.values(networkInterfaces())
    .flatMap((all = []) => all)
    .map(({ address }) => canonicalHost(address));
  const shared = [...publicTargets(settings, resolved, own), ...floatingTargets(settings)];
  const targets = [...shared.filter((it) => !hasPath(it, overview)), ...listenerTargets(settings)];
  const isResting = status.body !== undefined && status.body.state !== 'ready';
  const known = { isResting, hasScript: settings.rules.script !== undefined, overview };
  const probed = await Promise.all(
    targets.map((it) =>
      targetFindings(it, { ...known, isLocal: own.includes(canonicalHost(it.address)) }),
    ),
  );
  const floating = settings.sip.floating?.public ?? [];
  const ofDns = [...resolved].map(([name, addresses]) => dnsFinding(name, addresses, floating));
  const ofListeners = probed.filter((_, at) => targets[at]!.place === 'listener');
  // A peer that is down is one finding, and not one more for each of its listeners.
  const isDown =
    status.body === undefined && ofListeners.every(([first]) => first!.result === 'failed');
  const shown = isDown ? probed.filter((each) => !ofListeners.includes(each)) : probed;
  return [...ofDns, ...shown.flat(), ...(await audioFindings(settings, resolved))];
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

async function targetFindings(target: Target, known: Circumstances): Promise<Finding[]> {
  const outcome = await probe(target, cliLimits.doctorTimeoutMs);
  const found = probeFinding(target, outcome, known);
  // A router without hairpinning may respond itself, with a certificate of its own.
  const isForeign = target.place === 'outside' && found.result === 'skipped';
  if (outcome.served === undefined || isForeign) return [found];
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
