import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import type { Evidence, Suspect } from '../evidence.ts';
import { engineFaults, type FaultKind, type Outage } from '../faults.ts';
import type { TrackedCall } from '../workload.ts';
import { noticeMs, passOnMs, type Consequence } from './circumstances.ts';

/** The engine of a call failed. The instance of a suspect is that engine. `lost-call-checks.ts` still demands the repair by `media.recover`. */
export const engineEnded: readonly Consequence[] = [
  {
    // The engine of the call had got the offer. It then ended, or was silent for as long as an answer may wait. The
    // answer passes unchanged, and the next offer repairs the call.
    kinds: ['no-audio', 'answer-not-relayed', 'answer-differs'],
    covers: (suspect, evidence) =>
      engineFaultsAt(suspect, evidence, ['engine-crash', 'engine-power-cut', 'engine-pause']).some(
        ({ kind, fromMs, toMs }) =>
          kind === 'engine-pause'
            ? toMs - fromMs >= mediaLimits.answerMs - mediaLimits.tickMs &&
              sentAtMs(suspect.toMs, suspect.call!, evidence) <= toMs + noticeMs
            : fromMs >= suspect.fromMs,
      ),
  },
  {
    // An engine that got the offer failed or recovered between two copies of it, so they got different sessions. The
    // receiver uses its first copy, and the other session is released.
    kinds: ['offer-differs'],
    covers: ({ call, fromMs, toMs }, evidence) =>
      evidence.nemesis.during(engineFaults, sentAtMs(fromMs, call!, evidence) - noticeMs, toMs)
        .length > 0 &&
      evidence.rig.deployment.engines.flatMap(({ history }) =>
        history.filter(({ callId }) => callId === call!.callId),
      ).length > 1,
  },
];

/** Returns the earliest time at which a message was sent, because a paused server reads it only when it resumes. */
function sentAtMs(readAtMs: number, call: TrackedCall, { nemesis, workload }: Evidence): number {
  const parties = [call.from, ...workload.legsOf(call).map(({ party }) => party)];
  const pauses = nemesis
    .during(['server-pause'], readAtMs - passOnMs, readAtMs)
    .filter(({ server, toMs }) => parties.includes(server!) && toMs <= readAtMs + passOnMs);
  return Math.min(readAtMs, ...pauses.map(({ fromMs }) => fromMs));
}

/** Returns the faults that struck the engine of a suspect in its period. */
function engineFaultsAt(
  { instance, fromMs, toMs }: Suspect,
  { nemesis }: Evidence,
  kinds: readonly FaultKind[],
): Outage[] {
  return nemesis.during(kinds, fromMs, toMs).filter(({ engine }) => engine?.name === instance);
}
