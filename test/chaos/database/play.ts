import { inspect } from 'node:util';
import type { KeyDigest } from '../../../src/base/key-digest.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { digestInPool, longDigest } from '../../../src/protocol/ring/index.ts';
import type { Snapshot } from '../../../src/sessions/store/driver.ts';
import type { HostedModule } from '../../../src/testing/module-host.ts';
import type { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { planOf } from '../../scenarios/options.ts';
import { rigOf } from '../../scenarios/play.ts';
import {
  SimulatedDeployment,
  simulatedPremises,
} from '../../scenarios/rig/simulated-deployment.ts';
import type { Outcome, Violation } from '../evidence.ts';
import { Nemesis } from '../faults.ts';
import { afterLull, type History } from '../history.ts';
import { accounts } from './accounts.ts';
import { check, totalsOf } from './checks.ts';
import { Journal } from './journal.ts';
import { watchLostDialogs } from './lost-dialogs.ts';
import { hastenReturns } from './returns.ts';
import { removals } from './safeguards.ts';
import { AccountWorkload } from './workload.ts';

/*
 * Plays a history in the embedded layout with a database. Any faults of the peers and the database may overlap. In the
 * end, all that the module (accounts.ts) has told anybody is compared with the rows of the database (checks.ts).
 */

/** The time after the workload in which its last handlers finish and its last calls are answered. */
const runOutMs = 6_000;
/** The time after the last fault from which all requests must succeed. */
const recoveryMs = 10_000;
/** The time in which a drain ends, and in which probes, retries and the idle timeout empty the memory. */
const patienceMs = 700_000;
const pollMs = 5_000;

export async function simulateDatabase(history: History): Promise<Outcome> {
  const { seed, row, hostCount, shutdown, busyMs, lull } = history;
  const { delayMs, without } = history.database!;
  const journal = new Journal((): number => deployment.nowMs);
  const plan = planOf(row, { ...simulatedPremises, hostCount });
  Object.assign(plan, { hasDatabase: true, module: accounts(journal, seed % 2 === 0) });
  Object.assign(plan.config, { shutdown, drainQuietMs: 1_000 });
  const deployment = new SimulatedDeployment(plan, seed, true);
  const { cluster } = deployment.site;
  const rig = rigOf(row, deployment);
  const nemesis = new Nemesis(rig, history);
  const workload = new AccountWorkload(rig, deployment.site, history, journal);
  const digests = new Map(
    workload.keys.map((key) => [key, digestInPool(digestOf(key), plan.pool)]),
  );
  const lostDialogs = watchLostDialogs(cluster, [...digests.values()]);
  const violations: Violation[] = [];

  const visitAll = async (action: 'read' | 'write'): Promise<void> => {
    workload.visitAll(action);
    await rig.pass(pollMs);
  };
  const serve = async (): Promise<void> => {
    await rig.pass(afterLull(busyMs, lull) + runOutMs);
    workload.finish();
  };
  const play = async (): Promise<void> => {
    await rig.pass(1_000);
    await workload.start();
    let isOver = false;
    const faults = nemesis.run().finally(() => (isOver = true));
    await Promise.all([
      faults,
      serve(),
      rig.until('all faults have ended', () => isOver, patienceMs),
    ]);
    // An operator whose command was lost with a peer repeats it.
    for (const { server } of nemesis.during(['drain', 'disable'], 0, Infinity))
      await deployment.enable(server!.name);
    await rig.pass(recoveryMs);
    await visitAll('write');
    workload.finish();
    for (let ms = 0; ms < patienceMs && leftoversIn(cluster, digests).length > 0; ms += pollMs)
      await rig.pass(pollMs);
    for (const text of leftoversIn(cluster, digests))
      violations.push({ kind: 'memory-leaks', text });
    await visitAll('read');
    violations.push(...(await nemesis.violations()));
  };

  cluster.database!.delayMs = delayMs;
  const repairs = without === undefined ? [] : removals[without](cluster.database!.tables);
  const returns = hastenReturns(seed);
  // An uncaught exception would end a real peer.
  await play().catch((error: unknown) => violations.push({ kind: 'defect', text: inspect(error) }));
  await deployment.stop();
  for (const repair of repairs) repair();
  returns.restore();
  for (const text of deployment.defects()) violations.push({ kind: 'defect', text });
  const lists = new Map(
    [...digests].map(([key, digest]) => [key, storedListOf(cluster, key, digest)]),
  );
  const { outages } = nemesis;
  const evidence = { journal, workload, outages, lists, lostDialogs };
  return {
    history,
    outages,
    violations: [...check(evidence), ...violations],
    excused: [],
    callIds: [],
    lostWithServer: [],
    totals: { ...totalsOf(evidence), ...returns.totals },
    trace: (id) => journal.describe(id) || cluster.trace.ofCall(id),
  };
}

function rowOf({ database }: SimulatedCluster<unknown>, key: KeyDigest): Snapshot {
  return database!.tables.load([{ key, known: undefined, receipts: [] }])[0]!.snapshot!;
}

/** A routing key is a guest if the row of its digest has another name. */
function storedListOf(
  cluster: SimulatedCluster<unknown>,
  name: string,
  digest: KeyDigest,
): string[] {
  const first = rowOf(cluster, digest);
  const { entries } =
    (first.name ?? name) === name ? first : rowOf(cluster, longDigest(digest, digestOf(name)));
  return JSON.parse(new Map(entries).get('v:list') ?? '[]') as string[];
}

/** Describes the sessions that are still in memory, which includes all unpaid debts, and the alarms that are still due. */
function leftoversIn(
  cluster: SimulatedCluster<unknown>,
  digests: ReadonlyMap<string, KeyDigest>,
): string[] {
  // The row of a login, or of the mark that it has ended, is due when its cookie expires.
  const isLogin = (key: KeyDigest): boolean =>
    rowOf(cluster, key).entries.some(([name]) => ['v:user', 'v:sailring:cookie'].includes(name));
  const due = cluster
    .database!.tables.due(Number.MAX_SAFE_INTEGER, undefined, 100)
    .filter(({ key }) => !isLogin(key));
  return [
    ...due.map(({ key }) => `${key} still has an alarm`),
    ...cluster.running.flatMap(({ name, core, application }) => {
      const { sessions } = application as HostedModule;
      const [{ loaded }, { held, copies }] = [core.database!.status, sessions.status];
      const entries = [...digests].flatMap(([key, digest]) => {
        const primary = sessions.whereIs(digest);
        return primary ? `${key} of ${primary} with ${sessions.peek(digest)!.join()}` : [];
      });
      const text = `${name} has ${loaded} sessions loaded, ${held} held and ${copies} replicas: ${entries.join('; ')}`;
      return loaded + held + copies === 0 ? [] : [text];
    }),
  ];
}
