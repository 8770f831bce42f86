import { createHash } from 'node:crypto';
import { join, relative, resolve } from 'node:path';
import { isRecord } from '../../base/is-record.ts';
import { formatHostPort } from '../../base/network.ts';
import { isSqlitePath } from '../../base/store-address.ts';
import { parseConfig, processConfig, storeOf, type Config } from '../../host/config/index.ts';
import { valueIn } from './applied-settings.ts';
import { readText } from './files.ts';
import type { Inputs } from './inputs.ts';
import { hostFiles, peerYaml } from './peer-yaml.ts';
import { type Host, type SetUp, isRemote } from './set-up.ts';
import { portsOf } from './settings-ports.ts';

/*
 * Resolves the configuration of each host as its peer will. The files for systemd, keepalived, the front end and
 * Prometheus, and the printed steps, take every port, address and path from this result. They therefore follow
 * `--settings` and the operator's edits to a `peer.yaml`.
 */

/** What the operator has asked for. */
export interface SiteDescription {
  readonly setUp: SetUp;
  readonly inputs: Inputs;
  /** The rule file that the hosts of a demo site already have. Peers compare rule files byte by byte. */
  readonly demoRules?: string | undefined;
}

export interface Site extends SiteDescription {
  readonly hosts: readonly ResolvedHost[];
}

export interface ResolvedHost extends Host, Resolution {
  /** The `peer.yaml` that this run would generate. */
  readonly generatedText: string;
  /** The entry for this host in `gossip.seeds`. */
  readonly seed: string;
  /** The configuration of each worker process. With `processes: auto`, only the first is known. */
  readonly processes: readonly Config[];
  /** The error of a kept `peer.yaml`. In that case `config` is that of the generated file. */
  readonly keptError: string | undefined;
}

interface Resolution {
  readonly config: Config;
  /** The paths on the host of all files that the configuration names. */
  readonly readPaths: readonly string[];
}

/** The folders of a host that runs the systemd unit. */
export const unitFolders = {
  configuration: '/etc/sailring',
  state: '/var/lib/sailring',
  logs: '/var/log/sailring',
} as const;

/** Where the files of the hosts come from. */
export interface SiteSources {
  readonly output: string;
  /** The secrets that this run gives to the hosts, by file name. */
  readonly secrets: ReadonlyMap<string, string>;
  /** Whether existing files in the hosts' folders stay. */
  readonly isKeeping: boolean;
}

const standInPrefix = 'StandIn0';

/** Returns whether a secret exists only on the host, so that its value is unknown here. */
export function isStandIn(secret: string): boolean {
  return secret.startsWith(standInPrefix);
}

/** The result is valid as a token, a stamp key and a gossip key. */
function standIn(name: string): string {
  return standInPrefix + createHash('sha256').update(name).digest('hex').slice(0, 24);
}

/** @throws if a generated configuration would be invalid */
export function resolveSite(description: SiteDescription, sources: SiteSources): Site {
  const { setUp, inputs } = description;
  const kept = setUp.hosts.map((host) => {
    const path = join(sources.output, host.name, hostFiles.configuration);
    const text = sources.isKeeping ? readText(path) : undefined;
    return text === undefined ? undefined : resolveText(text, host, sources, true);
  });
  const { gossip: gossipPort } = portsOf(inputs.settings);
  const seeds = setUp.hosts.map(({ address }, at) => {
    const gossip = typeof kept[at] === 'object' ? kept[at].config.gossip : undefined;
    return gossip?.advertise ?? formatHostPort(address, gossip?.listen.port ?? gossipPort);
  });
  const hosts = setUp.hosts.map((host, at): ResolvedHost => {
    const [own, generatedText] = [kept[at], peerYaml(host, setUp, inputs, seeds)];
    const found = typeof own === 'object' ? own : resolveText(generatedText, host, sources, false);
    if (typeof found === 'string')
      throw new Error(`the configuration of ${host.name} would be invalid: ${found}`);
    const count = found.config.processes === 'auto' ? 1 : found.config.processes;
    const processes = Array.from({ length: count }, (_, index) =>
      processConfig(found.config, index + 1, count),
    );
    const keptError = typeof own === 'string' ? own : undefined;
    return { ...host, ...found, generatedText, seed: seeds[at]!, processes, keptError };
  });
  rejectSeparateStores(hosts);
  return { ...description, hosts };
}

function rejectSeparateStores(hosts: readonly ResolvedHost[]): void {
  const files = hosts.filter((host) => isRemote(host) && isSqlitePath(storeOf(host.config) ?? ''));
  if (files.length < 2) return;
  throw new Error(
    'application.store names a SQLite file, which several hosts cannot share; use a PostgreSQL URL, as docs/operate/session-store.md describes',
  );
}

/** Resolves the text of a host's `peer.yaml` with the files that its folder has now. Returns undefined if it is invalid. */
export function configOf(text: string, host: Host, output: string): Config | undefined {
  const found = resolveText(text, host, { output, secrets: new Map(), isKeeping: true }, true);
  return typeof found === 'string' ? undefined : found.config;
}

/** Validates a configuration as `sailring check` would on the host. Returns its errors as text. */
function resolveText(
  text: string,
  host: Host,
  { output, secrets }: SiteSources,
  isKept: boolean,
): Resolution | string {
  const readPaths: string[] = [];
  // A kept file, and one with an `envFile`, may take its secrets from variables that only the host has.
  const hasOwnVariables = isKept || valueIn(text, 'application.envFile') !== undefined;
  const variables = hasOwnVariables ? [...text.matchAll(/\{ *env: *(\w+) *\}/gu)] : [];
  const store = valueIn(text, 'application.store');
  const { file, env } = isRecord(store) ? store : {};
  const storeSources = [typeof file === 'string' && resolve(unitFolders.configuration, file), env];
  const standInFor = (name: string): string =>
    storeSources.includes(name) ? `postgres://${standIn(name)}` : standIn(name);
  const result = parseConfig(text, join(unitFolders.configuration, hostFiles.configuration), {
    hostname: host.name,
    env: {
      ...Object.fromEntries(variables.map(([, name]) => [name!, standInFor(name!)])),
      ...process.env,
      STATE_DIRECTORY: unitFolders.state,
      LOGS_DIRECTORY: unitFolders.logs,
    },
    readFile: (path) => {
      readPaths.push(path);
      const name = relative(unitFolders.configuration, path);
      const there = name.startsWith('..') ? undefined : readText(join(output, host.name, name));
      const content = isKept ? (there ?? secrets.get(name)) : (secrets.get(name) ?? there);
      return Buffer.from(content ?? standInFor(path));
    },
  });
  if (result.ok) return { config: result.config, readPaths };
  // The lines of a generated text mean nothing to the operator, who has not seen it.
  return result.problems
    .map(({ line, message, remedy }) => `${isKept ? `line ${line}: ` : ''}${message}; ${remedy}`)
    .join('. ');
}

/** Returns the `host:port` at which other machines reach the admin server of a host or of one of its worker processes. */
export function adminAddress(host: ResolvedHost, { admin }: Config = host.config): string {
  const { address, port } = admin.listen;
  return formatHostPort(['0.0.0.0', '::'].includes(address) ? host.address : address, port);
}

/** Returns the hosts that run the systemd unit. */
export function remoteHosts({ hosts }: Site): ResolvedHost[] {
  return hosts.filter(isRemote);
}
