import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { it } from 'node:test';
import { loadLaterCode } from '../../src/cli/start/later-code.ts';

const source = join(import.meta.dirname, '../../src');

function lazyImportsOf(pattern: string): Set<string> {
  const importsOf = (file: string): string[] =>
    Array.from(
      readFileSync(file, 'utf8').matchAll(/(?<!typeof )import\('(\.[^']+)'\)/gu),
      ([, path]) => join(dirname(file), path!),
    );
  return new Set(globSync(join(source, pattern)).flatMap(importsOf));
}

it('a running peer loads all the code that its admin server and its file watch import lazily', async () => {
  const needed = lazyImportsOf('{host/admin/**/*,cli/start/file-watch}.ts');
  assert.deepEqual(lazyImportsOf('cli/start/later-code.ts'), needed);
  await loadLaterCode();
});
