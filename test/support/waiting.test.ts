import assert from 'node:assert/strict';
import { it } from 'node:test';
import { asked } from './waiting.ts';

it('a wait that reaches its deadline names its condition', async () => {
  const peers = new Set<string>();
  await assert.rejects(
    asked(() => peers.has('peer-1'), 1),
    /did not hold within 1 ms: .*peers\.has\('peer-1'\)/u,
  );
});
