import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { requireAsterisk } from '../../support/asterisk.ts';
import { temporaryTree, writeTree } from '../../support/file-tree.ts';
import { ManualPage } from '../../support/manual-page.ts';
import { requireNamespaces } from '../../support/namespaces.ts';
import { OperatedSite } from '../../support/operated-site.ts';
import { requireTool } from '../../support/tools.ts';
import { callsAround, PublishedPort } from './clients.ts';
import { Engine, repository, shipped, type Container } from './engine.ts';

/*
 * Runs the manual's commands that deploy a new version of a module, during calls. The versions differ only in an npm
 * package, which the real npm installs from a local archive. Neither Docker nor systemd runs.
 */

const source = `import version from 'store';
export const createApplication = ({ log }) => {
  log('info', 'store ' + version);
  return { sip: (request) => void (request.method === 'INVITE' && request.accept()), resumed() {} };
};`;

async function shell(t: TestContext, cwd: string, commands: string): Promise<string> {
  const env = { ...process.env, npm_config_offline: 'true', npm_config_cache: join(cwd, 'cache') };
  return (await promisify(execFile)('sh', ['-c', commands], { cwd, env, signal: t.signal })).stdout;
}

/** Writes the folder `app` without installing its package. */
async function writeVersion(
  t: TestContext,
  folder: string,
  version: number,
  main = source,
): Promise<void> {
  writeTree(folder, {
    'package/package.json': JSON.stringify({ name: 'store', version: `${version}.0.0` }),
    'package/index.js': `module.exports = ${version};`,
    'app/package.json': JSON.stringify({ dependencies: { store: `file:${version}.tgz` } }),
    'app/main.mjs': main,
  });
  await shell(
    t,
    folder,
    `tar -czf app/${version}.tgz package && cd app && npm install --package-lock-only`,
  );
}

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly networks: { readonly cluster: { readonly ipv4_address: string } };
}

/** Returns a shell function `docker`, which passes its arguments and, after `-T`, its input to `handle`. */
async function dockerFunction(
  t: TestContext,
  socket: string,
  handle: (words: string[], input: string) => Promise<unknown>,
): Promise<string> {
  const server = createServer((request, response) => {
    void text(request)
      .then((body) => body.split('\0'))
      .then((parts) => handle(parts.slice(0, -1), parts.at(-1)!))
      .then(
        () => response.end(),
        (error: unknown) => response.writeHead(500).end(String(error)),
      );
  });
  t.after(() => server.close());
  await once(server.listen(socket), 'listening');
  const post = `curl -s --fail-with-body --noproxy '*' --unix-socket ${socket} --data-binary @- http://localhost/`;
  return `docker() { (printf '%s\\0' "$@"; [ "$3" != -T ] || cat) | ${post} >&2; }\n`;
}

it('Compose deploys a module and rules without losing a call', async (t) => {
  if (!requireNamespaces(t) || !requireTool('curl', t) || !requireTool('sipp', t)) return;
  const page = new ManualPage('deploy/compose.md');
  const rules = shipped('dcr-examples/conference.xml');
  const folder = temporaryTree(t, { 'app/rules.xml': `${rules}<!-- edited -->` });
  const withDefaults = shipped('docker-compose.yml').replaceAll(/\$\{\w+:-([^}]*)\}/gu, '$1');
  const { services } = parse(withDefaults, { merge: true }) as {
    services: Record<string, Service>;
  };
  const peers = ['peer-1', 'peer-2', 'peer-3'];
  const addressOf = (name: string): string => services[name]!.networks.cluster.ipv4_address;
  const files = {
    '/etc/hosts': peers.map((name) => `${addressOf(name)} ${name}\n`).join(''),
    '/etc/sailring/peer.yaml': shipped('deploy/compose-peer.yaml').replace(
      'module: demo',
      'module: app/main.mjs\n  store: memory',
    ),
    '/etc/sailring/rules.xml': rules,
  };
  const engine = new Engine(t, ['sprayer', ...peers]);
  const mountApp = (name: string): void => {
    const target = engine.pathIn(name, '/etc/sailring/app');
    rmSync(target, { recursive: true, force: true });
    cpSync(join(folder, 'app'), target, { recursive: true });
  };
  const run = (name: string): Container => {
    const { entrypoint, command: args, environment: env = {} } = services[name]!;
    mountApp(name);
    return engine.run({
      ...{ name, args, env, files, privateAddress: addressOf(name), sharesData: true },
      entrypoint: entrypoint?.map((word) => word.replaceAll('$$', '$')),
    });
  };
  await writeVersion(t, folder, 1);
  await shell(t, folder, 'npm ci --prefix app');
  const sprayer = run('sprayer');
  const running = new Map(peers.map((name) => [name, run(name)]));
  for (const each of [sprayer, ...running.values()]) await each.started();
  for (const each of running.values()) await each.linkedTo(2);
  const docker = await dockerFunction(t, join(folder, 'socket'), async (words, input) => {
    const [name = '', ...command] = words.slice(words.findIndex((word) => running.has(word)));
    const container = running.get(name)!;
    if (command.includes('check')) mountApp(name);
    if (words[1] === 'exec')
      return container.exec(['sh', '-c', 'printf %s "$0" | "$@"', input, ...command]);
    container.signal('SIGTERM');
    assert.equal(await container.exited, 0);
    return running.set(name, run(name));
  });
  const deploy = (): Promise<string> =>
    shell(
      t,
      folder,
      `${docker}npm ci --omit=dev --prefix app && ${page.commands('sailring check')}`,
    );

  await writeVersion(t, folder, 2, `import 'forgotten'; ${source}`);
  await assert.rejects(deploy(), /Cannot find package 'forgotten'/u);
  await writeVersion(t, folder, 3);
  const published = await PublishedPort.open(t);
  published.target = () => sprayer.station.address;
  const { failed, complaints } = await callsAround(t, published, async () => {
    await deploy();
    await shell(t, folder, docker + page.commands('rules set'));
  });
  assert.equal(failed, 0, complaints);
  for (const { output } of running.values()) assert.match(output, /store 3/u);
  assert.match(await running.get('peer-3')!.exec(['sailring', 'rules', 'show']), /edited/u);
});

it('systemd deploys a module and rolls it back without losing a call', async (t) => {
  // The hosts of this site boot with Asterisk, which the test stops.
  if (!requireAsterisk(t) || !requireNamespaces(t)) return;
  if (!(['curl', 'keepalived', 'sipp'] as const).every((name) => requireTool(name, t))) return;
  const page = new ManualPage('guides/embedded-applications.md');
  const [install, activate] = [page.commands('--omit=dev'), page.commands('ln -sfn')];
  const hosts = [11, 12, 13];
  const site = new OperatedSite(t, hosts);
  const at = (host: number, version: number, commands: string): Promise<string> =>
    site.run(`host=192.0.2.${host} version=${version}\n${commands}`);
  const statusShows = (pattern: RegExp): Promise<void> =>
    site.network.until(`status shows ${pattern.source}`, async () =>
      pattern.test(await site.ssh(11, 'sailring status --check || true')),
    );
  const healthy = /^OK: 3 of 3 instances up; no problems\n$/u;
  writeTree(site.workstation, {
    'settings.yaml':
      'application: { kind: embedded, module: /srv/app/current/main.mjs, store: memory }\ndrainQuietMs: 4s\n',
  });
  const names = hosts.map((host) => `peer-${host}=192.0.2.${host}`).join(' ');
  await site.run(
    `sailring init ${names} --floating 192.0.2.10 --interface eth0 --settings settings.yaml`,
  );
  await writeVersion(t, site.workstation, 1);
  for (const host of hosts) {
    await site.install(host);
    await site.ssh(host, 'systemctl stop asterisk && mount -t tmpfs none /srv');
    await at(host, 1, install);
    await site.ssh(
      host,
      `ln -s 1 /srv/app/current && sh ${site.workstation}/sailring-cluster/peer-${host}/install.sh`,
    );
  }
  await statusShows(healthy);
  await site.network.holderOf('192.0.2.10');
  const sipp = site.network.start('outside', 'sipp', [
    ...['-sf', join(repository, 'test/e2e/scenarios/call.xml'), '-i', '203.0.113.2', '-nostdin'],
    ...['-default_behaviors', 'all,-abortunexp', '-r', '10', '-d', '5000', '192.0.2.10'],
  ]);
  const ended = once(sipp.child, 'close');

  await writeVersion(t, site.workstation, 2, `import 'forgotten'; ${source}`);
  await assert.rejects(at(11, 2, install + activate), /Cannot find package 'forgotten'/u);
  assert.equal(await site.ssh(11, 'readlink /srv/app/current'), '1\n');
  await writeVersion(t, site.workstation, 3);
  for (const host of hosts) {
    await at(host, 3, install + activate);
    assert.match(site.log(host, 'sailring'), /store 3/u);
  }
  await statusShows(healthy);
  await at(13, 1, activate);
  await statusShows(/^OK: .*runs at peer-11, peer-12; version \w+ runs at peer-13/su);

  const runbook = new ManualPage('operate/runbook.md').commandsByHeading();
  await site.run(
    [
      ...runbook.get('Prepare your shell')!,
      `hosts='${names}' name=peer-12\necho 'callsMax: 321' >>$settings\n`,
      ...runbook.get('Change other settings')!,
      runbook.get('Restart a peer')![0],
      ...runbook.get('Drain a host')!,
    ].join(''),
  );
  for (const host of hosts) assert.match(site.log(host, 'sailring'), /callsMax/u);

  sipp.child.kill('SIGUSR1');
  assert.deepEqual(await ended, [0, null], sipp.output());
  t.diagnostic(/Successful call.*/u.exec(sipp.output())![0]);
});
