/*
 * Sailring with default settings must never do worse than a plain load balancer. This test sends the same arrivals at
 * the same time through two peers and through a reference, Kamailio or HAProxy, that is tuned for each workload.
 * All workloads run at once in pools of their own, because they spend nearly all their time waiting.
 */
import { existsSync } from 'node:fs';
import { it, type TestContext } from 'node:test';
import { StarvationWatch } from '../../support/starvation.ts';
import { missing, requireTool } from '../../support/tools.ts';
import { startReference, startSailring, type Balancer, type Pool } from './balancers.ts';
import { play } from './clients.ts';
import { gunicorn } from './servers.ts';
import { workloads, type Run } from './workloads.ts';

/** Starts the servers of all workloads and a balancer. Returns a function that plays all workloads through it. */
async function startSide(
  t: TestContext,
  startBalancer: (t: TestContext, pools: readonly Pool[]) => Promise<Balancer>,
): Promise<() => Promise<Run[]>> {
  const pools = await Promise.all(
    workloads.map(async (workload) => ({ ...workload, ...(await workload.start(t)) })),
  );
  const balancer = await startBalancer(t, pools);
  return () =>
    Promise.all(pools.map(async (pool) => ({ ...pool, outcomes: await play(t, balancer, pool) })));
}

function statuses({ outcomes }: Run): string {
  return [...Map.groupBy(outcomes, ({ status }) => status)]
    .map(([status, { length }]) => `${length} × ${status === 0 ? 'no response' : status}`)
    .join(', ');
}

it('completes as much as Kamailio and HAProxy', async (t) => {
  if (!requireTool('kamailio', t) || !requireTool('haproxy', t) || !requireTool('nginx', t)) return;
  if (!existsSync(gunicorn)) {
    missing('gunicorn is not installed (Debian package gunicorn)', t);
    return;
  }
  const playReference = await startSide(t, startReference);
  const playSailring = await startSide(t, startSailring);
  const starvation = new StarvationWatch(t);
  const [sailringRuns, referenceRuns] = await Promise.all([playSailring(), playReference()]);

  for (const [index, { protocol, title, check }] of workloads.entries()) {
    await t.test(`${protocol.toUpperCase()}: ${title}`, (subtest) => {
      const [sailring, reference] = [sailringRuns[index]!, referenceRuns[index]!];
      subtest.diagnostic(`Sailring: ${statuses(sailring)}; reference: ${statuses(reference)}`);
      starvation.judge(subtest, () => check(subtest, sailring, reference));
    });
  }
});
