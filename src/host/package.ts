import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** Resolves a path relative to the package root, which is two folders up both from `src/host/` and from `dist/chunks/`. */
export function packageFile(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

export function packageVersion(): string {
  const content = JSON.parse(readFileSync(packageFile('package.json'), 'utf8')) as {
    version: string;
  };
  return content.version;
}

/** Returns the path of an entry point, such as `main.ts` in the source or `main.js` in the build. */
export function programFile(name = 'main'): string {
  const extension = import.meta.filename.endsWith('.ts') ? 'ts' : 'js';
  return fileURLToPath(new URL(`../${name}.${extension}`, import.meta.url));
}
