import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { writeExport } from '../../src/cli/sessions/export-file.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import type { ApiBody } from '../../src/host/admin/index.ts';
import { Child } from '../cli/child.ts';
import { run } from '../cli/recorded-output.ts';
import { startClusterProcess } from '../support/cluster.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { ManualPage } from '../support/manual-page.ts';
import { Postgres } from '../support/postgres.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { listen: { address: '127.0.0.1', port: 0 } };
const module = join(import.meta.dirname, '../support/counting-module.ts');
const guide = new ManualPage('operate/session-store.md');
const root = mkdtempSync(join(tmpdir(), 'sailring-store-'));
after(() => {
  rmSync(root, { recursive: true, force: true, maxRetries: 3 });
});

/** Returns the number of requests that room 42 has had, or the status of a failure. */
async function count(http: string): Promise<string> {
  const options = { headers: { connection: 'close' } };
  const { headers, status } = await fetch(`${http}/?room=42&ConferenceName=42`, options);
  return headers.get('x-requests') ?? `status ${status}`;
}

/** Writes without a pause while a backup runs. Returns the counts before and after it. */
async function whileWriting(
  write: () => Promise<string>,
  backUp: () => Promise<void>,
): Promise<readonly [before: number, after: number]> {
  const before = Number(await write());
  const state = { isRunning: true, count: before };
  const backup = backUp().finally(() => (state.isRunning = false));
  const writes = async (): Promise<void> => {
    while (state.isRunning) assert.equal(await write(), String(++state.count));
  };
  await Promise.all([backup, writes()]);
  return [before, state.count];
}

const billingRules = `<user-centric-rules>
<http-pools><request-uri return="constant.billing"><match>^/</match></request-uri></http-pools>
<sip-rules/><http-rules><request-uri><match>room=(\\d+)</match></request-uri></http-rules>
</user-centric-rules>`;

const largeSessions = 10;
const allSame = new RegExp(`imported 0 sessions; ${largeSessions} needed no change`, 'u');

/** A host with a state home of its own. */
class Host {
  readonly folder = mkdtempSync(join(root, 'host-'));
  home = join(this.folder, 'state');
  readonly #t: TestContext;

  constructor(t: TestContext) {
    this.#t = t;
  }

  write(name: string, store?: unknown, more: object = {}): string {
    const config = {
      ...{ link: anyPort, admin: anyPort, drainTimeoutMs: 0 },
      gossip: { ...anyPort, insecure: true },
      stamps: { keys: [{ id: 'test', secret: 'a secret of the tests alone' }] },
      http: { listeners: [anyPort.listen], affinityKeys: ['room'] },
      ...{ application: { kind: 'embedded', module, store }, ...more },
    };
    writeFileSync(join(this.folder, name), JSON.stringify(config));
    return join(this.folder, name);
  }

  async shell(commands: string, env: NodeJS.ProcessEnv): Promise<void> {
    const options = { cwd: this.folder, env: { ...process.env, ...env }, timeout: 60_000 };
    await promisify(execFile)('sh', ['-ec', commands], options);
  }

  /** Writes an export file with sessions of nearly 1 MB each. */
  async largeExport(): Promise<string> {
    const values = Array.from({ length: 60 }, (_, at) => ({
      name: `${at}`,
      value: 'x'.repeat(16_000),
    }));
    const names = Array.from({ length: largeSessions }, (_, at) => `large-${at}`);
    const pages = names.map((name) => [{ digest: digestOf(name), name, values }]);
    const path = join(this.folder, 'large.jsonl');
    await writeExport(path, ReadableStream.from(pages), () => undefined);
    return path;
  }

  spawn(file: string): Child {
    return new Child(this.#t, ['start', '-c', file, '--json'], { XDG_STATE_HOME: this.home });
  }

  async refusal(file: string): Promise<string> {
    const child = this.spawn(file);
    assert.equal(await child.firstLine, undefined);
    assert.equal((await child.closed).code, 1);
    return child.err;
  }

  async start(file: string) {
    const child = this.spawn(file);
    const line = (await child.firstLine) ?? assert.fail(child.err);
    const { http, admin, gossip } = JSON.parse(line) as Record<'http' | 'admin' | 'gossip', string>;
    const page = async (path: string): Promise<string> =>
      (await fetch(`http://${admin}${path}`)).text();
    return {
      ...{ child, gossip, page },
      count: () => count(`http://${http}`),
      status: async () => JSON.parse(await page('/status')) as ApiBody<'Status'>,
      command: async (...words: string[]) => (await run([...words, '--admin', admin])).out,
      stop: (signal: NodeJS.Signals = 'SIGTERM') => (child.process.kill(signal), child.closed),
    };
  }
}

describe('A single peer without application.store', () => {
  it('keeps its values in a crash, and in a backup under writes and its restore', async (t) => {
    if (!requireTool('sqlite3', t)) return;
    const host = new Host(t);
    const file = host.write('peer.yaml');
    const first = await host.start(file);
    assert.equal(await first.count(), '1');
    const [, store] = /^session store: SQLite file (.+)$/mu.exec(await first.command('status'))!;
    const large = await host.largeExport();
    await first.command('sessions', 'import', large);
    const backUp = (path = store): Promise<void> =>
      host.shell(guide.commands('sqlite3 "'), { store: path });
    await backUp();
    const [before, after] = await whileWriting(first.count, backUp);
    await assert.rejects(backUp(`${store}.mistyped`));
    assert.equal(statSync(join(host.folder, 'sessions.backup')).mode & 0o077, 0);
    assert.equal(await first.count(), String(after + 1));
    await first.stop('SIGKILL');
    const second = await host.start(file);
    assert.equal(await second.count(), String(after + 2));
    assert.doesNotMatch(await second.command('reload'), /restart/u);
    await second.stop('SIGKILL');
    await host.shell(guide.commands('-wal'), { store });
    const third = await host.start(file);
    const restored = Number(await third.count()) - 1;
    assert.ok(restored >= before && restored <= after, `${before} ${restored} ${after}`);
    assert.match(await third.command('sessions', 'import', large), allSame);
  });

  it('does not begin empty after its file is copied or gets a dataDir', async (t) => {
    const host = new Host(t);
    const [file, copy] = [host.write('peer.yaml'), join(host.folder, 'copy.yaml')];
    const first = await host.start(file);
    await first.count();
    await first.stop();
    copyFileSync(file, copy);
    const remedy = /to continue with that, set application\.store: (\S+),/u;
    assert.match(await host.refusal(copy), remedy);
    const [, earlier] = remedy.exec(await host.refusal(copy))!;
    assert.match(await host.refusal(host.write('peer.yaml', undefined, { dataDir: 'd' })), remedy);
    assert.equal(await (await host.start(host.write('copy.yaml', earlier))).count(), '2');
    const unrelated = await host.start(host.write('other.yaml', undefined, { name: 'other' }));
    assert.equal(await unrelated.count(), '1');
  });

  it('says when it creates a store, and moves its sessions when its pool changes', async (t) => {
    const host = new Host(t);
    const write = (more = {}): string =>
      host.write('peer.yaml', undefined, { gossip: anyPort, ...more });
    const first = await host.start(write());
    await first.child.complains(/created a new, empty session store/u);
    await first.count();
    await first.stop();
    const rules = { file: join(host.folder, 'rules.xml') };
    writeFileSync(rules.file, billingRules);
    const file = write({ pool: 'billing', rules });
    const [, command] = /run "sailring (.*) FILE"/u.exec(await host.refusal(file))!;
    const mover = new Child(t, [...command!.split(' '), file], { XDG_STATE_HOME: host.home });
    assert.equal(await mover.firstLine, 'moved 1 session from the pool default to billing');
    const second = await host.start(file);
    assert.equal(await second.count(), '2');
    await second.stop();
    assert.doesNotMatch(second.child.err, /created a new/u);

    // A peer that others can join may be the first one of a second pool.
    const third = await host.start(host.write('peer.yaml'));
    await third.child.complains(
      /sessions of the pool billing, but none of this peer's pool default/u,
    );
    const isStranded = async (): Promise<boolean> =>
      /no instance serves the stored sessions of the pool billing/u.test(
        await third.command('status'),
      );
    await asked(isStranded);
    await third.command('sessions', 'move', '--from', 'billing', '--to', 'default');
    await asked(async () => !(await isStranded()));
    assert.equal(await third.count(), '3');
  });

  it('does not start without a data folder', async (t) => {
    const host = new Host(t);
    host.home = host.write('peer.yaml');
    assert.match(await host.refusal(host.home), /no data folder for the module's values/u);
  });

  it('shares its file among its worker processes', async (t) => {
    const [port, gossip] = await freeSipPorts(2, 2);
    const host = new Host(t);
    const http = { listeners: [{ port }], affinityKeys: ['room'] };
    const more = { processes: 2, http, gossip: { listen: { port: gossip } } };
    const file = host.write('peer.yaml', undefined, more);
    const first = await host.start(file);
    for (let number = 1; number <= 6; number++) assert.equal(await first.count(), String(number));
    await first.stop();
    const second = await host.start(host.write('peer.yaml'));
    assert.equal(await second.count(), '7');
  });
});

it('sailring cluster gives its peers one file', async (t) => {
  const store = join(new Host(t).folder, 'cluster.db');
  const args = ['--peers', '2', '--application', module, '--store', store];
  const { addresses } = await startClusterProcess(t, args);
  for (const [at, { http }] of addresses.peers.entries())
    assert.equal(await count(http), String(at + 1));
  assert.ok(statSync(store).isFile());
});

it('A newcomer with another store does not become ready, and the first peer stays ready', async (t) => {
  const host = new Host(t);
  const first = await host.start(host.write('a.yaml', 'a.db', { name: 'a' }));
  const gossip = { ...anyPort, seeds: [first.gossip] };
  const newcomers = Object.entries({ b: 'b.db', c: 'memory' }).map(([name, store]) =>
    host.spawn(host.write(`${name}.yaml`, store, { name, gossip })),
  );
  for (const child of newcomers) await child.complains(/a uses another session store/u);
  await asked(async () => (await first.status()).differences.length === 2);
  const { reasons, ring } = await first.status();
  assert.deepEqual([reasons, ring.members.length], [[], 1]);
  assert.equal(newcomers.map(({ out }) => out).join(''), '');
});

it('Peers with PostgreSQL report an outage, start during it, and go on after a restore', async (t) => {
  if (!requireTool('postgres', t)) return;
  const server = await Postgres.start();
  t.after(() => server.remove());
  const host = new Host(t);
  const shell = (commands: string): Promise<void> =>
    host.shell(commands, { PGHOST: server.folder, PGPORT: `${server.port}`, PGUSER: 'postgres' });
  await shell(guide.commands('createuser').replaceAll(/sudo -u postgres |--pwprompt/gu, ''));
  await server.query("ALTER USER sailring PASSWORD 'hunter2'");
  const url = `postgres://sailring:hunter2@127.0.0.1:${server.port}/sailring`;
  const wrong = await host.refusal(host.write('wrong.yaml', `${url}2`));
  assert.match(wrong, /cannot use the session store \(PostgreSQL at .*does not exist/u);
  writeFileSync(join(host.folder, 'store.url'), `${url}\n`);
  const file = host.write('a.yaml', { file: 'store.url' }, { name: 'a' });
  const first = await host.start(file);
  assert.equal(await first.count(), '1');
  const large = await host.largeExport();
  await first.command('sessions', 'import', large);
  const [before, after] = await whileWriting(first.count, () => shell(guide.commands('pg_dump')));
  assert.match(await first.command('doctor', '-c', file), /^ok +session store/mu);

  await server.crash();
  await asked(async () => /outage\{cause="down"\} 1/u.test(await first.page('/metrics')));
  const problem = /^CRITICAL.*sailring\) is down: /su;
  await asked(async () => problem.test(await first.command('status', '--check')));
  const gossip = { ...anyPort, seeds: [first.gossip] };
  const second = await host.start(host.write('b.yaml', url, { name: 'b', gossip }));
  assert.deepEqual((await first.status()).reasons, []);
  await server.resume(['fsync=off']);
  await asked(async () => (await first.command('status', '--check')).startsWith('OK'));
  await asked(async () => (await second.count()) !== 'status 503');
  const doctor = await first.command('doctor', '-c', file);
  assert.match(doctor, /^WARNING +session store.*fsync is off/mu);
  const pages = await Promise.all(['/status', '/config', '/overview'].map(second.page));
  assert.doesNotMatch([wrong, doctor, first.child.err, second.child.err, pages].join(), /hunter2/u);

  await Promise.all([first.stop(), second.stop()]);
  await shell(guide.commands('pg_restore'));
  const third = await host.start(file);
  const restored = Number(await third.count()) - 1;
  assert.ok(restored >= before && restored <= after, `${before} ${restored} ${after}`);
  assert.match(await third.command('sessions', 'import', large), allSame);
});
