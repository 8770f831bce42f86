/** What a load is, and the loop for loads whose clients run in this process. */
import { setTimeout as delay } from 'node:timers/promises';
import { median, startAccounting, type Figures } from '../rounds.ts';
import type { Site } from './site.ts';
import type { Tool } from './tools.ts';

export interface Pace {
  readonly durationMs: number;
  /** The operations that start in each second. Without it, each client starts one when its previous one has ended. */
  readonly rate?: number | undefined;
  readonly isWarmUp?: boolean;
}

export interface Load {
  /** Loads with the same path run the same code, so one warms a subject for the others. */
  readonly path: string;
  readonly isSip?: boolean;
  readonly needs?: readonly Tool[];
  play(site: Site, pace: Pace): Promise<Figures>;
}

export interface Client {
  /** Performs one operation, and resolves with whether the response was right. */
  operate(): Promise<boolean>;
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
  let [failed, started] = [0, 0];
  // The subject accepts a connection after the client has opened it, so the time of the first operation is not counted.
  for (const isRight of await Promise.all(clients.map((client) => client.operate())))
    if (!isRight) failed++;

  const used = startAccounting(pids);
  const startMs = performance.now();
  const nextDueMs = (): number =>
    rate === undefined ? performance.now() : startMs + (1_000 * started++) / rate;
  async function run(client: Client): Promise<void> {
    for (let dueMs; (dueMs = nextDueMs()) < startMs + durationMs;) {
      const waitMs = dueMs - performance.now();
      if (waitMs > 0) await delay(waitMs);
      if (-waitMs < lateMsMax && (await client.operate()))
        timesUs.push(1_000 * (performance.now() - dueMs));
      else failed++;
    }
  }
  await Promise.all(clients.map(run));
  const seconds = (performance.now() - startMs) / 1_000;
  const { subjectSeconds, foreignCores } = used();
  for (const client of clients) client.close();
  const done = timesUs.length;
  return {
    rate: done / seconds,
    cpuUs: (1e6 * subjectSeconds) / done,
    medianUs: median(timesUs),
    failed,
    foreignCores,
  };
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
