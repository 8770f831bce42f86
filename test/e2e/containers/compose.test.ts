import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { requireNamespaces } from '../../support/namespaces.ts';
import { StarvationWatch } from '../../support/starvation.ts';
import { requireTool } from '../../support/tools.ts';
import {
  callsAround,
  checkConference,
  unreplicatedCallsMax,
  PublishedPort,
  startCalls,
} from './clients.ts';
import { Engine, forBusyMachine, repository, shipped, type Container } from './engine.ts';

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Compose 1 prints `source:target:mode`, and later versions print an object. */
  readonly volumes?: readonly (string | { readonly source: string; readonly target: string })[];
  readonly networks: { readonly cluster: { readonly ipv4_address: string } };
}

/** The test's published port stands for this default, because port 5060 of the test machine may be in use. */
const publicAddress = '127.0.0.1:5060';

/** Returns the services after a user has uncommented peer-4 and named a rule file that also reads X-Room. */
async function editedServices(t: TestContext): Promise<Readonly<Record<string, Service>>> {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-compose-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const [compose, rules] = [join(folder, 'docker-compose.yml'), join(folder, 'own.xml')];
  const uncommented = (lines: string): string => lines.replaceAll('# ', '');
  writeFileSync(
    compose,
    shipped('docker-compose.yml').replace(/# peer-4:\n(?: +#.*\n)+/u, uncommented),
  );
  const rule = '<header name="X-Room" return="request.X-Room"><exist/></header>';
  writeFileSync(rules, shipped('dcr-examples/conference.xml').replace('<http-rules>', `$&${rule}`));
  const variables = join(folder, '.env');
  writeFileSync(variables, `SAILRING_RULES=${rules}\n`);
  const env = { PATH: process.env['PATH'] };
  const args = [
    '--project-directory',
    repository,
    '--env-file',
    variables,
    '-f',
    compose,
    'config',
  ];
  const { stdout } = await promisify(execFile)('docker-compose', args, { env });
  return (parse(stdout) as { services: Record<string, Service> }).services;
}

function mountedFiles({ volumes = [] }: Service): Record<string, string> {
  const entries = volumes.flatMap((volume): [string, string][] => {
    const [source = '', target = ''] =
      typeof volume === 'string' ? volume.split(':') : [volume.source, volume.target];
    // All containers get one folder in place of the volume.
    if (source === 'data') return [];
    const text = readFileSync(source, 'utf8');
    return [[target, target.endsWith('/peer.yaml') ? forBusyMachine(text) : text]];
  });
  return Object.fromEntries(entries);
}

it('docker-compose.yml serves a Docker Desktop host', async (t) => {
  if (!requireNamespaces(t) || !requireTool('docker-compose', t) || !requireTool('sipp', t)) return;
  const published = await PublishedPort.open(t);
  const services = await editedServices(t);
  const names = ['sprayer', 'peer-1', 'peer-2', 'peer-3', 'peer-4'];
  const addressOf = (name: string): string => services[name]!.networks.cluster.ipv4_address;
  const hosts = names.map((name) => `${addressOf(name)} ${name}\n`).join('');
  const engine = new Engine(t, names);
  const run = (name: string): Container =>
    engine.run({
      name,
      entrypoint: services[name]!.entrypoint?.map((word) => word.replaceAll('$$', '$')),
      args: services[name]!.command,
      env: services[name]!.environment ?? {},
      sharesData: true,
      files: { ...mountedFiles(services[name]!), '/etc/hosts': hosts },
      privateAddress: addressOf(name),
    });
  const containers = names.slice(0, -1).map(run);
  const [sprayer, first, second, third] = containers;
  assert.ok(sprayer && first && second && third);
  published.target = () => sprayer.station.address;
  await Promise.all(containers.map((container) => container.started()));
  await first.linkedTo(2);
  const tokenOf = async (peer: Container): Promise<string> =>
    (await peer.exec(['cat', '/dev/shm/admin.token'])).trim();
  /** Sends a browser's request to the admin server of peer-1, as Docker forwards it from the published port. */
  const browse = (path: string, password: string): Promise<Response> =>
    fetch(`http://${first.station.address}:7948${path}`, {
      headers: {
        accept: 'text/html',
        authorization: `Basic ${btoa(`:${password}`)}`,
        connection: 'close',
      },
    });

  await t.test('sends a BYE to a phone on the host', (t) =>
    checkConference(t, published, sprayer.station.address, 42, publicAddress),
  );

  await t.test(
    'shows the dashboard only with the token that the container has generated',
    async () => {
      const page = await browse('/', await tokenOf(first));
      assert.equal(page.status, 200);
      assert.match(await page.text(), /<title>[^<]*Sailring/u);
      for (const wrong of ['', await tokenOf(second)])
        assert.equal((await browse('/', wrong)).status, 401);
    },
  );

  await t.test('gives all peers one generated stamp key', async () => {
    const stored = readFileSync(engine.pathIn('volume', 'state/stamp.key'), 'utf8').trim();
    assert.equal(Buffer.from(stored, 'base64').length, 32);
    for (const peer of [first, second, third])
      assert.equal(await peer.exec(['cat', '/dev/shm/stamp.key']), stored);
    await third.exec(['sailring', 'check', '-c', '/etc/sailring/peer.yaml']);
  });

  await t.test('generates a key for gossip and links', () => {
    const stored = readFileSync(engine.pathIn('volume', 'state/member.key'), 'utf8').trim();
    assert.equal(Buffer.from(stored, 'base64').length, 32);
  });

  await t.test('gives each peer a data folder of its own', async () => {
    assert.match(await second.exec(['sailring', 'config']), /^dataDir: \S+\/state\/peer-2\//mu);
  });

  await t.test('passes sailring doctor in a container', async () => {
    const findings = await second.exec(['sailring', 'doctor']);
    assert.match(findings, /^ok .* udp 127\.0\.0\.1:5060: OPTIONS/mu);
  });

  await t.test('shortens the drain only while the peers run the demo', async () => {
    const script = services['peer-1']!.entrypoint!.at(-1)!.split('\n')[0]!;
    const timeoutAfter = (edit: string): Promise<string> => {
      const edited = script.replace('/etc/sailring/peer.yaml', '-');
      const command = `sed '${edit}' /etc/sailring/peer.yaml | (${edited}; echo $DEMO_DRAIN_TIMEOUT)`;
      return first.exec(['sh', '-c', command]);
    };
    assert.equal(await timeoutAfter(''), '20s\n');
    for (const edit of ['/module:/d', 's/module:/# &/', 's/module: demo/&.mjs/'])
      assert.equal(await timeoutAfter(edit), '\n');
  });

  // The next test runs while peer-4 starts. The calls of the later tests enter at all four peers.
  const fourth = run('peer-4');

  await t.test('routes by the rule file that SAILRING_RULES names', async () => {
    const request = 'GET / HTTP/1.1\nHost: example.com\nX-Room: lobby\n';
    const explanation = await third.exec(['sh', '-c', 'echo "$0" | sailring explain', request]);
    assert.match(explanation, /^key +lobby$/mu);
  });

  await t.test('lets peer-4 join the running cluster', async () => {
    assert.ok(services['sprayer']!.command!.includes(addressOf('peer-4')));
    await fourth.started();
    await fourth.linkedTo(3);
  });

  await t.test('loses no call when a peer is stopped', async (t) => {
    const starvation = new StarvationWatch(t);
    const { failed, complaints } = await callsAround(t, published, async () => {
      second.signal('SIGTERM');
      assert.equal(await second.exited, 0);
    });
    starvation.judge(t, () => {
      assert.equal(failed, 0, complaints + second.output);
    });
  });

  await t.test('completes calls from more source ports than it may open files', async (t) => {
    const starvation = new StarvationWatch(t);
    const socketPerCall = ['-t', 'un', '-max_socket', '200', '-l', '20'];
    const sipp = await startCalls(t, published, [...socketPerCall, '-r', '400', '-m', '1200']);
    const { successful, complaints } = await sipp.done;
    starvation.judge(t, () => {
      assert.equal(successful, 1_200, complaints);
      assert.ok(published.clients > 1_024);
    });
  });

  await t.test('loses only calls that were not yet replicated when a peer is killed', async (t) => {
    const starvation = new StarvationWatch(t);
    const { failed, complaints } = await callsAround(t, published, () => {
      third.signal('SIGKILL');
      return third.exited;
    });
    starvation.judge(t, () => {
      assert.ok(failed <= unreplicatedCallsMax, complaints);
    });
  });

  sprayer.signal('SIGTERM');
  assert.equal(await sprayer.exited, 0);
});
