import { dirname, resolve } from 'node:path';
import { isRecord } from '../../base/is-record.ts';
import { formatHostPort } from '../../base/network.ts';
import { memoryStore } from '../../base/store-address.ts';
import { isLoopback, parseHostPort } from '../../host/config/address.ts';
import { parseConfig, type ConfigResult, type ConfigWorld } from '../../host/config/index.ts';
import { machine, readConfigText } from '../../host/config/config-text.ts';
import { mergeLayers } from '../../host/config/sections/server-settings.ts';
import { mediaKeys, overUdp, siteSettings } from '../../host/config/site-settings.ts';
import { peerLimits } from '../../host/core/limits.ts';
import { packageFile } from '../../host/package.ts';
import { cliLimits } from '../limits.ts';
import { clusterAddress, type ClusterPorts, type PeerPorts } from './cluster-ports.ts';
import { defaultStore } from './cluster-store.ts';

/*
 * The configuration of a peer of `sailring cluster` has three layers: defaults for a first try, the file of
 * `--settings`, and above both the command's options and the cluster's own addresses.
 */

/** All that the launcher has decided. Each peer gets it as JSON, and reads the files itself. All paths are absolute. */
export interface ClusterPlan {
  readonly ports: ClusterPorts;
  /** The secret of the stamp key. */
  readonly secret: string;
  /** The secret that keeps other processes out of the cluster. */
  readonly memberSecret: string;
  /** The temporary folder that holds the peers' data folders. */
  readonly folder: string;
  readonly settings?: string | undefined;
  readonly rules?: string | undefined;
  readonly module?: string | undefined;
  readonly envFile?: string | undefined;
  readonly store?: string | undefined;
  readonly isWatched: boolean;
}

/** The rules that apply unless the options or the settings name others. */
export const defaultRules: string = packageFile('dcr-examples/conference.xml');

export interface LocalConfig {
  readonly result: ConfigResult;
  /** The keys of the settings that a local cluster cannot use. */
  readonly ignoredKeys: readonly string[];
}

/** Reads and validates the configuration of one peer. Errors have their positions in the settings. */
export function localConfig(
  plan: ClusterPlan,
  peer: PeerPorts,
  world: ConfigWorld = machine,
): LocalConfig {
  const read = plan.settings === undefined ? undefined : readConfigText(plan.settings, world);
  let ignoredKeys: readonly string[] = [];
  if (read?.ok === false) return { result: { ok: false, problems: [read.problem] }, ignoredKeys };
  const name = plan.settings ?? 'sailring cluster';
  const result = parseConfig(read?.text ?? '', name, world, (content) => {
    const site = siteSettings(content, isRecord(content) ? keysOfOtherHosts(content) : []);
    ({ ignoredKeys } = site);
    return isRecord(site.usable) ? layered(site.usable, plan, peer, dirname(name)) : content;
  });
  if (!result.ok) return { result, ignoredKeys };
  const config = { ...result.config, memberSecret: plan.memberSecret };
  return { result: { ...result, config }, ignoredKeys };
}

type Settings = Readonly<Record<string, unknown>>;

/** @param folder the base of the relative paths in the settings */
function layered(
  { application: named, ...settings }: Settings,
  plan: ClusterPlan,
  peer: PeerPorts,
  folder: string,
): object {
  const application = applicationOf(named, plan, folder);
  const { trunks } = settings;
  const isDemo = application['module'] === 'demo';
  const defaults = {
    rules: { file: defaultRules },
    log: { level: 'warn' },
    ...(isDemo && { http: { cookies: { sessionCookies: ['CONFSESSION'] } } }),
  };
  return mergeLayers(defaults, settings, ownKeys(plan, peer), {
    application,
    ...(Array.isArray(trunks) && { trunks: trunks.map(withoutTls) }),
    ...(plan.rules !== undefined && { rules: { file: plan.rules } }),
    ...(peer.inspector !== undefined && {
      http: { timeouts: { responseMs: peerLimits.breakpointMs } },
    }),
  });
}

/** Lists the keys with which a peer would use the site's servers or media engines. Trunks cannot leave the loopback address. */
function keysOfOtherHosts({ application, media }: Settings): string[] {
  const engines = isRecord(media) ? [media['engines']].flat() : [];
  return [
    ...(isRecord(application) && application['kind'] === 'upstream' ? ['application'] : []),
    ...(engines.every(isOnThisMachine) ? [] : mediaKeys),
  ];
}

/** @param server a gateway or a media engine, as the settings have it */
export function isOnThisMachine(server: unknown): boolean {
  const address = isRecord(server) ? server['address'] : server;
  return typeof address === 'string' && isLoopback(parseHostPort(address)?.host ?? address);
}

function withoutTls(trunk: unknown): unknown {
  return isRecord(trunk) && trunk['transport'] === 'tls' ? overUdp(trunk) : trunk;
}

/** The demo runs if neither the options nor the settings name a module. */
function applicationOf(
  named: unknown,
  { module: chosen, envFile, store, ports }: ClusterPlan,
  folder: string,
): Settings {
  const own = isRecord(named) ? named : {};
  const module = chosen ?? own['module'] ?? 'demo';
  return {
    kind: 'embedded',
    ...own,
    module,
    ...(envFile !== undefined && { envFile }),
    store: store ?? storeFor(module, folder, ports),
  };
}

function storeFor(module: unknown, folder: string, { sip }: ClusterPorts): string {
  const isFile = typeof module === 'string' && module !== 'demo';
  return isFile ? defaultStore(resolve(folder, module), sip) : memoryStore;
}

function ownKeys({ ports, secret, folder, isWatched }: ClusterPlan, peer: PeerPorts): object {
  const listen = (port: number): { address: string; port: number } => ({
    address: clusterAddress,
    port,
  });
  const seeds = ports.peers
    .filter((other) => other.name !== peer.name)
    .map((other) => formatHostPort(clusterAddress, other.gossip));
  return {
    name: peer.name,
    dataDir: resolve(folder, peer.name),
    gossip: { listen: listen(peer.gossip), seeds, profile: 'fast' },
    link: { listen: listen(peer.link) },
    stamps: { keys: [{ id: 'cluster', secret }] },
    sip: {
      publicAddress: formatHostPort(clusterAddress, ports.sip),
      listeners: [
        { transport: 'udp', ...listen(peer.sip) },
        { transport: 'tcp', ...listen(peer.sip) },
      ],
      internal: listen(peer.internal),
    },
    http: { listeners: [listen(peer.http)] },
    admin: { listen: listen(peer.admin) },
    // Loopback loses no packets, so a drain need not wait for retransmissions.
    drainQuietMs: 1_000,
    drainStreamsMs: 0,
    ...(isWatched && { drainTimeoutMs: cliLimits.watchDrainMs }),
  };
}
