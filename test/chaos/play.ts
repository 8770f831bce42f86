import assert from 'node:assert/strict';
import { trunkLimitsOf } from '../scenarios/call-duration.ts';
import { includes, type Choice } from '../scenarios/covering.ts';
import {
  nameOf,
  planOf,
  rowNamed,
  rowsWithout,
  turnOffFailFast,
  type Row,
} from '../scenarios/options.ts';
import { rigOf } from '../scenarios/play.ts';
import type { Rig } from '../scenarios/rig/rig.ts';
import { SimulatedDeployment, simulatedPremises } from '../scenarios/rig/simulated-deployment.ts';
import { check } from './checks.ts';
import { chaosDurationMs } from './duration-checks.ts';
import { simulateEmbedded } from './embedded/play.ts';
import type { Evidence, Outcome, Violation, ViolationKind } from './evidence.ts';
import { judge } from './exceptions.ts';
import {
  clockFaults,
  describeOutage,
  engineFaults,
  faultKinds,
  longFaults,
  Nemesis,
} from './faults.ts';
import { afterLull, describeSite, historyOf, type Choices, type History } from './history.ts';
import { SimulatorInsight, type Insight } from './insight.ts';
import { simulateInstalled } from './installed/play.ts';
import { callsOf, serviceViolations } from './service-checks.ts';
import { simulateDatabase } from './database/play.ts';
import { storedForm } from './stored-history.ts';
import { verdictsOf } from './verdicts.ts';
import { Workload } from './workload.ts';

/*
 * Tests the cluster under random, overlapping faults, in the manner of Jepsen.
 *
 * A seed selects a row of the scenario suite and its faults (history.ts, faults.ts), and a workload that does not
 * depend on them (workload.ts). Ten seconds after the last fault, the guarantees are checked (checks.ts). A violation
 * fails the test unless a named exception covers it (exceptions.ts). A failing history is shrunk to the faults that it
 * needs.
 */

interface ServerOutcome extends Outcome {
  readonly evidence: Evidence;
}

/** The time after the last fault at which the guarantees must hold. */
const recoveryMs = 10_000;
/** The time by which a fault may outlast its plan, because a peer is slow to stop or to start. */
const overrunMsMax = 70_000;
/** The longest time for which the port of a server may be closed without any request that finds it so. */
const unnoticedMsMax = 6_000;
const violationsShownMax = 8;

/** The sessions of an embedded module move between instances, so `embedded/` has a workload and checks for them. */
const embedded = { instances: 'embedded' } as const;

export const simulatedChoices: Choices = {
  // Only rows with a rule have conferences, and worker processes double the cost of a history.
  rows: [
    ...rowsWithout([embedded, { key: 'none' }, { workers: '2' }], 3),
    ...rowsWithout([embedded, { key: 'none' }, { workers: '1' }]),
    ...rowsWithout([embedded, { key: 'rule' }]),
  ],
  // Above eight peers, only some peers store each table.
  hostCounts: [...Array<number>(10).fill(3), ...Array<number>(5).fill(4), 5, 5, 5, 5, 10],
  kinds: [...faultKinds, 'kill', 'pause', 'cut', 'partition', 'server-crash'],
  engineKinds: engineFaults,
  longKinds: longFaults,
  furtherKinds: [clockFaults, ['vanish']],
  hasVariants: true,
  busyMs: 20_000,
};

/** Half of these sites have the most common clients, which use UDP behind a per-flow sprayer. */
export const coreChoices: Choices = {
  ...simulatedChoices,
  hasDefaults: true,
  rows: simulatedChoices.rows
    .map(withoutOptInFeatures)
    .flatMap((row): Row[] => [row, { ...row, transport: 'udp', sprayer: 'per-flow' }]),
};

/** Keeps the layout, the transport, the sprayer, the rule, a plain trunk and the default failover. */
function withoutOptInFeatures({ instances, transport, sprayer, key, caller, attempt }: Row): Row {
  return {
    ...rowNamed('simplest'),
    instances,
    transport,
    sprayer,
    key,
    caller: caller === 'account' ? 'trunk' : caller,
    attempt: attempt === 'stalled' ? 'first' : attempt,
  };
}

/** Returns the seeds that the environment selects. */
export function seedsOf(countByDefault: number): number[] {
  const { SAILRING_CHAOS_FIRST: first = 1, SAILRING_CHAOS_SEEDS: count = countByDefault } =
    process.env;
  return Array.from({ length: Number(count) }, (_, at) => Number(first) + at);
}

/**
 * Returns the history of a seed. `SAILRING_CHAOS_FAULTS` keeps only the faults that it lists, `SAILRING_ROW` replaces
 * the row, and `SAILRING_CHAOS_WITH` draws it from the rows that have certain values, such as `caller=account`.
 */
export function selectedHistory(
  seed: number,
  choices: Choices,
  rowName = process.env['SAILRING_ROW'],
): History {
  const values = process.env['SAILRING_CHAOS_WITH']?.split(',').map((it) => it.split('=')) ?? [];
  const wanted = Object.fromEntries(values) as Choice;
  const rows =
    rowName === undefined
      ? choices.rows.filter((row) => includes(row, wanted))
      : [rowNamed(rowName)];
  assert.ok(rows.length > 0, `no row has ${JSON.stringify(wanted)}; see test/scenarios/options.ts`);
  const history = historyOf(seed, { ...choices, rows });
  const isUnprobed = choices.hasDefaults ?? (seed % 4 === 3 && !needsProbes(history));
  const isPatient = choices.hasDefaults === undefined && seed % 3 === 0;
  return { ...withSelectedFaults(history), isUnprobed, isPatient };
}

/** Only a probe finds a call whose parties have vanished, that has ended in a long outage, or whose server is back in seconds. */
function needsProbes({ lull, faults }: History): boolean {
  return (
    lull !== undefined ||
    faults.some(
      ({ kind, forMs }) =>
        kind === 'vanish' ||
        kind === 'power-cut' ||
        (kind === 'server-crash' && forMs < unnoticedMsMax),
    )
  );
}

export function withSelectedFaults(history: History): History {
  const kept = process.env['SAILRING_CHAOS_FAULTS']?.split(',');
  const faults = history.faults.filter(({ index }) => kept?.includes(String(index)) ?? true);
  return { ...history, faults };
}

export async function play(
  history: History,
  rig: Rig,
  nemesis: Nemesis,
  insight: Insight,
): Promise<ServerOutcome> {
  const workload = new Workload(rig, history, nemesis);
  await rig.untilRegistered();
  await workload.prepare();
  const plannedMs = afterLull(history.busyMs, history.lull);
  let isOver = false;
  const runs = Promise.all([workload.run(), nemesis.run(), rig.pass(plannedMs)]);
  // Virtual time passes only while somebody waits, and a shutdown may outlast the workload.
  await Promise.all([
    runs.finally(() => (isOver = true)),
    rig.until('all faults have ended', () => isOver, plannedMs + overrunMsMax),
  ]);
  // An operator whose command was lost with a peer, or conflicted with one from across a partition, repeats it.
  await rig.pass(recoveryMs / 5);
  for (const { server } of nemesis.during(['drain'], 0, Infinity))
    await rig.deployment.enable(server!.name);
  await rig.pass(recoveryMs - recoveryMs / 5);
  rig.journal.registeredAtMs = rig.deployment.nowMs;
  const evidence: Evidence = { rig, workload, nemesis, insight };
  const placedCount = workload.calls.length;
  const judged: Violation[] = [];
  for await (const violation of check(evidence)) judged.push(judge(violation, evidence));
  const trace = (callId: string): string => rig.journal.describeCall(callId);
  const { outages } = nemesis;
  const calls = callsOf(evidence);
  // The checks place their calls in a healed cluster, so the unharmed ones would lower the rate of harm.
  const callIds = calls.callIds.filter(
    (id, index) => index < placedCount || judged.some(({ callId }) => callId === id),
  );
  return { history, evidence, outages, ...verdictsOf(judged), ...calls, callIds, trace };
}

export async function simulate(history: History): Promise<ServerOutcome> {
  const { seed, row, hostCount, shutdown, losesFrame, isLoopback, serverTransport } = history;
  const plan = planOf(row, { ...simulatedPremises, hostCount, isLoopback, serverTransport });
  // The guarantees about calls whose end no peer has seen need probes.
  plan.config['health'] = history.isUnprobed ? {} : { probeCalls: true };
  // Half of the histories with a guesser use the default bans.
  if (seed % 4 === 0) delete plan.config.sip['protection'];
  if (history.isPatient) turnOffFailFast(plan);
  trunkLimitsOf(plan).callDurationMs &&= chaosDurationMs;
  // With the default quiet period, every shutdown would end with the second signal.
  Object.assign(plan.config, { shutdown, drainQuietMs: 1_000 });
  const deployment = new SimulatedDeployment(plan, seed, true);
  // Faults strike the refreshes of a short registration, whereas a long one shows whether a takeover is missed.
  if (deployment.carrier) deployment.carrier.grantedSeconds = seed % 4 < 2 ? 10 : 600;
  const rig = rigOf(row, deployment);
  const nemesis = new Nemesis(rig, history);
  const { trace, links } = deployment.site.cluster.running[0]!.environment;
  links.interceptTables = (_from, _to, text) => (losesFrame?.(text) ? [] : nemesis.copiesOfFrame());
  await rig.pass(1_000);
  const outcome = await play(history, rig, nemesis, new SimulatorInsight(deployment));
  const { evidence, violations, excused } = outcome;
  // The exceptions for single requests need the insight of the simulator. The checks have judged where their own calls went.
  const ofService = [...serviceViolations(evidence)]
    .filter(({ kind, callId }) => kind !== 'split-conference' || outcome.callIds.includes(callId!))
    .map((it) => judge({ ...it, isOfService: true }, evidence));
  const verdicts = verdictsOf([...violations, ...excused, ...ofService]);
  return { ...outcome, ...verdicts, trace: (callId) => trace.ofCall(callId) };
}

/** Simulates a history of any layout. */
export function outcomeOf(history: History): Promise<Outcome> {
  if (history.layout !== undefined) return simulateInstalled(history, history.layout);
  if (history.database !== undefined) return simulateDatabase(history);
  return history.module === undefined ? simulate(history) : simulateEmbedded(history);
}

/** Removes each fault in turn without which a violation of one kind remains. */
export async function shrink(failed: Outcome, kind: ViolationKind): Promise<Outcome> {
  let least = failed;
  // A layout of `init` plans its calls around its only fault.
  const removable = failed.history.layout === undefined ? failed.history.faults : [];
  for (const fault of removable) {
    const faults = least.history.faults.filter((it) => it !== fault);
    const outcome = await outcomeOf({ ...least.history, faults });
    if (outcome.violations.some((it) => it.kind === kind)) least = outcome;
  }
  const violations = least.violations.toSorted((a, b) => +(b.kind === kind) - +(a.kind === kind));
  return { ...least, violations };
}

/** Describes a failure, with the command that repeats a drawn history in its test file. */
export function report({ history, outages, violations, trace }: Outcome, file?: string): string {
  const faults = history.faults.map(({ index }) => index).join() || 'none';
  const variables = `SAILRING_CHAOS_FIRST=${history.seed} SAILRING_CHAOS_SEEDS=1 SAILRING_ROW=${nameOf(history.row)} SAILRING_CHAOS_FAULTS=${faults}`;
  const { callId } = violations[0] ?? {};
  return [
    describeSite(history),
    ...outages.map((outage) => `  fault ${outage.fault.index}: ${describeOutage(outage)}`),
    ...violations.slice(0, violationsShownMax).map(({ kind, text }) => `  ${kind}: ${text}`),
    ...(file === undefined
      ? []
      : [`Repeat this with: ${variables} npm test -- test/chaos/${file}`]),
    history.layout === undefined
      ? `Keep it in regressions.ts as: ${JSON.stringify(storedForm(history))}`
      : `Repeat this with: node test/chaos/tally.ts --single --seed ${history.seed}`,
    ...(callId === undefined ? [] : [trace(callId)]),
  ].join('\n');
}
