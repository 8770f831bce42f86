import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { Finding } from '../../../src/cli/doctor/finding.ts';
import { probe } from '../../../src/cli/doctor/probe.ts';
import { temporaryTree } from '../../support/file-tree.ts';
import { freeSipPorts } from '../../support/free-port.ts';
import { useIdleClock } from '../../support/idle-clock.ts';
import { startPeerHere } from '../../support/peer-here.ts';
import { ringOf } from '../../support/peers.ts';
import { asked } from '../../support/waiting.ts';
import { run } from '../recorded-output.ts';
import { issue } from './certificates.ts';

useIdleClock();

const rules = fileURLToPath(new URL('../../../dcr-examples/conference.xml', import.meta.url));

it('sailring doctor judges real peers', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-doctor-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const pair = async (name: string, daysLeft: number) => {
    const files = { certificate: join(folder, `${name}.pem`), key: join(folder, `${name}.key`) };
    const { certificate, key } = issue('localhost', daysLeft);
    await Promise.all([writeFile(files.certificate, certificate), writeFile(files.key, key)]);
    return files;
  };
  const tls = await pair('valid', 60);
  const mutual = { ...tls, clientCa: tls.certificate, clientCertificates: 'required' };
  const ports = await freeSipPorts(11);
  const [sipPort, adminPort, closedPort] = ports.splice(0, 3);
  const withPort = (listener: object) => ({ port: ports.pop(), ...listener });
  const listeners = [
    { transport: 'udp', port: sipPort },
    ...[
      { transport: 'tcp' },
      { transport: 'tls', tls },
      { transport: 'ws' },
      { transport: 'wss', tls },
      { transport: 'tls', tls: mutual },
      { transport: 'tcp', proxyProtocol: ['192.0.2.1'] },
    ].map(withPort),
  ];
  const sections = {
    stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
    sip: { listeners },
    http: { listeners: [{}, { tls }].map(withPort) },
    application: { kind: 'embedded', module: 'demo' },
    admin: { listen: { address: '127.0.0.1', port: adminPort } },
  };
  const doctor = async (changes: object = {}) => {
    const file = join(folder, 'peer.yaml');
    await writeFile(file, JSON.stringify({ name: 'peer-1', ...sections, ...changes }));
    const { exitCode, out } = await run(['doctor', '-c', file, '--json']);
    const { checks } = JSON.parse(out) as { checks: Finding[] };
    const lines = checks.map(({ result, check, text }) => `${result} ${check}: ${text}`);
    return {
      exitCode,
      lines,
      problems: lines.filter((line) => !line.startsWith('ok ')).join('\n'),
    };
  };

  await t.test('a peer that is down', async () => {
    const { exitCode, problems } = await doctor();
    assert.equal(exitCode, 1);
    assert.match(problems, /^failed peer: cannot reach the admin server.*\nskipped paths: .*$/u);
  });

  // The helper waits at an admin port of its own choice, so the file takes that port.
  const first = await startPeerHere(t, 'peer-1', { ...sections, admin: {} });
  const { host, port } = new URL(first.admin);
  sections.admin.listen.port = Number(port);
  await ringOf([host], 1);

  await t.test('a healthy peer', async () => {
    const { exitCode, lines, problems } = await doctor();
    assert.deepEqual({ exitCode, problems }, { exitCode: 0, problems: '' });
    assert.equal(lines.filter((line) => line.endsWith('OPTIONS from this host got 200')).length, 7);
    assert.equal(lines.filter((line) => line.startsWith('ok certificate')).length, 4);
    assert.ok(lines.includes('ok audio: 127.0.0.1, UDP ports 22000-25999'));
    assert.equal((await doctor()).problems, '', 'the probes have caused no problem');
  });

  await t.test('a dead listener', async () => {
    const dead = { transport: 'tcp', port: closedPort };
    const { problems } = await doctor({ sip: { listeners: [...listeners, dead] } });
    assert.equal(problems, `failed peer-1 tcp 127.0.0.1:${closedPort}: connection refused`);
  });

  await t.test('an edit of the file that the peer has not loaded', async () => {
    const { exitCode, problems } = await doctor({ sip: { listeners, sourceHeader: 'X-Real-IP' } });
    assert.equal(exitCode, 0);
    assert.match(problems, /^warning settings peer-1: .*its file: sip\.sourceHeader$/u);
  });

  await t.test('a certificate on disk that has expired and is not the served one', async () => {
    const changed = { ...listeners[2], tls: await pair('expired', -1) };
    const { problems } = await doctor({ sip: { listeners: [changed] } });
    assert.match(problems, /^failed file: .*expired on/u);
    assert.match(problems, /^failed certificate tls \S+ it is not the one in .*expired\.pem$/mu);
  });

  await t.test('different rules', async () => {
    await startPeerHere(t, 'peer-2', { gossip: { seeds: [first.gossip] }, rules: { file: rules } });
    await ringOf([host], 2);
    await asked(async () =>
      /^warning status: .*the rules of peer-/mu.test((await doctor()).problems),
    );
    assert.equal((await doctor()).exitCode, 1);
  });
});

it('sailring doctor notices an edit of a file that the routing script imports', async (t) => {
  const folder = temporaryTree(t, {
    'route.mjs': "export { sip } from './checks.mjs';",
    'checks.mjs': 'export function sip() {}',
  });
  const [port] = await freeSipPorts(1);
  const sections = {
    application: { kind: 'embedded', module: 'demo' },
    rules: { script: join(folder, 'route.mjs') },
  };
  const adminPort = Number(new URL((await startPeerHere(t, 'peer-1', sections)).admin).port);
  const file = join(folder, 'peer.yaml');
  const own = {
    admin: { listen: { address: '127.0.0.1', port: adminPort } },
    sip: { listeners: [{ transport: 'udp', address: '127.0.0.1', port }] },
  };
  await writeFile(file, JSON.stringify({ name: 'peer-1', ...sections, ...own }));
  const doctor = async (): Promise<string> => (await run(['doctor', '-c', file])).out;
  assert.doesNotMatch(await doctor(), /runs other rules/u);
  await writeFile(join(folder, 'checks.mjs'), 'export const sip = () => ({ status: 403 });');
  assert.match(await doctor(), /runs other rules/u);
});

it('a probe without a response ends at its time limit', async (t) => {
  const silent = createSocket('udp4').bind(0, '127.0.0.1');
  t.after(() => silent.close());
  await once(silent, 'listening');
  const target = { place: 'listener', label: 'a', transport: 'udp', ...silent.address() } as const;
  assert.deepEqual(await probe(target, 20), { error: 'timeout' });
});
