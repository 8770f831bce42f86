/** Keeps the instruction counts in a file of the repository, so that a run detects when a message has become costlier. */
import { readFileSync, writeFileSync } from 'node:fs';
import { table } from '../report.ts';
import type { Count } from './figures.ts';

interface Recorded {
  /** The instructions for one message, summed over the peers. */
  readonly instructions: number;
  /** The Node version and architecture. Each figure has its own, because figures can be recorded one at a time. */
  readonly platform: string;
}

export interface Verdict {
  readonly text: string;
  readonly exitCode: 0 | 1;
}

const risePercentMax = 3;
const ownPlatform = `Node ${process.versions.node} on ${process.arch}`;

/** Saves the counts, and keeps the recorded figures that were not measured. */
export function recordCounts(
  path: string,
  counts: readonly Count[],
  platform: string = ownPlatform,
): Verdict {
  const recorded = read(path);
  for (const count of counts)
    recorded[count.figure.name] = { instructions: perMessage(count), platform };
  writeFileSync(path, `${JSON.stringify(recorded, null, 2)}\n`);
  return { text: `Recorded in ${path}.`, exitCode: 0 };
}

/** Fails if a count has risen too much or is not recorded. A rise that a new Node version causes fails too. */
export function compareCounts(
  path: string,
  counts: readonly Count[],
  platform: string = ownPlatform,
): Verdict {
  const recorded = read(path);
  const rows: string[][] = [];
  const failures: string[] = [];
  for (const count of counts) {
    const { name } = count.figure;
    const before = recorded[name];
    if (before === undefined) {
      failures.push(`${name} has no recorded count; run with --record.`);
      continue;
    }
    const risePercent = (100 * (perMessage(count) - before.instructions)) / before.instructions;
    rows.push([
      name,
      before.instructions.toLocaleString('en-GB'),
      `${risePercent > 0 ? '+' : ''}${risePercent.toFixed(1)} %`,
      before.platform === platform ? platform : `${before.platform}, but this is ${platform}`,
    ]);
    if (risePercent > risePercentMax) {
      failures.push(
        `${name} rose by more than ${risePercentMax} %; remove the cause, or accept the count with --record.`,
      );
    }
  }
  return {
    text: [table(['figure', 'recorded', 'change', 'recorded with'], rows), ...failures].join(
      '\n\n',
    ),
    exitCode: failures.length > 0 ? 1 : 0,
  };
}

function read(path: string): Record<string, Recorded> {
  return JSON.parse(readFileSync(path, 'utf8')) as Record<string, Recorded>;
}

function perMessage({ instructions, messages }: Count): number {
  return Math.round(instructions.reduce((sum, total) => sum + total, 0) / messages);
}
