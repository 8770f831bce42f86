import assert from 'node:assert/strict';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { moduleVersion } from '../../../../src/host/io/application/module-version.ts';
import { temporaryTree, type FileTree } from '../../../support/file-tree.ts';

const files = {
  'app.ts': `import type { A } from 'types'; import 'sailring'; import { b } from './lib/b.ts';
    import '@acme/store/client'; import 'linked'; import '#own'; () => import("./lazy.cjs");`,
  'package.json': '{"imports":{"#own":"./own.js"}}',
  'own.js': '',
  'lib/b.ts': "export * from '../app.ts';",
  'lazy.cjs': "require('./table')",
  'table.json': '1',
  'workspace/package.json': '{}',
  'workspace/index.js': '',
  'node_modules/@acme/store/package.json':
    '{"dependencies":{"pool":"*"},"optionalDependencies":{"arm":"*"}}',
  'node_modules/pool/package.json': '{"version":"1","dependencies":{"@acme/store":"*"}}',
};

function versionWith(t: TestContext, changes: FileTree): Promise<string> {
  const folder = temporaryTree(t, { ...files, ...changes });
  symlinkSync('../workspace', join(folder, 'node_modules/linked'));
  return moduleVersion(join(folder, 'app.ts'));
}

describe('The version of a module', () => {
  const next = '{"version":"2"}';
  for (const name of [
    'app.ts',
    'lib/b.ts',
    'own.js',
    'table.json',
    'workspace/index.js',
    'node_modules/pool/package.json',
  ])
    it(`covers ${name}`, async (t) => {
      assert.notEqual(await versionWith(t, { [name]: next }), await versionWith(t, {}));
    });

  it('ignores the path, other files, unused packages and the layout of node_modules', async (t) => {
    const changes = {
      'peer.yaml': 'name: peer-2',
      'node_modules/types/package.json': next,
      'node_modules/arm/package.json': next,
      'node_modules/sailring/package.json': next,
      'node_modules/@acme/store/node_modules/pool/package.json': '{"version":"1"}',
    };
    assert.equal(await versionWith(t, changes), await versionWith(t, {}));
  });

  it('exists for damaged files', async (t) => {
    const changes = {
      'node_modules/pool/package.json': '{',
      'own.js': 'from "./\0"; from "./."; from "#x"',
    };
    assert.match(await versionWith(t, changes), /^[\da-f]{8}$/u);
  });
});
