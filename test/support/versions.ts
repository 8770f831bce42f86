import { execFile } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { recordedReleases, type Release } from '../releases/recorded.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '../..');

/** The release with which this version shares a cluster. */
export const testedReleases: readonly Release[] = recordedReleases.slice(-1);

/** The cluster protocol level of each released commit. `npm run record-release` adds a release. */
export const releaseLevels: Readonly<Record<string, number>> = Object.fromEntries(
  recordedReleases.map(({ commit, level }) => [commit, level]),
);

/** The commits of {@link testedReleases}. Their peers must work in one cluster with peers of this version. */
export const releases: readonly string[] = testedReleases.map(({ commit }) => commit);

/**
 * Takes a release out of git's history and installs it in a folder of its own.
 *
 * @returns its `main.ts`; undefined where the clone has no history, after a word that says so. With
 *   SAILRING_REQUIRE_TOOLS=1 the test fails instead.
 */
export async function installRelease(t: TestContext, commit: string): Promise<string | undefined> {
  const folder = await unpackRelease(t, commit);
  if (folder === undefined) return undefined;
  const flags = ['--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'];
  await run('npm', ['ci', ...flags], { cwd: folder });
  return join(folder, 'src/main.ts');
}

/** The folder with the files of a release, over today's packages: enough for what does no I/O. */
export async function sourceOfRelease(t: TestContext, commit: string): Promise<string | undefined> {
  const folder = await unpackRelease(t, commit);
  if (folder !== undefined) symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  return folder;
}

async function unpackRelease(t: TestContext, commit: string): Promise<string | undefined> {
  const isKnown = await run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root }).then(
    () => true,
    () => false,
  );
  if (!isKnown) {
    const word = `release ${commit} is not in this clone's history (git fetch --unshallow brings it)`;
    if (process.env['SAILRING_REQUIRE_TOOLS'] === '1') throw new Error(word);
    t.skip(word);
    return undefined;
  }
  const folder = await folderOf(t);
  const archive = join(folder, 'release.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: root });
  await run('tar', ['-xf', archive], { cwd: folder });
  return folder;
}

/** What a later version may do that this one has never heard of: a place in the source, and what stands there then. */
const novelties: readonly (readonly [file: string, now: string, later: string])[] = [
  ['cluster/features.ts', 'export const ownLevel = 10;', 'export const ownLevel = 12;'],
  ['cluster/view/announcement.ts', 'ver: String(', "novelty: 'yes', ver: String("],
  ['host/io/link/lane.ts', 'protocol: protocolVersion,', 'protocol: 7,'],
  ['host/io/link/frame.ts', 'fallback: 8,', 'fallback: 99,'],
  ['host/io/link/frame.ts', 'stamp: 2,', 'stamp: 98,'],
  // Another frame before each response.
  [
    'host/io/link/batch-encoder.ts',
    'sipResponse(message: Uint8Array): void {',
    'sipResponse(message: Uint8Array): void { this.#begin(0x78, 0); this.#end();',
  ],
];

/** Makes a copy of this version that says what only a later one would. @returns its `main.ts` */
export async function plantLaterVersion(t: TestContext): Promise<string> {
  const folder = await folderOf(t);
  for (const part of ['src', 'proto', 'dcr-examples', 'package.json']) {
    cpSync(join(root, part), join(folder, part), { recursive: true });
  }
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  for (const [file, now, later] of novelties) {
    const path = join(folder, 'src', file);
    const text = readFileSync(path, 'utf8');
    if (!text.includes(now))
      throw new Error(`src/${file} has no "${now}" any more: change versions.ts`);
    writeFileSync(path, text.replace(now, later));
  }
  return join(folder, 'src/main.ts');
}

async function folderOf(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-version-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  return folder;
}
