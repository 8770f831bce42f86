import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseConfig, shownConfig } from '../../../src/host/config/index.ts';
import { sharedDigests } from '../../../src/host/config/shared-settings.ts';

const listeners = [{ transport: 'udp' }];

function digestsOf(sections: object) {
  const file = {
    name: 'peer-1',
    stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } },
    sip: { listeners },
    ...sections,
  };
  const world = { hostname: 'host', env: {}, readFile: () => Buffer.alloc(1) };
  const parsed = parseConfig(JSON.stringify(file), 'peer.yaml', world);
  assert.ok(parsed.ok, JSON.stringify(parsed));
  return sharedDigests(shownConfig(parsed.config));
}

function differences(one: object, other: object): string[] {
  const [before, after] = [digestsOf(one), digestsOf(other)];
  return Object.keys(before).filter((key) => before[key] !== after[key]);
}

describe('the digests of the shared settings', () => {
  const trunk = { name: 'acme', gateways: ['192.0.2.1'] };

  it('differ for the keys that differ', () => {
    const other = { sip: { listeners, sourceHeader: 'X-Real-IP' }, trunks: [trunk] };
    assert.deepEqual(differences({}, other), ['sip.sourceHeader', 'trunks']);
  });

  it('cover probeCalls, but no other health setting', () => {
    const health = { probeCalls: true, probeUp: true };
    const keys = differences({}, { health, pools: { default: { health } } });
    assert.deepEqual(keys, ['health.probeCalls', 'pools.*.health.probeCalls']);
  });

  it('cover the media settings, but not the order of the engines', () => {
    const engines = [1, 2].map((port) => ({ name: `rtp-${port}`, address: `127.0.0.1:${port}` }));
    const other = {
      sip: { listeners: [{ transport: 'udp', media: 'srtp' }] },
      pools: { default: { media: 'none' } },
      media: { engines: engines.toReversed() },
    };
    const keys = differences({ media: { engines } }, other);
    assert.deepEqual(keys, ['pools.*.media', 'sip.listeners[].media']);
  });

  it("depend neither on a secret nor on a host's own address", () => {
    const host = (password: string, advertise: string) => ({
      trunks: [{ ...trunk, advertise, credentials: { user: 'site', password } }],
    });
    assert.deepEqual(differences(host('first', '192.0.2.11'), host('second', '192.0.2.12')), []);
  });

  it('omit the SIP keys of a peer that serves only HTTP', () => {
    const application = { kind: 'embedded', module: 'demo' };
    const digests = digestsOf({ application, sip: {}, http: { listeners: [{}] } });
    assert.ok(!('trunks' in digests) && 'http.sessionIds' in digests);
  });
});
