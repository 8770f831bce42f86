import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { after, before, describe, it, type TestContext } from 'node:test';
import { stringify } from 'yaml';
import type { ClusterAddresses } from '../src/cli/local-cluster/cluster-text.ts';
import { packageVersion } from '../src/host/package.ts';
import { freeBasePort } from './support/free-port.ts';
import {
  copyTree,
  createRepository,
  install,
  pack,
  requireOldNode,
  requireRegistry,
  runIn,
  userEnvironment,
} from './support/installed-package.ts';
import { openUdpCaller } from './support/sip-caller.ts';
import { suite } from './support/suite.ts';
import { requireTool } from './support/tools.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..');
const folder = mkdtempSync(join(tmpdir(), 'sailring-package-'));
const tree = join(folder, 'tree');
const fromTarball = join(folder, 'tarball');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  readonly engines: { readonly node: string };
  readonly devDependencies: Readonly<Record<string, string>>;
};
let tarball = '';

after(() => {
  rmSync(folder, { recursive: true });
});

/** A command that runs until Ctrl-C, by `npx`, as a user starts it; resolves to its first line. */
async function startByNpx(t: TestContext, cwd: string, ...args: string[]): Promise<string> {
  // A group of its own: Ctrl-C reaches npx, the shell and the program alike.
  const child = spawn('npx', ['sailring', ...args], {
    cwd,
    env: userEnvironment,
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  const closed = once(child, 'close');
  t.after(async () => {
    process.kill(-child.pid!, 'SIGINT');
    await closed;
  });
  const line = once(createInterface({ input: child.stdout }), 'line') as Promise<[string]>;
  const first = await Promise.race([line, closed.then(() => undefined)]);
  assert.ok(first !== undefined, `sailring ${args.join(' ')} ended before it was ready`);
  return first[0];
}

/** Writes the configuration of a peer that serves HTTP; the result is its name. */
function writePeer(cwd: string, module: string): string {
  const free = { port: 0 };
  const settings = {
    name: 'installed',
    gossip: { listen: free },
    link: { listen: free },
    sip: { listeners: [{ transport: 'udp', ...free }], internal: free },
    http: { listeners: [free] },
    admin: { listen: free },
    application: { kind: 'embedded', module, store: 'sessions.db' },
    drainTimeoutMs: 0,
    log: { level: 'error' },
  };
  writeFileSync(join(cwd, 'peer.yaml'), stringify(settings));
  return 'peer.yaml';
}

/** Runs what a new user runs, where the package was installed. */
async function tryCommands(t: TestContext, cwd: string): Promise<void> {
  await t.test('tells its version', async () => {
    const { stdout } = await runIn(cwd, 'npx', 'sailring', '--version');
    assert.equal(stdout, `${packageVersion()}\n`);
  });

  await t.test('checks a configuration', async () => {
    const { stdout } = await runIn(cwd, 'npx', 'sailring', 'check', '-c', writePeer(cwd, 'demo'));
    assert.equal(stdout, 'peer.yaml: ok\n');
  });

  await t.test('explains the rules that come with it', async () => {
    const request = 'GET /conference?ConferenceName=42 HTTP/1.1\r\nHost: a\r\n\r\n';
    writeFileSync(join(cwd, 'request'), request);
    const rules = 'node_modules/sailring/dcr-examples/conference.xml';
    const { stdout } = await runIn(cwd, 'npx', 'sailring', 'dcr', 'explain', rules, 'request');
    assert.match(stdout, /42/u);
  });

  await t.test('starts a peer with the demo application', async (t) => {
    const line = await startByNpx(t, cwd, 'start', '-c', writePeer(cwd, 'demo'), '--json');
    const { http } = JSON.parse(line) as { http: string };
    const response = await fetch(`http://${http}/conference?ConferenceName=42`);
    assert.equal(response.headers.get('x-served-by'), 'installed');
    await response.arrayBuffer();
  });

  await t.test('runs a cluster that serves a call and a web request', (t) => tryCluster(t, cwd));
}

async function tryCluster(t: TestContext, cwd: string): Promise<void> {
  const basePort = String(await freeBasePort(2));
  const options = ['--peers', '2', '--base-port', basePort, '--json'];
  const line = await startByNpx(t, cwd, 'cluster', ...options);
  const { sip, http } = JSON.parse(line) as ClusterAddresses;
  const caller = await openUdpCaller(t);
  const call = await caller.call('42', sip.udp);
  assert.match(call.instance, /^peer-[12]$/u);
  const response = await fetch(`${http}/conference?ConferenceName=42`);
  assert.equal(response.headers.get('x-served-by'), call.instance);
  await response.arrayBuffer();
  assert.equal((await caller.within(call, 'BYE', sip.udp)).status, 200);
}

function readPage(name: string): string {
  return readFileSync(join(fromTarball, 'node_modules/sailring/docs', name), 'utf8');
}

/** The first block of TypeScript, or JavaScript, on a page. */
function exampleOf(page: string, language = 'ts'): string {
  const block = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, 'msu');
  return block.exec(page)?.[1] ?? assert.fail('a page has no example');
}

/** Runs the test of the documentation, and compiles what a test in TypeScript begins with. */
async function tryTesting(): Promise<void> {
  const name = 'click-to-dial';
  const example = join(fromTarball, 'node_modules/sailring/docs/examples', `${name}.mjs`);
  cpSync(example, join(fromTarball, `${name}.mjs`));
  const test = exampleOf(readPage('reference/testing.md'), 'js');
  writeFileSync(join(fromTarball, `${name}.test.mjs`), test);
  await runIn(fromTarball, 'node', `${name}.test.mjs`);
  const lines = [
    "import { simulate, type Cluster } from 'sailring/testing';",
    'export const cluster: Promise<Cluster> = simulate(() => ({}), { peers: 3 });',
  ];
  writeFileSync(join(fromTarball, 'cluster.ts'), lines.join('\n'));
  const options = '--noEmit --strict --target es2025 --module nodenext --types node'.split(' ');
  await runIn(fromTarball, 'npx', 'tsc', ...options, 'cluster.ts');
}

/** Compiles the modules of the documentation as its page says, and runs one. */
async function tryExamples(t: TestContext): Promise<void> {
  const page = readPage('reference/modules.md');
  const [, command = '', file = ''] = /^npx (tsc .*?(\S+))$/mu.exec(page) ?? [];
  writeFileSync(join(fromTarball, file), exampleOf(page));
  writeFileSync(join(fromTarball, 'rules.ts'), exampleOf(readPage('reference/rules.md')));
  await runIn(fromTarball, 'npm', 'pkg', 'set', 'type=module');
  await runIn(fromTarball, 'npx', ...command.split(' '), 'rules.ts');

  const config = writePeer(fromTarball, file);
  const line = await startByNpx(t, fromTarball, 'start', '-c', config, '--json');
  const { http, admin } = JSON.parse(line) as { http: string; admin: string };
  assert.match(await (await fetch(`http://${admin}/`)).text(), /var uPlot=/u);
  const response = await fetch(`http://${http}/hello`);
  assert.equal(await response.text(), 'GET /hello, served by installed\n');
  await runIn(fromTarball, 'npx', 'sailring', 'dcr', 'check', 'rules.ts');
}

async function tryOldNode(t: TestContext): Promise<void> {
  const node = await requireOldNode(t);
  if (node === undefined) return;
  const program = join(fromTarball, 'node_modules/sailring/dist/main.js');
  const { stdout: help } = await runIn(fromTarball, 'npx', 'sailring', '--help');
  const commands = [...help.matchAll(/^ {2}([a-z]+) /gmu)].map(([, name]) => name!);
  assert.ok(commands.includes('cluster') && commands.includes('dcr'));
  const needed = manifest.engines.node.replace('>=', 'needs Node ');
  for (const command of [...commands, '--help', '--version'])
    await assert.rejects(run(node, [program, command]), (error: object) => {
      const { code, stdout, stderr } = error as Record<string, unknown>;
      assert.deepEqual([code, stdout], [1, ''], command);
      assert.match(String(stderr), /^sailring: error: this is Node \d.*\n$/u);
      assert.ok(String(stderr).includes(`${needed} or newer`), needed);
      return true;
    });
}

// Two builds and two installations take minutes, which is too close to the usual limit on a slow machine.
describe('the package', { timeout: 1_200_000 }, () => {
  before(async () => {
    copyTree(tree);
    tarball = await pack(tree);
  });

  it('holds what a user needs, freshly built, and nothing of the workshop', async () => {
    const { stdout } = await runIn(folder, 'tar', '-tzf', tarball);
    const paths = stdout.trim().split('\n');
    // Folders end in a slash here.
    const top = new Set(paths.map((path) => /^package\/([^/]+\/?)/u.exec(path)?.[1]));
    const folders = ['dcr-examples/', 'deploy/', 'dist/', 'docs/', 'examples/', 'proto/'];
    const expected = ['CHANGELOG.md', 'LICENSE', 'README.md', 'package.json', ...folders];
    assert.deepEqual([...top].sort(), expected.sort());
    assert.ok(!paths.includes('package/dist/stale.js'), 'an earlier build is in the package');
    for (const path of ['docs/config.schema.json', 'dcr-examples/conference.xml', 'dist/main.js'])
      assert.ok(paths.includes(`package/${path}`), `${path} is missing`);
  });

  it('has exports and types that resolve', async () => {
    await runIn(root, 'node_modules/.bin/publint', 'run', tarball, '--strict');
    await runIn(root, 'node_modules/.bin/attw', tarball, '--profile', 'esm-only');
  });

  it('is not built by npm ci, nor in a clone without TypeScript', async () => {
    const clone = join(folder, 'clone');
    cpSync(join(tree, 'scripts'), join(clone, 'scripts'), { recursive: true });
    const prepare = (env: Record<string, string>): Promise<unknown> =>
      run(join(clone, 'scripts/prepare'), { cwd: clone, env: { ...process.env, ...env } });
    await prepare({ npm_command: 'ci' });
    await prepare({ npm_command: 'install' });
    assert.ok(!existsSync(join(clone, 'dist')));
    // What npm does before version 12 with the URL of a repository and --global.
    const global = { npm_command: 'install', npm_config_global: 'true' };
    await assert.rejects(prepare(global), /npm pack GIT-URL/u);
  });

  it('runs where its tarball was installed', async (t) => {
    if (!(await requireRegistry(t))) return;
    const compiler = [
      manifest.devDependencies['@typescript/native']!.replace('npm:', ''),
      `@types/node@${manifest.devDependencies['@types/node']}`,
    ];
    await install(fromTarball, tarball, ...compiler);
    await tryCommands(t, fromTarball);
    await t.test('has the types of the modules that its pages show', tryExamples);
    await t.test('tests modules as its page shows', tryTesting);
    await t.test('says in one sentence that Node is too old', tryOldNode);
  });

  // npm builds the package a second time for this, which takes a minute.
  if (suite !== 'release') return;
  it('is the same, and serves a call, where it was installed from the URL of a repository', async (t) => {
    if (!requireTool('git', t) || !(await requireRegistry(t))) return;
    const fromGit = join(folder, 'git');
    await install(fromGit, await createRepository(tree));
    const installed = [fromTarball, fromGit].map((each) => join(each, 'node_modules/sailring'));
    await runIn(folder, 'diff', '-r', ...installed);
    const { stdout } = await runIn(fromGit, 'npx', 'sailring', '--version');
    assert.equal(stdout, `${packageVersion()}\n`);
    await tryCluster(t, fromGit);
  });
});
