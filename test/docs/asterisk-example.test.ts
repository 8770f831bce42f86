import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';

describe('examples/asterisk/', () => {
  it('has rules that pass their cases', () => {
    const args = ['src/main.ts', 'dcr', 'test', 'examples/asterisk/rules.xml'];
    const cwd = join(import.meta.dirname, '../..');
    assert.match(execFileSync(process.execPath, args, { cwd, encoding: 'utf8' }), /: ok /);
  });
});
