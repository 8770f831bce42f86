/** What a load is, and the loop for loads whose clients run in this process. */
import { setTimeout as delay } from 'node:timers/promises';
import { median, percentile, startAccounting, type Figures } from '../rounds.ts';
import type { Site } from './site.ts';
import type { Tool } from './tools.ts';

export interface Pace {
  readonly durationMs: number;
  /** The operations that start in each second, at random times. Without it, each client starts one when its previous one has ended. */
  readonly rate?: number | undefined;
  readonly isWarmUp?: boolean;
}

export interface Load {
  /** Loads with the same path run the same code, so one warms a subject for the others. */
  readonly path: string;
  readonly isSip?: boolean;
  /** Whether the load disturbs the servers. It then runs once, for a time of its own, and its operations may fail. */
  readonly hasFault?: boolean;
  readonly needs?: readonly Tool[];
  play(site: Site, pace: Pace): Promise<Figures>;
}

export interface Client {
  readonly isConnectionless?: boolean;
  /**
   * Performs one operation, and resolves with whether the response was right.
   *
   * @param onAnswer stops the clock of an operation that goes on after its response, as a call does
   */
  operate(onAnswer?: () => void): Promise<boolean>;
  close(): void;
}

/** A client gives up on a response after this time. */
export const responseTimeoutMs = 5_000;
/** At a fixed rate, an operation fails if no client becomes free for it within this time. */
const lateMsMax = 500;

/** Opens the clients, runs them for the duration, and waits for their last responses. */
export async function playClients(
  pids: readonly number[],
  { durationMs, rate }: Pace,
  count: number,
  open: (index: number) => Promise<Client>,
): Promise<Figures> {
  const clients = await Promise.all(Array.from({ length: count }, (_, index) => open(index)));
  const timesUs: number[] = [];
  // The subject accepts a connection after the client has opened it, so the time of the first operation is not counted.
  const connected = clients.filter(({ isConnectionless }) => isConnectionless !== true);
  const firstResults = await Promise.all(connected.map((client) => client.operate()));
  let failed = firstResults.filter((isRight) => !isRight).length;

  const arrivalsMs = rate === undefined ? undefined : randomArrivalsMs(rate, durationMs).values();
  const used = startAccounting(pids);
  const startMs = performance.now();
  const nextDueMs = (): number =>
    arrivalsMs === undefined ? performance.now() : startMs + (arrivalsMs.next().value ?? Infinity);
  async function run(client: Client): Promise<void> {
    for (let dueMs; (dueMs = nextDueMs()) < startMs + durationMs;) {
      const waitMs = dueMs - performance.now();
      if (waitMs > 0) await delay(waitMs);
      // The wait for a free client counts against the subject, but the error of this process's timer does not.
      const beganMs = waitMs > 0 ? performance.now() : dueMs;
      let answeredMs: number | undefined;
      if (-waitMs < lateMsMax && (await client.operate(() => (answeredMs = performance.now()))))
        timesUs.push(1_000 * ((answeredMs ?? performance.now()) - beganMs));
      else failed++;
    }
  }
  await Promise.all(clients.map(run));
  const elapsedMs = rate === undefined ? performance.now() - startMs : durationMs;
  const { subjectSeconds, foreignCores } = used();
  for (const client of clients) client.close();
  const done = timesUs.length;
  return {
    done,
    rate: (1_000 * done) / elapsedMs,
    cpuUs: (1e6 * subjectSeconds) / done,
    medianUs: median(timesUs),
    p99Us: percentile(timesUs, 99),
    failed,
    foreignCores,
  };
}

/** Sorted uniform times are the arrivals of a Poisson process with a known count, so all subjects get equally many. */
function randomArrivalsMs(rate: number, durationMs: number): readonly number[] {
  const length = Math.ceil((rate * durationMs) / 1_000);
  return Array.from({ length }, () => Math.random() * durationMs).sort((a, b) => a - b);
}

/** The response that a client is waiting for. It is empty if it times out or the connection closes. */
export class PendingResponse {
  #resolve: ((response: string) => void) | undefined;
  readonly #timer = setTimeout(() => this.settle(''), responseTimeoutMs);
  #isClosed = false;

  next(): Promise<string> {
    if (this.#isClosed) return delay(lateMsMax, '');
    this.#timer.refresh();
    return new Promise((resolve) => (this.#resolve = resolve));
  }

  settle(response: string): void {
    this.#resolve?.(response);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.settle('');
  }
}
