import { AssertionError } from 'node:assert';
import { readFileSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { suite } from './suite.ts';

/*
 * A peer that gets no processor time rightly sheds load or fails over, so a test cannot judge losses on a machine that
 * starves it. This file collects the evidence for that, so that a loss without such evidence always fails its test.
 */

/** The reporter repeats the skipped tests whose reason begins with this. */
export const notJudged = 'NOT JUDGED';

type Judged = Pick<TestContext, 'after' | 'skip' | 'passed'>;

const sampleMs = 100;
/** A pause of this length can make a peer suspect another one. */
const pausedMs = 250;
/**
 * A process is starved if it waits for a processor for this long within one second. On two idle cores, a process waits
 * for up to half of the time while another peer starts.
 */
const waitedMsMax = 750;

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

/** Watches this process and all processes that it has started, until the test ends. Do not block the event loop meanwhile. */
export class StarvationWatch {
  readonly #machine: typeof machine;
  #evidence: string | undefined;
  #waits = new Map<number, number[]>();
  #idleMs: number;

  constructor(t: Pick<TestContext, 'after'>, watched = machine) {
    this.#machine = watched;
    this.#idleMs = watched.nowMs() - watched.ownCpuMs();
    const timer = setInterval(() => this.#sample(), sampleMs).unref();
    t.after(() => {
      clearInterval(timer);
    });
  }

  /**
   * Runs assertions about losses. If they fail after starvation and the rest of the test passes, the test is reported as
   * skipped, with the failure and the evidence. Before a release every test must be judged, so it fails then. Register
   * the test's own `after` hooks first, because the skip would hide the failure of a later hook.
   */
  judge(t: Judged, assertions: () => void): void {
    try {
      assertions();
    } catch (error) {
      this.#excuse(t, error);
    }
  }

  /**
   * Like {@link judge}, for steps that send traffic and assert as they go. The first loss ends the steps.
   *
   * @returns whether the steps have run to their end
   */
  async judgeSteps(t: Judged, steps: () => Promise<void>): Promise<boolean> {
    try {
      await steps();
      return true;
    } catch (error) {
      // The loss may be reported before the next periodic sample has seen its cause.
      this.#sample();
      this.#excuse(t, error);
      return false;
    }
  }

  #excuse(t: Judged, error: unknown): void {
    const evidence = this.#evidence;
    const isExcused = evidence !== undefined && suite !== 'release';
    if (!isExcused || !(error instanceof AssertionError)) throw error;
    t.after(() => {
      if (t.passed) t.skip(`${notJudged}, because ${evidence}: ${error.message.slice(0, 1_000)}`);
    });
  }

  #sample(): void {
    // A pause of the whole machine appears in no process's waiting time. The test's own work is no evidence.
    const idleMs = this.#machine.nowMs() - this.#machine.ownCpuMs();
    const lateMs = Math.round(idleMs - this.#idleMs - sampleMs);
    if (lateMs >= pausedMs) this.#evidence ??= `the test was paused for ${lateMs} ms`;
    this.#idleMs = idleMs;
    const waits = new Map<number, number[]>();
    for (const [pid, totalMs] of this.#machine.waitedMs()) {
      const samples = [...(this.#waits.get(pid)?.slice(-1_000 / sampleMs) ?? []), totalMs];
      const waitedMs = Math.round(totalMs - samples[0]!);
      if (waitedMs >= waitedMsMax)
        this.#evidence ??= `process ${pid} waited for a processor for ${waitedMs} ms of a second`;
      waits.set(pid, samples);
    }
    this.#waits = waits;
  }
}
