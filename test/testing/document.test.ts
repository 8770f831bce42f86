import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';

const root = join(import.meta.dirname, '../..');

it('the test in docs/reference/testing.md passes', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-testing-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const page = readFileSync(join(root, 'docs/reference/testing.md'), 'utf8');
  const [, text = ''] = /^```js\n(.*?)^```$/msu.exec(page) ?? [];
  // In a clone nothing is built that the name of the package could lead to.
  const source = `'${join(root, 'src/testing/index.ts')}'`;
  const file = join(folder, 'click-to-dial.test.mjs');
  writeFileSync(file, text.replace("'sailring/testing'", source));
  copyFileSync(join(root, 'docs/examples/click-to-dial.mjs'), join(folder, 'click-to-dial.mjs'));
  // Else it would tell this test of its own tests.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const run = promisify(execFile)(process.execPath, ['--test', '--test-reporter=tap', file], {
    env,
  });
  const { stdout } = await run.catch((error: unknown) => error as { readonly stdout: string });
  assert.match(stdout, /^# pass 2$/m, stdout);
  assert.match(stdout, /^# fail 0$/m);
});
