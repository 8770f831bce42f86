import assert from 'node:assert/strict';
import { it } from 'node:test';
import { PinnedKeys } from '../../../src/cluster/affinity/pinned-keys.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';

it('a pin on the exact routing key takes precedence over a pin on another spelling', () => {
  const pins = new PinnedKeys([
    { key: '+3120', instance: 'a' },
    { key: '+31-20', instance: 'b' },
    { key: '+31-30', instance: 'b' },
  ]);
  pins.respell((key) => key.replaceAll('-', ''));
  pins.follow('+3120', '+31-20');
  assert.deepEqual([pins.get(digestOf('+3120')), pins.get(digestOf('+3130'))], ['a', 'b']);
});
