import { recoveryLimits } from '../../src/sessions/recovery/limits.ts';
import { isAtLimit } from '../scenarios/call-duration.ts';
import {
  leakedPoints,
  pointOfferedBy,
  pointSetBy,
  redialledCalls,
  validPoints,
  wrongOffers,
} from '../scenarios/invariants/resume.ts';
import type { Evidence, Violation } from './evidence.ts';
import { allEnds, isEndedByPeer, isOpen } from './lost-call-checks.ts';
import { isRecovered } from './workload.ts';

/* The guarantees of resume points. `checks.ts` runs them, and `lost-call-checks.ts` judges the audio and signalling of each recovered call. */

/** Checks everything that the parties have received, once all calls have ended. */
export function* resumeTraffic({ rig: { journal }, workload }: Evidence): Iterable<Violation> {
  for (const [text, callId] of leakedPoints(journal)) yield { kind: 'point-leaks', text, callId };
  for (const [text, callId] of redialledCalls(journal))
    yield { kind: 'dialled-again', text, callId };
  for (const { text, server, offer, acknowledged } of wrongOffers(journal)) {
    const call = workload.calls.find(({ callId }) => callId === offer.callId)!;
    const suspects = acknowledged
      ? [{ instance: server, call, fromMs: acknowledged.final!.atMs, toMs: offer.atMs }]
      : [];
    yield { kind: 'wrong-point', text, suspects, callId: call.callId };
  }
}

/** A call with a resume point is not hung up after a crash, whichever side has placed it. */
export function* resumedCalls(evidence: Evidence): Iterable<Violation> {
  const { journal, plan } = evidence.rig;
  if (plan.lostCalls !== 'recover') return;
  const exchanges = Map.groupBy(journal.exchanges, ({ callId }) => callId);
  for (const { call, party, servers } of allEnds(evidence)) {
    const crashed = servers.filter(({ dialog }) => dialog.endedBy === 'crash');
    const last = servers.at(-1)!;
    if (!isEndedByPeer(party) || !crashed.includes(last)) continue;
    // `duration-checks.ts` judges these BYEs.
    if (isAtLimit(party.dialog.bye)) continue;
    if (crashed.length > recoveryLimits.recoveriesMax) continue;
    const { callId } = call;
    const [instance, toMs] = [last.party.name, party.dialog.endedAtMs!];
    const { points, acknowledged } = validPoints(exchanges.get(callId)!, instance, toMs);
    if (points.includes('none')) continue;
    const text = `${callId} of ${instance} was hung up at ${Math.round(toMs)} ms instead of going on at ${points.join(' or ')}`;
    const fromMs = acknowledged?.final!.atMs ?? last.dialog.invite!.atMs;
    yield { kind: 'point-ignored', text, suspects: [{ instance, call, fromMs, toMs }], callId };
  }
}

/** The running legs that were offered at points with the same routing key are at one server. */
export function* legsMeet(evidence: Evidence): Iterable<Violation> {
  const notifies = evidence.rig.journal.exchanges.filter((it) => it.setsResumePoint);
  const keys = new Map(notifies.map(pointSetBy).map(({ point, key }) => [point, key]));
  const legs = allEnds(evidence)
    // The check of conferences covers the calls that have a routing key from the start.
    .filter(({ call, party }) => call.key === undefined && isOpen(party))
    .flatMap(({ call, servers }) =>
      servers
        .filter((leg) => isRecovered(leg) && isOpen(leg))
        .map(({ party, dialog }) => ({ call, instance: party.name, ...dialog.invite! })),
    )
    .toSorted((a, b) => a.atMs - b.atMs);
  for (const [key, group] of Map.groupBy(legs, (it) => keys.get(pointOfferedBy(it.message)))) {
    const first = group[0]!;
    const stray = group.find(({ instance }) => instance !== first.instance);
    if (!key || stray === undefined) continue;
    const period = { fromMs: first.atMs, toMs: stray.atMs };
    yield {
      kind: 'split-conference',
      text: `${key} went on at ${first.instance} with ${first.call.callId}, and at ${stray.instance} with ${stray.call.callId}`,
      suspects: [first, stray].map(({ call, instance }) => ({ call, instance, ...period })),
      callId: stray.call.callId,
    };
  }
}
