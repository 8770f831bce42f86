/** Times each interface of Sailring beside what a user would otherwise choose. rows.ts lists the comparisons. */
import { setTimeout as delay } from 'node:timers/promises';
import { programOf } from '../peers.ts';
import { runRounds, type Figures, type Progress } from '../rounds.ts';
import { interfacesReport, type Measured, type RowResult } from './report.ts';
import { rowName, selectOperations, type Operation, type Row } from './rows.ts';
import { Site } from './site.ts';
import type { Subject } from './subjects.ts';
import { installHint, installPackages, versionsOf, type Tool } from './tools.ts';
import { warmUp, type WarmUp } from './warm-up.ts';

export interface Options {
  readonly only: readonly string[];
  readonly checkout?: string;
  readonly install: boolean;
  readonly rounds: number;
  readonly measureMs: number;
  /** The longest warm-up of a path at one peer. */
  readonly warmUpMsMax: number;
}

/** A subject in one checkout, which runs from its first row to its last. */
interface Entrant {
  readonly name: string;
  readonly subject: Subject;
  readonly program: string;
  site?: Promise<Site>;
}

interface PlannedRow {
  readonly row: Row;
  readonly own: Entrant;
  readonly reference: Entrant | undefined;
  readonly other: Entrant | undefined;
}

interface Step {
  readonly operation: Operation;
  readonly rows: readonly PlannedRow[];
  readonly entrants: readonly Entrant[];
}

export async function runInterfaces(
  options: Options,
  progress: Progress,
): Promise<{ text: string; exitCode: 0 | 1; versions: readonly string[] }> {
  const selected = selectOperations(options.only);
  if (options.install) installPackages();
  // Each temporary folder adds a listener for the exit.
  process.setMaxListeners(0);
  const { operations, leftOut, tools } = withoutMissing(selected);
  for (const line of leftOut) progress(line);
  const steps = plan(operations, options);
  const results: RowResult[] = [];
  for (const [index, step] of steps.entries()) {
    progress(`${step.operation.name} (after ${Math.round(process.uptime())} s)`);
    // The ring of a SIP cluster needs half a minute to converge, so such clusters start a few operations ahead.
    const converging = steps
      .slice(index, index + 3)
      .filter(({ operation }) => operation.load.isSip === true)
      .flatMap(({ entrants }) => entrants.filter(({ subject }) => subject.compilers > 1));
    await startAll([...step.entrants, ...converging]);
    results.push(...(await measure(step, options, progress)));
    const later = steps.slice(index + 1).flatMap(({ entrants }) => entrants);
    const finished = step.entrants.filter((entrant) => !later.includes(entrant));
    await Promise.allSettled(finished.map(async ({ site }) => (await site)?.stop()));
  }
  progress(`finished after ${Math.round(process.uptime())} s`);
  const { text, hasFailures } = interfacesReport(results);
  return {
    text: [text, ...leftOut].join('\n\n').trim(),
    exitCode: hasFailures ? 1 : 0,
    versions: versionsOf(tools),
  };
}

function withoutMissing(selected: readonly Operation[]): {
  operations: readonly Operation[];
  leftOut: readonly string[];
  tools: ReadonlySet<Tool>;
} {
  const leftOut: string[] = [];
  const tools = new Set<Tool>();
  function canRun(operation: Operation, row: Row): boolean {
    const needs = new Set(
      [operation.load, row.subject, row.reference].flatMap((part) => part?.needs ?? []),
    );
    const hints = [...needs].flatMap((tool) => installHint(tool) ?? []);
    if (hints.length > 0)
      leftOut.push(
        `"${rowName(operation, row)}" is left out, because it needs ${hints.join(' and ')}.`,
      );
    else for (const tool of needs) tools.add(tool);
    return hints.length === 0;
  }
  const operations = selected
    .map((operation) => ({
      ...operation,
      rows: operation.rows.filter((row) => canRun(operation, row)),
    }))
    .filter(({ rows }) => rows.length > 0);
  return { operations, leftOut, tools };
}

function plan(operations: readonly Operation[], { only, checkout }: Options): readonly Step[] {
  function entrantsOf(program: string, suffix: string): (subject: Subject) => Entrant {
    const known = new Map<Subject, Entrant>();
    return (subject) => {
      if (!known.has(subject))
        known.set(subject, { name: subject.name + suffix, subject, program });
      return known.get(subject)!;
    };
  }
  const own = entrantsOf(programOf(undefined), '');
  const other =
    checkout === undefined ? undefined : entrantsOf(programOf(checkout), ' (other checkout)');
  // With the other checkout in every row, a complete run would take half as long again.
  const isCompared = ({ target, checkoutTarget }: Row): boolean =>
    only.length > 0 || (target ?? checkoutTarget) !== undefined;
  return operations.map((operation) => {
    const rows = operation.rows.map((row) => ({
      row,
      own: own(row.subject),
      reference: row.reference && own(row.reference),
      other: isCompared(row) ? other?.(row.subject) : undefined,
    }));
    const entrants = rows.flatMap((row) => [row.own, row.other ?? [], row.reference ?? []].flat());
    return { operation, rows, entrants: [...new Set(entrants)] };
  });
}

/** Starts two subjects at a time. One that fails to start is reported when it is measured. */
async function startAll(entrants: readonly Entrant[]): Promise<void> {
  const queue = entrants.values();
  async function startNext(): Promise<void> {
    for (const entrant of queue) await (entrant.site ??= start(entrant)).catch(() => undefined);
  }
  await Promise.all([startNext(), startNext()]);
}

async function start({ subject, program }: Entrant): Promise<Site> {
  const site = new Site();
  try {
    await subject.start(site, program);
    return site;
  } catch (error) {
    await site.stop();
    throw error;
  }
}

async function measure(
  { operation, rows, entrants }: Step,
  options: Options,
  progress: Progress,
): Promise<readonly RowResult[]> {
  const { load, rate } = operation;
  const warmed = new Map<Entrant, { site: Site; warmUp: WarmUp | undefined }>();
  for (const entrant of entrants) {
    try {
      const site = await entrant.site!;
      const startMs = performance.now();
      warmed.set(entrant, {
        site,
        warmUp: await warm(site, entrant.subject, operation, options.warmUpMsMax),
      });
      progress(`warm-up: ${entrant.name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
    } catch (error) {
      progress(`${entrant.name}: ${String(error)}`);
    }
  }
  // A subject has rested while the later ones were warmed, and V8 may have discarded its optimized code meanwhile.
  for (const entry of [...warmed.values()].slice(0, -1)) {
    if (entry.warmUp === undefined) continue;
    const again = { durationMs: options.warmUpMsMax / 5, isWarmUp: true };
    const { failed } = await load.play(entry.site, again);
    entry.warmUp = { ...entry.warmUp, failed: entry.warmUp.failed + failed };
  }
  const settledAtMs = Math.max(0, ...[...warmed.values()].map(({ site }) => site.settledAtMs));
  if (load.isSip === true) await delay(Math.max(0, settledAtMs - performance.now()));

  const pace = { rate, durationMs: options.measureMs };
  const subjects = [...warmed].map(([{ name }, { site }]) => ({
    name,
    missing: undefined,
    measure: (): Promise<Figures> => load.play(site, pace),
  }));
  const rounds = await runRounds(subjects, options.rounds, progress);
  const measured = (entrant: Entrant): Measured => ({
    runs: rounds.map((round) => round.get(entrant.name)),
    warmUp: warmed.get(entrant)?.warmUp,
  });
  return rows.map(({ row, own, reference, other }) => ({
    operation,
    row,
    own: measured(own),
    reference: reference && measured(reference),
    other: other && measured(other),
  }));
}

/** Warms a subject at saturation. A path that is already compiled needs little, and none before a fixed rate. */
async function warm(
  site: Site,
  { compilers }: Subject,
  { load, rate }: Operation,
  msMax: number,
): Promise<WarmUp | undefined> {
  const isWarm = site.warmPaths.has(load.path);
  if (isWarm && rate !== undefined) return undefined;
  site.warmPaths.add(load.path);
  const share = isWarm || compilers === 0 ? 0.25 : (3 + compilers) / 4;
  return warmUp((durationMs) => load.play(site, { durationMs, isWarmUp: true }), share * msMax);
}
