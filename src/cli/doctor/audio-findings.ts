import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import {
  canonicalHost,
  isLoopback,
  parseAdvertised,
  parseHostPort,
} from '../../host/config/address.ts';
import { findsOthers, formatPath, processConfig, type Config } from '../../host/config/index.ts';
import { listenAddresses } from '../../host/config/sockets.ts';
import { moduleFiles } from '../../host/io/application/module-version.ts';
import {
  advertisedHost,
  audioSettingsOf,
  callerListeners,
  floatingHosts,
  gossipHost,
  publicHost,
  type HostNetwork,
} from '../../host/io/audio-settings.ts';
import { scopeOf } from '../../proxy/sip-proxy/flows/hidden-client.ts';
import type { AudioSettings } from '../../sessions/module/interface.ts';
import { finding, type Finding } from './finding.ts';
import type { Settings } from './targets.ts';

const check = 'audio';
const addressRemedy =
  'set application.audio.address to the address at which callers reach this host';

type Problem = readonly [text: string, remedy: string];
/** The addresses of the public names. */
type Resolved = ReadonlyMap<string, readonly string[]>;

/**
 * Shows where a module receives audio. Many modules have no audio, so a problem is a warning only if the file has
 * `application.audio` or the module imports the library.
 */
export async function audioFindings(
  settings: Settings,
  resolved: Resolved,
  network?: HostNetwork,
): Promise<Finding[]> {
  const { application } = settings;
  if (application?.kind !== 'embedded') return [];
  const config = configOf(settings);
  const audio = await audioSettingsOf(config, network);
  const { address, listenAddress, portMin, portMax } = audio;
  const nat = address === listenAddress ? '' : ', which a NAT must forward to this host';
  const where = `${address}, UDP ports ${portMin}-${portMax}${nat}`;
  const problems = [addressProblem(address, config, resolved), portProblem(audio, config)].filter(
    (problem) => problem !== undefined,
  );
  if (problems.length === 0) return [finding('ok', check, where)];
  const isUsed = application.audio !== undefined || (await importsAudio(application.module));
  return problems.map(([text, remedy]) =>
    isUsed
      ? finding('warning', check, `${where}: ${text}`, remedy)
      : finding('ok', check, `${where}: if the module uses audio, ${text}`, remedy),
  );
}

/** The shown settings have all sections of the configuration, but their `advertise` still has its transport prefix. */
function configOf(settings: Settings): Config {
  const listeners = settings.sip.listeners.map((listener) => {
    if (listener.advertise === undefined) return listener;
    const { address, transport } = parseAdvertised(listener.advertise);
    return {
      ...listener,
      advertise: address,
      ...(transport && { advertisedTransport: transport }),
    };
  });
  return { ...(settings as Config), sip: { ...settings.sip, listeners } };
}

function addressProblem(address: string, config: Config, resolved: Resolved): Problem | undefined {
  if (isShared(address, config, resolved))
    return ['the hosts share this address, so audio can reach the wrong one', addressRemedy];
  // Only the engines need to reach a module whose calls they anchor.
  const engines = (config.media?.engines ?? []).map((it) => parseHostPort(it.address)?.host ?? '');
  const listeners = callerListeners(config);
  const direct = listeners.filter(({ media }) => engines.length === 0 || media === 'none');
  if (isLoopback(address) && (direct.length > 0 || !engines.every(isLoopback)))
    return ['SIP comes from other hosts, which cannot send audio to loopback', addressRemedy];
  const exposed = direct
    .flatMap((listener) => addressesOf(advertisedHost(listener, config), resolved))
    .find((host) => scopeOf(host) === 'public');
  if (scopeOf(address) !== 'private' || exposed === undefined) return undefined;
  return [`callers that send SIP to ${exposed} may not reach this private address`, addressRemedy];
}

function addressesOf(host: string, resolved: Resolved): readonly string[] {
  return isIP(host) === 0 ? (resolved.get(host) ?? []) : [host];
}

/** A name with several addresses may list each host's own, and the sprayer may run on this host. */
function isShared(address: string, config: Config, resolved: Resolved): boolean {
  if (floatingHosts(config).includes(address)) return true;
  const [first, ...others] = addressesOf(publicHost(config), resolved);
  const isOfCluster = first === address && others.length === 0 && hasOtherHosts(config);
  return isOfCluster && address !== gossipHost(config);
}

function hasOtherHosts(config: Config): boolean {
  const { seeds, discovery } = config.gossip;
  const hosts = seeds.map((seed) => canonicalHost(parseHostPort(seed)?.host ?? ''));
  return findsOthers(discovery) || hosts.some((it) => !isLoopback(it) && it !== gossipHost(config));
}

/** A call skips a port that is in use, but it can take the port while the process that needs it restarts. */
function portProblem({ portMin, portMax }: AudioSettings, config: Config): Problem | undefined {
  const count = typeof config.processes === 'number' ? config.processes : 1;
  const taken = Array.from({ length: count }, (_, at) => processConfig(config, at + 1, count))
    .flatMap(listenAddresses)
    .filter(({ transports }) => transports.includes('udp'))
    .find(({ listen: { port } }) => port >= portMin && port <= portMax);
  if (taken === undefined) return undefined;
  const text = `the range includes port ${taken.listen.port} of ${formatPath(taken.path)}`;
  return [text, 'set application.audio.ports to a range without it'];
}

async function importsAudio(module: string): Promise<boolean> {
  if (module === 'demo') return false;
  const files = (await moduleFiles(module)).filter((file) => /\.[cm]?[jt]s$/u.test(file));
  const texts = await Promise.all(files.map((file) => readFile(file, 'utf8').catch(() => '')));
  return texts.some((text) => /['"]sailring\/audio['"]/u.test(text));
}
