import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

const root = join(import.meta.dirname, '../..');

/** Returns the first column of the table in the section "Log messages", without the table's header. */
function firstColumn(): string[] {
  const page = readFileSync(join(root, 'docs/reference/logs.md'), 'utf8');
  const section = page.split(/^## /mu).find((text) => text.startsWith('Log messages\n')) ?? '';
  const rows = section.split('\n').filter((line) => line.startsWith('|'));
  return rows.slice(2).map((row) => row.split('|')[1]!.trim());
}

/** Returns all of `src` without comment lines, so that a comment cannot stand in for a reworded message. */
function sourceCode(): string {
  return globSync('src/**/*.ts', { cwd: root })
    .flatMap((file) => readFileSync(join(root, file), 'utf8').split('\n'))
    .filter((line) => !/^\s*(\/\/|\/?\*)/u.test(line))
    .join('\n');
}

describe('the log messages in docs/reference/logs.md', () => {
  const cells = firstColumn();

  it('are quoted in backticks', () => {
    assert.notEqual(cells.length, 0);
    for (const cell of cells) assert.match(cell, /^`[^`]+`$/u);
  });

  it('occur in the source code', () => {
    const code = sourceCode();
    const missing = cells.map((cell) => cell.slice(1, -1)).filter((text) => !code.includes(text));
    assert.deepEqual(missing, []);
  });
});
