/** Measures what a call or an HTTP write costs three peers together, at a fixed rate and beside another checkout. */
import { setTimeout as delay } from 'node:timers/promises';
import { wakeUps } from '../cpu.ts';
import { programOf, settleMs, startPeers, type PeerFile } from '../peers.ts';
import { sipPorts, type SipPorts } from '../ports.ts';
import { spread, table } from '../report.ts';
import { ofPairs, startAccounting, type Figures, type Round, type Subject } from '../rounds.ts';
import { Clients } from './clients.ts';
import { sitePeers, type Layout } from './site.ts';

export interface ClusterLoad {
  /** The calls or HTTP requests that start in each second. */
  readonly rate: number;
  readonly measureMs: number;
  /** The root folder of the checkout to compare with. */
  readonly checkout: string | undefined;
}

interface Site {
  readonly files: readonly PeerFile[];
  readonly pids: readonly number[];
  readonly clients: Clients;
}

type Operation = (clients: Clients) => Promise<boolean>;

const operations: readonly (readonly [name: string, Layout, Operation])[] = [
  ['module call', 'embedded', (clients) => clients.call(true)],
  ['module, call without Route', 'embedded', (clients) => clients.call(false)],
  ['module HTTP write', 'embedded', (clients) => clients.write()],
  ['proxied call', 'remote', (clients) => clients.call(true)],
];

const otherSuffix = ' (other checkout)';
/** After this time, calls end as fast as they begin. */
const warmupMs = 1_200;

export function clusterSubjects(load: ClusterLoad): readonly Subject[] {
  const programs = new Map([['', programOf(undefined)]]);
  if (load.checkout !== undefined) programs.set(otherSuffix, programOf(load.checkout));
  const sites = new Map<string, Promise<Site>>();
  return operations.flatMap(([name, layout, operation]) =>
    [...programs].map(([suffix, program]): Subject => {
      const key = layout + suffix;
      // During the first warm-up, V8 compiles, the ring converges, and the tables of transactions fill.
      let nextWarmupMs = settleMs + warmupMs;
      return {
        name: name + suffix,
        missing: undefined,
        measure: async () => {
          const site = sites.get(key) ?? startSite(layout, sipPorts(sites.size), program);
          sites.set(key, site);
          const figures = await measure(await site, operation, load, nextWarmupMs);
          nextWarmupMs = warmupMs;
          return figures;
        },
      };
    }),
  );
}

async function startSite(layout: Layout, ports: SipPorts, program: string): Promise<Site> {
  const clients = new Clients(ports);
  const files = sitePeers(layout, ports).map((file) => ({ ...file, program, usesAllCores: true }));
  const peers = await startPeers(files);
  return { files, clients, pids: peers.map(({ pid }) => pid) };
}

async function measure(
  { files, pids, clients }: Site,
  operation: Operation,
  { rate, measureMs }: ClusterLoad,
  uncountedMs: number,
): Promise<Figures> {
  const play = async (durationMs: number): Promise<Promise<boolean>[]> => {
    const started: Promise<boolean>[] = [];
    const startMs = performance.now();
    for (let dueMs = 0; dueMs < durationMs; dueMs += 1_000 / rate) {
      const waitMs = startMs + dueMs - performance.now();
      if (waitMs > 0) await delay(waitMs);
      started.push(operation(clients));
    }
    return started;
  };
  // A scrape costs as much as many calls, so the link writes are counted over the warm-up too.
  const writesBefore = await linkWrites(files);
  const uncounted = await play(uncountedMs);
  const wakeUpsBefore = wakeUps(pids);
  const used = startAccounting(pids);
  const counted = await play(measureMs);
  const { subjectSeconds, foreignCores } = used();
  const wakeUpsEach = (wakeUps(pids) - wakeUpsBefore) / counted.length;
  const results = await Promise.all([...uncounted, ...counted]);
  const writesEach = ((await linkWrites(files)) - writesBefore) / results.length;
  return {
    rate,
    cpuUs: (subjectSeconds / counted.length) * 1e6,
    systemCalls: { 'link writes': writesEach, 'wake-ups': wakeUpsEach },
    failed: results.slice(uncounted.length).filter((isOk) => !isOk).length,
    foreignCores,
  };
}

async function linkWrites(files: readonly PeerFile[]): Promise<number> {
  let sum = 0;
  for (const { adminPort } of files) {
    const metrics = await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text();
    sum += Number(/^sailring_link_batches_total\{.*"sent".*\} (\d+)/m.exec(metrics)?.[1]);
  }
  return sum;
}

export function clusterReport(subjects: readonly Subject[], rounds: readonly Round[]): string {
  const counts = ['link writes', 'wake-ups'];
  const rows = subjects.map(({ name }) => {
    const runs = rounds.flatMap((round) => round.get(name) ?? []);
    return [
      name,
      spread(runs.map(({ cpuUs }) => cpuUs / 1_000)),
      spread(ofPairs(rounds, name, name + otherSuffix, (own, other) => own.cpuUs / other.cpuUs)),
      ...counts.map((count) => spread(runs.map((run) => run.systemCalls?.[count] ?? NaN))),
      String(runs.reduce((sum, { failed }) => sum + failed, 0)),
    ];
  });
  return table(['sum of three peers', 'CPU ms', 'CPU ÷ other checkout', ...counts, 'failed'], rows);
}
