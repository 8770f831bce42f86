import type { AnnouncedMember } from '../../../cluster/view/index.ts';
import { pathLimits } from '../../diagnostics/paths/limits.ts';
import { endpointText, parseSeed } from '../../../protocol/gossip/index.ts';
import type { Check, Recorder, Sources } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import type { Reports } from '../reports.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

/*
 * Finds gossip ports that a firewall blocks. To gossip itself, such a peer looks like one that has crashed.
 *
 * A peer connects to the link port and the gossip port of each member that gossip suspects or has declared dead. If
 * only the link port accepts, the process is running and its gossip is blocked. The host of a crashed process refuses
 * both connections, a host that is off accepts neither, and the kernel accepts both for a process that hangs.
 *
 * If only UDP is blocked, gossip falls back on TCP and suspects nobody. The blocked peer finds that itself, because it
 * gets no packets from other hosts although they are alive.
 */

declare module '../report.ts' {
  interface PeerReport {
    readonly gossipGaps?: readonly GossipGap[];
  }
}

const gapLimits = {
  /** The interval at which a peer connects to the ports of a member that gossip does not reach. */
  gossipProbeMs: 3_000,
  /** The number of such members that a peer probes in one tick. The others wait for their turn. */
  gossipProbesMax: 4,
  /** A peer's gossip port counts as blocked after at least this many probe intervals of `gossip.profile` without a packet. */
  silentGossipIntervals: 10,
} as const;

export const gossipCheck: Check = {
  record: (sources) => new GossipWatch(sources),
  judge: ({ reports }) => ({ problems: gossipProblems(reports) }),
};

/** A running process that gossip does not reach. It is the reporting process itself if that receives no packets. */
export interface GossipGap {
  readonly process: string;
  /** The gossip port as `host:port`. */
  readonly address: string;
}

type GossipSources = Pick<Sources, 'self' | 'members' | 'probe' | 'packets' | 'gossipIntervalMs'>;

interface Suspect {
  member: AnnouncedMember;
  /** Whether both ports have accepted, so that no further probe is needed. */
  isOpen: boolean;
  /** The number of probes in a row that only the link port has accepted. A starting process binds that port first. */
  failures: number;
  dueMs: number;
}

export class GossipWatch implements Recorder {
  readonly #sources: GossipSources;
  readonly #suspects = new Map<string, Suspect>();
  #own: AnnouncedMember | undefined;
  #packets: number | undefined;
  /** Ticks are counted instead of time, so that a pause of this process is no silence. */
  #silentTicks = 0;
  #silentTicksMin = Infinity;

  constructor(sources: GossipSources) {
    this.#sources = sources;
  }

  tick(nowMs: number): void {
    const members = this.#sources.members();
    this.#own = members.find(({ name }) => name === this.#sources.self);
    const others = members.filter((it) => it.announced && it.address !== this.#own?.address);
    this.#follow(others);
    const due = [...this.#suspects.values()]
      .filter(({ isOpen, dueMs }) => !isOpen && dueMs <= nowMs)
      .sort((one, other) => one.dueMs - other.dueMs);
    for (const suspect of due.slice(0, gapLimits.gossipProbesMax)) {
      suspect.dueMs = nowMs + gapLimits.gossipProbeMs;
      this.#probe(suspect);
    }
    const packets = this.#sources.packets();
    const isExpected = others.some(({ state }) => state === 'alive') || this.#blocked().length > 0;
    const isSilent = isExpected && packets !== undefined && packets === this.#packets;
    this.#silentTicks = isSilent ? this.#silentTicks + 1 : 0;
    this.#packets = packets;
    // Gossip probes its members in shuffled rounds, so it may probe those of this host twice before any other.
    const local = members.length - others.length;
    const intervals = Math.max(gapLimits.silentGossipIntervals, 2 * local + 2);
    this.#silentTicksMin = (intervals * this.#sources.gossipIntervalMs) / overviewLimits.tickMs;
  }

  report(): { gossipGaps: GossipGap[] } {
    const own = this.#own && this.#silentTicks >= this.#silentTicksMin ? [this.#own] : [];
    const all = [...own, ...this.#blocked()];
    return { gossipGaps: all.map((it) => ({ process: it.name, address: endpointText(it) })) };
  }

  #blocked(): AnnouncedMember[] {
    return [...this.#suspects.values()].flatMap((it) =>
      it.failures >= pathLimits.failuresMin ? it.member : [],
    );
  }

  #follow(others: readonly AnnouncedMember[]): void {
    const byName = new Map(others.map((member) => [member.name, member]));
    for (const [name, suspect] of this.#suspects) {
      const member = byName.get(name);
      if (isCleared(suspect, member)) this.#suspects.delete(name);
      suspect.member = member ?? suspect.member;
    }
    for (const member of others) {
      const isDoubted = member.state === 'suspect' || member.state === 'dead';
      if (isDoubted && !this.#suspects.has(member.name))
        this.#suspects.set(member.name, { member, isOpen: false, failures: 0, dueMs: 0 });
    }
  }

  #probe(suspect: Suspect): void {
    const { address, port, announced } = suspect.member;
    const link = parseSeed(announced!.link);
    if (link === undefined) return;
    const tcp = { role: 'client', transport: 'tcp', isFloating: false, isRequired: true } as const;
    this.#sources.probe({ ...tcp, address: link.host, port: link.port }, (linkFailure) => {
      if (linkFailure !== undefined) suspect.failures = 0;
      else
        this.#sources.probe({ ...tcp, address, port }, (failure) => {
          suspect.isOpen = failure === undefined;
          suspect.failures = suspect.isOpen ? 0 : suspect.failures + 1;
        });
    });
  }
}

/** A blocked member stays a suspect while it refutes its death over its own connections, and after gossip forgets it. */
function isCleared(suspect: Suspect, member: AnnouncedMember | undefined): boolean {
  if (member?.state === 'left' || (member?.state === 'alive' && suspect.isOpen)) return true;
  return suspect.failures === 0 && member?.incarnation !== suspect.member.incarnation;
}

/** Returns the running processes that gossip does not reach. Their missing links and reports are only a consequence. */
export function processesWithoutGossip({ byProcess }: Reports): Set<string> {
  const gaps = [...byProcess.values()].flatMap(({ gossipGaps = [] }) => gossipGaps);
  return new Set(gaps.map(({ process }) => process));
}

/** Names each blocked gossip port once. */
function gossipProblems({ byProcess }: Reports): Problem[] {
  const gaps = [...byProcess].flatMap(([from, { gossipGaps = [], linksUp, linksDown }]) => {
    const own = gossipGaps.find(({ process }) => process === from);
    if (own === undefined) return gossipGaps.map((gap) => ({ ...gap, isExpelled: true }));
    // A process that receives no gossip at all has the fault at its own end, whichever ports it cannot reach.
    const isExpelled = gossipGaps.length > 1 || linksDown.length > 0 || linksUp.length === 0;
    return [{ ...own, isExpelled }];
  });
  return [...Map.groupBy(gaps, ({ address }) => address.replace(/:\d+$/u, '')).values()].map(
    (alike) =>
      problemOf(
        alike,
        alike.some(({ isExpelled }) => isExpelled),
      ),
  );
}

/** @param gaps the gaps of the processes of one host */
function problemOf(gaps: readonly GossipGap[], isExpelled: boolean): Problem {
  const names = namesText(gaps.map(({ process }) => process));
  const addresses = namesText(gaps.map(({ address }) => address));
  const effect = isExpelled
    ? `: ${names} is running, but the other peers take it for dead`
    : ` over UDP: ${names} learns of failures and changes late`;
  return {
    severity: isExpelled ? 'critical' : 'warning',
    kind: 'gossip',
    subject: gaps[0]!.process,
    text: `no gossip reaches ${addresses}${effect}`,
    advice: `Open UDP and TCP ${addresses} between the hosts in both directions, and check gossip.advertise of ${names}.`,
  };
}
