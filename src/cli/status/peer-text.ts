import type { ApiBody, LinkStatus, MemberStatus, PeerStatus } from '../../host/admin/index.ts';
import { byName } from '../../observability/status/words.ts';
import { healthWords } from '../../host/admin/status.ts';
import {
  accountHeader,
  accountRows,
  borderHeader,
  borderRows,
  rejectedText,
  usageText,
} from '../../observability/status/trunk-usage-text.ts';
import { visible } from '../dcr/explanation.ts';
import { table } from '../table.ts';

const links: Readonly<Record<LinkStatus, string>> = { up: 'up', down: 'DOWN', self: 'this peer' };

/** Formats one peer's own view: its hashes, and the members of the cluster with its links to them. */
export function peerText(status: ApiBody<'Status'>): string {
  const { members, clusterState } = status;
  const { digest } = clusterState;
  const sorted = members.toSorted((one, other) => byName(one.name, other.name));
  // All worker processes of a peer share one row.
  const whole = sorted.filter(({ instance }) => instance === undefined);
  const rows = whole.map((member) => [
    nameText(member, members),
    member.state,
    member.state === 'dead' || member.state === 'left' ? '-' : instanceText(member),
    String(member.weight),
    member.link === undefined ? '-' : links[member.link],
    stateText(member, digest),
    member.address,
  ]);
  const header = ['member', 'gossip', 'instance', 'weight', 'link', 'cluster state', 'address'];
  const intro = [
    summaryText(status),
    workText(status),
    ...olderText(status),
    ...problemLines(status),
  ];
  return [...intro, '', ...table(header, rows), ...poolLines(status), ...trunkLines(status)].join(
    '\n',
  );
}

function poolLines({ pools = [] }: PeerStatus): string[] {
  if (pools.length === 0) return [];
  const rows = pools.map(({ name, instances, available, fallbacks: [fallback = '-'] }) => [
    name,
    `${available} of ${instances.length}`,
    fallback,
    instances.toSorted(byName).join(', ') || '-',
  ]);
  return ['', ...table(['pool', 'available', 'fallback', 'instances'], rows)];
}

/** Formats a table with one row for each address of each trunk's gateways. */
function trunkLines({ trunks = [] }: PeerStatus): string[] {
  if (trunks.length === 0) return [];
  const rows = trunks.flatMap((trunk) => {
    const { name, incoming, outgoing, requestsIn, requestsOut, gateways } = trunk;
    const calls = [usageText(incoming), usageText(outgoing), rejectedText(trunk)];
    const figures = [name, ...calls, String(requestsIn), String(requestsOut)];
    const [first = ['-', '-', '-'], ...others] = gateways.map(({ gateway, address, state }) => [
      gateway,
      address ?? '-',
      state === 'down' ? 'DOWN' : state,
    ]);
    return [[...figures, ...first], ...others.map((cells) => [...figures.map(() => ''), ...cells])];
  });
  const traffic = ['calls in', 'calls out', 'rejected', 'requests in', 'requests out'];
  const header = ['trunk', ...traffic, 'gateway', 'address', 'probe'];
  const sources = trunks.flatMap(({ name: trunk, sourceNames = [] }) =>
    sourceNames.map(({ name, addresses, failure }) => [
      trunk,
      name,
      addresses.join(' ') || '-',
      failure ?? '-',
    ]),
  );
  const lines = (head: readonly string[], cells: readonly string[][]): string[] =>
    cells.length === 0 ? [] : ['', ...table(head, cells)];
  return [
    ...lines(header, rows),
    ...lines(accountHeader, accountRows(trunks)),
    ...lines(borderHeader, borderRows(trunks)),
    ...lines(['trunk', 'source', 'addresses', 'DNS failure'], sources),
  ];
}

/** Summarises the peer in one line. */
function summaryText(status: ApiBody<'Status'>): string {
  const { name, state, ring, clusterState, health, reasons } = status;
  const isAvoided = state === 'ready' && reasons.length > 0;
  const parts = [
    `${name} is ${state}${isAvoided ? ', but fails its readiness check' : ''}`,
    `ring ${ring.version} of ${ring.members.length}`,
    `cluster state ${clusterState.digest}`,
    ...(health === 0 ? [] : [`gossip health ${health} (0 is healthy, 8 is the worst)`]),
  ];
  return parts.join('; ');
}

/** Formats the peer's number of active calls and the hash of its rules. */
function workText({ calls, rules, udp }: PeerStatus): string {
  const intro = [calls === 1 ? '1 call' : `${calls} calls`, `rules ${rules.digest}`];
  return [...intro, ...(udp === undefined ? [] : [`UDP ${udp}`])].join('; ');
}

/**
 * Formats the reasons why the peer is not ready, and the peer's warnings. Control characters are escaped, because these
 * messages contain text from other peers.
 */
function problemLines({ reasons, warnings }: ApiBody<'Status'>): string[] {
  return [
    ...reasons.map((reason) => `NOT READY: ${reason}`),
    ...warnings.map((warning) => `WARNING: ${warning}`),
  ].map(visible);
}

/** Returns the member's name with the number of its worker processes. */
function nameText({ name }: MemberStatus, members: readonly MemberStatus[]): string {
  const beside = members.filter(({ instance, state }) => instance === name && state === 'alive');
  return beside.length === 0 ? name : `${name} (${beside.length + 1} processes)`;
}

function instanceText({ status, health }: MemberStatus): string {
  const announced = status ?? '-';
  return health === undefined ? announced : `${announced}, ${healthWords[health]}`;
}

/**
 * Returns a notice that names the live peers that support a lower cluster protocol level than the newest peer, as
 * happens during a rolling upgrade.
 */
export function olderText({ level, members }: PeerStatus): string[] {
  const living = members.filter(({ state }) => state === 'alive' || state === 'suspect');
  const highest = Math.max(...living.map((member) => member.level ?? 0));
  const older = living.filter((member) => member.level !== undefined && member.level < highest);
  if (older.length === 0) return [];
  const names = older.map(({ name }) => name).sort(byName);
  return [
    `cluster protocol level ${level} is in effect; upgrade ${names.join(', ')} to reach level ${highest}`,
  ];
}

function stateText({ state, stateDigest }: MemberStatus, own: string): string {
  // Show no cluster state hash for a member that is dead or has left, because its last announced hash is out of date.
  if (stateDigest === undefined || state === 'dead' || state === 'left') return '-';
  return stateDigest === own ? stateDigest : `${stateDigest} DIFFERS`;
}
