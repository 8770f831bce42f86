import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { formatProblem, parseConfig, shownConfig } from '../../../src/host/config/index.ts';
import { configLimits } from '../../../src/host/config/limits.ts';
import { machine } from '../../../src/host/config/parse.ts';
import { temporaryTree, type FileTree } from '../../support/file-tree.ts';

const text = `name: { env: PEER }
stamps: { keys: [{ id: k, secret: { env: STAMP } }] }
http: { listeners: [{}] }
application: { kind: embedded, module: app.mjs, envFile: app.env }`;
const variables =
  'PEER=file\nexport STAMP="a secret of the tests alone"\nTOKEN=hunter2 # a comment\n';

function parsed(t: TestContext, files: FileTree, env = {}) {
  const folder = temporaryTree(t, { 'app.mjs': '', ...files });
  return parseConfig(text, join(folder, 'peer.yaml'), { ...machine, env });
}

describe('application.envFile', () => {
  it('serves the configuration, unless a variable is already set', (t) => {
    const names = [{}, { PEER: 'set' }].map((env) => {
      const result = parsed(t, { 'app.env': variables }, env);
      return result.ok && result.config.name;
    });
    assert.deepEqual(names, ['file', 'set']);
  });

  it('is shown without its variables', (t) => {
    const result = parsed(t, { 'app.env': variables });
    assert.ok(result.ok);
    const shown = JSON.stringify(shownConfig(result.config));
    assert.match(shown, /app\.env/u);
    assert.doesNotMatch(shown, /hunter2|tests alone/u);
  });

  it('is the only error if it is missing or too large', (t) => {
    for (const files of [{}, { 'app.env': '#'.repeat(configLimits.envFileBytesMax + 1) }]) {
      const result = parsed(t, files);
      assert.ok(!result.ok);
      assert.equal(result.problems.length, 1);
      assert.match(formatProblem(result.problems[0]!), /peer\.yaml:4:.*app\.env/u);
    }
  });
});
