import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { ManualPage } from '../support/manual-page.ts';
import { shippedFile } from '../support/namespace-site.ts';

describe('examples/asterisk/', () => {
  it('has the forward-rtp.nft that the manual quotes', () => {
    const path = 'examples/asterisk/forward-rtp.nft';
    assert.equal(new ManualPage('guides/two-tiers.md').file(path), shippedFile(path));
  });

  it('has rules that pass their cases', () => {
    const args = ['src/main.ts', 'dcr', 'test', 'examples/asterisk/rules.xml'];
    const cwd = join(import.meta.dirname, '../..');
    assert.match(execFileSync(process.execPath, args, { cwd, encoding: 'utf8' }), /: ok /);
  });
});
