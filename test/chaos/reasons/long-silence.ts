import { healthLimits } from '../../../src/cluster/availability/limits.ts';
import type { Evidence, Suspect } from '../evidence.ts';
import { divisions, peerEnds } from '../faults.ts';
import { noticeMs, ofFailover, type Consequence } from './circumstances.ts';

/** A server was silent for `health.pauseMs`. One on 127.0.0.1 is also silent while its peer is. */
export const longSilence: readonly Consequence[] = [
  {
    kinds: [...ofFailover, 'session-moved', 'request-fails'],
    covers: (suspect, evidence) => silentMsOf(suspect, evidence) >= healthLimits.pauseMs,
  },
];

/** Returns the longest silence of a suspect's server that reaches into its period. Faults that follow closely add up. */
function silentMsOf({ instance, fromMs, toMs }: Suspect, { nemesis, rig }: Evidence): number {
  const ofPeer =
    rig.plan.isLoopback === true ? ([...peerEnds, ...divisions, 'pause'] as const) : [];
  const silences = nemesis
    .during(['server-pause', ...ofPeer], 0, toMs)
    .filter(({ server, peers }) => server?.name === instance || peers.includes(instance));
  let [sinceMs, untilMs, longestMs] = [0, -Infinity, 0];
  for (const silence of silences) {
    if (silence.fromMs > untilMs + noticeMs) sinceMs = silence.fromMs;
    untilMs = Math.max(untilMs, silence.toMs);
    if (untilMs + noticeMs >= fromMs)
      longestMs = Math.max(longestMs, Math.min(untilMs, toMs) - sinceMs);
  }
  return longestMs;
}
