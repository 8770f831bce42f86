import { execFile, type ExecFileException } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { missing } from './tools.ts';

const cache = join(import.meta.dirname, '../../node_modules/.cache/node-releases');
const downloadTimeoutMs = 180_000;

/** Returns the package that the install script of the package `node` fetches on a platform. */
export function nodePackageFor(platform: string, arch: string): string {
  return `${platform === 'darwin' && arch === 'arm64' ? 'node-bin' : 'node'}-${platform}-${arch}`;
}

/**
 * Returns the path of a Node program of this version, and fetches it from the npm registry on first use. It is no
 * dependency of the project, so it neither slows `npm ci` nor competes for `node_modules/.bin/node`. If it cannot be
 * fetched, the result is undefined and the test is treated as one with a missing tool.
 *
 * If a registry mirror lacks the release, an earlier one of the same major version is used until the next `npm ci`.
 */
export async function otherNode(version: string, t: TestContext): Promise<string | undefined> {
  const program = join(cache, `node-${version}`);
  if (existsSync(program)) return program;
  const name = nodePackageFor(process.platform, process.arch);
  // The first attempt needs no registry if npm has the release in its cache. The second attempt covers a broken
  // download, which npm does not retry, and a cached list of versions that is older than the release.
  const sources = [
    [`${name}@${version}`, '--prefer-offline'],
    [`${name}@${Number.parseInt(version, 10)} - ${version}`, '--prefer-online'],
  ];
  const failures: string[] = [];
  for (const source of sources) {
    try {
      await download(name, source, program);
      return program;
    } catch (error) {
      const { killed, message } = error as ExecFileException;
      failures.push(killed === true ? `npm did not finish in ${downloadTimeoutMs} ms` : message);
    }
  }
  missing(`npm could not install ${name}@${version}:\n${failures.join('\n')}`, t);
  return undefined;
}

async function download(name: string, source: readonly string[], program: string): Promise<void> {
  await mkdir(cache, { recursive: true });
  const folder = await mkdtemp(join(cache, 'download-'));
  try {
    const options = ['--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund'];
    await promisify(execFile)('npm', ['install', ...options, ...source], {
      timeout: downloadTimeoutMs,
      killSignal: 'SIGKILL',
    });
    await rename(join(folder, 'node_modules', name, 'bin/node'), program);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
