import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, relative } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { missing } from './tools.ts';

const root = join(import.meta.dirname, '../..');
const run = promisify(execFile);

/** The Node of the tests comes first, as at a user who has installed Node 26. */
export const userEnvironment: NodeJS.ProcessEnv = {
  ...process.env,
  PATH: `${dirname(process.execPath)}${delimiter}${process.env['PATH'] ?? ''}`,
};

/** Runs a program as a user would. Rejects when its exit code is not 0. */
export async function runIn(
  folder: string,
  program: string,
  ...args: string[]
): Promise<{ stdout: string; stderr: string }> {
  return run(program, args, { cwd: folder, env: userEnvironment, maxBuffer: 64 * 1024 * 1024 });
}

/** What is not in the repository, or is made of the rest. */
const made = ['.git', 'node_modules', 'dist', 'bench/build', 'bench/results'];

/** Copies this tree as it stands, with the installed packages beside it and a file that an earlier build left. */
export function copyTree(folder: string): void {
  cpSync(root, folder, {
    recursive: true,
    filter: (path) => !made.includes(relative(root, path)),
  });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  mkdirSync(join(folder, 'dist'));
  writeFileSync(join(folder, 'dist', 'stale.js'), '');
}

/** Makes a Git repository of a copied tree; the result is its URL as npm takes it. */
export async function createRepository(tree: string): Promise<string> {
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  await runIn(tree, 'git', 'init', '--quiet');
  await runIn(tree, 'git', 'add', '--all');
  await runIn(tree, 'git', ...author, 'commit', '--quiet', '--no-gpg-sign', '--message=all');
  return `git+file://${tree}`;
}

/** Packs a copied tree; the result is the absolute path of the tarball. */
export async function pack(tree: string): Promise<string> {
  const { stdout } = await runIn(tree, 'npm', 'pack', '--silent');
  return join(tree, stdout.trim().split('\n').at(-1)!);
}

/** Installs packages into an empty folder. What `npm ci` has fetched is not fetched again. */
export async function install(folder: string, ...packages: string[]): Promise<void> {
  mkdirSync(folder);
  await runIn(folder, 'npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', ...packages);
}

/** Whether npm reaches its registry; without it the test is skipped, as without a program. */
export async function requireRegistry(t: TestContext): Promise<boolean> {
  try {
    await runIn(root, 'npm', 'view', 'yaml', 'version', '--fetch-retries=0', '--prefer-online');
    return true;
  } catch {
    return missing('npm does not reach its registry; see npm config get registry', t);
  }
}

/** A Node that is too old for Sailring, or undefined when the test was skipped for want of one. */
export async function requireOldNode(t: TestContext): Promise<string | undefined> {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/local/bin', '/usr/bin'];
  for (const folder of new Set(folders)) {
    const path = join(folder, 'node');
    const version = await run(path, ['--version']).catch(() => undefined);
    if (version !== undefined && Number.parseInt(version.stdout.slice(1), 10) < 26) return path;
  }
  missing('no Node before 26 is installed (Debian package nodejs)', t);
  return undefined;
}
