import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { temporaryTree } from '../../support/file-tree.ts';
import { ManualPage } from '../../support/manual-page.ts';
import { requireNamespaces } from '../../support/namespaces.ts';
import { Postgres } from '../../support/postgres.ts';
import { requireTool } from '../../support/tools.ts';
import { Engine, forBusyMachine, shipped, type Container } from './engine.ts';
import { configMap, runPod, startClusterDns } from './pods.ts';

/* Follows the manual's steps for a module of one's own. Debian's PostgreSQL stands in for the database's container. */

interface Service {
  readonly entrypoint: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly networks: { readonly cluster: { readonly ipv4_address: string } };
}

const source = `export const createApplication = () => ({
  http({ session }) {
    session.set('count', (session.get('count') ?? 0) + 1);
    return { status: 200, body: String(session.get('count')) };
  },
});`;

const applicationIn = (page: string): string => /application: \{.*\}/u.exec(shipped(page))![0];

async function count({ station }: Container): Promise<string> {
  const url = `http://${station.address}:8080/?ConferenceName=42`;
  return (await fetch(url, { headers: { connection: 'close' } })).text();
}

/** Starts a server that the containers reach, with a user and a database of one name. */
async function database(
  t: TestContext,
  { network }: Engine,
  name: string,
  password: string,
): Promise<Postgres> {
  const server = await Postgres.start();
  t.after(() => server.remove());
  await server.query(`CREATE USER ${name} PASSWORD '${password}'`);
  await server.query(`CREATE DATABASE ${name} OWNER ${name}`);
  await server.crash();
  const rules = server.write('hba.conf', 'local all all trust\nhost all all all scram-sha-256\n');
  await server.resume([`listen_addresses=${network.host}`, `hba_file=${rules}`]);
  return server;
}

async function killAll(containers: readonly Container[]): Promise<void> {
  for (const container of containers) container.signal('SIGKILL');
  await Promise.all(containers.map(({ exited }) => exited));
}

it('Compose never begins an empty database beside that of another PostgreSQL', async (t) => {
  const { services } = parse(shipped('deploy/compose-store.yml')) as {
    services: Record<string, Service>;
  };
  const start = (files: Record<string, string>) => {
    const script = services['postgres']!.entrypoint.at(-1)!
      .replaceAll('$$', '$')
      .replaceAll('/var/lib/postgresql', temporaryTree(t, files))
      .replace('exec docker-entrypoint.sh', 'echo');
    return promisify(execFile)('/bin/sh', ['-c', script], { env: { PG_MAJOR: '19' } });
  };
  assert.equal((await start({})).stdout, 'postgres\n');
  assert.equal((await start({ '19/docker/PG_VERSION': '19\n' })).stdout, 'postgres\n');
  for (const files of [{ PG_VERSION: '17\n' }, { '18/docker/PG_VERSION': '18\n' }])
    await assert.rejects(start(files), {
      code: 1,
      stderr: /PostgreSQL 1[78], [^]*"Upgrade PostgreSQL"/u,
    });
});

it("Compose keeps a module's values in PostgreSQL, and restores their backup", async (t) => {
  if (!requireNamespaces(t) || !requireTool('postgres', t)) return;
  if (!requireTool('docker-compose', t) || !requireTool('openssl', t)) return;
  const page = new ManualPage('deploy/compose.md');
  const names = ['docker-compose.yml', 'deploy/compose-store.yml'];
  const cwd = temporaryTree(t, Object.fromEntries(names.map((name) => [name, shipped(name)])));
  const shell = async (commands: string): Promise<string> =>
    (await promisify(execFile)('sh', ['-ec', commands], { cwd })).stdout;
  await shell(page.commands('compose-store.yml'));
  const { services } = parse(await shell('docker-compose config')) as {
    services: Record<string, Service>;
  };
  const { POSTGRES_USER: user, POSTGRES_PASSWORD: password } = services['postgres']!.environment;
  const peers = ['peer-1', 'peer-2', 'peer-3'];
  const engine = new Engine(t, peers);
  const server = await database(t, engine, user!, password!);
  const addressOf = (name: string): string => services[name]!.networks.cluster.ipv4_address;
  const config = shipped('deploy/compose-peer.yaml').replace(
    /^application:\n(?: .*\n)+/mu,
    `${applicationIn('docs/deploy/compose.md')}\n`,
  );
  const files = {
    '/etc/hosts': `${engine.network.host} postgres\n${peers.map((it) => `${addressOf(it)} ${it}\n`).join('')}`,
    '/etc/sailring/peer.yaml': forBusyMachine(config),
    '/etc/sailring/rules.xml': shipped('dcr-examples/conference.xml'),
    '/etc/sailring/app/rooms.mjs': source,
  };
  const start = async (name: string): Promise<Container> => {
    const { entrypoint, environment } = services[name]!;
    const url = environment['STORE_URL']!.replace('@postgres/', `@postgres:${server.port}/`);
    const container = engine.run({
      ...{ name, files, args: undefined, privateAddress: addressOf(name), sharesData: true },
      entrypoint: entrypoint.map((word) => word.replaceAll('$$', '$')),
      env: { ...environment, STORE_URL: url },
    });
    await container.started();
    return container;
  };
  const [backup, restore] = ['pg_dump', 'pg_restore'].map((program) =>
    page
      .commands(program)
      .replace('docker compose exec -T postgres', `PGHOST=${server.folder} PGPORT=${server.port}`),
  );
  const running = await Promise.all(peers.slice(0, 2).map(start));
  await running[0]!.linkedTo(1);
  assert.equal(await count(running[0]!), '1');
  await shell(backup!);
  assert.equal(await count(running[1]!), '2');
  await killAll(running);
  await shell(restore!);
  assert.equal(await count(await start('peer-3')), '2');
});

it("Kubernetes keeps a module's values in the database that the Secret names", async (t) => {
  if (!requireNamespaces(t) || !requireTool('postgres', t)) return;
  const engine = new Engine(t, ['sailring-0', 'sailring-1']);
  await startClusterDns(t, engine);
  const { port } = await database(t, engine, 'sailring', 'secret');
  const store = `postgres://sailring:secret@${engine.network.host}:${port}/sailring?sslmode=disable\n`;
  const module = join(temporaryTree(t, { 'app.mjs': source }), 'app.mjs');
  const application = applicationIn('docs/deploy/kubernetes.md').replace('app.mjs', module);
  const config = configMap.data['peer.yaml']!.replace(/^application:.*/mu, application);
  const data = { ...configMap.data, 'peer.yaml': config };
  for (const [at, station] of engine.network.stations.entries()) {
    const pod = runPod(engine, station, '127.0.0.1:5060', data, [], { store });
    await pod.started();
    assert.equal(await count(pod), String(at + 1));
    await killAll([pod]);
  }
});
