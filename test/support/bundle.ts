/*
 * Most of a peer's start goes to Node's module loader, which resolves, reads and links each source file even if the
 * compile cache has its code. The full suite starts hundreds of peers, and a bundle halves the cost of each.
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';

const root = join(import.meta.dirname, '../..');

/** Bundles the program with its dependencies, and returns the path of its entry point. */
export async function buildBundle(): Promise<string> {
  // The bundle must find the external packages, and several checkouts may share them.
  mkdirSync(join(root, 'node_modules/.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, 'node_modules/.cache/bundle-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  await build({
    entryPoints: ['main', 'audio/index', 'audio/worker', 'host/io/store/sqlite-worker'].map(
      (name) => join(root, `src/${name}.ts`),
    ),
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    // `src/host/package.ts` expects the entry point one folder above itself, and the package's files two folders above.
    outdir: join(folder, 'dist'),
    chunkNames: 'chunks/[name]-[hash]',
    // A bundled CommonJS package has no named exports in `import()`, with which the commands load this one.
    external: ['yaml'],
    // Dependencies in CommonJS load Node's own modules with `require`.
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);",
    },
  });
  for (const name of ['package.json', 'dcr-examples', 'deploy'])
    symlinkSync(join(root, name), join(folder, name));
  return join(folder, 'dist/main.js');
}
