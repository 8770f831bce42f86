import { mediaLimits } from '../../src/media/limits.ts';
import { cookieMs } from '../sim/site/simulated-engine.ts';
import { hasHandled, noticeMs, passOnMs, type Exception } from './circumstances.ts';
import type { Evidence, Suspect } from './evidence.ts';
import { engineFaults, peerEnds, type FaultKind, type Outage } from './faults.ts';

/** The exceptions to the guarantees for anchored calls. The instance of a suspect is the call's engine. */
export const mediaExceptions: readonly Exception[] = [
  {
    // The engine of the call had got the offer. It then ended, or was silent for as long as an answer may wait. The
    // answer passes unchanged, and the next offer repairs the call.
    name: 'engine-failed',
    kinds: ['no-audio', 'answer-not-relayed', 'answer-differs'],
    covers: (suspect, evidence) =>
      engineFaultsAt(suspect, evidence, ['engine-crash', 'engine-power-cut', 'engine-pause']).some(
        ({ kind, fromMs, toMs }) =>
          kind === 'engine-pause'
            ? toMs - fromMs >= mediaLimits.answerMs - mediaLimits.tickMs &&
              sentAtMs(suspect, evidence) <= toMs + noticeMs
            : fromMs >= suspect.fromMs,
      ),
  },
  {
    // An SDP arrived when the engine no longer had what it needs: a BYE, a 481, a final failure, a CANCEL or another callee's 200
    // had taken the session, or the cached reply to the first copy of an offer or answer had expired.
    name: 'late-sdp',
    kinds: ['answer-not-relayed', 'answer-differs', 'offer-differs'],
    covers: ({ call, fromMs, toMs }, { rig }, { kind }) =>
      (kind !== 'answer-not-relayed' && toMs - fromMs >= cookieMs) ||
      rig.journal.exchanges.some(({ callId, method, message, sent, responses }) => {
        if (callId !== call!.callId || sent === undefined) return false;
        if (method === 'BYE') return sent.atMs < toMs;
        if (method === 'CANCEL') return sent.atMs + 1_000 * mediaLimits.lingerSeconds < toMs;
        const finals = responses.filter((it) => it.message.status >= 200 && it.atMs <= toMs);
        const statuses = finals.map((it) => it.message.status);
        if (message.tag('to') !== undefined) return method === 'INVITE' && statuses.includes(481);
        if (kind === 'offer-differs') return statuses.includes(487);
        return new Set(finals.map((it) => it.message.tag('to'))).size > 1;
      }),
  },
  {
    // An engine that got the offer failed or recovered between two copies of it, so they got different sessions. The
    // receiver uses its first copy, and the other session is released.
    name: 'copies-at-two-engines',
    kinds: ['offer-differs'],
    covers: ({ call, fromMs, toMs }, { rig, nemesis }) =>
      nemesis.during(engineFaults, fromMs - noticeMs, toMs).length > 0 &&
      rig.deployment.engines.flatMap(({ history }) =>
        history.filter(({ callId }) => callId === call!.callId),
      ).length > 1,
  },
  {
    // No peer has seen the call end: it still rings, or the BYE or CANCEL that should end it has not passed a peer.
    name: 'end-never-seen',
    kinds: ['session-left'],
    covers: ({ call }, { rig, workload }) => {
      const dialogs = workload.legsOf(call!).map(({ dialog }) => dialog);
      const hasPassed = (method: string): boolean =>
        rig.journal.exchanges.some(
          (it) =>
            it.callId === call!.callId &&
            it.method === method &&
            it.copies.length + it.responses.length > 0,
        );
      if (dialogs.some(({ state }) => state === 'ringing')) return true;
      if (dialogs.some(({ wasAnswered }) => wasAnswered)) return !hasPassed('BYE');
      const { hasRung = false, hasSentCancel, response } = call!.call;
      return (hasRung || hasSentCancel) && response === undefined && !hasPassed('CANCEL');
    },
  },
  {
    // A peer ended before it had released a session: the engine was not responding, or the INVITE had no final response yet.
    name: 'release-lost-with-peer',
    kinds: ['session-left'],
    covers: ({ instance, call }, evidence) =>
      evidence.nemesis
        .during(peerEnds, call!.atMs, Infinity)
        .some(({ peers: [peer = ''], stoppedMs }) => {
          const faults = engineFaultsAt(
            { instance, fromMs: call!.atMs, toMs: stoppedMs },
            evidence,
            engineFaults,
          );
          const { final } = evidence.rig.journal.exchanges.find(
            ({ callId }) => callId === call!.callId,
          )!;
          const sinceMs =
            (final?.atMs ?? Infinity) > stoppedMs
              ? 0
              : Math.min(stoppedMs, ...faults.map(({ fromMs }) => fromMs)) - passOnMs;
          return hasHandled(evidence, peer, call!, sinceMs, stoppedMs);
        }),
  },
];

/** Returns the earliest time at which the last message of a suspect was sent, because a paused server reads it late. */
function sentAtMs({ call, toMs }: Suspect, { nemesis }: Evidence): number {
  const pauses = nemesis
    .during(['server-pause'], toMs - passOnMs, toMs)
    .filter(({ server }) => server === call!.from);
  return Math.min(toMs, ...pauses.map(({ fromMs }) => fromMs));
}

/** Returns the faults that struck the engine of a suspect in its period. */
function engineFaultsAt(
  { instance, fromMs, toMs }: Suspect,
  { nemesis }: Evidence,
  kinds: readonly FaultKind[],
): Outage[] {
  return nemesis.during(kinds, fromMs, toMs).filter(({ engine }) => engine?.name === instance);
}
