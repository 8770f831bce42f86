import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Cluster } from '../../src/testing/interface.ts';

/** Sends the calls of phones to the number at `host`, and those of trunks to Bob, with the trunk's name. */
const exchange =
  (host = 'acme.trunk.invalid'): CreateApplication =>
  () => ({
    async sip(request) {
      if (request.method !== 'INVITE' || request.toTag !== undefined) return;
      const { trunk } = request.source;
      const user = /^sip:([^@]*)/.exec(request.requestUri)![1]!;
      await request.connect(
        trunk === undefined
          ? { uri: `sip:${user}@${host}` }
          : { uri: 'sip:bob@phones.test', headers: [['X-Seen', `${trunk} ${user}`]] },
      );
    },
  });

async function dial(cluster: Cluster, number = '+442079460123', waitMs = 1_000) {
  const call = cluster.phone('sip:ann@phones.test').call(`sip:${number}@example.com`);
  await cluster.run(waitMs);
  return call;
}

async function callIn(cluster: Cluster, trunk: string, number = '+442079460999') {
  const bob = cluster.phone('sip:bob@phones.test');
  const call = cluster.trunk(trunk).call(`sip:${number}@example.com`);
  await cluster.run(1_000);
  assert.equal(await call.hangUp(), 200);
  return bob.calls[0]?.invite?.header('X-Seen');
}

const production = `
name: { env: UNSET_NAME }
processes: 4
dataDir: /var/lib/sailring
gossip: { seeds: [192.0.2.1:7946], keys: [{ file: /missing/gossip.key }] }
stamps: { keys: [{ id: a, secret: { env: UNSET_STAMP } }] }
log: { level: warn, calls: /missing/calls.log }
application: { module: main.ts, store: { file: store.url }, envFile: module.env, idleMs: 30d }
media: { engines: [{ name: a, address: 192.0.2.9:2223 }] }
pools: { video: { optional: true, media: srtp } }
http:
  listeners: [{ port: 443, tls: { certificate: /missing/a.pem, key: /missing/a.key } }]
sip:
  country: GB
  publicAddress: sip.example.com:5060
  listeners: [{ name: carriers, transport: tls, tls: { certificate: a.pem, key: a.key } }]
trunks:
  - name: acme
    gateways: [sip.acme.example]
    sources: [198.51.100.0/24]
    transport: tls
    listener: carriers
    tls: { ca: /missing/ca.pem }
    media: srtp
    advertise: sbc.example.com
    hideTopology: true
    credentials: { user: account, password: { file: /missing/password } }
    register: true
    outgoingHeaders: { set: { X-Token: { env: UNSET_TOKEN } } }
    numbers: { country: GB, format: national }
    limits: { callsMax: 1 }
outbound: [{ trunks: [acme] }]
`;

describe('the trunks of a simulated cluster', () => {
  it('run with the settings of production', async () => {
    const cluster = await simulate(exchange('sip.example.com'), { settings: production });
    const carrier = cluster.trunk('acme');
    const call = await dial(cluster);
    assert.equal(call.status, 200);
    const [{ invite, requests }] = carrier.calls as [(typeof carrier.calls)[0]];
    assert.equal(invite!.requestUri, 'sip:02079460123@sip.acme.example');
    assert.match(invite!.header('Proxy-Authorization')!, /username="account"/);
    assert.equal(invite!.header('X-Token'), 'simulated secret');
    assert.deepEqual(
      requests.map(({ method }) => method),
      ['ACK'],
    );
    assert.deepEqual(
      carrier.requests.map(({ method }) => method),
      ['REGISTER'],
    );
    assert.equal((await dial(cluster)).reason, 'Trunk Call Limit Reached');
    assert.equal(await carrier.calls[0]!.hangUp(), 200);
    await cluster.run(1_000);
    assert.equal(call.state, 'ended');
    assert.equal(await callIn(cluster, 'acme', '02079460999'), 'acme +442079460999');
  });

  const login = { user: 'account', password: 'secret' };
  const kinds = {
    'an address': { gateways: ['203.0.113.1:5080'], sources: ['203.0.113.1'] },
    'a name': { gateways: ['gw.acme.example'], sources: ['out.acme.example'] },
    IPv6: { gateways: ['[2001:db8::5]:5060'], sources: ['2001:db8::/32'] },
    'a registration': {
      gateways: ['gw.acme.example'],
      sources: ['gw.acme.example'],
      credentials: login,
      register: true,
    },
    'a password': { gateways: ['gw.acme.example'], accept: login },
  };
  for (const [kind, keys] of Object.entries(kinds))
    it(`carry calls in both directions if they are known by ${kind}`, async () => {
      const settings = { trunks: [{ name: 'acme', ...keys }] };
      const cluster = await simulate(exchange(), { settings });
      assert.equal(await (await dial(cluster)).hangUp(), 200);
      await cluster.run(100);
      assert.deepEqual(
        cluster.trunk('acme').calls.map(({ state }) => state),
        ['ended'],
      );
      assert.equal(await callIn(cluster, 'acme', 'account'), 'acme account');
    });

  for (const fault of ['kill', 'leave', 'drain'] as const)
    for (const direction of ['incoming', 'outgoing'])
      it(`keep counting an ${direction} call after each ${fault} of its instance`, async () => {
        const acme = { name: 'acme', ...kinds['an address'], limits: { callsMax: 1 } };
        const module: CreateApplication = async (context) => ({
          ...(await exchange()(context)),
          resumed: () => undefined,
        });
        const cluster = await simulate(module, { peers: 4, settings: { trunks: [acme] } });
        cluster.phone('sip:bob@phones.test');
        const place = async () => {
          if (direction === 'outgoing') return dial(cluster);
          const call = cluster.trunk('acme').call('sip:42@example.com');
          await cluster.run(1_000);
          return call;
        };
        const call = await place();
        for (let round = 0; round < 2; round++) {
          cluster[fault](cluster.holderOf(call));
          await cluster.run(10_000);
          assert.equal((await place()).reason, 'Trunk Call Limit Reached');
        }
        assert.equal(await call.hangUp(), 200);
        await cluster.run(1_000);
        assert.equal((await place()).status, 200);
      });

  it('fail over to the next gateway, and to another account at the same gateway', async () => {
    const trunks = [
      { name: 'acme', gateways: ['a.example', 'b.example'], fallback: ['spare'] },
      { name: 'spare', gateways: ['b.example'] },
    ];
    const cluster = await simulate(exchange(), { settings: { trunks } });
    const [first, rest] = [cluster.trunk('acme', 'a.example'), cluster.trunk('acme')];
    const counts = () => [first, rest, cluster.trunk('spare')].map(({ calls }) => calls.length);
    first.whenCalled = 503;
    assert.deepEqual([(await dial(cluster)).status, counts()], [200, [1, 1, 0]]);
    rest.whenCalled = 503;
    assert.deepEqual([(await dial(cluster)).status, counts()], [200, [2, 2, 1]]);
    rest.whenCalled = 'answer';
    first.unplug();
    await cluster.run(20_000);
    assert.deepEqual([(await dial(cluster)).status, counts()], [200, [2, 3, 1]]);
  });

  it('are named when a test asks for another', async () => {
    const cluster = await simulate(exchange(), { settings: production });
    assert.throws(() => cluster.trunk('acne'), /no trunk "acne"; its trunks: acme/);
    assert.throws(() => cluster.trunk('acme', 'b'), /its gateways: sip.acme.example/);
  });
});

it('each simulation reads the variables that the test has set', async (t) => {
  t.after(() => Reflect.deleteProperty(process.env, 'ACME'));
  const acme = { env: 'ACME' };
  const trunk = { name: 'acme', gateways: [acme], outgoingHeaders: { set: { 'X-Token': acme } } };
  for (const value of ['a.example', 'b.example']) {
    process.env['ACME'] = value;
    const cluster = await simulate(exchange(), { settings: { trunks: [trunk] } });
    await dial(cluster, '42');
    const { invite } = cluster.trunk('acme').calls[0]!;
    assert.deepEqual([invite!.requestUri, invite!.header('X-Token')], [`sip:42@${value}`, value]);
  }
});

describe('a mistake in the options of a simulated cluster', () => {
  const mistakes: [object, RegExp][] = [
    [{ trunks: [] }, /no option "trunks".*belong in settings/],
    [{ store: 'sqlite' }, /store of simulate is 'sqlite'/],
    [{ settings: 'settings.yaml' }, /readFileSync/],
    [{ settings: Buffer.from('trunks: []') }, /readFileSync/],
    [{ settings: 'trunks: [' }, /settings:1:\d+: error/],
    [{ settings: 'name: a\ntrunks:\n  - name: a\n    gateway: b' }, /settings:4:5: .*"gateway"/],
    [{ settings: { outbound: [{ trunks: ['acme'] }] } }, /settings: error: .*acme/],
    [{ settings: 'sip: { country: { env: UNSET_COUNTRY } }' }, /UNSET_COUNTRY is not set/],
    [{ settings: 'sip: udp' }, /settings:1:6: .*sip/],
    [{ settings: 'rules: { file: rules.xml }' }, /as the option rules/],
  ];
  for (const [options, message] of mistakes)
    it(`is reported as ${message.source}`, () =>
      assert.rejects(simulate(exchange(), options), message));
});
