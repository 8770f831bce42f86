import { readFileSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { suite } from './suite.ts';

/*
 * A peer that gets no processor time rightly sheds load or fails over, so a test cannot judge losses on a machine that
 * starves it. This file collects the evidence for that, so that a loss without such evidence always fails its test.
 */

const sampleMs = 100;
/** A process is starved if it waits for a processor for `heldUpMs` within this many samples. */
const windowSamples = 4;
/** A longer delay can make a peer suspect another one, or a phone repeat its request. */
const heldUpMs = 300;

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    // The process has ended, or the system is not Linux.
    return '';
  }
}

function processTree(pid: number): number[] {
  const children = read(`/proc/${pid}/task/${pid}/children`).split(' ').filter(Boolean);
  return [pid, ...children.map(Number).flatMap(processTree)];
}

const machine = {
  nowMs: (): number => performance.now(),
  ownCpuMs: (): number => {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1_000;
  },
  /** Returns for each process the total time for which its main thread was runnable but not running. */
  waitedMs: (): Map<number, number> =>
    new Map(
      processTree(process.pid).flatMap((pid) => {
        const [, waitedNs] = read(`/proc/${pid}/schedstat`).split(' ');
        return waitedNs === undefined ? [] : [[pid, Number(waitedNs) / 1e6] as const];
      }),
    ),
};

/** Watches this process and all processes that it has started, until the test ends. */
export class StarvationWatch {
  readonly #machine: typeof machine;
  #worst = { ms: 0, text: '' };
  #waits = new Map<number, number[]>();
  #idleMs: number;

  constructor(t: Pick<TestContext, 'after'>, watched = machine) {
    this.#machine = watched;
    this.#idleMs = watched.nowMs() - watched.ownCpuMs();
    const timer = setInterval(() => this.#sample(), sampleMs).unref();
    t.after(() => clearInterval(timer));
  }

  /**
   * Runs assertions about losses. If they fail after starvation, the test is reported as skipped, with the failure and
   * the evidence. Before a release every test must be judged, so it fails then.
   */
  judge(t: Pick<TestContext, 'skip' | 'diagnostic'>, assertions: () => void): void {
    const { ms, text } = this.#worst;
    t.diagnostic(`the longest delay: ${text || 'none'}`);
    try {
      assertions();
    } catch (error) {
      if (ms < heldUpMs || suite === 'release') throw error;
      t.skip(`NOT JUDGED, because ${text}: ${String(error).slice(0, 1_000)}`);
    }
  }

  #sample(): void {
    // A pause of the whole machine appears in no process's waiting time. The test's own work is no evidence.
    const idleMs = this.#machine.nowMs() - this.#machine.ownCpuMs();
    this.#record(idleMs - this.#idleMs - sampleMs, 'the test was held up');
    this.#idleMs = idleMs;
    const waits = new Map<number, number[]>();
    for (const [pid, waitedMs] of this.#machine.waitedMs()) {
      const samples = [...(this.#waits.get(pid)?.slice(-windowSamples) ?? []), waitedMs];
      waits.set(pid, samples);
      this.#record(waitedMs - samples[0]!, `process ${pid} waited for a processor`);
    }
    this.#waits = waits;
  }

  #record(ms: number, what: string): void {
    if (ms > this.#worst.ms) this.#worst = { ms, text: `${what} for ${Math.round(ms)} ms` };
  }
}
