import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Release } from '../recorded.ts';

/* Reads and writes the wire facts of the newest release. Each release replaces those of the one before. */

type Recording = Pick<Release, 'commit' | 'facts'>;

const file = join(import.meta.dirname, 'release.txt');

export function readWire(): Recording {
  const [head = '', ...facts] = readFileSync(file, 'utf8').trimEnd().split('\n');
  return { commit: /^# Commit (\w+)\./u.exec(head)?.[1] ?? '', facts };
}

export function writeWire({ commit, facts }: Recording): void {
  const head = `# Commit ${commit}. Written by "npm run record-release", and explained in facts.ts. Do not edit.`;
  writeFileSync(file, `${[head, ...facts].join('\n')}\n`);
}
