import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';

/** Runs files with these bodies in one process, and returns its exit code and output. */
function runFiles(t: TestContext, ...bodies: string[]): [number | null, string] {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-combined-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const files = bodies.map((_, at) => `file-${at}.mjs`);
  for (const [at, body] of bodies.entries())
    writeFileSync(join(folder, files[at]!), `import { after, it } from 'node:test';\n${body}`);
  const module = JSON.stringify(import.meta.resolve('./combined-files.ts'));
  const main = `await (await import(${module})).runCombined(${JSON.stringify(files)});`;
  const { status, stdout } = spawnSync(process.execPath, ['--test-reporter=spec', '-e', main], {
    cwd: folder,
    env: { ...process.env, NODE_TEST_CONTEXT: undefined },
    encoding: 'utf8',
  });
  return [status, stdout];
}

describe('Test files in one process', () => {
  it('name a file that cannot be loaded, and the other files still run', (t) => {
    const [status, output] = runFiles(t, 'const x = ;', "it('later', () => {});");
    assert.equal(status, 1);
    assert.match(output, /✔ later.*file-0\.mjs cannot be loaded.*SyntaxError/su);
  });

  it('fail if one of them ends the process', (t) => {
    assert.equal(runFiles(t, "it('exits', () => process.exit(0));")[0], 1);
    assert.equal(runFiles(t, 'process.exit(0);')[0], 1);
  });

  it('run their after hooks last, even if a file waits while it loads', (t) => {
    const [status, output] = runFiles(
      t,
      "it('first', () => {}); after(() => { globalThis.isOver = true; });",
      `for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate);
       it('second', (t) => t.assert.equal(globalThis.isOver, undefined));`,
    );
    assert.equal(status, 0, output);
    assert.match(output, /✔ second/u);
  });
});
