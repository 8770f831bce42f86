import { recoveryLimits } from '../../src/sessions/recovery/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';
import type { Party } from '../scenarios/rig/deployment.ts';
import type { Exchange } from '../scenarios/rig/journal.ts';
import type { Evidence, Violation } from './evidence.ts';
import { serverEnds } from './faults.ts';
import { wasCutOff } from './lost-call-checks.ts';
import type { TrackedCall } from './workload.ts';

/* With `lostCalls`, the peers end a ringing call after the death of its server, and never before. `checks.ts` runs these checks. */

/** The time for a test of the port and a poll. A shorter death looks like lost BYEs, which must end no ringing call. */
const proofMs = recoveryLimits.checkMs + recoveryLimits.freshMs;

/** No caller still hears the ringing of a dead server, and no callee still rings for one. */
export function* lostRingingCalls(evidence: Evidence): Iterable<Violation> {
  const { rig, workload, nemesis } = evidence;
  if (rig.plan.lostCalls === 'ignore' || !workload.hasResumePoints) return;
  for (const call of workload.calls) {
    const server = deadServerOf(evidence, call);
    if (server === undefined) continue;
    const { callId } = call;
    const deaths = nemesis.during(serverEnds, call.atMs, Infinity);
    const { kind, fromMs, toMs } = deaths.find((it) => it.server === server)!;
    if (toMs - fromMs < proofMs + (kind === 'server-crash' ? 0 : recoveryLimits.silentMs)) continue;
    const text = `${callId} still rings, although ${server.name} was dead from ${Math.round(fromMs)} to ${Math.round(toMs)} ms`;
    const suspects = [{ instance: server.name, fromMs, toMs, call }];
    yield (
      missedCancel(evidence, call, fromMs) ?? { kind: 'lost-call-rings', text, suspects, callId }
    );
  }
}

/** A server whose CANCEL had timed out before its death no longer had the call, so the loss of that CANCEL is the violation. */
function missedCancel(
  { rig, workload }: Evidence,
  call: TrackedCall,
  diedAtMs: number,
): Violation | undefined {
  const { callId, from } = call;
  const { sent, final } =
    rig.journal.exchanges.find((it) => it.callId === callId && it.method === 'CANCEL') ?? {};
  if (sent?.party !== from || sent.atMs + transactionLimits.timeoutMs > diedAtMs) return undefined;
  const { party } = workload.attemptsOf(call).find(({ dialog }) => dialog.state === 'ringing')!;
  const period = { fromMs: sent.atMs, toMs: final?.atMs ?? Infinity };
  const text = `${callId} still rings at ${party.name} after the CANCEL of ${from.name}`;
  const suspects = [{ instance: party.name, ...period, call, method: 'CANCEL' }];
  return { kind: 'left-ringing', text, suspects, callId };
}

/** Returns the server of a call if it has died and the party is still waiting. */
function deadServerOf({ workload }: Evidence, tracked: TrackedCall): Party | undefined {
  const { from, call } = tracked;
  const legs = workload.attemptsOf(tracked);
  if (from.role === 'server') {
    const isRinging = legs.some(({ dialog }) => dialog.state === 'ringing');
    return isRinging && workload.isOrphan(tracked) ? from : undefined;
  }
  const isWaiting = call.hasRung === true && call.status === undefined && !call.hasSentCancel;
  const isLost = legs.every(({ dialog }) => dialog.endedBy === 'crash' && !dialog.wasAnswered);
  return isWaiting && isLost ? legs.at(-1)?.party : undefined;
}

/** No party has got a peer's CANCEL or 500 while a server had its call. */
export function* liveRingingCalls(evidence: Evidence): Iterable<Violation> {
  const exchanges = Map.groupBy(evidence.rig.journal.exchanges, ({ callId }) => callId);
  for (const call of evidence.workload.calls) {
    const { callId } = call;
    const atMs = endedAtMs(exchanges.get(callId) ?? []);
    if (atMs === undefined) continue;
    for (const server of liveServersOf(evidence, call, atMs)) {
      if (wasCutOff(evidence, server, call.atMs, atMs)) continue;
      const text = `a peer ended the ringing ${callId} at ${Math.round(atMs)} ms, while ${server.name} had it`;
      yield { kind: 'live-call-hung-up', text, callId };
    }
  }
}

/** Returns the time at which a party got a CANCEL or a rejection that a peer had written for a lost server. */
function endedAtMs(ofCall: readonly Exchange[]): number | undefined {
  return ofCall
    .flatMap(({ method, copies, responses }) => (method === 'CANCEL' ? copies : responses))
    .find(({ message }) => message.first('reason').includes('Server lost'))?.atMs;
}

function liveServersOf({ workload, nemesis }: Evidence, call: TrackedCall, atMs: number): Party[] {
  if (call.from.role === 'server') {
    const deaths = nemesis.during(serverEnds, call.atMs, atMs);
    return deaths.some(({ server }) => server === call.from) ? [] : [call.from];
  }
  return workload
    .attemptsOf(call)
    .filter(({ dialog }) => dialog.invite!.atMs < atMs && (dialog.endedAtMs ?? Infinity) > atMs)
    .map(({ party }) => party);
}
