import { trunkAnswers, trunkLimitsOf } from '../scenarios/call-duration.ts';
import { mediaViolations } from '../scenarios/invariants/media.ts';
import type { Evidence, Violation } from './evidence.ts';

/** Sends a re-INVITE in each running call, which must bring back the audio that a fault has taken. */
export async function refreshMedia({ rig, workload }: Evidence): Promise<void> {
  if (rig.plan.engineCount === 0) return;
  const requests = workload.calls
    .filter((tracked) =>
      workload.legsOf(tracked).some(({ dialog }) => dialog.state === 'established'),
    )
    .flatMap(({ call }) =>
      [...call.dialogs.values()].filter(({ state }) => state === 'established'),
    )
    .map((dialog) => rig.sendInDialog(dialog, 'INVITE'));
  await rig.deployment.until(() => requests.every(({ status }) => status), 2_000);
  await rig.pass(100);
}

/** The invariants of the scenario suite hold. The suspect's instance is the engine. */
export function* anchoredMedia({ rig, workload }: Evidence): Iterable<Violation> {
  const { deployment, journal } = rig;
  const { engines } = deployment;
  if (engines.length === 0) return;
  // The limit releases a session even if no BYE gets through.
  const { callDurationMs } = trunkLimitsOf(rig.plan);
  for (const [callId, atMs] of callDurationMs === undefined ? [] : trunkAnswers(journal))
    for (const { name } of deployment.servers)
      journal.callLosses.push({ instance: name, callId, atMs: atMs + callDurationMs! });
  for (const { kind, text, callId, engine = '', ...period } of mediaViolations(journal, engines)) {
    // The engine's own timeout ends such a session, and no party notices it.
    if (kind === 'session-left') continue;
    const call = workload.calls.find((it) => it.callId === callId)!;
    yield { kind, text, callId, suspects: [{ instance: engine, ...period, call }] };
  }
}
