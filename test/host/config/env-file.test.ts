import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { formatProblem, parseConfig, shownConfig } from '../../../src/host/config/index.ts';
import { loadEnvFile } from '../../../src/host/config/env-file.ts';
import { configLimits } from '../../../src/host/config/limits.ts';
import { machine } from '../../../src/host/config/config-text.ts';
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

/** Returns what a module gets from a file, and the warnings about that file. */
function loaded(t: TestContext, content: string, env = {}) {
  const result = parsed(t, { 'app.env': content }, { PEER: 'p', STAMP: 'x'.repeat(32), ...env });
  assert.ok(result.ok);
  const { mock } = t.mock.property(process, 'env', {});
  loadEnvFile(result.config.application);
  const values = { ...process.env };
  mock.restore();
  return { values, warnings: result.warnings.filter(({ file }) => file.endsWith('app.env')) };
}

describe('application.envFile', () => {
  it('serves the configuration, unless a variable is already set', (t) => {
    const names = [{}, { PEER: 'set' }].map((env) => {
      const result = parsed(t, { 'app.env': variables }, env);
      return result.ok && result.config.name;
    });
    assert.deepEqual(names, ['file', 'set']);
  });

  for (const [content, values] of [
    ['A= \nB=b\n', { A: '', B: 'b' }],
    ['A=a\rB: b\r', { A: 'a', B: 'b' }],
    ['\ufeffA=a # note\r\n\r\n  # B="b\r\nexport C = "c#"# note', { A: 'a', C: 'c#' }],
    ['A="one\n# two\nB=three"\nC= # note', { A: 'one\n# two\nB=three', C: '' }],
    ['A="a\\nb"\nB=\'a\\nb\'\nC=`$A "\'`', { A: 'a\nb', B: 'a\\nb', C: '$A "\'' }],
    ['A="C:\\root"\nB={"a": "b"}\nNODE_ENV=a', { A: 'C:\\root', B: '{"a": "b"}', NODE_ENV: 'a' }],
  ] as const)
    it(`reads ${JSON.stringify(content)} as typed`, (t) => {
      assert.deepEqual(loaded(t, content), { values, warnings: [] });
    });

  for (const [content, lines, message] of [
    ['A="a\nb"\r\n\rB=hunter#2', [4], /#/u],
    ['A=#hunter2', [1], /#/u],
    ['A=a\nhunter2\nB C=hunter2', [2, 3], /NAME=value/u],
    ['A="hunter\\"2"', [1], /quot/u],
    ['A="hunter2\nB=b', [1], /quot/u],
    ['A="hunter2\nB="b"', [1], /quot/u],
    ['A="hunter" 2', [1], /quot/u],
    ['A=hunter2\nA=b', [1], /another line/u],
    ['A=\n"hunter2"', [1, 2], /another line/u],
    ['A=a\nNODE_OPTIONS=--title=hunter2', [2], /NODE_OPTIONS/u],
  ] as const)
    it(`names the misread lines of ${JSON.stringify(content)}, but no value`, (t) => {
      const { warnings } = loaded(t, content);
      assert.deepEqual(
        warnings.map(({ line }) => line),
        lines,
      );
      assert.match(warnings[0]!.message, message);
      assert.doesNotMatch(JSON.stringify(warnings), /hunter/u);
    });

  it('may repeat a setting of Node that the peer has been started with', (t) => {
    const { warnings } = loaded(t, 'NODE_USE_ENV_PROXY=1', { NODE_USE_ENV_PROXY: '1' });
    assert.deepEqual(warnings, []);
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
