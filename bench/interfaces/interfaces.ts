/** Times each interface of Sailring beside what a user would otherwise choose. rows.ts lists the comparisons. */
import { programOf, settleMs } from '../peers.ts';
import { runRounds, type Figures, type Progress } from '../rounds.ts';
import { countSystemCalls, systemCallsReport, type Counts } from '../system-calls.ts';
import type { Pace } from './load.ts';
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
  readonly countsSystemCalls: boolean;
  readonly rounds: number;
  /** The length of a run at saturation. */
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

/** V8 begins to discard the optimized code of a process that has been idle for this time. */
const restMsMax = 8_000;
/** A run at a fixed rate has fewer operations, so it is this much longer than one at saturation. */
const fixedRateLengthFactor = 1.5;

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
  const systemCalls = new Map<string, Counts>();
  for (const [index, step] of steps.entries()) {
    progress(`${step.operation.name} (after ${Math.round(process.uptime())} s)`);
    await startAll(step.entrants);
    results.push(...(await measure(step, options, progress)));
    if (options.countsSystemCalls) await addSystemCalls(systemCalls, step, options);
    const later = steps.slice(index + 1).flatMap(({ entrants }) => entrants);
    const finished = step.entrants.filter((entrant) => !later.includes(entrant));
    await Promise.allSettled(finished.map(async ({ site }) => (await site)?.stop()));
  }
  progress(`finished after ${Math.round(process.uptime())} s`);
  const { text, hasFailures } = interfacesReport(results);
  return {
    text: [text, ...(systemCalls.size > 0 ? [systemCallsReport(systemCalls)] : []), ...leftOut]
      .join('\n\n')
      .trim(),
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
  const isCompared = ({ target }: Row): boolean => only.length > 0 || target !== undefined;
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

function paceOf({ rate }: Operation, { measureMs }: Options): Pace {
  return { rate, durationMs: rate === undefined ? measureMs : fixedRateLengthFactor * measureMs };
}

/** An entrant during one operation. */
class Contender {
  warmUp: WarmUp | undefined;
  failedInWarmUp = 0;
  readonly site: Site;
  readonly compilers: number;
  readonly #operation: Operation;

  constructor(site: Site, { compilers }: Subject, operation: Operation) {
    this.site = site;
    this.compilers = compilers;
    this.#operation = operation;
  }

  /** A fault limits the servers and not the peers, so its runs need no optimized code. */
  get hasRested(): boolean {
    const isAffected = this.compilers > 0 && this.#operation.load.hasFault !== true;
    return isAffected && performance.now() - this.site.loadedAtMs > restMsMax;
  }

  async play(pace: Pace): Promise<Figures> {
    const { load } = this.#operation;
    const figures = await load.play(this.site, pace);
    this.site.loadedAtMs = performance.now();
    if (pace.isWarmUp === true) this.failedInWarmUp += figures.failed;
    if (load.isSip === true && pace.rate === undefined)
      this.site.settledAtMs = performance.now() + settleMs;
    return figures;
  }

  /** Warms the subject at saturation. A path that is already compiled needs little, and none before a fixed rate. */
  async warm(msMax: number): Promise<void> {
    const { load, rate } = this.#operation;
    const isCompiled = this.site.warmPaths.has(load.path) && !this.hasRested;
    const isWarm = isCompiled || this.compilers === 0;
    this.site.warmPaths.add(load.path);
    if (isWarm && rate !== undefined) return;
    const share = isWarm ? 0.25 : (1 + this.compilers) / 2;
    const play = (durationMs: number): Promise<Figures> =>
      this.play({ durationMs, isWarmUp: true });
    this.warmUp = await warmUp(play, share * msMax);
  }
}

/** Brings the subjects into the state of a site that has had this load for a long time. */
async function prepare(
  { operation, entrants }: Step,
  options: Options,
  progress: Progress,
): Promise<ReadonlyMap<Entrant, Contender>> {
  const contenders = new Map<Entrant, Contender>();
  for (const entrant of entrants) {
    try {
      const contender = new Contender(await entrant.site!, entrant.subject, operation);
      const startMs = performance.now();
      await contender.warm(options.warmUpMsMax);
      contenders.set(entrant, contender);
      progress(`warm-up: ${entrant.name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
    } catch (error) {
      progress(`${entrant.name}: ${String(error)}`);
    }
  }
  const all = [...contenders.values()];
  const { load, rate } = operation;
  for (const contender of all.filter(({ hasRested }) => hasRested))
    await contender.play({ durationMs: options.warmUpMsMax / 4, isWarmUp: true });
  if (load.isSip === true && rate !== undefined) {
    const pace = { ...paceOf(operation, options), isWarmUp: true };
    while (all.some(({ site }) => performance.now() < site.settledAtMs))
      for (const contender of all) await contender.play(pace);
  }
  return contenders;
}

async function measure(
  step: Step,
  options: Options,
  progress: Progress,
): Promise<readonly RowResult[]> {
  const { operation, rows } = step;
  const contenders = await prepare(step, options, progress);
  const subjects = [...contenders].map(([{ name }, contender]) => ({
    name,
    measure: (): Promise<Figures> => contender.play(paceOf(operation, options)),
  }));
  const count = operation.load.hasFault === true ? 1 : options.rounds;
  const rounds = await runRounds(subjects, count, progress);
  const measured = (entrant: Entrant): Measured => ({
    runs: rounds.map((round) => round.get(entrant.name)),
    warmUp: contenders.get(entrant)?.warmUp,
    failedInWarmUp: contenders.get(entrant)?.failedInWarmUp ?? 0,
  });
  return rows.map(({ row, own, reference, other }) => ({
    operation,
    row,
    own: measured(own),
    reference: reference && measured(reference),
    other: other && measured(other),
  }));
}

/** Counting slows every system call down, so it gets a run of its own. */
async function addSystemCalls(
  counts: Map<string, Counts>,
  { operation, entrants }: Step,
  options: Options,
): Promise<void> {
  if (operation.load.hasFault === true) return;
  // As in a warm-up, the load adds no lead-in, whose system calls would be counted too.
  const pace = { ...paceOf(operation, options), isWarmUp: true };
  for (const entrant of entrants) {
    const site = await entrant.site!;
    const play = async (): Promise<number> => (await operation.load.play(site, pace)).done;
    counts.set(`${operation.name}; ${entrant.name}`, await countSystemCalls(site.pids, play));
  }
}
