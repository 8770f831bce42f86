import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';

/* The digests change with each intended change of behaviour, so this test compares none of them. */

it('the quick hop digest runs to its end, and its cases pass', async () => {
  const command = ['test/hops/digest.ts', '--quick'];
  const cwd = join(import.meta.dirname, '../..');
  const { stdout } = await promisify(execFile)(process.execPath, command, { cwd });
  const lines = stdout.trimEnd().split('\n');
  assert.deepEqual(
    lines.filter((line) => !/^\w+ +\d+ \w+ pass /u.test(line)),
    [],
  );
});
