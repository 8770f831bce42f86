import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  differentKeys,
  parseConfig,
  copyKey,
  type Config,
} from '../../../src/host/config/index.ts';

function read(text: string): Config {
  const result = parseConfig(
    `application: { kind: embedded, module: demo }
http: { listeners: [{ port: 8080 }] }
${text}`,
    'peer.yaml',
  );
  assert.ok(result.ok, JSON.stringify(result));
  return result.config;
}

describe('what differs between two configurations', () => {
  for (const [before, after, keys] of [
    ['', '', []],
    ['weight: 1', '', []],
    ['', 'heir: peer-2', ['heir']],
    ['heir: peer-2', '', ['heir']],
    ['', 'hep: { address: homer }', ['hep.address', 'hep.captureId']],
    ['hep: { address: homer, password: a }', 'hep: { address: homer }', ['hep.password']],
    ['hep: { address: homer }', '', ['hep.address', 'hep.captureId']],
    ['log: { level: debug }', 'log: { level: warn }', ['log.level']],
    ['', 'sip: { listeners: [{ transport: udp }] }', ['sip.listeners']],
    [
      'stamps: { keys: [{ id: a, secret: 0123456789abcdef }] }',
      'stamps: { keys: [{ id: a, secret: 0123456789abcdeF }] }',
      ['stamps.keys'],
    ],
    [
      '',
      'sip: { dns: { timeoutMs: 100 }, protection: { requestsPerSecond: 5 } }',
      ['sip.dns.timeoutMs', 'sip.protection.burst', 'sip.protection.requestsPerSecond'],
    ],
  ] as const)
    it(`from "${before}" to "${after}" is named, and can be taken over`, () => {
      const [old, next] = [read(before), read(after)];
      assert.deepEqual(differentKeys(old, next), keys);
      const taken = { ...old };
      for (const key of keys) copyKey(key, next, taken);
      assert.deepEqual(differentKeys(taken, next), []);
      assert.deepEqual(differentKeys(old, read(before)), []);
    });
});
