import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { pino } from 'pino';
import { loadConfig } from '../../src/host/config/index.ts';
import { startPeer } from '../../src/host/peer/peer.ts';
import type { Outcome } from './recorded-output.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-import-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const output = join(folder, 'peer.yaml');

interface Imported extends Outcome {
  /** The new file; empty when nothing was written. */
  readonly yaml: string;
}

async function imported(content: string | Uint8Array, name = 'lb.properties'): Promise<Imported> {
  const file = join(folder, name);
  writeFileSync(file, content);
  rmSync(output, { force: true });
  const outcome = await run(['import', file, '--output', output]);
  const yaml = existsSync(output) ? readFileSync(output, 'utf8') : '';
  return { ...outcome, err: outcome.err.replaceAll(`${folder}/`, ''), yaml };
}

/** Starts a peer with the new file, on ports that are free. What would speak to others is only checked. */
async function start(): Promise<void> {
  const result = loadConfig(output);
  assert.ok(result.ok);
  const { sip, http, gossip, link, admin, instances, ...rest } = result.config;
  const free = <Listen extends { readonly port: number }>(listen: Listen): Listen => ({
    ...listen,
    port: 0,
  });
  const addresses = [...sip.listeners, ...http.listeners, sip.internal].map((each) => each.address);
  if (addresses.some((address) => address !== '127.0.0.1') || instances.list.length > 0) return;
  const config = {
    ...rest,
    instances,
    sip: { ...sip, listeners: sip.listeners.map(free), internal: free(sip.internal) },
    http: { ...http, listeners: http.listeners.map(free) },
    gossip: { ...gossip, listen: free(gossip.listen) },
    link: { ...link, listen: free(link.listen) },
    admin: { ...admin, listen: free(admin.listen) },
    log: { level: 'silent' as const, format: 'json' as const },
  };
  await (await startPeer(config, pino({ level: 'silent' }))).stop();
}

/** What every file of a Restcomm balancer has, and what becomes of it. */
const common = 'host=127.0.0.1\nexternalPort=5060\ninternalPort=5065\nhttpPort=2080\n';

describe('sailring import', () => {
  it('writes a configuration and tells what became of each key', async () => {
    const { exitCode, out, err, yaml } = await imported(common);
    assert.equal(err.split('\n').length, 6);
    assert.match(err, /^lb\.properties:1: host: imported as the address of /mu);
    assert.match(err, /^peer\.yaml: written$/mu);
    assert.equal(exitCode, 0);
    assert.equal(out, '');
    assert.equal(
      yaml.split('\n').slice(1).join('\n'),
      `sip:
  algorithm: round-robin
  listeners: # for clients
    - { transport: udp, address: 127.0.0.1, port: 5060 }
    - { transport: tcp, address: 127.0.0.1, port: 5060 }
  internal: { address: 127.0.0.1, port: 5065 } # for application servers
http:
  listeners:
    - { address: 127.0.0.1, port: 2080 }
instances:
  register: { from: [127.0.0.0/8, '::1'] } # networks from which servers may register
`,
    );
    assert.equal((await run(['check', '-c', output])).exitCode, 0);
  });

  it('writes to standard output, with rules in the current folder', async (t) => {
    t.mock.method(process, 'cwd', () => folder);
    const file = join(folder, 'lb.properties');
    writeFileSync(file, `${common}sipHeaderAffinityKey=from.user\n`);
    const { exitCode, out } = await run(['import', file]);
    assert.equal(exitCode, 0);
    assert.ok(out.includes(`rules: { file: '${join(folder, 'by-from-user.xml')}' }`), out);
    assert.ok(existsSync(join(folder, 'by-from-user.xml')));
  });

  /** Each of the guide's other choices, what stands in the new file for it, and what is told. */
  const choices: readonly (readonly [line: string, yaml: RegExp, told: RegExp])[] = [
    ['externalHost=127.0.0.2', /udp, address: 127\.0\.0\.2, port: 5060/u, /imported/u],
    ['internalHost=127.0.0.2', /internal: \{ address: 127\.0\.0\.2, port: 5065/u, /imported/u],
    ['unavailableHost=www.example.com', /host: 'www\.example\.com:80', mode: proxy/u, /imported/u],
    ['internalTransport=UDP', /round-robin/u, /not needed: set transport on each server/u],
    ['externalTransport=UDP', /transport: udp/u, /replaced by sip\.listeners/u],
    [
      'externalIpLoadBalancerAddress=192.0.2.1\nexternalIpLoadBalancerPort=111\nuseIpLoadBalancerAddressInViaHeaders=true',
      /publicAddress: '192\.0\.2\.1:111'\n {2}useIpLoadBalancerAddressInViaHeaders: true\n/u,
      /imported as sip\.publicAddress/u,
    ],
    [
      'externalIpLoadBalancerPort=111',
      /round-robin/u,
      /there is no externalIpLoadBalancerAddress/u,
    ],
    [
      'internalIpLoadBalancerAddress=192.0.2.1\ninternalIpLoadBalancerPort=111',
      /port: 5065, advertise: '192\.0\.2\.1:111'/u,
      /imported as sip\.internal\.advertise/u,
    ],
    [
      'internalIpLoadBalancerPort=111',
      /round-robin/u,
      /there is no internalIpLoadBalancerAddress/u,
    ],
    ['useIpLoadBalancerAddressInViaHeaders=true', /round-robin/u, /there is no external/u],
    ['extraServerNodes=192.0.2.7:9003,192.0.2.6', /# - .*192\.0\.2\.6:5060/u, /a comment in/u],
    ['extraServerNodes=127.0.0.1:9003', / {4}- .*127\.0\.0\.1:9003', priority: 9/u, /imported/u],
    ['algorithmClass=a.b.CallIDAffinityBalancerAlgorithm', /: round-robin/u, /imported/u],
    ['callIdAffinityMaxTimeInCache=500', /round-robin/u, /not needed: the stamp in each call/u],
    ['callIdAffinityGroupFailover=true', /round-robin/u, /replaced by the heir/u],
    [
      'algorithmClass=a.b.HeaderConsistentHashBalancerAlgorithm',
      /consistent-hash[^]*affinityKeys: \[appsession\]/u,
      /imported/u,
    ],
    [
      'sipHeaderAffinityKey=Call-ID',
      /: consistent-hash\n/u,
      /the Call-ID is the default routing key/u,
    ],
    ['sipHeaderAffinityKey=to.user', /rules: \{ file: by-to-user\.xml \}/u, /a rule in by-to/u],
    ['sipHeaderAffinityExclusionPattern=1+', /round-robin/u, /does not read it/u],
    ['httpAffinityKey=room', /affinityKeys: \[room\]/u, /imported as http\.affinityKeys/u],
    ['algorithmClass=a.b.PersistentConsistentHashBalancerAlgorithm', /: consistent/u, /imported/u],
    ['persistentConsistentHashCacheConfiguration=/home/c.xml', /round/u, /share no cache/u],
    ['algorithmClass=a.b.ClusterSubdomainAffinityAlgorithm', /: round-robin/u, /imported/u],
    ['subclusterMap=( 192.0.2.1, 192.0.2.2 ) ( 192.0.2.3)', /2\.3:.*group-2/u, /group of each/u],
    [
      'algorithmClass=a.b.ActiveStandbyAlgorithm',
      /one-server\.xml/u,
      /gives all requests the same routing key/u,
    ],
    ['algorithmClass=com.example.Ours', /: round-robin/u, /to a plug-in module/u],
    ['externalTlsPort=5061', /# - \{ transport: tls, .* port: 5061, tls: /u, /PEM files/u],
    ['externalWsPort=5062', / {4}- \{ transport: ws, .* port: 5062 \}/u, /imported/u],
    ['internalPort=0', /internal: \{ address: 127\.0\.0\.1, port: 5065/u, /port 0 means disabled/u],
    [
      'trafficPercentageIncrease=10\ntrafficRampupCyclePeriod=60000',
      /rampUp: \{ periodMs: 60000, loadIncreaseFactor: 0\.1 \}/u,
      /imported as rampUp/u,
    ],
    ['httpAffinityKey=42', /affinityKeys: \['42'\]/u, /imported/u],
    ['ipv6Host=fd00::1', /stamp\.key/u, /imported/u],
    ['host=localhost', /address: 127\.0\.0\.1/u, /imported/u],
    ['host=10.0.0.11', /register: \{ from: \[[^]*10\.0\.0\.0\/24\]/u, /imported/u],
    ['blocked-values=sipcli, friendly-scanner', /\[sipcli, friendly-scanner\]/u, /imported/u],
    [
      'responsesStatusCodeNodeRemoval=503,500\nmaxResponseTime=4000\nmaxRequestNumberWithoutResponse=3',
      /health:\n {2}silentRequests: 3\n {2}silentMs: 4000\n {2}statuses: \[503, 500\]\n/u,
      /imported as health/u,
    ],
    ['nodeTimeout=5100', /round-robin/u, /replaced by health\.silentMs/u],
    ['gov.nist.javax.sip.THREAD_POOL_SIZE=64', /round-robin/u, /not needed: .* JAIN SIP/u],
    ['externalprt=5060', /round-robin/u, /unknown: .*did you mean "externalPort"\?/u],
  ];
  for (const [line, yaml, told] of choices)
    it(`takes ${line.replaceAll('\n', ', ')}`, async () => {
      const result = await imported(`${common}${line}\n`);
      assert.equal(result.exitCode, 0, result.err);
      assert.match(result.yaml, yaml);
      const key = /^[^=]+/u.exec(line)![0];
      const report = result.err
        .split('\n')
        .filter((each) => each.startsWith(`lb.properties:5: ${key}: `));
      assert.match(report.join('\n'), told);
      assert.equal((await run(['check', '-c', output])).exitCode, 0);
      await start();
    });

  it('takes any secret that chance makes', async (context) => {
    context.mock.method(crypto, 'randomBytes', (size: number) => Buffer.alloc(size, '\n'));
    syncBuiltinESMExports();
    try {
      const { exitCode, err } = await imported(`${common}host=10.0.0.11\n`);
      assert.equal(exitCode, 0, err);
    } finally {
      context.mock.restoreAll();
      syncBuiltinESMExports();
      rmSync(join(folder, 'stamp.key'), { force: true });
    }
  });

  it('writes a secret on a network, once', async () => {
    const secret = join(folder, 'stamp.key');
    rmSync(secret, { force: true });
    await imported(`${common}host=10.0.0.11\n`);
    const before = readFileSync(secret, 'utf8');
    assert.equal(statSync(secret).mode & 0o777, 0o600);
    const { err } = await imported(`${common}host=10.0.0.11\n`);
    assert.equal(readFileSync(secret, 'utf8'), before);
    assert.doesNotMatch(err, /stamp\.key: written/u);
  });

  it('leaves rules alone that are there and differ', async () => {
    writeFileSync(join(folder, 'by-x-room.xml'), '<user-centric-rules/>');
    const { exitCode, err, yaml } = await imported(`${common}sipHeaderAffinityKey=X-Room\n`);
    assert.equal(exitCode, 1);
    assert.match(err, /by-x-room\.xml already exists with different rules; move or delete it/u);
    assert.equal(yaml, '');
  });

  it('tells no secret', async () => {
    const secrets = 'javax.net.ssl.keyStorePassword=hunter2\npassword=hunter2\nsecretKey=hunter2\n';
    const { exitCode, err, yaml } = await imported(common + secrets);
    assert.equal(exitCode, 0);
    assert.doesNotMatch(err + yaml, /hunter2/u);
  });

  for (const [what, content, complaint] of [
    ['a port', 'externalPort=50x60\n', /^lb\.properties:1: error: externalPort: .*"50x60"/u],
    ['an address', `${common}host=lb.example.com`, /^lb\.properties:5: error: host: .*address/u],
    [
      'all addresses',
      `${common}host=0.0.0.0`,
      /^lb\.properties:5: error: host: clients cannot send to the wildcard /u,
    ],
    ['a port twice', `${common}httpPort=5060`, /^lb\.properties:5: error: httpPort: .*both use/u],
    [
      'half a character',
      'host=C:\\users\n',
      /^lb\.properties:1: error: host: \\u must be followed by four/u,
    ],
    [
      'another file',
      'name: peer-1\n',
      /^lb\.properties:1: error: this file contains no key of the Restcomm/u,
    ],
    [
      'an expression',
      `${common}algorithmClass=UserBasedAlgorithm\nsipHeaderAffinityKey=To\nsipHeaderAffinityExclusionPattern=(a`,
      /:7: error: sipHeaderAffinityExclusionPattern: /u,
    ],
  ] as const)
    it(`refuses ${what}, and says where`, async () => {
      const { exitCode, err, yaml } = await imported(content);
      assert.match(err, complaint);
      assert.equal(exitCode, 1);
      assert.equal(yaml, '');
    });

  it('refuses to overwrite what it reads, and a file that is not there', async () => {
    const file = join(folder, 'lb.properties');
    assert.match((await run(['import', file, '-o', file])).err, /would overwrite/u);
    assert.match((await run(['import', join(folder, 'no')])).err, /cannot be read/u);
  });
});
