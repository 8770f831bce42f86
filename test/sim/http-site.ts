import { OverloadQueue } from '../../src/host/io/upstream-http/overload-queue.ts';
import type { QueueEntry } from '../../src/host/io/upstream-http/queue.ts';
import { Clock } from '../../src/testing/clock.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';

/* One HTTP server behind the overload queues of several peers, on virtual time. */

export type Random = () => number;

/** Returns the response time of a request that reaches the server now. The server also works for clients that leave. */
export type Server = (atMs: number, random: Random, path: string) => number;

/** A server with a FIFO queue in front of its workers. */
export function workers(count: number, serviceMs: Server): Server {
  const freeAtMs = Array<number>(count).fill(0);
  return (atMs, random, path) => {
    const worker = freeAtMs.indexOf(Math.min(...freeAtMs));
    const startMs = Math.max(freeAtMs[worker]!, atMs);
    freeAtMs[worker] = startMs + serviceMs(startMs, random, path);
    return freeAtMs[worker] - atMs;
  };
}

/** Clients whose requests arrive at random. */
export interface Clients {
  readonly perSecond: (atMs: number) => number;
  readonly patienceMs: (random: Random) => number;
  readonly path?: string;
}

export interface Site {
  readonly server: () => Server;
  readonly clients: readonly Clients[];
  readonly seconds: number;
}

export interface Request {
  readonly atMs: number;
  readonly path: string;
  readonly request: { readonly method: string; readonly target: string };
  sentAtMs: number;
  waiting: QueueEntry | undefined;
  end?: 'served' | 'left' | 'queue-full' | 'queue-timeout' | 'timeout';
  endedAtMs?: number;
}

export interface Run {
  readonly requests: readonly Request[];
  readonly changes: readonly { readonly change: string; readonly atMs: number }[];
}

/** @param peers 0 sends every request to the server at once, as a plain load balancer does */
export function runSite({ server, clients, seconds }: Site, peers: number, seed: number): Run {
  const clock = new Clock();
  const [random, serverRandom] = [seededRandom(seed), seededRandom(seed + 1_000)];
  const delayOf = server();
  const requests: Request[] = [];
  const changes: Run['changes'][number][] = [];
  const queueOf = new Map<Request, OverloadQueue<Request> | undefined>();
  const end = (request: Request, how: NonNullable<Request['end']>): void => {
    if (request.end !== undefined) return;
    request.end = how;
    request.endedAtMs = clock.now();
    request.waiting?.leave();
    const unserved = request.sentAtMs < 0 ? 'failed' : 'abandoned';
    queueOf.get(request)?.ended(request, how === 'served' ? how : unserved, clock.now());
  };
  const send = (request: Request): void => {
    request.sentAtMs = clock.now();
    const delayMs = delayOf(clock.now(), serverRandom, request.path);
    clock.after(Math.min(delayMs, 60_000), () =>
      end(request, delayMs < 60_000 ? 'served' : 'timeout'),
    );
  };
  const changed = (change: string): void => void changes.push({ change, atMs: clock.now() });
  const pool = { queueMax: 1_024, waitMsMax: 30_000, send, reject: end, changed };
  const queues = Array.from({ length: peers }, () => new OverloadQueue<Request>(pool));
  const endMs = (seconds + 100) * 1_000;
  for (let atMs = 0; atMs < endMs; atMs += 250)
    clock.at(atMs, () => queues.forEach((queue) => queue.sweep(atMs)));
  for (const { perSecond, patienceMs, path = '/page' } of clients) {
    for (let atMs = 0; atMs < seconds * 1_000; atMs += 1) {
      if (random() * 1_000 >= perSecond(atMs)) continue;
      const head = { method: 'GET', target: path };
      const request: Request = { atMs, path, request: head, sentAtMs: -1, waiting: undefined };
      const queue = queues[Math.floor(random() * peers)];
      requests.push(request);
      queueOf.set(request, queue);
      clock.at(atMs, () => (queue === undefined ? send(request) : queue.admit(request, atMs)));
      clock.at(atMs + patienceMs(random), () => end(request, 'left'));
    }
  }
  clock.run(endMs);
  return { requests, changes };
}

/** Returns the number of served requests among those that arrived between two seconds. */
export function served({ requests }: Run, from = 0, to = Infinity): number {
  return requests.filter(
    ({ atMs, end }) => end === 'served' && atMs >= from * 1_000 && atMs < to * 1_000,
  ).length;
}
