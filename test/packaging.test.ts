import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { parse, parseAllDocuments } from 'yaml';
import { configDefaults } from './host/config/defaults.ts';
import { formatProblem, parseConfig } from '../src/host/config/index.ts';
import { audioPortsOf } from '../src/host/config/sections/audio.ts';
import { audioSettingsOf } from '../src/host/io/audio-settings.ts';
import { planOf, type Plan } from './suites.ts';
import { requireNamespaces } from './support/namespaces.ts';
import { findTool, nginxStreamModule, requireTool } from './support/tools.ts';

const root = join(import.meta.dirname, '..');
const run = promisify(execFile);

interface Service {
  readonly image?: string;
  readonly build?: unknown;
  readonly command?: readonly string[];
  readonly stop_grace_period?: string;
  readonly depends_on?: Readonly<Record<string, unknown>>;
  readonly profiles?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
  readonly networks: Readonly<Record<string, { readonly ipv4_address?: string } | null>>;
}

/** What the test reads of the documents of a manifest. */
interface Manifest {
  readonly metadata: { readonly name: string };
  readonly data: { readonly 'peer.yaml': string };
  readonly spec: {
    readonly serviceName: string;
    readonly template: { readonly spec: { readonly terminationGracePeriodSeconds: number } };
  };
}

describe('the composition', () => {
  it('is accepted by docker-compose and has three peers behind one sprayer', async (t) => {
    if (!requireTool('docker-compose', t)) return;
    const program = findTool('docker-compose') ?? '';
    const { stdout } = await run(program, ['--profile', 'sipp', 'config'], { cwd: root });
    const { services } = parse(stdout) as { services: Readonly<Record<string, Service>> };
    assert.deepEqual(Object.keys(services).sort(), [
      'peer-1',
      'peer-2',
      'peer-3',
      'sipp',
      'sprayer',
    ]);
    assert.deepEqual(services['sipp']?.profiles, ['sipp']);
    const peers = ['peer-1', 'peer-2', 'peer-3'];
    const builders = ['sprayer', ...peers].filter((name) => services[name]?.build !== undefined);
    assert.deepEqual(builders, ['sprayer']);
    for (const name of peers)
      assert.deepEqual(Object.keys(services[name]?.depends_on ?? {}), ['sprayer']);
    assert.deepEqual(
      peers.map((name) => services[name]?.image),
      ['sailring', 'sailring', 'sailring'],
    );
  });

  it('gives each peer its own name and address, and publishes the dashboard on loopback only', () => {
    const read = (path: string): string => readFileSync(join(root, path), 'utf8');
    const withDefaults = read('docker-compose.yml').replaceAll(/\$\{\w+:-([^}]*)\}/gu, '$1');
    const { services } = parse(withDefaults, { merge: true }) as {
      services: Record<string, Service>;
    };
    for (const name of ['peer-1', 'peer-2', 'peer-3']) {
      const { environment: env = {}, networks, volumes, stop_grace_period = '' } = services[name]!;
      const world = { hostname: 'container', env, readFile: () => Buffer.from('x'.repeat(32)) };
      const parsed = parseConfig(read('deploy/compose-peer.yaml'), 'peer.yaml', world);
      if (!parsed.ok) assert.fail(parsed.problems.map(formatProblem).join('\n'));
      const { config } = parsed;
      const address = networks['cluster']?.ipv4_address ?? '';
      assert.equal(config.name, name);
      assert.equal(config.gossip.listen.address, address);
      assert.ok(services['sprayer']?.command?.includes(address));
      assert.ok(volumes?.includes('./dcr-examples/conference.xml:/etc/sailring/rules.xml:ro'));
      const graceMs = Number.parseInt(stop_grace_period, 10) * 1_000;
      assert.ok(graceMs > config.drainTimeoutMs, 'a peer is killed while it still drains');
    }
    const published = Object.values(services).flatMap(({ ports = [] }) => ports);
    assert.deepEqual(
      published.filter((port) => port.includes('7948')),
      ['127.0.0.1:7948:7948'],
    );
    assert.equal(services['peer-1']?.ports?.[0], '127.0.0.1:7948:7948');
  });

  it('publishes the audio ports of each peer unchanged, and no port twice', async () => {
    const read = (path: string): string => readFileSync(join(root, path), 'utf8');
    const text = read('docker-compose.yml')
      .replace(/# peer-4:\n(?: +#.*\n)+/u, (lines) => lines.replaceAll('# ', ''))
      .replaceAll(/\$\{\w+:-([^}]*)\}/gu, '$1');
    const { services } = parse(text, { merge: true }) as { services: Record<string, Service> };
    let lastPort = 0;
    for (const name of ['peer-1', 'peer-2', 'peer-3', 'peer-4']) {
      const { environment: env = {}, networks, ports } = services[name]!;
      const world = { hostname: 'container', env, readFile: () => Buffer.from('x'.repeat(32)) };
      const parsed = parseConfig(read('deploy/compose-peer.yaml'), 'peer.yaml', world);
      assert.ok(parsed.ok);
      const { address, portMin, portMax } = await audioSettingsOf(parsed.config);
      assert.equal(address, networks['cluster']?.ipv4_address);
      assert.equal(ports?.at(-1), `${portMin}-${portMax}:${portMin}-${portMax}/udp`);
      assert.ok(portMin > lastPort);
      lastPort = portMax;
    }
  });

  it('has a sprayer that nginx accepts', async (t) => {
    if (!requireTool('nginx', t) || !requireTool('nginx-stream', t)) return;
    const folder = mkdtempSync(join(tmpdir(), 'sailring-nginx-'));
    t.after(() => {
      rmSync(folder, { recursive: true });
    });
    // Names of the composition do not resolve here, and Debian loads the module on request.
    const text = readFileSync(join(root, 'deploy', 'nginx.conf'), 'utf8');
    const config = join(folder, 'nginx.conf');
    writeFileSync(
      config,
      `load_module ${nginxStreamModule};\npid ${folder}/pid;\nerror_log stderr;\n` +
        text.replaceAll(/peer-(\d)/g, '127.0.0.$1'),
    );
    const { stderr } = await run(findTool('nginx') ?? '', ['-t', '-c', config, '-p', folder]);
    assert.match(stderr, /test is successful/);
  });
});

describe('the other ways to deploy', () => {
  const read = (name: string): string => readFileSync(join(root, 'deploy', name), 'utf8');

  it('have a manifest whose pods get a configuration that peers accept, and time to drain', async () => {
    const documents = parseAllDocuments(read('kubernetes.yaml')).map(
      (document) => document.toJS() as Manifest,
    );
    const [{ data }, { spec }] = documents as [Manifest, Manifest];
    const keys = { GOSSIP_KEY: Buffer.alloc(32).toString('base64') };
    const env = {
      ...keys,
      STAMP_KEY: 'x'.repeat(64),
      SAILRING_ADMIN_TOKEN: 'y'.repeat(64),
      SAILRING_PUBLIC_ADDRESS: 'sip.example.com:5060',
      POD_NAME: 'sailring-0',
      POD_IP: '10.1.2.3',
    };
    const world = { hostname: 'pod', env, readFile: () => Buffer.alloc(0) };
    const parsed = parseConfig(data['peer.yaml'], 'peer.yaml', world);
    if (!parsed.ok) assert.fail(parsed.problems.map(formatProblem).join('\n'));
    const graceMs = spec.template.spec.terminationGracePeriodSeconds * 1_000;
    assert.ok(graceMs > parsed.config.drainTimeoutMs);
    assert.equal(documents[2]?.metadata.name, spec.serviceName);
    const [dns] = parsed.config.gossip.discovery.dns;
    assert.equal(dns?.name, spec.serviceName);
    const node = { addresses: () => [{ address: '203.0.113.1', internal: false }] };
    assert.equal((await audioSettingsOf(parsed.config, node)).address, env.POD_IP);
  });

  it('have a NetworkPolicy that opens only SIP and HTTP to every source', () => {
    const { spec } = parseAllDocuments(read('kubernetes.yaml')).at(-1)!.toJS() as {
      spec: { ingress: { from?: unknown; ports: { port: number }[] }[] };
    };
    const open = spec.ingress
      .filter(({ from }) => from === undefined)
      .flatMap(({ ports }) => ports);
    assert.deepEqual(
      open.map(({ port }) => port),
      [5060, 5060, 8080],
    );
  });

  it('have a NetworkPolicy and a service that allow the default ports for audio', () => {
    const { portMin, portMax } = audioPortsOf(undefined);
    const { spec } = parse(read('../examples/kubernetes/audio-policy.yaml')) as {
      spec: { ingress: unknown };
    };
    const ports = [{ port: portMin, endPort: portMax, protocol: 'UDP' }];
    assert.deepEqual(spec.ingress, [{ ports }]);
    const unit = read('sailring.service');
    assert.ok(Number(/^LimitNOFILE=(\d+)$/mu.exec(unit)?.[1]) > 2 * (portMax - portMin));
    // The default address needs netlink to list the interfaces.
    assert.match(unit, /^RestrictAddressFamilies=AF_INET AF_INET6 .*AF_NETLINK/mu);
    assert.doesNotMatch(unit, /^(?:TasksMax|LimitNPROC|SocketBindDeny|IPAddressDeny)=/mu);
  });

  it('have a service that waits for longer than a drain', () => {
    const seconds = Number(/^TimeoutStopSec=(\d+)$/m.exec(read('sailring.service'))?.[1]);
    assert.ok(seconds * 1_000 > configDefaults.drainTimeoutMs);
  });

  it('have a sprayer that nftables accepts', async (t) => {
    if (!requireNamespaces(t)) return;
    await run('unshare', ['-n', 'nft', '-c', '-f', join(root, 'deploy', 'nftables.conf')]);
  });
});

describe('the image', () => {
  const text = readFileSync(join(root, 'Dockerfile'), 'utf8');

  it('copies only files that exist and that .dockerignore lets through', () => {
    const ignored = readFileSync(join(root, '.dockerignore'), 'utf8').split('\n');
    const copied = [...text.matchAll(/^COPY (?!--from)(.+) \S+$/gm)].flatMap((line) =>
      line[1]!.split(' '),
    );
    assert.ok(copied.includes('src') && copied.includes('proto'));
    for (const path of copied) {
      assert.ok(existsSync(join(root, path)), `${path} does not exist`);
      assert.ok(ignored.includes(`!${path}`), `${path} is not in the build context`);
    }
  });

  it('runs the peer as its first process, not as root, and asks whether it lives', () => {
    const last = text.slice(text.lastIndexOf('\nFROM '));
    assert.match(last, /^USER node$/m);
    assert.match(last, /^STOPSIGNAL SIGTERM$/m);
    // The form without a shell: a shell as process 1 would keep the signal to itself.
    assert.match(last, /^ENTRYPOINT \["node", "dist\/main\.js"\]$/m);
    assert.match(last, /^HEALTHCHECK .*\n +CMD \["node", "deploy\/probe\.mjs", "livez"\]$/m);
  });
});

describe('the one command of continuous integration', () => {
  const text = readFileSync(join(root, '.ci', 'run'), 'utf8');

  it('is a script that bash can read', async () => {
    await run('bash', ['-n', join(root, '.ci', 'run')]);
  });

  it('reports the static checks first, runs a plain `npm test`, and skips no test for want of a program', () => {
    assert.doesNotMatch(text, /^\s*export /mu);
    const order = [
      '\nunset ASTERISK_ROOT "${!SAILRING_@}"\n',
      '\nnpm ci ',
      '\nsetsid npm test >',
      '\nnpm run check\n',
      '\ndocker-compose config -q\n',
      'exit "$quick_status"',
      '\nSAILRING_REQUIRE_TOOLS=1 ASTERISK_ROOT=$asterisk_root npm run "$long_suite"\n',
    ].map((step) => text.lastIndexOf(step));
    assert.ok(order.every((at) => at > 0));
    assert.deepEqual(
      order,
      order.toSorted((a, b) => a - b),
    );
  });

  it('runs every test file in either the quick suite or the release suite', () => {
    const filesOf = ({ shared, parallel, serial, background }: Plan): string[] => [
      ...shared.flat(),
      ...parallel,
      ...serial,
      ...background.flat(),
    ];
    const [quick, full] = [filesOf(planOf('quick')), filesOf(planOf('release'))];
    const all = globSync('test/**/*.test.ts', { cwd: root });
    assert.deepEqual([...quick, ...full].sort(), all.sort());
    assert.ok(!quick.includes('test/e2e/mixed-versions.test.ts'));
    assert.ok(!full.includes('test/protocol/sip/parse.test.ts'));
  });
});
