import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import type { Config } from '../../../../src/host/config/index.ts';
import { loadPrefixes } from '../../../../src/host/io/rules/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-prefixes-'));
after(() => {
  rmSync(folder, { recursive: true });
});

function load(content: Buffer): ReturnType<typeof loadPrefixes> {
  const prefixes = join(folder, 'n.csv');
  writeFileSync(prefixes, content);
  return loadPrefixes({ rules: { prefixes }, pools: { a: {} } } as unknown as Config);
}

describe('the file of a prefix table', () => {
  const text = 'prefix;pool;note\r\n+49221;a;Köln\r\n';

  it('may be UTF-16', async () => {
    const loaded = await load(Buffer.from(`\ufeff${text}`, 'utf16le'));
    assert.equal(loaded?.table.rows.get('49221')?.pool, 'a');
  });

  it('is rejected with the file type to use if it is Windows-1252 or a workbook', async () => {
    await assert.rejects(load(Buffer.from(text, 'latin1')), /n\.csv:2:11: error: .*"CSV UTF-8"/u);
    for (const start of ['504b0304', 'd0cf11e0'])
      await assert.rejects(load(Buffer.from(start, 'hex')), /is a workbook.*"CSV UTF-8"/u);
  });
});
