import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseCard, type Card } from './card.ts';

/* Reads and writes the scorecard of the last release. */

const root = join(import.meta.dirname, '../../..');
const file = join(import.meta.dirname, 'release.txt');

export function recordedCard(): { commit: string | undefined; card: Card } {
  const text = readFileSync(file, 'utf8');
  return { commit: /^# Commit (\w+)/u.exec(text)?.[1], card: parseCard(text) };
}

/** Plays today's cases and simulator with the product in `tree`, which must be a disposable copy of a release. */
export function recordCard(tree: string, commit: string): void {
  for (const folder of ['test', 'src/testing'])
    cpSync(join(root, folder), join(tree, folder), { recursive: true });
  const card = execFileSync(process.execPath, [join(tree, 'test/chaos/scorecard/main.ts')], {
    encoding: 'utf8',
  });
  writeFileSync(
    file,
    `# Commit ${commit}. Written by "npm run record-release". Do not edit.\n${card}`,
  );
}
