import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stringify } from 'yaml';
import {
  formatProblem,
  isReloadable,
  parseConfig,
  shownConfig,
  type ConfigResult,
} from '../../../src/host/config/index.ts';

const world = { hostname: 'host', env: { TOKEN: 'hunter2' }, readFile: () => undefined };
const acme = { name: 'acme', sources: ['198.51.100.0/24'], gateways: ['gw.acme.example'] };
const listeners = [
  { name: 'one', transport: 'udp', port: 5060 },
  { name: 'two', transport: 'udp', port: 5062 },
];

const application = { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } };

function load(...trunks: object[]): ConfigResult {
  return parseConfig(
    stringify({ sip: { listeners }, trunks, application }),
    '/etc/peer.yaml',
    world,
  );
}

describe('the trunks section', () => {
  it('tries TCP for large requests unless the trunk names its transport', () => {
    const settings = [{}, { transport: 'udp' }, { transport: 'udp', largeRequestsOverTcp: true }];
    const resolved = settings.map((each) => {
      const result = load({ ...acme, ...each });
      assert.ok(result.ok);
      const [{ transport, largeRequestsOverTcp }] = result.config.trunks;
      return `${transport} ${largeRequestsOverTcp}`;
    });
    assert.deepEqual(resolved, ['udp true', 'udp false', 'udp true']);
  });

  const other = { name: 'other', sources: ['198.51.100.128/25'] };
  const set = (headers: object): object => ({ ...acme, outgoingHeaders: { set: headers } });
  const mistakes: readonly (readonly [object[], RegExp])[] = [
    [[{ ...acme, register: true }], /has no user to register; add credentials/],
    [[{ ...acme, gateways: [], register: { user: 'a' } }], /has no gateway to register at/],
    [[{ ...acme, register: { contactUser: 442079460000 } }], /contactUser must be text.*quotes/],
    [
      [{ ...acme, register: true, credentials: { user: 'a b', password: 'hunter2' } }],
      /cannot be part of a SIP URI/,
    ],
    [[{ ...acme, credentials: { user: 'a', password: '' } }], /password is empty/],
    [[{ ...acme, numbers: { country: 'UK' } }], /"UK" is not a country; write GB/],
    [
      [{ ...acme, numbers: { country: 'BR', format: 'international' } }],
      /several international prefixes/,
    ],
    [[acme, other], /198.51.100.128\/25 overlaps 198.51.100.0\/24 of the trunk acme/],
    [[acme, { name: 'acme', gateways: ['192.0.2.1'] }], /two trunks are named acme/],
    [
      ['a', 'b'].map((name) => ({ name, accept: { user: 'u', password: 'hunter2' } })),
      /two trunks accept the user u/,
    ],
    [[{ ...acme, gateways: [{ address: 'gw.example', weight: 2 }] }], /add balance: round-robin/],
    [[{ ...acme, gateways: [{ host: 'gw.example' }] }], /gateways\[0\].address is missing/],
    [[{ ...acme, gateways: ['sip:gw.example'] }], /is neither host nor host:port/],
    [
      [
        { ...acme, sources: ['sip.example'] },
        { ...other, sources: ['192.0.2.1', 'SIP.example.'] },
      ],
      /SIP.example. overlaps sip.example of the trunk acme/,
    ],
    ...['192.0.2.x', '192.0.2.1-192.0.2.9', '192.0.2.300', 'sip.example:5060', '*.example.com'].map(
      (source): [object[], RegExp] => [[{ ...acme, sources: [source] }], /nor a DNS name/],
    ),
    [[{ name: 'empty' }], /neither sources nor gateways/],
    [[{ ...acme, listener: 'three' }], /named "three"; choose one of: one, two/],
    [[{ ...acme, transport: 'tcp' }], /there is no tcp listener/],
    [[{ ...acme, tls: {} }], /would be unencrypted/],
    [[{ ...acme, gateways: ['127.0.0.1:5060'] }], /this cluster itself/],
    [[{ ...acme, incomingHeaders: { remove: ['v'] } }], /v cannot be changed/],
    [[set({ 'X-Sailring-Trunk': 'hunter2' })], /the peer sets it/],
    [[set({ 'X-Token': 'hunter2\r\nVia: x' })], /line break/],
    [[set({ 'X-Token': 'hunter2'.repeat(200) })], /longer than 1024 bytes/],
  ];
  for (const [trunks, expected] of mistakes) {
    it(`reports ${expected.source}`, () => {
      const result = load(...trunks);
      assert.ok(!result.ok);
      const text = result.problems.map(formatProblem).join('\n');
      assert.match(text, expected);
      assert.doesNotMatch(text, /hunter2/);
    });
  }

  it('reads a gateway from the environment in both of its forms', () => {
    const gateways = [{ env: 'TOKEN' }, { address: { env: 'TOKEN' }, weight: 2 }];
    const result = load({ ...acme, gateways, balance: 'round-robin' });
    assert.ok(result.ok);
    assert.deepEqual(result.config.trunks[0].gateways, [
      'hunter2',
      { address: 'hunter2', weight: 2 },
    ]);
  });

  it('lets trunks on different listeners share a network', () => {
    assert.ok(load({ ...acme, listener: 'one' }, { ...other, listener: 'two' }).ok);
  });

  it('lets trunks with different advertised names share their sources', () => {
    assert.ok(load({ ...acme, advertise: 'a.example' }, { ...other, advertise: 'b.example' }).ok);
    assert.ok(
      !load({ ...acme, advertise: 'a.example' }, { ...other, advertise: 'A.example:5061' }).ok,
    );
  });

  it('derives the registration from the credentials, and masks the password', () => {
    const credentials = { user: 'alice@acme.example', password: { env: 'TOKEN' } };
    const result = load({ ...acme, credentials, register: { expiresMs: '5m' } });
    assert.ok(result.ok);
    const { register } = result.config.trunks[0];
    assert.deepEqual(register, { user: 'alice', contactUser: 'alice', expiresMs: 300_000 });
    assert.doesNotMatch(JSON.stringify(shownConfig(result.config)), /hunter2|Buffer/);
  });

  it('is reloadable, and masks every header value', () => {
    const result = load(set({ 'X-A': { env: 'TOKEN' }, 'X-B': 'hunter2' }));
    assert.ok(result.ok && isReloadable('trunks'));
    assert.match(
      JSON.stringify(shownConfig(result.config)),
      /"X-A":"\(secret\)","X-B":"\(secret\)"/,
    );
  });
});
