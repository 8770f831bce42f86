import { timeoutMs } from '../../sim/site/strict-transactions.ts';
import type { Evidence, Outcome, Violation } from '../evidence.ts';
import { Nemesis, serverEnds } from '../faults.ts';
import type { History } from '../history.ts';
import { SimulatorInsight } from '../insight.ts';
import { callsOf, scriptViolations, serviceViolations } from '../service-checks.ts';
import { verdictsOf, withReason } from '../verdicts.ts';
import { Workload } from '../workload.ts';
import { endingViolations } from './ending-checks.ts';
import { exemptionOf } from './exemptions.ts';
import type { LayoutName } from './layouts.ts';
import { startSite } from './site.ts';

/* Plays one fault in a layout of `sailring init`. A lasting fault is still there when the last calls are hung up. */

/** The time within which the short calls of the workload end. */
const runOutMs = 8_000;
const struckCallCount = 9;

export async function simulateInstalled(history: History, layout: LayoutName): Promise<Outcome> {
  const { rig, deployment } = await startSite(layout, history);
  const nemesis = new Nemesis(rig, history);
  const workload = new Workload(rig, history, nemesis);
  const evidence = { rig, workload, nemesis, insight: new SimulatorInsight(deployment) };
  await workload.prepare();
  workload.planCallsAcross(history.faults[0]!.atMs, struckCallCount);
  void nemesis.run();
  await Promise.all([workload.run(), rig.pass(history.busyMs + runOutMs)]);
  // A CANCEL would hide that a waiting call fails.
  const hasProgress = (): boolean =>
    workload.calls.every((it) => workload.isOrphan(it) || (it.call.status ?? it.call.hasRung));
  await deployment.until(hasProgress, timeoutMs);
  hangUpAtServers(evidence);
  await rig.pass(1_000);
  workload.stop();
  await rig.pass(timeoutMs + 1_000);
  await rig.until('all pages have a result', () => workload.openVisitCount === 0);

  const { trace } = deployment.site.cluster;
  const defects = deployment.defects().map((text): Violation => ({ kind: 'defect', text }));
  const judged = [...serviceViolations(evidence), ...endingViolations(evidence)].map((it) =>
    withReason(it, exemptionOf(it, evidence, deployment.site)),
  );
  return {
    history,
    outages: nemesis.outages,
    ...verdictsOf([...defects, ...scriptViolations(evidence), ...judged]),
    ...callsOf(evidence),
    trace: (callId) => trace.ofCall(callId),
  };
}

/** Makes each running server end every second call that it has answered. */
function hangUpAtServers({ rig, nemesis }: Evidence): void {
  const dead = nemesis.during(serverEnds).map(({ server }) => server);
  for (const { agent } of rig.servers.filter((it) => !dead.includes(it))) {
    const dialogs = agent.received.filter(({ state }) => state === 'established');
    for (const dialog of dialogs.filter((_, at) => at % 2 === 0)) dialog.hangUp();
  }
}
