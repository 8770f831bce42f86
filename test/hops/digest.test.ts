import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { bySuite } from '../support/suite.ts';

/* The digests change with each intended change of behaviour, so this test compares none of them. */

/** The full suite runs all these cases in their own files, so here it loads every file and plays only a few. */
const selection = bySuite({
  full: ['sim/cut-link', 'sim/crossed-queries', 'sim/shutdown', 'chaos/single-faults'],
  release: [],
});

it('the quick hop digest runs to its end, and its cases pass', async () => {
  const command = ['test/hops/digest.ts', '--quick', ...selection];
  const cwd = join(import.meta.dirname, '../..');
  const { stdout } = await promisify(execFile)(process.execPath, command, { cwd });
  const lines = stdout.trimEnd().split('\n');
  assert.deepEqual(
    lines.filter((line) => !/^\w+ +\d+ \w+ pass /u.test(line)),
    [],
  );
});
