import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { audioFindings } from '../../../src/cli/doctor/audio-findings.ts';
import { formatProblem, parseConfig, shownConfig } from '../../../src/host/config/index.ts';
import { temporaryTree } from '../../support/file-tree.ts';

const network = {
  addresses: () => [{ address: '10.0.0.1', internal: false }],
  resolve: () => Promise.resolve(undefined),
};
const resolved = new Map([
  ['sip.example.com', ['203.0.113.5']],
  ['all.example.com', ['203.0.113.5', '203.0.113.6']],
]);

/** Returns the findings for a host with a private address, which shares a public address with another host. */
async function findings(application: object, { sip = {}, ...keys }: Record<string, object> = {}) {
  const listen = { address: '10.0.0.1' };
  const content = {
    stamps: { keys: [{ id: 'k', secret: 'a secret of the tests alone' }] },
    gossip: { listen, insecure: true, seeds: ['10.0.0.1:7946', '10.0.0.2:7946'] },
    link: { listen, insecure: true },
    sip: {
      publicAddress: 'sip.example.com:5060',
      listeners: [{ transport: 'udp', address: '0.0.0.0' }],
      ...sip,
    },
    application: { kind: 'embedded', module: 'demo', store: 'memory', ...application },
    ...keys,
  };
  const world = { hostname: 'h', env: {}, readFile: () => Buffer.alloc(0) };
  const result = parseConfig(JSON.stringify(content), '/etc/site/peer.yaml', world);
  assert.ok(result.ok, result.ok ? '' : result.problems.map(formatProblem).join());
  const found = await audioFindings(shownConfig(result.config), resolved, network);
  return found.map(({ result, text }) => `${result} ${text}`).join('\n');
}

describe('sailring doctor and the audio of a module', () => {
  const alone = {
    gossip: { listen: { address: '10.0.0.1' }, insecure: true, seeds: ['10.0.0.1:7946'] },
  };
  const engines = { media: { engines: [{ name: 'e', address: '10.0.0.9:2223' }] } };
  const publicAt = (host: string) => ({ sip: { publicAddress: `${host}:5060` } });
  const fine = /^ok [^:]+$/u;
  // prettier-ignore
  const cases: [string, object, Record<string, object>, RegExp][] = [
    ['an address behind NAT', { address: '203.0.113.1' }, {}, /^ok 203\.0\.113\.1, UDP ports 22000-25999, which a NAT must/u],
    ['loopback', { address: '127.0.0.1' }, {}, /^warning .*cannot send audio to loopback$/u],
    ['loopback behind a remote engine', { address: '127.0.0.1' }, engines, /^warning .*loopback$/u],
    ['a private address', {}, {}, /^warning 10\.0\.0\.1, .*SIP to 203\.0\.113\.5 may not reach/u],
    ['a private address for private callers', {}, publicAt('10.0.0.100'), fine],
    ['a private address behind an engine', {}, engines, fine],
    ['the public address of a cluster', { address: '203.0.113.5' }, {}, /^warning .*hosts share/u],
    ['the public address of one host', { address: '203.0.113.5' }, alone, fine],
    ['one of the addresses of the public name', { address: '203.0.113.5' }, publicAt('all.example.com'), fine],
    ['a host that is also the sprayer', {}, publicAt('10.0.0.1'), fine],
    ['a floating address', { address: '10.0.0.9' }, { sip: { floating: { public: ['10.0.0.9'] } } }, /^warning .*hosts share/u],
    ['a range with the SIP port', { address: '203.0.113.1', ports: '5000-5060' }, {}, /^warning .*port 5060 of sip\.listeners\[0\]$/u],
    ['a range with a port of a worker process', { address: '203.0.113.1', ports: '8046-8999' }, { processes: 2 }, /^warning .*port 8046 of gossip/u],
    ['a range with only TCP ports', { address: '203.0.113.1', ports: '7947-7999' }, {}, fine],
  ];
  for (const [name, audio, keys, expected] of cases)
    it(`judges ${name}`, async () => {
      assert.match(await findings({ audio }, keys), expected);
    });

  it('warns of a default only if the module imports the library', async (t) => {
    const folder = temporaryTree(t, {
      'silent.mjs': "import 'sailring';",
      'voice.mjs': "import './menu.mjs';",
      'menu.mjs': "import 'sailring/audio';",
    });
    for (const module of ['demo', join(folder, 'silent.mjs')])
      assert.match(
        await findings({ module }),
        /^ok .*if the module uses audio, .*private address$/u,
      );
    assert.match(await findings({ module: join(folder, 'voice.mjs') }), /^warning /u);
  });

  it("does not take a TLS terminator's address for that of a lone peer", async () => {
    const listeners = [
      { transport: 'tcp', address: '10.0.0.1', advertise: 'tls:203.0.113.5:5061' },
    ];
    const keys = { gossip: {}, link: {}, sip: { listeners } };
    assert.match(await findings({ audio: {} }, keys), /^warning 10\.0\.0\.1, .*203\.0\.113\.5/u);
  });

  it('says nothing about a sidecar', async () => {
    const application = { kind: 'upstream', sip: { host: '127.0.0.1', port: 5062 } };
    assert.equal(await findings({}, { application }), '');
  });
});
