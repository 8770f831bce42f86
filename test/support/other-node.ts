import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { missing } from './tools.ts';

const cache = join(import.meta.dirname, '../../node_modules/.cache/node-releases');

/**
 * Returns the path of a Node program of this version, and fetches it from the npm registry on first use. It is no
 * dependency of the project, so it neither slows `npm ci` nor competes for `node_modules/.bin/node`. If it cannot be
 * fetched, the result is undefined and the test is treated as one with a missing tool.
 *
 * A mirror of the registry may lack recent releases. The newest earlier release of the same major version is then used.
 */
export async function otherNode(version: string, t: TestContext): Promise<string | undefined> {
  const program = join(cache, `node-${version}`);
  if (existsSync(program)) return program;
  // The install script of the package `node` selects the same name.
  const { platform, arch } = process;
  const name = `${platform === 'darwin' && arch === 'arm64' ? 'node-bin' : 'node'}-${platform}-${arch}`;
  const wanted = `${name}@${Number.parseInt(version, 10)} - ${version}`;
  await mkdir(cache, { recursive: true });
  const folder = await mkdtemp(join(cache, 'download-'));
  try {
    // npm's cached list of versions may be older than the release.
    const options = ['--ignore-scripts', '--prefer-online', '--no-audit', '--no-fund'];
    await promisify(execFile)('npm', ['install', '--prefix', folder, ...options, wanted]);
    await rename(join(folder, 'node_modules', name, 'bin/node'), program);
    return program;
  } catch (error) {
    missing(`npm could not install ${wanted}: ${(error as Error).message}`, t);
    return undefined;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
