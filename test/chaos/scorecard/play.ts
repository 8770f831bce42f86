import assert from 'node:assert/strict';
import { rowNamed } from '../../scenarios/options.ts';
import type { Rig } from '../../scenarios/rig/rig.ts';
import { Nemesis, type FaultKind } from '../faults.ts';
import { faultsOf, layoutNames, layouts, type LayoutName } from '../installed/layouts.ts';
import { startSite, type InstalledSite } from '../installed/site.ts';
import { attempts, type Attempt, type Result } from './attempts.ts';
import { traffics, type Card, type Cell, type Cells, type Traffic } from './card.ts';

/*
 * Plays each fault in each layout of `sailring init` twice: as a brief fault that ends, and as a lasting one.
 *
 * The cells of two versions must be comparable, so nothing is left to chance: each kind of traffic takes the same paths
 * at the same moments, over UDP and through a per-flow sprayer.
 */

export interface Case {
  readonly name: string;
  readonly layout: LayoutName;
  readonly kind: FaultKind;
  /** The position of the host or server that the fault strikes. The first host holds the floating addresses. */
  readonly target: number;
  readonly isLasting: boolean;
}

export interface PlayOptions {
  /** Further keys for `init --settings`. */
  readonly settings?: object | undefined;
  readonly briefMs?: number;
}

interface Trial {
  readonly traffic: Traffic;
  readonly atMs: number;
  readonly attempt: Attempt;
  resultNow?: ReturnType<Attempt>;
  result?: Result | undefined;
  waitMs?: number;
}

export const defaultBriefMs = 12_000;
/** The moments of the attempts: before anything has noticed the fault, and after the addresses have moved. */
const momentsMs = [200, 5_000];
const paths = [
  { ingress: 'p1', server: 0 },
  { ingress: 'p2', server: 0 },
  { ingress: 'p1', server: 1 },
  { ingress: 'p2', server: 2 },
];
const preparationMs = 2_000;
/** The time after the fault's start at which an attempt without a result is lost. */
const patienceMs = 42_000;
const stepMs = 100;
const site = { row: rowNamed('key=rule'), seed: 1 };
const knownKeys = new Map<string, string[][]>();

export const cases: readonly Case[] = layoutNames.flatMap((layout) => {
  const { servers, isFloating } = layouts[layout];
  const faults = faultsOf(layout).map((kind) => ({ label: kind as string, kind, target: 0 }));
  if (servers === 'remote') faults.push({ label: 'servers-off', kind: 'servers-off', target: 0 });
  else if (isFloating) faults.push({ label: 'kill-standby', kind: 'kill', target: 1 });
  return faults.flatMap(({ label, ...fault }) =>
    [false, true].map((isLasting) => ({
      ...fault,
      layout,
      isLasting,
      name: `${layout} ${label} ${isLasting ? 'lasting' : 'brief'}`,
    })),
  );
});

export async function playCard(played = cases, options: PlayOptions = {}): Promise<Card> {
  const card = new Map<string, Cells>();
  for (const each of played) card.set(each.name, await playCase(each, options));
  return card;
}

async function playCase(
  { layout, kind, target, isLasting }: Case,
  { settings, briefMs = defaultBriefMs }: PlayOptions,
): Promise<Cells> {
  const keys = await keysByServer(layout);
  const { rig, deployment } = await startSite(layout, { ...site, settings });
  const faultAtMs = deployment.nowMs + preparationMs;
  const fault = {
    index: 0,
    kind,
    target,
    other: 1,
    atMs: preparationMs,
    forMs: isLasting ? Infinity : briefMs,
  };
  const nemesis = new Nemesis(rig, { ...site, hostCount: 3, faults: [fault] });
  void nemesis.run();
  const trials = await prepare({ rig, deployment }, keys, faultAtMs);
  assert.equal(nemesis.outages.length, 0, 'the preparation ends before the fault');
  await rig.pass(faultAtMs - deployment.nowMs);
  await run(rig, trials, faultAtMs + patienceMs);
  await deployment.stop();
  assert.equal(nemesis.outages.length, 1);
  return Object.fromEntries(
    traffics.map((traffic) => [traffic, cellOf(trials.filter((it) => it.traffic === traffic))]),
  ) as Cells;
}

/** Finds routing keys that lead to each server. The ring depends only on the names of the servers. */
async function keysByServer(layout: LayoutName): Promise<string[][]> {
  const { servers } = layouts[layout];
  if (!knownKeys.has(servers)) {
    const { rig } = await startSite(layout, site);
    const keys = rig.servers.map((): string[] => []);
    for (
      let serial = 0;
      keys.some(({ length }) => length <= 2 * momentsMs.length * traffics.length);
      serial++
    ) {
      const [call] = await rig.establish([rig.dial(rig.phone(), rig.addressOf(`key${serial}`))]);
      keys[rig.servers.indexOf(call!.to)]!.push(call!.target.user);
    }
    knownKeys.set(servers, keys);
  }
  return structuredClone(knownKeys.get(servers)!);
}

async function prepare(
  { rig, deployment }: InstalledSite,
  keys: string[][],
  faultAtMs: number,
): Promise<Trial[]> {
  const phones = deployment.peers.map(() => rig.phone());
  const conferences = await rig.establish(
    keys.map((own) => rig.dial(rig.phone(), rig.addressOf(own.pop()!))),
  );
  const trials: Trial[] = [];
  for (const atMs of momentsMs.map((it) => faultAtMs + it))
    for (const { ingress, server } of paths) {
      // A floating address leads all phones to its holder.
      const phone =
        phones.find(({ host }) => deployment.site.ingress(host!).name === ingress) ?? phones[1]!;
      const stage = {
        rig,
        phone,
        atMs,
        server: rig.servers[server]!,
        conference: conferences[server]!,
      };
      for (const traffic of traffics)
        trials.push({
          traffic,
          atMs,
          attempt: await attempts[traffic]({ ...stage, key: keys[server]!.pop()! }),
        });
    }
  return trials;
}

async function run(rig: Rig, trials: readonly Trial[], endMs: number): Promise<void> {
  // Starting the virtual clock is costly, so this wait keeps it running between the steps.
  void rig.pass(patienceMs);
  let open = trials;
  while (open.length > 0 && rig.deployment.nowMs < endMs) {
    await rig.pass(stepMs);
    for (const trial of open) {
      trial.waitMs = Math.round(rig.deployment.nowMs - trial.atMs);
      if (trial.waitMs < 0) continue;
      trial.resultNow ??= trial.attempt();
      trial.result = trial.resultNow();
    }
    open = open.filter(({ result }) => result === undefined);
  }
}

function cellOf(trials: readonly Trial[]): Cell {
  const waitsMs = trials.map(({ result, waitMs }) => (result === undefined ? Infinity : waitMs!));
  return {
    lostCount: trials.filter(({ result = 'lost' }) => result === 'lost').length,
    movedCount: trials.filter(({ result }) => result === 'moved').length,
    waitSeconds: Math.round(Math.max(...waitsMs) / 1_000),
  };
}
