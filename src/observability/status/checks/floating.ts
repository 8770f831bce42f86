import { durationText } from '../../../base/time-text.ts';
import { hostsWithoutKeepalived, isLiving } from '../../../cluster/view/index.ts';
import type {
  JudgedPeer,
  Check,
  Evidence,
  Verdict,
  Recorder,
  Sources,
  FloatingPresence,
} from '../check.ts';
import { peerNames } from '../peer-names.ts';
import type { PeerReport } from '../report.ts';
import type { FloatingOverview, Problem } from '../shape.ts';
import { conditionOf, namesText, type Finding } from '../words.ts';
import { judgePaths } from './paths.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** Omitted without `sip.floating`. */
    readonly floating?: FloatingReport;
  }
}

export const floatingLimits = {
  /** The time for which a floating address may have no holder, or two, while keepalived moves it. */
  floatingMoveMs: 5_000,
  /** The number of most recent moves of the floating addresses that a peer keeps. */
  floatingMovesMax: 10,
} as const;

export const floatingCheck: Check = {
  record: (sources) => new FloatingLog(sources),
  judge: judgeFloating,
};

export interface FloatingMove {
  readonly atUnixMs: number;
  readonly from: string;
  readonly to: string;
}

export interface FloatingReport {
  /** `forMs` is the time since this host gained or lost the address. It is omitted if neither has happened. */
  readonly addresses: readonly (FloatingPresence & { readonly forMs?: number })[];
  /** The time since gossip last showed a change of the holders; omitted if it has shown none. */
  readonly holdersForMs?: number;
  /** The latest moves between any two hosts, the oldest first. */
  readonly moves: readonly FloatingMove[];
}

/** Remembers when this host gained or lost each floating address, and how the addresses have moved between the hosts. */
class FloatingLog implements Recorder {
  readonly #sources: Sources;
  readonly #own = new Map<string, FloatingPresence & { readonly sinceMs?: number }>();
  #holders: string | undefined;
  #holdersSinceMs: number | undefined;
  /** The last peer that was the only holder. The addresses have no holder, or two, in the middle of a move. */
  #lastHolder: string | undefined;
  #moves: readonly FloatingMove[] = [];

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  watch(nowMs: number): void {
    const floating = this.#sources.floating();
    if (floating === undefined) return;
    const members = this.#sources.members();
    const holders = members.filter((it) => isLiving(it) && it.announced?.floatingSince);
    const nameOf = peerNames(members);
    const byHost = new Map(holders.map((holder) => [holder.address, nameOf(holder)]));
    this.#readOwn(floating.presence(), nowMs);
    this.#readHolders([...byHost.values()], nowMs, this.#sources.clock.unixMs());
  }

  #readOwn(addresses: readonly FloatingPresence[], nowMs: number): void {
    for (const presence of addresses) {
      const known = this.#own.get(presence.address);
      if (known?.isHeld !== presence.isHeld || known.isSprayed !== presence.isSprayed)
        this.#own.set(presence.address, { ...presence, ...(known && { sinceMs: nowMs }) });
    }
  }

  /** @param holders the peers that announce the addresses by gossip, one for each host */
  #readHolders(holders: readonly string[], nowMs: number, unixMs: number): void {
    const text = holders.toSorted().join();
    if (this.#holders !== undefined && text !== this.#holders) this.#holdersSinceMs = nowMs;
    this.#holders = text;
    if (holders.length !== 1) return;
    const from = this.#lastHolder ?? text;
    this.#lastHolder = text;
    if (from === text) return;
    const move = { atUnixMs: Math.round(unixMs), from, to: text };
    this.#moves = [...this.#moves, move].slice(-floatingLimits.floatingMovesMax);
  }

  report(nowMs: number): { floating?: FloatingReport } {
    if (this.#sources.floating() === undefined) return {};
    const changedMs = this.#holdersSinceMs;
    const floating = {
      addresses: Array.from(this.#own.values(), ({ sinceMs, ...presence }) => ({
        ...presence,
        ...(sinceMs === undefined ? {} : { forMs: Math.round(nowMs - sinceMs) }),
      })),
      ...(changedMs === undefined ? {} : { holdersForMs: Math.round(nowMs - changedMs) }),
      moves: this.#moves,
    };
    return { floating };
  }
}

type Row = FloatingOverview['addresses'][number];

/** Finds the holder of each floating address. Without exactly one holder, clients cannot reach the site. */
function judgeFloating({ peers }: Evidence): Verdict {
  // The process that has run longest has seen the most moves.
  const reports = peers
    .flatMap((peer) => peer.reports.filter(({ floating }) => floating?.addresses.length))
    .sort((one, other) => other.uptimeMs - one.uptimeMs);
  if (reports.length === 0) return {};
  const listed = reports.flatMap(({ floating }) => floating!.addresses);
  const sprayed = listed.find(({ isSprayed }) => isSprayed)?.address;
  const ofSprayer = sprayed === undefined ? [] : sprayerProblems(sprayed, peers);
  const all = listed.map(({ address }) => address).filter((address) => address !== sprayed);
  if (all.length === 0) return { problems: ofSprayer };
  const addresses = [...new Set(all)].map((address): Row => {
    const holders = holdersOf(address, peers);
    return { address, ...conditionOf(findingOf(address, holders, reports)), holders };
  });
  const failed = addresses.filter(({ severity }) => severity !== 'ok');
  const alike = Map.groupBy(failed, ({ holders }) => holders.join());
  const members = peers.map(({ member }) => member);
  const [nameOf, lacking] = [peerNames(members), hostsWithoutKeepalived(members)];
  const serving = peers
    .filter(({ row, member }) => nameOf(member) === row.name)
    .filter(({ row }) => row.processes > 0 && row.state !== 'draining');
  const idle = serving.filter(({ member }) => lacking.has(member.address)).map((it) => it.row.name);
  const able = serving.map(({ row }) => row.name).filter((name) => !idle.includes(name));
  const { paths } = judgePaths(peers);
  const standbys = able
    .filter((name) => !addresses.some(({ holders }) => holders.includes(name)))
    .filter((name) => !paths.some(({ peer, state }) => peer === name && state === 'blocked'));
  return {
    floating: { addresses, standbys, moves: reports[0]!.floating!.moves.toReversed() },
    problems: [
      ...[...alike.values()].map(problemOf),
      ...keepalivedProblems(idle, able),
      ...ofSprayer,
    ],
  };
}

/** The address of an inner sprayer has no holder. A host without it drops the packets that the sprayer sends there. */
function sprayerProblems(address: string, peers: readonly JudgedPeer[]): Problem[] {
  const nameOf = peerNames(peers.map(({ member }) => member));
  const lacking = peers
    .filter(({ row, member }) => nameOf(member) === row.name)
    .filter(({ reports }) =>
      reports[0]?.floating?.addresses.some((it) => it.address === address && !it.isHeld),
    )
    .map(({ row }) => row.name);
  if (lacking.length === 0) return [];
  const text = `the inner sprayer's address ${address} is MISSING on ${namesText(lacking)}: the servers' messages are lost there`;
  const advice = `Run "ip address add ${address} dev lo" there, and add the address to the host's network configuration.`;
  return [{ severity: 'critical', kind: 'floating', subject: address, text, advice }];
}

function keepalivedProblems(idle: readonly string[], able: readonly string[]): Problem[] {
  if (idle.length === 0) return [];
  const cause = `keepalived is not running on ${namesText(idle)} or cannot send VRRP`;
  const text =
    able.length === 1
      ? `only ${able[0]!} can take the floating addresses: ${cause}`
      : `${cause}, so the floating addresses cannot move there`;
  const advice =
    'Start keepalived there. If it is running, read its log: unicast_src_ip must be an address of that host, and the check must request /readyz?for=floating from the peer.';
  return [{ severity: 'warning', kind: 'floating', subject: idle[0]!, text, advice }];
}

/** Lists one peer for each host that has the address. A peer that sends no report of it is judged from gossip. */
function holdersOf(address: string, peers: readonly JudgedPeer[]): string[] {
  const holders = peers.filter(({ reports, member, row }) => {
    const own = reports[0]?.floating?.addresses.find((each) => each.address === address);
    if (own !== undefined || reports[0]?.floating?.addresses.length) return own?.isHeld === true;
    const isRunning = isLiving(member) || row.state === 'unreachable';
    return isRunning && member.announced?.floatingSince !== undefined;
  });
  // A host that has lost power still announces the addresses until gossip declares it dead.
  const running = holders.filter(({ row, member }) => isLiving(member) && row.state !== 'down');
  const hosts = Map.groupBy(running.length > 0 ? running : holders, ({ member }) => member.address);
  const nameOf = peerNames(peers.map(({ member }) => member));
  return [...hosts.values()].map(([first]) => nameOf(first!.member));
}

/** @param reports the reports that list floating addresses, that of the oldest process first */
function findingOf(
  address: string,
  holders: readonly string[],
  reports: readonly PeerReport[],
): Finding<Row['state']> {
  const changes = reports.flatMap(({ floating }) => [
    floating!.holdersForMs ?? Infinity,
    floating!.addresses.find((each) => each.address === address)?.forMs ?? Infinity,
  ]);
  const forMs = Math.min(reports[0]!.uptimeMs, ...changes);
  if (holders.length === 1) return { state: 'up', severity: 'ok', forMs };
  if (forMs < floatingLimits.floatingMoveMs) return { state: 'moving', severity: 'ok', forMs };
  const [state, cause] =
    holders.length === 0
      ? (['down', 'no host has it'] as const)
      : (['conflict', `${holders.length} hosts have it`] as const);
  return { state, severity: 'critical', cause, forMs };
}

/** @param rows addresses with the same holders */
function problemOf(rows: readonly Row[]): Problem {
  const { address: subject, holders, forMs = 0 } = rows[0]!;
  const named = `floating ${rows.length === 1 ? 'address' : 'addresses'} ${namesText(rows.map(({ address }) => address))}`;
  const [state, cause, advice] =
    holders.length === 0
      ? [
          'on NO HOST',
          'calls and requests that are sent there get no response',
          'Start keepalived on the hosts. If it is running, read its log, and see why /readyz?for=floating fails on each peer. Behind an inner sprayer, add the address to the interface lo of each host instead.',
        ]
      : [
          `on ${holders.length} HOSTS`,
          `${namesText(holders)} each receive a part of the traffic, and connections break`,
          'Allow VRRP (IP protocol 112) between the hosts, and check unicast_peer and virtual_router_id in keepalived.conf.',
        ];
  const text = `${named} ${state} for ${durationText(forMs)}: ${cause}`;
  return { severity: 'critical', kind: 'floating', subject, text, advice };
}
