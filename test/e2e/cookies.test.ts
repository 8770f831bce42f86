import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { metric, startCluster, type ClusterAddresses } from '../support/cluster.ts';
import { requireTool } from '../support/tools.ts';

const run = promisify(execFile);

async function cookieJar(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-cookies-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  return join(folder, 'jar');
}

describe('curl with a cookie jar through the sprayer', () => {
  it('meets its instance', async (t) => {
    if (!requireTool('curl', t)) return;
    const cluster = await startCluster(t);
    await t.test('50 times, and in between those of other keys', (each) =>
      comesBack(each, cluster),
    );
    await t.test('whatever stamp it forges, which is counted', (each) => forges(each, cluster));
  });
});

async function comesBack(t: TestContext, { http }: ClusterAddresses): Promise<void> {
  const jar = await cookieJar(t);
  const servedBy = async (args: readonly string[]): Promise<string> => {
    const { stdout } = await run('curl', [
      '-s',
      '-o',
      '/dev/null',
      '-w',
      '%header{x-served-by}',
      ...args,
    ]);
    return stdout;
  };
  const mine = (path: string): Promise<string> => servedBy(['-b', jar, '-c', jar, http + path]);
  const sticky = new Set([await mine('/conference?ConferenceName=mine')]);
  for (let request = 0; request < 50; request++) {
    // Who looks at another conference is where its callers are, and comes back.
    const other = `/conference?ConferenceName=other-${request}`;
    assert.equal(await mine(other), await servedBy([http + other]));
    sticky.add(await mine('/'));
  }
  assert.equal(sticky.size, 1);
}

async function forges(t: TestContext, { http, peers }: ClusterAddresses): Promise<void> {
  const jar = await cookieJar(t);
  const page = `${http}/conference?ConferenceName=42`;
  await run('curl', ['-s', '-c', jar, page]);
  const text = await readFile(jar, 'utf8');
  const owner = /BEROUTE\s+(peer-\d)\./.exec(text)?.[1];
  assert.ok(owner !== undefined, text);
  const other = peers.find((peer) => peer.name !== owner)!.name;
  await writeFile(jar, text.replaceAll(owner, other).replace(/(BEKEY\s+)../, '$1zz'));
  const { stdout } = await run('curl', ['-s', '-b', jar, '-H', 'Accept: application/json', page]);
  assert.equal((JSON.parse(stdout) as { instance: string }).instance, owner);
  const counts = await Promise.all(
    peers.flatMap(({ admin }) =>
      ['bekey', 'beroute'].map((name) => metric(admin, 'sailring_stamps_invalid_total', name)),
    ),
  );
  assert.equal(
    counts.reduce((sum, count) => sum + count, 0),
    2,
  );
}
