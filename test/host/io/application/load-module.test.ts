import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { placeOfFailure } from '../../../../src/cli/start/start-failure.ts';
import { loadModule } from '../../../../src/host/io/application/load-module.ts';
import { temporaryTree } from '../../../support/file-tree.ts';

it('an error in createApplication names the module and the line', async (t) => {
  const source = "export function createApplication() {\n  throw new Error('boom');\n}";
  const create = await loadModule(join(temporaryTree(t, { 'a.mjs': source }), 'a.mjs'));
  const error = await Promise.resolve(create({} as never)).catch((thrown: unknown) => thrown);
  assert.match(String(error), /a\.mjs failed in createApplication: Error: boom$/u);
  const place = await placeOfFailure(error);
  assert.match(place, /^ +at createApplication .*a\.mjs:2:/u);
  assert.doesNotMatch(place, /load-module\.ts/u);
});
