import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { createRing } from '../../../src/protocol/ring/index.ts';
import { request } from '../../support/sip-text.ts';
import { run } from '../recorded-output.ts';

/** A configuration file of peer-1 with the rules of conferences and these further lines. */
function configFile(t: TestContext, ...more: readonly string[]): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const file = join(folder, 'peer.yaml');
  const lines = [
    'name: peer-1',
    'application: { kind: embedded, module: demo }',
    'sip: { listeners: [{ transport: udp }] }',
    'http: { listeners: [{}], contextRoots: [{ path: /, kind: converged }] }',
    `rules: { file: ${resolve('dcr-examples/conference.xml')} }`,
    ...more,
  ];
  writeFileSync(file, lines.join('\n'));
  return file;
}

const three = ['--members', 'peer-1,peer-2=0.5,peer-3'];
const ring = createRing([
  { name: 'peer-1', weight: 1 },
  { name: 'peer-2', weight: 0.5 },
  { name: 'peer-3', weight: 1 },
]);
const [owner, second, third] = ring.successors(digestOf('42'), 3) as [string, string, string];

describe('sailring explain with a configuration file', () => {
  it('tells where a call would go, line by line, and ends with a sentence', async (t) => {
    const config = configFile(t);
    const call = request({ uri: 'sip:42@example.com' }).toString();
    const { exitCode, out, err } = await run(['explain', '-c', config, ...three], call);
    assert.deepEqual([exitCode, err], [0, '']);
    assert.deepEqual(out.split('\n'), [
      `seen by   peer-1, ring ${ring.version} of peer-1, peer-2, peer-3; computed offline from ${config}, without calls, leases and pins`,
      'request   INVITE sip:42@example.com (SIP)',
      'from      198.51.100.7:5070 by UDP',
      'flow      none',
      'stamp     none',
      'rules',
      '  line 6   header name="ConferenceName" return="request.ConferenceName" exist -> no value',
      '  line 7   request-uri match ^sips?:([0-9]+)@ -> 42',
      'key       42',
      `digest    ${digestOf('42')}`,
      `owner     ${owner}, then ${second}, ${third}`,
      `drained   if ${owner} drains, it goes to ${second}`,
      `gone      if ${owner} fails, it goes to ${second}`,
      '',
      `This INVITE goes to ${owner}, which owns the key "42" on the ring; line 7 of the rules gives that key.`,
      '',
    ]);
  });

  it('names the session case that a rule did not match', async () => {
    const call = request({ uri: 'sip:42@example.com' }).toString();
    const { out } = await run(['dcr', 'explain', 'dcr-examples/session-case.xml'], call);
    assert.match(out, /session-case equal ORIGINATING -> no value \(the case is EXTERNAL\)\n/u);
  });

  it('tells it for a page, too, as JSON', async (t) => {
    const page = 'GET /conference?ConferenceName=42 HTTP/1.1\nHost: example.com\n';
    const args = ['explain', '-c', configFile(t), ...three, '--from', '192.0.2.9:99', '--json'];
    const { out } = await run(args, page);
    const { protocol, outcome, source } = JSON.parse(out) as Record<string, unknown>;
    assert.equal(protocol, 'http');
    assert.deepEqual(source, { address: '192.0.2.9', port: 99, transport: 'HTTP' });
    assert.deepEqual(outcome, { kind: 'instance', instance: owner, by: 'rule', passedOver: [] });
  });

  it('wants to know the others of a cluster', async (t) => {
    const config = configFile(
      t,
      'gossip: { seeds: ["192.0.2.12:7946"] }',
      `stamps: { keys: [{ id: k1, secret: ${'s'.repeat(43)} }] }`,
    );
    const { exitCode, err } = await run(['explain', '-c', config], request().toString());
    assert.equal(exitCode, 1);
    assert.match(err, /does not list the other instances .* --members peer-1,…/u);
  });

  for (const [name, args, expected] of [
    ['a client without a port', ['--from', '192.0.2.9'], /Use host:port/u],
    ['members that are none', ['--members', 'a b'], /Use a comma-separated list/u],
    ['a file and a peer', ['-c', 'x', '--peer', '127.0.0.1:1'], /cannot be used with/u],
    ['a file that is not there', ['/nowhere/invite.sip'], /cannot be read/u],
  ] as const)
    it(`refuses ${name}`, async () => {
      const { exitCode, out, err } = await run(['explain', ...args]);
      assert.deepEqual([exitCode, out], [1, '']);
      assert.match(err, expected);
    });

  it('says what it misses in a text without a request', async (t) => {
    const { exitCode, err } = await run(['explain', '-c', configFile(t)], 'hello');
    assert.equal(exitCode, 1);
    assert.match(err, /standard input: it holds no SIP or HTTP request/u);
  });
});

describe('sailring explain for an outgoing call', () => {
  async function explained(t: TestContext, number: string, ...lines: string[]): Promise<string> {
    const file = configFile(t);
    const site = [
      'name: peer-1',
      'sip: { listeners: [{ transport: udp, address: 127.0.0.1 }], internal: { address: 127.0.0.1, port: 5070 } }',
      'instances: { list: [{ name: agent-1, sip: "127.0.0.21:5060" }] }',
      'outbound: [{ trunks: [acme] }]',
    ];
    writeFileSync(file, [...site, ...lines].join('\n'));
    const call = request({ uri: `sip:${number}@127.0.0.1:5070` }).toString();
    const args = ['explain', '-c', file, '--from', '127.0.0.21:5060'];
    const { exitCode, out, err } = await run(args, call);
    assert.deepEqual([exitCode, err], [0, '']);
    return out;
  }
  const acme = (gateway: string, more = ''): string =>
    `trunks: [{ name: acme, sources: [127.0.1.0/24], gateways: ["${gateway}"], numbers: { country: GB, format: national }, ${more} }]`;

  for (const gateway of ['127.0.1.1:5060', 'gateway.invalid:5060'])
    for (const [number, reason] of [
      ['+442079460123', 'all other numbers'],
      ['999', 'emergency calls'],
    ] as const)
      it(`prints the route for ${number} through ${gateway}`, async (t) => {
        const out = await explained(t, number, acme(gateway));
        const sentence = `goes through the trunk acme, first to the gateway ${gateway}, by the route for ${reason} (acme).`;
        assert.ok(out.includes(sentence), out);
        if (number !== '999')
          assert.match(out, /^number +Request-URI .* becomes sip:02079460123@/mu);
      });

  const account = 'domain: acme.invalid, credentials: { user: me, password: secret }, register: {}';
  for (const [feature, ...lines] of [
    ['a registration', acme('127.0.1.1:5060', account)],
    ['a registration at a name', acme('gateway.invalid', account)],
    ['probes', acme('127.0.1.1:5060', 'probeIntervalMs: 1000')],
    [
      'media',
      acme('127.0.1.1:5060'),
      'media: { engines: [{ name: rtp-1, address: "127.0.0.41:2223" }] }',
    ],
  ])
    it(`works offline with ${feature}`, async (t) => {
      assert.match(await explained(t, '+442079460123', ...lines), /through the trunk acme/u);
    });
});

describe('sailring locate with a configuration file', () => {
  it('tells digest, owner and successors', async (t) => {
    const { exitCode, out } = await run(['locate', '42', '-c', configFile(t), ...three]);
    assert.equal(exitCode, 0);
    assert.deepEqual(out.split('\n').slice(1), [
      'key       42',
      `digest    ${digestOf('42')}`,
      `owner     ${owner}, then ${second}, ${third}`,
      '',
      `New sessions with the routing key "42" go to ${owner}.`,
      '',
    ]);
  });
});
