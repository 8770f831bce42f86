import { formatHostPort } from '../../../base/network.ts';
import { durationText } from '../../../base/time-text.ts';
import type { PathReport } from '../../diagnostics/paths/ports.ts';
import type { JudgedPeer, Check } from '../check.ts';
import type { PathOverview, Problem } from '../shape.ts';
import { namesText } from '../words.ts';

/*
 * Judges the probes of `diagnostics/paths/`. Many sites close their client ports between the hosts on purpose, so a
 * failed probe is a fault only with further evidence: the path has worked before, servers need it, or the same port
 * works in the opposite direction.
 */

declare module '../report.ts' {
  interface PeerReport {
    /** The results of other hosts' probes of this one. */
    readonly paths?: readonly PathReport[];
  }
}

export const pathCheck: Check = { judge: ({ peers }) => judgePaths(peers) };

interface Judged {
  readonly peer: JudgedPeer;
  readonly path: PathReport;
  /** The results that show a fault. */
  readonly faults: PathReport['results'];
}

export function judgePaths(peers: readonly JudgedPeer[]): {
  readonly paths: PathOverview[];
  readonly problems: Problem[];
  /** Whether no datagram gets in at a floating address, so that the trunks look down too. */
  readonly isSipBlocked: boolean;
} {
  const byName = new Map(peers.map((peer) => [peer.row.name, peer]));
  const judged = peers.flatMap((peer) =>
    pathsOf(peer).map((path): Judged => {
      const faults = path.results.filter(
        ({ failure, hasWorked, from }) =>
          failure !== undefined &&
          (hasWorked || path.isRequired || isOpenAt(byName.get(from), path, peer.row.name)),
      );
      return { peer, path, faults };
    }),
  );
  const blocked = judged.filter(({ faults }) => faults.length > 0);
  const byPort = Map.groupBy(blocked, ({ peer, path }) => `${peer.row.name} ${path.port}`);
  const isSipBlocked = blocked.some(
    (it) =>
      it.path.isFloating &&
      it.path.role === 'client' &&
      it.path.transport === 'udp' &&
      isOutage(it),
  );
  return { paths: judged.map(rowOf), problems: [...byPort.values()].map(problemOf), isSipBlocked };
}

function pathsOf(peer: JudgedPeer | undefined): readonly PathReport[] {
  return peer?.reports.flatMap(({ paths = [] }) => paths) ?? [];
}

/** Whether `prober` reaches the port of another peer that corresponds to `path`, at that peer's own address. */
function isOpenAt(peer: JudgedPeer | undefined, path: PathReport, prober: string): boolean {
  if (path.isFloating) return false;
  return pathsOf(peer)
    .filter((it) => !it.isFloating && it.transport === path.transport && it.port === path.port)
    .some(({ results }) => results.some(({ from, failure }) => from === prober && !failure));
}

/** Whether no prober reaches a port that carries calls now. The ports of a standby carry none until it takes over. */
function isOutage({ peer, path, faults }: Judged): boolean {
  if (faults.length < path.results.length || path.role === 'server') return false;
  if (path.role === 'proxy')
    return pathsOf(peer).some((it) => it.role === 'proxy' && it.isFloating);
  const hasFloating = peer.reports.some(({ floating }) => floating?.addresses.length);
  return path.isFloating || !hasFloating;
}

function rowOf({ peer, path, faults }: Judged): PathOverview {
  const { role, transport, address, port, isFloating, results } = path;
  const reachedFrom = results.flatMap(({ from, failure }) => (failure === undefined ? from : []));
  const unblocked = reachedFrom.length > 0 ? 'open' : 'closed';
  return {
    ...{ peer: peer.row.name, role, transport, address: formatHostPort(address, port), isFloating },
    state: faults.length > 0 ? 'blocked' : unblocked,
    reachedFrom,
  };
}

const consequences = {
  client: 'clients and carriers use this port',
  proxy: 'SIP servers send their calls to this port',
  server: 'its SIP server gets the responses to its calls at this port',
} as const;

/** @param alike the blocked addresses and transports of one port of one peer */
function problemOf(alike: readonly Judged[]): Problem {
  const { peer, path, faults } = alike.find((it) => it.path.isFloating) ?? alike[0]!;
  const { name } = peer.row;
  const { cause, forMs } = faults[0]!.failure!;
  const transports = [...new Set(alike.map((it) => it.path.transport.toUpperCase()))].join(' and ');
  const address = formatHostPort(path.address, path.port);
  const probers = faults.map(({ from }) => from);
  const isAtAll = faults.length === path.results.length;
  const who =
    isAtAll && path.role === 'client' && probers.length > 1
      ? 'nobody reaches'
      : `${namesText(probers).replace(', ', ' and ')} cannot reach`;
  const remedy = isAtAll
    ? `Open it on ${name}, because ${consequences[path.role]}.`
    : `Open it on ${name} for all hosts, and check the firewall and the routes of ${namesText(probers)}.`;
  const onPurpose =
    ' If you have closed it to the other hosts on purpose, set cluster.probePaths to false there.';
  return {
    severity: alike.some(isOutage) ? 'critical' : 'warning',
    kind: 'path',
    subject: name,
    text: `${who} ${address} on ${name} over ${transports} for ${durationText(forMs)}: ${cause}`,
    advice:
      path.role === 'server' || alike.some((it) => it.path.isRequired)
        ? remedy
        : remedy + onPurpose,
  };
}
