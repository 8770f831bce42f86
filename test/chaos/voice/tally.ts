import { seedsOf } from '../play.ts';
import { voiceHistory } from './histories.ts';
import { playVoice } from './play.ts';

/* Plays many seeds of the voice series, and prints their violations and totals. For a single seed, it also traces the calls. */

const seeds = seedsOf(200);
const totals: Record<string, number> = {};
for (const seed of seeds) {
  const history = voiceHistory(seed);
  const { violations, faults, figures, trace } = await playVoice(history);
  const { recoveryMs, ...counts } = figures;
  const kinds = new Set(violations.map((line) => `seeds with ${line.split(':')[0]}`));
  for (const [name, count] of [
    ...Object.entries(counts),
    ...kinds.keys().map((it) => [it, 1] as const),
  ])
    totals[name] = (totals[name] ?? 0) + count;
  const longest = `longest recovery in ms after ${faults.length} faults`;
  totals[longest] = Math.max(totals[longest] ?? 0, recoveryMs!);
  if (violations.length === 0) continue;
  console.log([JSON.stringify(history.options), ...faults, ...violations].join('\n  '));
  if (seeds.length === 1) console.log(trace());
  process.exitCode = 1;
}
console.log(totals);
