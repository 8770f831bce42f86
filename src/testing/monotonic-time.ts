/*
 * Makes `performance.now`, `process.hrtime` and `process.uptime` follow virtual time.
 *
 * Virtual time soon runs ahead of real time, so a module that saw both would see its clock run backwards. The replacements
 * therefore stay for good. They return virtual time while a cluster runs, and to the code of a module in between. All
 * other code gets real time.
 */
import type { Clock } from './clock.ts';
import { isInProcess } from './simulated-process.ts';

/** The real `performance.now`, for the simulator's own waits. */
export const realNowMs: () => number = performance.now.bind(performance);

/** Code that reads the time this often in one instant is waiting in a busy loop. Each further reading adds `spinStepMs`. */
const readingsPerInstantMax = 100_000;
const spinStepMs = 1 / 64;

const nsPerSecond = 1_000_000_000n;

class MonotonicTime {
  readonly clock: Clock;
  #offsetMs: number;
  #instantMs = 0;
  #readings = 0;

  /** The time begins at a whole second, so that differences are rounded alike in most runs. */
  constructor(clock: Clock, earliestMs: number) {
    this.clock = clock;
    this.#offsetMs = Math.ceil((earliestMs - clock.nowMs) / 1_000) * 1_000;
  }

  readMs(): number {
    const { nowMs } = this.clock;
    if (nowMs !== this.#instantMs) [this.#instantMs, this.#readings] = [nowMs, 0];
    if (++this.#readings > readingsPerInstantMax) this.#offsetMs += spinStepMs;
    return this.#offsetMs + nowMs;
  }
}

let time: MonotonicTime | undefined;
let isRunning = false;

/**
 * Lets a virtual clock drive the monotonic clocks. It continues from the latest time that a module can have seen.
 * @returns a function that must be called when the cluster stops running
 */
export function driveMonotonicTime(clock: Clock): () => void {
  if (time === undefined) replaceClocks();
  if (time?.clock !== clock)
    time = new MonotonicTime(clock, Math.max(realNowMs(), time?.readMs() ?? 0));
  isRunning = true;
  return () => {
    isRunning = false;
  };
}

function replaceClocks(): void {
  const { hrtime: realHrtime } = process;
  const [realNs, realUptime] = [realHrtime.bigint.bind(realHrtime), process.uptime.bind(process)];
  const atMs = realNowMs();
  const [originNs, originSeconds] = [realNs() - nsOf(atMs), realUptime() - atMs / 1_000];
  const isVirtual = (): boolean => isRunning || isInProcess();
  const bigint = (): bigint => (isVirtual() ? originNs + nsOf(time!.readMs()) : realNs());
  const hrtime = (since?: [number, number]): [number, number] => {
    if (!isVirtual()) return realHrtime(since);
    const [seconds, nanoseconds] = since ?? [0, 0];
    const ns = bigint() - BigInt(seconds) * nsPerSecond - BigInt(nanoseconds);
    return [Number(ns / nsPerSecond), Number(ns % nsPerSecond)];
  };
  performance.now = () => (isVirtual() ? time!.readMs() : realNowMs());
  process.hrtime = Object.assign(hrtime, { bigint });
  process.uptime = () => (isVirtual() ? originSeconds + time!.readMs() / 1_000 : realUptime());
}

function nsOf(ms: number): bigint {
  return BigInt(Math.round(ms * 1e6));
}
