import assert from 'node:assert/strict';
import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { it } from 'node:test';
import { sprayedAddresses } from '../../../../src/host/io/sip/sprayed-address.ts';

it("only the cluster's one public address counts as sprayed, and only on the loopback interface", async (t) => {
  const [virtual, routed, own] = ['198.51.100.10', '198.51.100.11', '192.0.2.11'];
  t.mock.method(os, 'networkInterfaces', () => ({
    lo: ['127.0.0.1', virtual, routed].map((address) => ({ address, internal: true })),
    eth0: [{ address: own, internal: false }],
  }));
  const names: Record<string, string[]> = {
    'one.example': [virtual],
    'each.example': [routed, '198.51.100.12'],
  };
  t.mock.method(dns, 'lookup', (host: string) =>
    Promise.resolve((names[host] ?? [host]).map((address) => ({ address, family: 4 }))),
  );
  syncBuiltinESMExports();
  const listeners = [virtual, routed, own, '127.0.0.1'].map((address) => ({ address }));
  const sprayed = async (host: string | undefined) => [
    ...(await sprayedAddresses(listeners, host && `${host}:5060`)),
  ];
  for (const host of [virtual, 'one.example']) assert.deepEqual(await sprayed(host), [virtual]);
  for (const host of ['each.example', own, '127.0.0.1', undefined])
    assert.deepEqual(await sprayed(host), []);
});
