import assert from 'node:assert/strict';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { it } from 'node:test';
import { isSprayed } from '../../../../src/host/io/sip/sprayed-address.ts';

it('only the public address of several peers on the loopback interface counts as sprayed', (t) => {
  const [virtual, routed, own] = ['198.51.100.10', '198.51.100.11', '192.0.2.11'];
  t.mock.method(os, 'networkInterfaces', () => ({
    lo: ['127.0.0.1', virtual, routed].map((address) => ({ address, internal: true })),
    eth0: [{ address: own, internal: false }],
  }));
  syncBuiltinESMExports();
  const [one, two] = [[{ name: 'a' }], [{ name: 'a' }, { name: 'b' }]];
  assert.equal(isSprayed(virtual, `${virtual}:5060`, two), true);
  assert.equal(isSprayed(virtual, `${virtual}:5060`, one), false);
  assert.equal(isSprayed(routed, `${virtual}:5060`, two), false);
  assert.equal(isSprayed(routed, undefined, two), false);
  assert.equal(isSprayed(own, `${own}:5060`, two), false);
  assert.equal(isSprayed('127.0.0.1', '127.0.0.1:5060', two), false);
});
