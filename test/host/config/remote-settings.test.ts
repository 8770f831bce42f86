import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConfig, type Config } from '../../../src/host/config/index.ts';
import { remoteHttpSettings } from '../../../src/host/config/sections/remote-settings.ts';

const address = { host: '127.0.0.1', port: 9000 };

function configOf(file: object, timeouts: object = {}): Config {
  const http = { listeners: [{ address: '127.0.0.1', port: 8080 }], timeouts };
  const parsed = parseConfig(JSON.stringify({ name: 'peer', http, ...file }), 'peer.yaml');
  assert.ok(parsed.ok, JSON.stringify(parsed));
  return parsed.config;
}

test('an override takes precedence over the defaults key by key', () => {
  const config = configOf({
    instances: {
      defaults: {
        http: { protocol: 'http2', timeouts: { connectMs: '3s', idleMs: 900 }, tls: {} },
      },
      overrides: [{ name: 'b', http: { timeouts: { idleMs: 700 }, tls: { enabled: false } } }],
    },
  });
  const seen = ['a', 'b'].map((name) => {
    const { protocol, timeouts, tls } = remoteHttpSettings(config, name, address);
    return [protocol, timeouts.connectMs, timeouts.idleMs, tls?.enabled];
  });
  assert.deepEqual(seen, [
    ['http2', 3_000, 900, true],
    ['http2', 3_000, 700, false],
  ]);
});

test('a server follows a raised http.timeouts.responseMs unless it has its own', () => {
  const cases = [
    [{}, {}, 60_000],
    [{ responseMs: 120_000 }, {}, 120_000],
    [{ responseMs: 120_000 }, { responseMs: '60s' }, 60_000],
  ] as const;
  for (const [general, timeouts, expected] of cases) {
    const application = { kind: 'upstream', http: { ...address, timeouts } };
    const instances = { defaults: { http: { timeouts } } };
    const config = configOf({ application, instances }, general);
    assert.ok(config.application.kind === 'upstream');
    assert.equal(config.application.http?.timeouts.responseMs, expected);
    assert.deepEqual(remoteHttpSettings(config, 'a', address), config.application.http);
  }
});

test('mistakes in the settings of servers are named', () => {
  const cases = [
    [{ instances: { defaults: { http: { tls: { key: 'k.pem' } } } } }, /both certificate and key/],
    [{ instances: { overrides: [{ name: 'a' }, { name: 'a' }] } }, /two overrides/],
    [{ instances: { defaults: { http: { ejection: { maxMs: 100 } } } } }, /greater than/],
    [{ instances: { defaults: { sip: { tls: { ca: 'absent.pem' } } } } }, /cannot read/],
    [{ application: { kind: 'upstream', sip: { ...address, tls: {} } } }, /unencrypted/],
  ] as const;
  const sip = { listeners: [{ transport: 'udp', address: '127.0.0.1' }] };
  for (const [file, message] of cases)
    assert.match(JSON.stringify(parseConfig(JSON.stringify({ sip, ...file }), 'p.yaml')), message);
});
