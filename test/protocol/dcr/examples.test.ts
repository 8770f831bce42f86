import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { run } from '../../cli/recorded-output.ts';

const folder = join(import.meta.dirname, '../../../dcr-examples');
const files = await readdir(folder);
const examples = files.filter((name) => !name.endsWith('.cases.yaml'));

describe('rule files of dcr-examples', () => {
  it('are at least twelve', () => {
    assert.ok(examples.length >= 12, `${examples.length} examples`);
  });

  it('belong each to a file of cases, and each file of cases to one of them', () => {
    const bases = examples.map((name) => name.replace(/\.[a-z]+$/, ''));
    const cases = files.filter((name) => name.endsWith('.cases.yaml'));
    assert.deepEqual(cases.map((name) => name.replace(/\.cases\.yaml$/, '')).sort(), bases.sort());
  });

  for (const example of examples) {
    it(`${example} gives its requests the keys that they must have, by every branch`, async () => {
      const { exitCode, out, err } = await run(['dcr', 'test', join(folder, example)]);
      assert.deepEqual([exitCode, err], [0, '']);
      assert.doesNotMatch(out, /no message reaches/);
    });
  }
});
