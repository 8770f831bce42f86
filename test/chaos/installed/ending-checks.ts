import type { Evidence, Violation } from '../evidence.ts';
import { hasLostServer } from '../service-checks.ts';

/** Once all callers have hung up, no callee still rings or talks, and every REGISTER has been accepted. */
export function* endingViolations(evidence: Evidence): Iterable<Violation> {
  const { rig, workload } = evidence;
  for (const call of workload.calls.filter((it) => !hasLostServer(it, evidence))) {
    const { callId, atMs: fromMs } = call;
    for (const { party, dialog } of workload.legsOf(call)) {
      if (dialog.state === 'ended') continue;
      const text = `${callId} is still ${dialog.state} at ${party.name}`;
      const suspects = [{ instance: party.name, fromMs, toMs: Infinity, call }];
      yield { kind: 'request-fails', text, suspects, callId };
    }
  }
  for (const { method, sent, final, callId, atMs: fromMs } of rig.journal.exchanges) {
    if (method !== 'REGISTER' || final?.message.status === 200) continue;
    const text = `${callId} at ${Math.round(fromMs)} ms got ${final?.message.status}`;
    const suspects = [{ instance: sent!.party.agent.name, fromMs, toMs: final?.atMs ?? Infinity }];
    yield { kind: 'register-fails', text, suspects, callId };
  }
}
