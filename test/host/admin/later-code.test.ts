import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, globSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { buildSync } from 'esbuild';
import { temporaryTree } from '../../support/file-tree.ts';

const root = join(import.meta.dirname, '../../..');
const admin = join(root, 'src/host/admin');

it('only later-code.ts imports admin pages lazily', () => {
  const isLazy = (file: string): boolean =>
    /\bimport\('/u.test(readFileSync(join(admin, file), 'utf8'));
  assert.deepEqual(globSync('**/*.ts', { cwd: admin }).filter(isLazy), ['later-code.ts']);
});

it('each of them can still be loaded after an upgrade has removed its file', (t) => {
  const folder = temporaryTree(t, {});
  cpSync(join(root, 'package.json'), join(folder, 'package.json'));
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  buildSync({
    ...{ entryPoints: [join(admin, 'later-code.ts')], outdir: join(folder, 'dist') },
    ...{ bundle: true, splitting: true, packages: 'external', format: 'esm', platform: 'node' },
    chunkNames: 'chunks/[name]-[hash]',
  });
  const script = `const loaders = await import('./dist/later-code.js');
    await loaders.loadAdminPages();
    process.getBuiltinModule('fs').rmSync('dist', { recursive: true });
    for (const load of Object.values(loaders)) await load();
    console.log('loaded');`;
  const output = execFileSync(process.execPath, ['-e', script], { cwd: folder, encoding: 'utf8' });
  assert.equal(output, 'loaded\n');
});
