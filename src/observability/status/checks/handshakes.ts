import { durationText } from '../../../base/time-text.ts';
import type { Check, JudgedPeer, Recorder, Sources } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import { RecentCounts } from '../recent-counts.ts';
import type { Note } from '../shape.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** The TLS handshakes of clients that have lately failed, by reason. */
    readonly failedHandshakes?: Readonly<Record<string, number>>;
  }
}

/** Shows failed TLS handshakes. Any scanner can cause them, so they are a note and never a problem. */
export const handshakeCheck: Check = {
  record: handshakeRecorder,
  judge: ({ peers }) => ({ notes: handshakeNotes(peers) }),
};

/** Resets, timeouts and plain text are left out, because health checks and port scans cause them all day. */
const reasons = [
  'tls-cipher',
  'tls-version',
  'tls-protocol',
  'tls-client-certificate',
  'tls-refused-by-client',
  'tls-other',
] as const;

function handshakeRecorder({ counters, clock }: Sources): Recorder {
  const read = (reason: string): number =>
    counters.get('sip_handshake_failures', reason) +
    counters.get('http_handshake_failures', reason);
  const counts = new RecentCounts(reasons, read, clock.now());
  return {
    sample: (nowMs) => counts.sample(nowMs),
    report: () => ({ failedHandshakes: counts.increases() }),
  };
}

function handshakeNotes(peers: readonly JudgedPeer[]): Note[] {
  const reports = peers.flatMap((peer) => peer.reports);
  const countOf = (reason: string): number =>
    reports.reduce((sum, { failedHandshakes }) => sum + (failedHandshakes?.[reason] ?? 0), 0);
  const found = reasons.filter((reason) => countOf(reason) > 0);
  if (found.length === 0) return [];
  const period = durationText(overviewLimits.longWindowMs);
  const counts = found.map((reason) => `${countOf(reason)} ${reason}`).join(', ');
  const advice = [
    'Search the logs for "TLS handshake failed" to see whether the sources are yours.',
  ];
  if (found.includes('tls-cipher'))
    advice.push('A client that supports only RSA needs an RSA certificate (acme.keyType: rsa).');
  const text = `in the last ${period}, TLS handshakes of clients failed: ${counts}`;
  return [{ text, advice: advice.join(' ') }];
}
