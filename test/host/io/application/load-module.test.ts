import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { loadModule } from '../../../../src/host/io/application/load-module.ts';
import { temporaryTree } from '../../../support/file-tree.ts';

it('an error in createApplication names the module and the line', async (t) => {
  const source = "export function createApplication() {\n  throw new Error('boom');\n}";
  const create = await loadModule(join(temporaryTree(t, { 'a.mjs': source }), 'a.mjs'));
  await assert.rejects(
    async () => create({} as never),
    /a\.mjs failed in createApplication: Error: boom\n.*a\.mjs:2:/u,
  );
});
