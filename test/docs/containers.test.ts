import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { ManualPage } from '../support/manual-page.ts';

it('The page on containers quotes the Kustomize overlay as it is shipped', () => {
  const path = 'examples/kubernetes/kustomization.yaml';
  const shipped = readFileSync(join(import.meta.dirname, '../..', path), 'utf8');
  assert.equal(new ManualPage('guides/containers.md').file(path), shipped);
});
