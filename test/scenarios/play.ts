import type { Overview } from '../../src/observability/status/shape.ts';
import { sipInvariants } from './invariants/sip.ts';
import { siteInvariants } from './invariants/site.ts';
import { nameOf, planOf, twinsOf, valuesOf, type Row } from './options.ts';
import type { Deployment } from './rig/deployment.ts';
import { Rig } from './rig/rig.ts';
import { SimulatedDeployment, simulatedPremises } from './rig/simulated-deployment.ts';
import type { Scenario } from './scenarios.ts';

/** The times after which a peer has given up on any request other than an INVITE, and on an INVITE too. */
const runOutMs = { min: 45_000, max: 220_000 };
/** The overview covers the last 20 s, so samples at this interval miss nothing. */
const sampleMs = 15_000;

export function rigOf(row: Row, deployment: Deployment): Rig {
  const rig = new Rig(deployment);
  for (const { prepare } of valuesOf(row)) prepare?.(rig);
  return rig;
}

/** Plays a scenario, ends what it has left open, and returns its unmet expectations. */
export async function play(rig: Rig, scenario: Pick<Scenario, 'play'>): Promise<string[]> {
  await scenario.play(rig).catch((error: unknown) => rig.violations.push(String(error)));
  rig.tidyUp();
  return rig.violations.splice(0);
}

/** Returns the violations of the invariants of all rows, and of those of the row's options. */
export async function checkInvariants(
  row: Row,
  rig: Rig,
  overviews: readonly Overview[],
): Promise<string[]> {
  const { plan, journal, deployment } = rig;
  const { servers, carrier, engines, browserHost } = deployment;
  const evidence = {
    ...{ plan, journal, servers, carrier, engines, browserHost, overviews },
    metrics: await deployment.metrics(),
    records: deployment.records(),
    logs: deployment.logs(),
    defects: deployment.defects(),
  };
  const ofOptions = valuesOf(row).flatMap(({ invariants = [] }) => invariants);
  return [...sipInvariants, ...siteInvariants, ...ofOptions].flatMap((it) => [...it(evidence)]);
}

/** Plays a scenario on a new simulated site, and returns all violations. */
export async function simulate(
  row: Row,
  scenario: Pick<Scenario, 'play' | 'needs'>,
  seed: number,
): Promise<{ violations: string[]; site: SimulatedDeployment['site'] }> {
  const { rig, deployment } = await start(row, seed, scenario.needs);
  const violations = await play(rig, scenario);
  const overviews = [await deployment.overview()];
  const isBusy = (): boolean => deployment.isAwaiting || Boolean(overviews.at(-1)!.totals.calls);
  for (
    let waitedMs = 0;
    waitedMs < runOutMs.min || (waitedMs < runOutMs.max && isBusy());
    waitedMs += sampleMs
  ) {
    // Modules have no work left after the first interval, so the clock need not wait for their promises.
    if (waitedMs === 0) await rig.pass(sampleMs);
    else deployment.site.cluster.clock.run(sampleMs);
    overviews.push(await deployment.overview());
  }
  violations.push(
    ...(await checkInvariants(row, rig, overviews)),
    ...(await deployment.shutDown()),
  );
  for (const twin of rig.figures.size === 0 ? [] : twinsOf(row)) {
    const other = (await start(twin, seed, scenario.needs)).rig;
    await play(other, scenario);
    for (const [name, { value, tolerance }] of rig.figures) {
      const expected = other.figures.get(name)?.value ?? NaN;
      if (!(Math.abs(value - expected) <= tolerance))
        violations.push(`${name}: ${value}, but ${expected} in the row ${nameOf(twin)}`);
    }
  }
  return { violations: [...new Set(violations)], site: deployment.site };
}

async function start(
  row: Row,
  seed: number,
  needs: Scenario['needs'],
): Promise<{ rig: Rig; deployment: SimulatedDeployment }> {
  const plan = { ...planOf(row, simulatedPremises), ...needs };
  const deployment = new SimulatedDeployment(plan, seed, plan.hasRestarts);
  const rig = rigOf(row, deployment);
  // The modules start, and the gateways get their first probes.
  await rig.pass(1_000);
  await rig.untilRegistered();
  return { rig, deployment };
}
