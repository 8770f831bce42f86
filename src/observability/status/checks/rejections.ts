import type { Counters } from '../../../base/counters.ts';
import { durationText } from '../../../base/time-text.ts';
import type { JudgedPeer, Check, Recorder } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import { RecentCounts } from '../recent-counts.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** The requests that this process has lately rejected for overload. */
    readonly rejections?: Rejections;
  }
}

export const rejectionCheck: Check = {
  record: ({ clock, counters }) => new RejectionLog(counters, clock.now()),
  judge: ({ peers }) => ({ problems: rejectionProblems(peers) }),
};

/** For each way in which an automatic protection rejects work, the name and reason of the counter that counts it. */
const protectionCounters = {
  'sip-window': ['sip_refusals', 'window-full'],
  'sip-peer': ['sip_refusals', 'overload'],
  'sip-retries': ['sip_retries_withheld', 'budget'],
  'http-queue': ['http_overload_rejections', 'all-full'],
  'http-session-queue': ['http_overload_rejections', 'owner-full'],
  'http-peer': ['peer_overload', 'http-rejected'],
} as const;

type Protection = keyof typeof protectionCounters;

/** The number of requests that each protection has rejected. Protections without a rejection are omitted. */
export type Rejections = Readonly<Partial<Record<Protection, number>>>;

const protections = Object.keys(protectionCounters) as readonly Protection[];

export class RejectionLog extends RecentCounts<Protection> implements Recorder {
  constructor(counters: Counters, nowMs: number) {
    const read = (protection: Protection): number => {
      const [name, reason] = protectionCounters[protection];
      return counters.get(name, reason);
    };
    super(protections, read, nowMs);
  }

  report(): { rejections: Rejections } {
    return { rejections: this.increases() };
  }
}

const morePeers =
  'Add CPU time, worker processes or peers. "sip.overload.eventLoopDelayMs: 0" turns this protection off.';
const moreWebServers = 'Add servers. "http.overload.enabled: false" turns this protection off.';

const texts: Readonly<
  Record<Protection, readonly [subject: string, result: string, advice: string]>
> = {
  'sip-window': [
    'SIP request',
    'got 503 from a peer, because more arrived than the servers could handle',
    'Add servers. "sip.overload.windows: false" turns this protection off.',
  ],
  'sip-peer': ['SIP request', 'got 503, because the peer itself was overloaded', morePeers],
  'sip-retries': [
    'rejected call',
    'got no second attempt, because the other servers have been rejecting such calls too',
    'Check the carrier or service behind the servers. "sip.failover.budget: false" retries every call.',
  ],
  'http-queue': [
    'HTTP request',
    'got 503 or 504 from a peer after waiting for an overloaded server',
    moreWebServers,
  ],
  'http-session-queue': [
    'HTTP request',
    "got 503 or 504 from a peer after waiting for a session's own overloaded server",
    moreWebServers,
  ],
  'http-peer': ['HTTP request', 'got 503, because the peer itself was overloaded', morePeers],
};

/** Reports each automatic protection that has lately rejected requests, with its reason and its switch. */
function rejectionProblems(peers: readonly JudgedPeer[]): Problem[] {
  return protections.flatMap((protection) => {
    const countAt = ({ reports }: JudgedPeer): number =>
      reports.reduce((sum, { rejections }) => sum + (rejections?.[protection] ?? 0), 0);
    const rejecting = peers.filter((peer) => countAt(peer) > 0);
    if (rejecting.length === 0) return [];
    const count = rejecting.reduce((sum, peer) => sum + countAt(peer), 0);
    const [subject, result, advice] = texts[protection];
    const where = namesText(rejecting.map(({ row }) => row.name));
    const period = durationText(overviewLimits.longWindowMs);
    const text = `in the last ${period}, ${count} ${subject}${count === 1 ? '' : 's'} at ${where} ${result}`;
    return [{ severity: 'warning', kind: 'requests', subject: '', text, advice }];
  });
}
