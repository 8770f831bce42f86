import type { Overview, PathOverview } from '../../observability/status/shape.ts';
import { formatHostPort } from '../../base/network.ts';
import { canonicalHost, parseHostPort } from '../../host/config/address.ts';
import type { OwnPeer } from './cluster.ts';
import { finding, type Finding } from './finding.ts';
import { exposedListeners, serverRestriction, type Settings, type Target } from './targets.ts';

/*
 * A host's probe of itself bypasses its firewall, so only the probes that peers send to each other show whether a port
 * is reachable. A blocked port is among the problems of the overview. This file lists the other ports.
 */

type Socket = Pick<Target, 'transport' | 'port' | 'restriction'>;

/** Peers probe the servers' outbound proxy over the transport that the servers use, whereas the doctor uses TCP. */
function isPortOf(path: PathOverview, { transport, port, restriction }: Socket): boolean {
  if (parseHostPort(path.address)?.port !== port) return false;
  return restriction === serverRestriction || (path.transport === 'udp') === (transport === 'udp');
}

/** Whether the peers have probed a socket, so that a probe by the doctor could only contradict `sailring status`. */
export function hasPath(target: Target, overview: Overview | undefined): boolean {
  const address = formatHostPort(canonicalHost(target.address), target.port);
  return overview?.paths?.some((it) => it.address === address && isPortOf(it, target)) === true;
}

/** Lists for each running peer the ports that other hosts reach, and those about which nothing is known. */
export function pathFindings({ overview, running }: OwnPeer, settings?: Settings): Finding[] {
  if (overview === undefined)
    return [
      finding('skipped', 'paths', "only a peer's overview shows which ports other hosts reach"),
    ];
  const living = overview.peers.filter(({ processes }) => processes > 0);
  const hosts = new Set(living.map(({ address }) => parseHostPort(address)?.host));
  const byPeer = Map.groupBy(overview.paths ?? [], ({ peer }) => peer);
  return living.flatMap(({ name, isReporting }) => {
    const check = `paths ${name}`;
    const paths = byPeer.get(name) ?? [];
    // A further worker process may have only the ports of its peer.
    if (paths.length === 0 && living.some((it) => it.name === /^(.+)\.\d+$/u.exec(name)?.[1]))
      return [];
    if (paths.length === 0 && !isReporting)
      return [finding('skipped', check, 'the peer has sent no report')];
    const isOwn = name === settings?.name;
    const untested = isOwn ? untestedPorts(settings, paths) : paths.length > 0 ? '' : 'its ports';
    if (untested === '') return testedFindings(check, paths);
    const reason = untestedReason(hosts.size, running, isOwn);
    const text = `no other host has probed ${untested}, because ${reason}`;
    return [...testedFindings(check, paths), finding('skipped', check, text)];
  });
}

function untestedPorts(settings: Settings, paths: readonly PathOverview[]): string {
  return exposedListeners(settings)
    .filter((listener) => !paths.some((it) => !it.isFloating && isPortOf(it, listener)))
    .map(({ transport, port }) => `${transport} ${port}`)
    .join(', ');
}

function untestedReason(hosts: number, running: Settings | undefined, isOwn: boolean): string {
  if (hosts < 2) return 'the cluster has only one host';
  const probePaths = running?.cluster.probePaths;
  if (isOwn && probePaths === false) return 'cluster.probePaths is false';
  const causes = 'the peer has just started or is stopping, or the hosts share an address';
  return isOwn ? causes : `cluster.probePaths is false there, ${causes}`;
}

function testedFindings(check: string, paths: readonly PathOverview[]): Finding[] {
  const unblocked = paths.filter(({ state }) => state !== 'blocked');
  const byProbers = Map.groupBy(unblocked, (it) => it.reachedFrom.toSorted().join(' and '));
  return Array.from(byProbers, ([probers, alike]) => {
    const ports = alike.map(({ transport, address }) => `${transport} ${address}`).join(', ');
    if (probers !== '') return finding('ok', check, `${probers} can reach ${ports}`);
    const remedy = "if the firewall admits only clients, test from a client's network";
    return finding('skipped', check, `no other host has ever reached ${ports}`, remedy);
  });
}
