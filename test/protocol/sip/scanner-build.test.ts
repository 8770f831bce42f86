import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { compiledPath, compileScanner } from './compile-scanner.ts';

it('the scanner is compiled from the current source', async () => {
  assert.ok(
    readFileSync(compiledPath, 'utf8') === (await compileScanner()),
    'Run `npm run scanner`.',
  );
});
