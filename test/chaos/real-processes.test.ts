import assert from 'node:assert/strict';
import { it } from 'node:test';
import { planOf, rowsWithout } from '../scenarios/options.ts';
import { rigOf } from '../scenarios/play.ts';
import { loopbackPremises, RealDeployment } from '../scenarios/rig/real-deployment.ts';
import { requireTool } from '../support/tools.ts';
import { Nemesis } from './faults.ts';
import { describeSite, type Choices } from './history.ts';
import { noInsight } from './insight.ts';
import { play, report, seedsOf, selectedHistory } from './play.ts';

/* Plays histories on real processes. A seed fixes the faults and the workload, but not the timing, so nothing is shrunk. */

const choices: Choices = {
  // A signal would reach only the supervisor of worker processes.
  rows: rowsWithout([
    { instances: 'embedded' },
    { workers: '2' },
    { key: 'none' },
    { media: 'anchored' },
    { server: 'freeswitch' },
    { duration: 'limited' },
    // On loopback, the inside has the public address.
    { topology: 'hidden' },
    // All peers have the same host name.
    { names: 'derived' },
  ]),
  hostCounts: [3],
  kinds: [
    ...(['kill', 'restart', 'power-cut', 'sigterm', 'pause'] as const),
    ...(['drain', 'server-crash', 'server-pause', 'reload', 'rules'] as const),
  ],
  busyMs: 12_000,
};

for (const seed of seedsOf(1)) {
  const history = selectedHistory(seed, choices);
  it(describeSite(history), async (t) => {
    if (!requireTool('openssl', t)) return;
    const { row, hostCount, shutdown } = history;
    const plan = planOf(row, { ...loopbackPremises(), hostCount });
    // The guarantees about calls whose end no peer has seen need probes.
    plan.config['health'] = { ...(plan.config['health'] as object), probeCalls: true };
    // The deployment would switch the drain off. An undefined key is left out of the file.
    Object.assign(plan.config, { shutdown, drainTimeoutMs: undefined });
    const deployment = new RealDeployment(t, plan);
    await deployment.start(t);
    const rig = rigOf(row, deployment);
    const outcome = await play(history, rig, new Nemesis(rig, history), noInsight());
    assert.ok(outcome.violations.length === 0, report(outcome, 'real-processes.test.ts'));
  });
}
