import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/* Reads and writes the files `VERSION.txt` in this folder. The first line names the release, and each other is a fact. */

export interface Release {
  readonly version: string;
  readonly commit: string;
  /** The highest cluster protocol level that the release supports. */
  readonly level: number;
  readonly facts: readonly string[];
}

const fileOf = (version: string): string => join(import.meta.dirname, `${version}.txt`);

/** All releases, the oldest first. */
export const recordedReleases: readonly Release[] = readdirSync(import.meta.dirname)
  .flatMap((name) => /^(.+)\.txt$/u.exec(name)?.[1] ?? [])
  .sort((one, other) => one.localeCompare(other, 'en', { numeric: true }))
  .map((version) => {
    const [head = '', ...facts] = readFileSync(fileOf(version), 'utf8').trimEnd().split('\n');
    const [, commit, level] = /^# Commit (\w+), cluster protocol level (\d+)\./u.exec(head) ?? [];
    if (commit === undefined)
      throw new Error(`${fileOf(version)} names no commit; record it again`);
    return { version, commit, level: Number(level), facts };
  });

export function writeRelease({ version, commit, level, facts }: Release): void {
  const head = `# Commit ${commit}, cluster protocol level ${level}. Written by "npm run record-release". Do not edit.`;
  writeFileSync(fileOf(version), `${[head, ...facts].join('\n')}\n`);
}
