import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatProblem, parseConfig, processConfig } from '../../../src/host/config/index.ts';
import { siteSettings } from '../../../src/host/config/site-settings.ts';
import { audioSettingsOf } from '../../../src/host/io/audio-settings.ts';

const world = { hostname: 'h', env: {}, readFile: () => undefined };

function parsed(keys: object, audio?: object) {
  const content = {
    stamps: { keys: [{ id: 'k', secret: 'a secret of the tests alone' }] },
    http: { listeners: [{}] },
    application: { kind: 'embedded', module: 'demo', audio },
    ...keys,
  };
  return parseConfig(JSON.stringify(content), '/etc/site/peer.yaml', world);
}

function configOf(keys: object, audio?: object) {
  const result = parsed(keys, audio);
  assert.ok(result.ok, result.ok ? '' : result.problems.map(formatProblem).join());
  return result.config;
}

/** An address that begins with `lo ` is on the loopback interface. */
const host = (...addresses: string[]) => ({
  addresses: () =>
    ['lo 127.0.0.1', ...addresses].map((it) => ({
      address: it.replace('lo ', ''),
      internal: it.startsWith('lo '),
    })),
  resolve: (name: string) => Promise.resolve(name === 'a.example.com' ? '198.51.100.9' : undefined),
});
const sip = (address: string, more: object = {}, listener: object = {}) => ({
  sip: { listeners: [{ transport: 'tcp', address, ...listener }], ...more },
});
const member = (address: string, more: object = {}) => ({
  gossip: { listen: { address }, insecure: true, ...more },
  link: { listen: { address: '10.0.0.1' }, insecure: true },
});
const shared = { publicAddress: '203.0.113.5:5060' };
const floating = { ...shared, floating: { public: ['203.0.113.5'] } };
const named = { publicAddress: 'sip.example.com:5060' };
const clustered = member('10.0.0.1');

describe('the default address for audio', () => {
  // prettier-ignore
  const cases: [string, object, string[], string, string?][] = [
    ['a peer on loopback', sip('127.0.0.2', shared), ['10.0.0.1'], '127.0.0.2'],
    ['a peer on the loopback of IPv6', sip('::1'), ['10.0.0.1'], '::1'],
    ['a lone peer without SIP', {}, ['10.0.0.1'], '127.0.0.1'],
    ['a member without SIP', clustered, ['10.9.0.1', '10.0.0.1'], '10.0.0.1'],
    ['a lone peer behind NAT', sip('10.0.0.1', shared), ['10.0.0.1'], '203.0.113.5', '0.0.0.0'],
    ['a lone peer with its public address', sip('0.0.0.0', shared), ['203.0.113.5'], '203.0.113.5'],
    ['a lone peer that advertises a listener', sip('::', {}, { advertise: '[2001:DB8::5]:5060' }), [], '2001:db8::5', '::'],
    ['a lone peer behind a proxy', sip('0.0.0.0', shared, { proxyProtocol: ['10.0.0.9'] }), ['10.0.0.1'], '10.0.0.1'],
    ['a lone peer with a floating address', sip('0.0.0.0', floating), ['203.0.113.5', '10.0.0.1'], '10.0.0.1'],
    ['a lone peer with a public name', sip('::', named), ['fe80::1', '2001:db8::1', '10.0.0.1'], '10.0.0.1'],
    ['a member with a network for SIP', { ...clustered, ...sip('10.1.0.1', shared) }, ['10.0.0.1', '10.1.0.1'], '10.1.0.1'],
    ['a member that listens on the shared address', { ...clustered, ...sip('203.0.113.5', shared) }, ['203.0.113.5', '10.0.0.1'], '10.0.0.1'],
    ['a member with direct server return', { ...clustered, ...sip('0.0.0.0', named) }, ['lo 203.0.113.5', '10.0.0.1'], '10.0.0.1'],
    ['a member with a public address', { ...clustered, ...sip('0.0.0.0', floating) }, ['10.0.0.1', '203.0.113.5', '203.0.113.1'], '203.0.113.1'],
    ['a member for private callers', { ...clustered, ...sip('0.0.0.0', { publicAddress: '10.0.0.100:5060' }) }, ['203.0.113.1', '10.0.0.1'], '10.0.0.1'],
    ['a member with a name', { ...member('0.0.0.0', { advertise: 'a.example.com:7946' }), ...sip('0.0.0.0', named) }, ['10.0.0.1'], '198.51.100.9', '0.0.0.0'],
    ['a member whose name does not resolve', { ...member('0.0.0.0', { advertise: 'b.example.com:7946' }), ...sip('0.0.0.0', named) }, ['10.0.0.1'], '10.0.0.1'],
  ];
  for (const [name, keys, addresses, address, listenAddress = address] of cases)
    it(`is ${address} for ${name}`, async () => {
      const expected = { address, listenAddress, portMin: 22_000, portMax: 25_999 };
      assert.deepEqual(await audioSettingsOf(configOf(keys), host(...addresses)), expected);
    });

  it('is the same for all worker processes, although they are seeds of each other', async () => {
    const worker = processConfig(configOf(sip('0.0.0.0', shared)), 2, 2);
    assert.equal((await audioSettingsOf(worker, host('10.0.0.1'))).address, '203.0.113.5');
  });

  it('is not that of the listener for the SIP servers', async () => {
    const listeners = [
      { transport: 'udp', address: '10.0.0.1', type: 'internal' },
      { transport: 'udp', address: '10.1.0.1' },
    ];
    const instances = { list: [{ name: 'pbx', sip: '10.0.0.9:5060' }] };
    const keys = { sip: { listeners, internal: { address: '10.0.0.1' } }, instances };
    const settings = await audioSettingsOf(configOf(keys), host());
    assert.equal(settings.address, '10.1.0.1');
  });
});

describe('application.audio', () => {
  it('replaces the defaults, and binds the wildcard address behind NAT', async () => {
    const config = configOf(sip('10.0.0.1'), { address: '198.51.100.1', ports: '4001-4003' });
    const expected = { address: '198.51.100.1', portMin: 4_001, portMax: 4_003 };
    const [behindNat, direct] = [host('10.0.0.1'), host('198.51.100.1')];
    assert.deepEqual(await audioSettingsOf(config, behindNat), {
      ...expected,
      listenAddress: '0.0.0.0',
    });
    assert.equal((await audioSettingsOf(config, direct)).listenAddress, '198.51.100.1');
  });

  const errors: [object, RegExp][] = [
    [{ ports: '22000' }, /is not a range of ports.*such as 22000-25999/u],
    [{ ports: '22000:23000' }, /is not a range of ports/u],
    [{ ports: '23000-22000' }, /ends before it begins/u],
    [{ ports: '1023-2000' }, /outside 1024 to 65535/u],
    [{ ports: '60000-65536' }, /outside 1024 to 65535/u],
    [{ ports: '4000-4000' }, /too small for a call/u],
    [{ ports: '4001-4002' }, /too small for a call/u],
    ...['0.0.0.0', '::', '224.0.0.1', 'fe80::1%eth0', 'a.example.com', '10.0.0.1:4000'].map(
      (address): [object, RegExp] => [{ address }, /is not the IP address of one host/u],
    ),
  ];
  for (const [audio, expected] of errors)
    it(`rejects ${JSON.stringify(audio)}`, () => {
      const result = parsed({}, audio);
      assert.match(result.ok ? '' : result.problems.map(formatProblem).join(), expected);
    });

  it('is not a key of a sidecar', () => {
    const application = { kind: 'upstream', http: { host: '127.0.0.1', port: 81 } };
    assert.ok(parsed({ application }).ok);
    assert.ok(!parsed({ application: { ...application, audio: {} } }).ok);
  });

  it("gives a local cluster the site's range, but not its address", () => {
    const audio = { address: '203.0.113.5', ports: '4000-4999' };
    assert.deepEqual(siteSettings({ application: { audio } }).usable, {
      application: { audio: { ports: '4000-4999' } },
    });
  });
});
