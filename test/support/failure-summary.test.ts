import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';

const sample = `
import { it } from 'node:test';
it('passes', () => {});
it('has a subtest', (t) => t.test('fails', () => { throw new Error('first\\n\\nsecond'); }));
it.todo('is planned', () => { throw new Error('ignored'); });
it('throws a string', () => { throw 'text'; });
it('has a long message', () => { throw new Error('line\\n'.repeat(100)); });
`;

it('The failure summary lists each failed test once, with the start of its message', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-summary-'));
  t.after(() => {
    rmSync(folder, { recursive: true, force: true });
  });
  writeFileSync(join(folder, 'sample.test.mjs'), sample);
  const reporter = `--test-reporter=${import.meta.resolve('./failure-summary.ts')}`;
  const { stdout } = spawnSync(process.execPath, ['--test', reporter], {
    cwd: folder,
    env: { ...process.env, NODE_TEST_CONTEXT: undefined },
    encoding: 'utf8',
  });
  assert.equal(
    stdout,
    'sample.test.mjs: fails\n  Error: first\n  second\n' +
      "sample.test.mjs: throws a string\n  'text'\n" +
      `sample.test.mjs: has a long message\n  Error: line\n${'  line\n'.repeat(23)}`,
  );
});
