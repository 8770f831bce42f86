import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { digestOf } from '../../../src/routing/routing-key.ts';
import { createRing } from '../../../src/ring/index.ts';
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
