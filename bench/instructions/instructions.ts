/**
 * Counts the user-space instructions that peers execute for each SIP packet and HTTP request. Times vary too much on a
 * shared machine to show a change of a few percent. The count repeats because the peers run in lockstep with a fixed
 * load (lockstep.ts). A run fails if any message is lost, rejected or served by another path (loads.ts).
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cpuSeconds } from '../cpu.ts';
import { programOf } from '../peers.ts';
import { isBound } from '../ports.ts';
import { findProgram } from '../processes.ts';
import { instructionsTable, selectFigures } from './figures.ts';
import type { Count, Figure } from './figures.ts';
import { fillCompileCache, LockstepCluster } from './lockstep.ts';
import type { Setup } from './lockstep.ts';
import { compareCounts, recordCounts, type Verdict } from './recorded.ts';

const here = import.meta.dirname;
const results = join(here, '..', 'results');
const recordedPath = join(here, 'recorded.json');

type Progress = (line: string) => void;

interface Options {
  readonly only: readonly string[];
  readonly checkout?: string;
  /** Whether to save the counts as the new reference. */
  readonly record: boolean;
}

/** Measures the selected figures of a checkout, by default this one, and compares them with the recorded counts. */
export async function runInstructions(
  { only, checkout, record }: Options,
  progress: Progress,
): Promise<Verdict> {
  const figures = selectFigures(only);
  const program = programOf(checkout);
  for (const [name, packages] of [
    ['valgrind', 'valgrind'],
    ['gcc', 'gcc libc6-dev'],
  ] as const) {
    if (findProgram(name) === undefined) {
      throw new Error(
        `counting instructions needs ${name}, which is not in PATH; install it (Debian: apt-get install ${packages})`,
      );
    }
  }
  const folder = mkdtempSync(join(tmpdir(), 'sailring-bench-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  mkdirSync(results, { recursive: true });
  const library = join(folder, 'lockstep.so');
  execFileSync('gcc', [
    '-O2',
    '-Wall',
    '-Wextra',
    '-shared',
    '-fPIC',
    '-o',
    library,
    join(here, 'lockstep.c'),
  ]);
  const counts: Count[] = [];
  for (const figure of figures)
    counts.push(await measure(figure, { program, library, folder }, progress));
  const { text, exitCode } = (record ? recordCounts : compareCounts)(recordedPath, counts);
  return { text: `${program}\n\n${instructionsTable(counts)}\n\n${text}`, exitCode };
}

async function measure(figure: Figure, setup: Setup, progress: Progress): Promise<Count> {
  const cluster = new LockstepCluster();
  const load = await figure.load(cluster);
  const play = async (batches: number): Promise<void> => {
    for (let batch = 0; batch < batches; batch++) await load.playBatch();
  };
  const startSeconds = cpuSeconds([process.pid]);
  const report = (step: string): void => {
    const seconds = Math.round(cpuSeconds([process.pid]) - startSeconds);
    progress(`${figure.name}: ${step} (${seconds} s of processor time so far)`);
  };
  try {
    report('starting');
    const taken = load.peers.find(({ adminPort }) => isBound('tcp', adminPort));
    if (taken !== undefined) {
      throw new Error(`port ${taken.adminPort} is in use; run one benchmark at a time`);
    }
    await fillCompileCache(setup, load.peers[0]!);
    await cluster.start(setup, load.peers, join(results, figure.name));
    report('warming up');
    await play(load.warmupBatches);
    report('counting');
    const instructions = await cluster.count(() => play(load.countedBatches));
    report('done');
    return { figure, messages: load.countedBatches * load.messagesPerBatch, instructions };
  } catch (error) {
    throw new Error(`${figure.name}: ${(error as Error).message}\n${cluster.output()}`, {
      cause: error,
    });
  } finally {
    await cluster.stop();
    load.close();
  }
}
