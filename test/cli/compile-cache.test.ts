import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { chmodSync, chownSync, globSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { promisify } from 'node:util';

const root = join(import.meta.dirname, '../..');

function folderIn(t: TestContext, parent: string): string {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, 'sailring-home-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  return folder;
}

const newHome = (t: TestContext): string => folderIn(t, join(root, 'node_modules/.cache'));

/** Runs a program that enables the cache as `main.ts` does, and returns the cache's folder, or an empty text. */
async function cacheOf(env: Record<string, string>): Promise<string> {
  const script = `import { useCompileCache } from ${JSON.stringify(import.meta.resolve('../../src/cli/compile-cache.ts'))};
    useCompileCache();
    process.stdout.write(process.getBuiltinModule('module').getCompileCacheDir() ?? '');`;
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['-e', script], { env });
  assert.equal(stderr, '');
  return stdout;
}

/** The checkout itself may lie below a shared folder, where the program rightly keeps no cache. */
async function isCheckoutProtected(t: TestContext): Promise<boolean> {
  const find = `p=$(pwd -P); while [ "$p" != / ]; do find "$p" -prune \\( -perm -020 -o -perm -002 -o ! -user 0 ! -user "$(id -u)" \\); p=$(dirname "$p"); done`;
  const { stdout } = await promisify(execFile)('sh', ['-c', find], { cwd: newHome(t) });
  if (stdout !== '') t.skip(`other accounts can write to ${stdout.trim()}`);
  return stdout === '';
}

it("a command keeps compiled code in its user's cache folder", async (t) => {
  if (!(await isCheckoutProtected(t))) return;
  const HOME = newHome(t);
  await promisify(execFile)(process.execPath, [join(root, 'src/main.ts'), '-V'], { env: { HOME } });
  assert.notDeepEqual(globSync('.cache/sailring/*/*', { cwd: HOME }), []);
  assert.match(await cacheOf({ HOME, XDG_CACHE_HOME: join(HOME, 'own') }), /\/own\/sailring\//u);
  assert.match(await cacheOf({ HOME, NODE_COMPILE_CACHE: join(HOME, 'node') }), /\/node\/[^/]+$/u);
  assert.equal(await cacheOf({ HOME, NODE_DISABLE_COMPILE_CACHE: '1' }), '');
});

const unfit: Record<string, (home: string, t: TestContext) => void> = {
  'the group can write to the home folder': (home) => chmodSync(home, 0o770),
  'others can enter the cache': (home) => {
    mkdirSync(join(home, '.cache/sailring'), { recursive: true, mode: 0o700 });
    chmodSync(join(home, '.cache/sailring'), 0o711);
  },
  'the cache folder is a link into a shared folder': (home, t) =>
    symlinkSync(folderIn(t, '/tmp'), join(home, '.cache')),
  'the folder cannot be created': (home) => writeFileSync(join(home, '.cache'), ''),
  ...(process.geteuid?.() === 0 && {
    "root runs with another user's home folder": (home) => chownSync(home, 65_534, 65_534),
  }),
};

for (const [title, prepare] of Object.entries(unfit))
  it(`there is no cache, and no error, if ${title}`, async (t) => {
    const HOME = newHome(t);
    prepare(HOME, t);
    const before = globSync(['.cache', '.cache/*'], { cwd: HOME });
    assert.equal(await cacheOf({ HOME }), '');
    assert.deepEqual(globSync(['.cache', '.cache/*'], { cwd: HOME }), before);
  });
