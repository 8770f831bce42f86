import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, describe, it } from 'node:test';
import { bySuite } from '../../support/suite.ts';
import { Crew } from './crew.ts';
import { markdownTable, mean, percentile, seconds } from './figures.ts';
import type { CycleFigures } from './scenarios/cycle.ts';
import { replay, seedsUpTo } from './seeds.ts';

type Profile = 'fast' | 'lan';

interface Size {
  readonly size: number;
  readonly seeds: Readonly<Record<Profile, number>>;
  /** Crashes, leaves and joins of each seed. */
  readonly rounds: number;
  readonly idleMs: number;
  readonly goals: {
    /** From a crash until every view has it, 99th percentile. */
    readonly crashMs: Readonly<Record<Profile, number>>;
    /** From a leave or join until every view has it, 99th percentile. */
    readonly newsMs: number;
    /** Bytes that a peer sends at rest, a second. */
    readonly idleBytes: number;
    /** From the crash of a third until every view has all of it; the worst. */
    readonly thirdMs?: number;
  };
}

/* prettier-ignore */
const sizes: readonly Size[] = [
  { size: 1_000, seeds: { fast: 2, lan: 1 }, rounds: 2, idleMs: 10_000, goals: { crashMs: { fast: 10_000, lan: 20_000 }, newsMs: 800, idleBytes: 3_200 } },
  { size: 300, seeds: { fast: 5, lan: 5 }, rounds: 1, idleMs: 20_000, goals: { crashMs: { fast: 9_000, lan: 17_000 }, newsMs: 700, idleBytes: 1_600, thirdMs: 14_000 } },
  { size: 100, seeds: { fast: 20, lan: 20 }, rounds: 1, idleMs: 20_000, goals: { crashMs: { fast: 8_500, lan: 16_000 }, newsMs: 600, idleBytes: 1_200, thirdMs: 10_000 } },
  { size: 30, seeds: { fast: 20, lan: 20 }, rounds: 8, idleMs: 60_000, goals: { crashMs: { fast: 6_000, lan: 12_000 }, newsMs: 500, idleBytes: 1_100, thirdMs: 8_000 } },
  { size: 10, seeds: { fast: 20, lan: 20 }, rounds: 10, idleMs: 60_000, goals: { crashMs: { fast: 4_500, lan: 12_000 }, newsMs: 400, idleBytes: 800, thirdMs: 6_000 } },
  { size: 5, seeds: { fast: 20, lan: 20 }, rounds: 10, idleMs: 60_000, goals: { crashMs: { fast: 4_500, lan: 12_000 }, newsMs: 400, idleBytes: 800 } },
  { size: 3, seeds: { fast: 20, lan: 20 }, rounds: 10, idleMs: 60_000, goals: { crashMs: { fast: 4_000, lan: 9_000 }, newsMs: 200, idleBytes: 650 } },
  { size: 2, seeds: { fast: 20, lan: 20 }, rounds: 10, idleMs: 60_000, goals: { crashMs: { fast: 4_000, lan: 9_000 }, newsMs: 200, idleBytes: 650 } },
];

/** Only the traffic of the first seed is measured: it hardly differs from one to another. */
const idleSeed = 1;

const sizeMax = bySuite({ full: 100, release: Infinity });

const crew = new Crew();
const runs = sizes
  .filter(({ size }) => size <= sizeMax)
  .map(({ size, seeds, rounds, idleMs, goals }) => {
    const cycle = (profile: Profile): Promise<readonly CycleFigures[]> =>
      crew.run(
        'cycle',
        seedsUpTo(seeds[profile]).map((seed) => {
          const measured = profile === 'fast' && seed === idleSeed ? idleMs : 0;
          return { size, seed, rounds, profile, idleMs: measured };
        }),
      );
    const thirds = goals.thirdMs === undefined ? [] : seedsUpTo(seeds.fast);
    return {
      size,
      goals,
      fast: cycle('fast'),
      lan: cycle('lan'),
      third: crew.run(
        'third',
        thirds.map((seed) => ({ size, seed })),
      ),
    };
  });
after(() => crew.close());

/** Asserts that all but the hundredth of the figures keep the goal, and says whose do not. */
function keeps(
  what: string,
  goal: number,
  figures: readonly { readonly seed: number; readonly figure: number }[],
): number {
  const reached = percentile(
    figures.map(({ figure }) => figure),
    0.99,
  );
  const over = figures.filter(({ figure }) => figure > goal);
  const faults = over.map(({ seed, figure }) => replay(seed, `${what} ${figure} above ${goal}`));
  assert.ok(reached <= goal, faults.join('\n'));
  return reached;
}

function figuresOf(
  all: readonly CycleFigures[],
  name: 'crashMs' | 'leaveMs' | 'joinMs',
): readonly { readonly seed: number; readonly figure: number }[] {
  return all.flatMap((one) => one[name].map((figure) => ({ seed: one.seed, figure })));
}

describe('a cluster of any size', () => {
  const rows: string[][] = [];
  const median = (all: readonly { readonly figure: number }[]): string =>
    seconds(
      percentile(
        all.map(({ figure }) => figure),
        0.5,
      ),
    );

  for (const { size, goals, fast, lan, third } of runs.toReversed()) {
    it(`of ${size} knows of crashes, leaves and joins in time and costs little at rest`, async () => {
      const [quick, calm, thirds] = await Promise.all([fast, lan, third]);
      const crash = figuresOf(quick, 'crashMs');
      const crashLan = figuresOf(calm, 'crashMs');
      const news = [...figuresOf(quick, 'leaveMs'), ...figuresOf(quick, 'joinMs')];
      const row = [`${size}`];
      row.push(`${median(crash)}, ${seconds(worst(crash))} (${seconds(goals.crashMs.fast)})`);
      row.push(`${median(crashLan)}, ${seconds(worst(crashLan))} (${seconds(goals.crashMs.lan)})`);
      row.push(`${median(news)}, ${seconds(worst(news))} (${seconds(goals.newsMs)})`);
      const idle = quick.flatMap(({ idleBytes }) => idleBytes ?? []);
      row.push(`${mean(idle).toFixed(0)} (${goals.idleBytes})`);
      const agreed = thirds.map(({ seed, agreedMs }) => ({ seed, figure: agreedMs }));
      row.push(
        goals.thirdMs === undefined
          ? ''
          : `${median(agreed)}, ${seconds(worst(agreed))} (${seconds(goals.thirdMs)})`,
      );
      rows.push(row);
      keeps(`${size} peers, crash`, goals.crashMs.fast, crash);
      keeps(`${size} peers, crash, lan`, goals.crashMs.lan, crashLan);
      keeps(`${size} peers, leave or join`, goals.newsMs, news);
      if (idle.length > 0) assert.ok(mean(idle) <= goals.idleBytes, `${mean(idle)} B/s`);
      if (goals.thirdMs !== undefined) keeps(`third of ${size} peers`, goals.thirdMs, agreed);
      for (const { seed, falseDeaths } of thirds) {
        assert.equal(falseDeaths, 0, replay(seed, 'a third crashed'));
      }
    });
  }

  it('gives the figures of internals/gossip.md: median, 99th percentile (goal)', async (t) => {
    const head = ['peers', 'crash, s', 'crash, `lan`, s', 'leave or join, s', 'B/s', 'third, s'];
    for (const line of markdownTable([head, ...rows]).split('\n')) t.diagnostic(line);
    for (const { size, fast } of runs.toReversed()) {
      const [first] = await fast;
      t.diagnostic(`trace of ${size} peers with seed ${first?.seed ?? 0}: ${first?.digest ?? ''}`);
    }
    t.diagnostic(crew.cost);
    const documented = documentedFigures().filter(({ size }) => size <= sizeMax);
    assert.notDeepEqual(documented, []);
    for (const { size, crashSeconds, idleBytes } of documented) {
      const run = runs.find((it) => it.size === size)!;
      // The page comes from more seeds than a suite runs, so the medians agree only roughly.
      for (const profile of ['fast', 'lan'] as const) {
        const measured = Number(median(figuresOf(await run[profile], 'crashMs')));
        assertNear(measured, crashSeconds[profile], 0.2, `${size} peers, crash, ${profile}`);
      }
      for (const measured of (await run.fast).flatMap((it) => it.idleBytes ?? []))
        assertNear(measured, idleBytes, 0.05, `${size} peers, idle bytes`);
    }
  });
});

/** Returns the medians in the table of simulated performance. */
function documentedFigures() {
  const page = readFileSync(new URL('../../../internals/gossip.md', import.meta.url), 'utf8');
  const lines = page.split('## Simulated performance')[1]!.match(/^\| \d.*/gmu) ?? [];
  return lines.map((line) => {
    const cells = line.replaceAll(',', '').split('|');
    const figure = (column: number): number => Number.parseFloat(cells[column]!);
    return {
      size: figure(1),
      crashSeconds: { fast: figure(2), lan: figure(3) },
      idleBytes: figure(5),
    };
  });
}

function assertNear(measured: number, documented: number, tolerance: number, what: string): void {
  const isNear = Math.abs(measured / documented - 1) <= tolerance;
  assert.ok(isNear, `${what}: measured ${measured}, but the page has ${documented}`);
}

function worst(all: readonly { readonly figure: number }[]): number {
  return percentile(
    all.map(({ figure }) => figure),
    0.99,
  );
}
