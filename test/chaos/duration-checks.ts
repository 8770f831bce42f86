import { earlyEndings, trunkAnswers, trunkLimitsOf } from '../scenarios/call-duration.ts';
import type { Evidence, Violation } from './evidence.ts';
import { allEnds, isOpen } from './lost-call-checks.ts';

/** The `callDurationMs` of a history. Its lasting calls reach it during the faults, and its short ones do not. */
export const chaosDurationMs = 8_000;
/** The time after the last fault for a BYE that has timed out, and for the pause before the next one. */
const patienceMs = 62_000;

/** No call on the trunk outlives the limit at either end. The other checks then find no call that is about to end. */
export async function* longCalls(evidence: Evidence): AsyncIterable<Violation> {
  const { rig } = evidence;
  if (trunkLimitsOf(rig.plan).callDurationMs === undefined) return;
  const answers = trunkAnswers(rig.journal);
  // Other checks follow a BYE of a party.
  const lasting = () =>
    allEnds(evidence)
      .map(({ call, party, servers }) => ({ call, servers, legs: [party, ...servers] }))
      .filter(({ call, legs }) => answers.has(call.callId) && legs.some(isOpen))
      .filter(({ legs }) =>
        legs.every(({ dialog }) => !['own-bye', 'missing-ack'].includes(dialog.endedBy ?? '')),
      );
  const endMs = rig.deployment.nowMs + patienceMs;
  while (lasting().length > 0 && rig.deployment.nowMs < endMs) await rig.pass(1_000);
  await rig.pass(2_000);
  for (const { call, servers, legs } of lasting()) {
    const { callId, atMs: fromMs } = call;
    const text = `${callId} outlives the limit at ${legs
      .filter(isOpen)
      .map(({ party }) => party.name)
      .join(' and ')}`;
    const suspects = [{ instance: servers[0]!.party.name, fromMs, toMs: Infinity, call }];
    yield { kind: 'call-too-long', text, suspects, callId };
  }
}

export function* shortCalls({ rig }: Evidence): Iterable<Violation> {
  for (const [text, callId] of earlyEndings(rig)) yield { kind: 'live-call-hung-up', text, callId };
}
