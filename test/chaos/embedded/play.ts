import { inspect } from 'node:util';
import { planOf } from '../../scenarios/options.ts';
import { rigOf } from '../../scenarios/play.ts';
import {
  SimulatedDeployment,
  simulatedPremises,
} from '../../scenarios/rig/simulated-deployment.ts';
import type { Outcome, Violation } from '../evidence.ts';
import { Nemesis } from '../faults.ts';
import type { History } from '../history.ts';
import { verdictsOf, withReason } from '../verdicts.ts';
import { check } from './checks.ts';
import { excuse } from './exceptions.ts';
import { ledger, plannedFailure, type Entry } from './ledger.ts';
import { Records } from './records.ts';
import { LedgerWorkload } from './workload.ts';

/*
 * Plays a history in the embedded layout, where every peer is balancer and worker. The faults are those of the other
 * layouts, but sessions move between the instances, so the module (ledger.ts), the workload and the checks differ.
 */

/** The time after the workload in which its last handlers finish and its last calls are answered. */
const runOutMs = 6_000;
/** The time in which every SIP transaction ends. */
const timeoutMs = 40_000;
/** The time after which a module cancels a call by itself. */
const ringLimitMs = 180_000;
/** The time for which a shutdown may outlast the last call. */
const overrunMsMax = 120_000;

export async function simulateEmbedded(history: History): Promise<Outcome> {
  const { seed, row, hostCount, shutdown, busyMs, module } = history;
  const journal: Entry[] = [];
  const plan = planOf(row, { ...simulatedPremises, hostCount });
  plan.module = ledger(journal, module!, (instance): number =>
    deployment.site.cluster.peer(instance).core.world.clock.unixMs(),
  );
  Object.assign(plan.config, { shutdown, drainQuietMs: 1_000 });
  const deployment = new SimulatedDeployment(plan, seed, true);
  const rig = rigOf(row, deployment);
  const nemesis = new Nemesis(rig, history);
  const workload = new LedgerWorkload(rig, deployment.site, history);
  const records = new Records(workload, journal, deployment.site.cluster);
  const readAll = async (): Promise<void> => {
    workload.readAll();
    await deployment.until(() => workload.reads.every(({ toMs }) => toMs < Infinity), timeoutMs);
  };

  const violations: Violation[] = [];
  let isOver = false;
  const serve = async (): Promise<void> => {
    await rig.pass(busyMs + runOutMs);
    await readAll();
    for (const { end } of workload.calls) end();
    if (!(await deployment.until(() => isOver, overrunMsMax))) {
      violations.push({
        kind: 'drain-never-ends',
        text: 'a peer still drains, although all calls have ended',
      });
      await deployment.until(() => isOver, hostCount * 700_000);
    }
    await rig.pass(runOutMs);
    // Only a deviation can still change, so a perfect history need not wait for the timeouts.
    if (!check(records).next().done) await rig.pass(timeoutMs);
    if ([...check(records)].some(({ kind }) => kind === 'left-ringing'))
      await rig.pass(ringLimitMs);
    await readAll();
    violations.push(...(await nemesis.violations()));
  };

  const { outages } = nemesis;
  const outcomeWith = (judged: readonly Violation[]): Outcome => ({
    history,
    outages,
    ...verdictsOf(judged),
    callIds: workload.calls.map(({ id }) => id),
    lostWithServer: [],
    trace: (id) => records.describe(id),
  });
  await rig.pass(1_000);
  await workload.start();
  try {
    await Promise.all([nemesis.run().finally(() => (isOver = true)), serve()]);
  } catch (error) {
    // An uncaught exception would end a real peer.
    return outcomeWith([{ kind: 'defect', text: inspect(error) }]);
  }
  for (const finding of check(records))
    violations.push(withReason(finding, excuse(finding, outages, records)));
  for (const text of deployment.defects())
    if (!text.includes(plannedFailure)) violations.push({ kind: 'defect', text });
  return outcomeWith(violations);
}
