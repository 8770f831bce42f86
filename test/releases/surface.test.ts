import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { corrections } from './corrections.ts';
import { breaks } from './facts.ts';
import { recordedReleases } from './recorded.ts';
import { surfaceOf } from './surface/surface.ts';

it('the public surface', async (t) => {
  const { facts: today } = await surfaceOf(t, join(import.meta.dirname, '../..'));
  const needed = new Set<RegExp>();

  for (const { version, facts } of recordedReleases) {
    const unexcused = breaks(facts, today).filter((line) => {
      const [pattern] = corrections.find(([one]) => one.test(line)) ?? [];
      if (pattern === undefined) return true;
      needed.add(pattern);
      return false;
    });
    await t.test(`keeps all that ${version} offers`, () => {
      const lines = [`see internals/releases.md; ${version} is broken by:`, ...unexcused];
      assert.ok(unexcused.length === 0, lines.join('\n'));
    });
  }

  await t.test('needs every entry of corrections.ts', () => {
    const unneeded = corrections.filter(([pattern]) => !needed.has(pattern));
    assert.deepEqual(unneeded, []);
  });
});
