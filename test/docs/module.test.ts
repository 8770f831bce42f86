import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { ManualPage } from '../support/manual-page.ts';

for (const [path, files, testCount] of [
  ['get-started/module.md', ['rooms.mjs', 'rules.xml', 'rooms.test.mjs'], 2],
  ['guides/voice.md', ['menu.mjs', 'menu.test.mjs'], 1],
] as const)
  it(`the module in docs/${path} passes the test on that page`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'sailring-module-'));
    t.after(() => {
      rmSync(folder, { recursive: true });
    });
    const page = new ManualPage(path);
    for (const name of files) writeFileSync(join(folder, name), page.file(name));
    symlinkSync(
      join(import.meta.dirname, '../../docs/examples/appointments/prompts'),
      join(folder, 'prompts'),
    );

    // With this variable, the child would report to our test runner instead of printing its results.
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [
        '--import',
        import.meta.resolve('../support/package-names.ts'),
        '--test',
        '--test-reporter=tap',
      ],
      { cwd: folder, env },
    ).catch((error: unknown) => error as { readonly stdout: string });

    assert.match(stdout, new RegExp(`^# pass ${testCount}\n# fail 0$`, 'mu'), stdout);
  });

it('the menu in docs/guides/voice.md has at most 40 lines', () => {
  assert.ok(new ManualPage('guides/voice.md').file('menu.mjs').split('\n').length <= 40);
});
