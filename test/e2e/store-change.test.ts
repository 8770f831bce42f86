import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { ownLevel } from '../../src/cluster/features.ts';
import { run } from '../cli/recorded-output.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { Postgres } from '../support/postgres.ts';
import { requireTool } from '../support/tools.ts';
import { releases, sourceOfRelease } from '../support/versions.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const names = ['peer-1', 'peer-2', 'peer-3'];
const module = join(import.meta.dirname, '../support/counting-module.ts');

/** The web client of one session, whose requests the module counts. */
class Client {
  acknowledged = 0;
  /** The count in the last response, and the requests since then whose connections broke. */
  #count = 0;
  #unknown = 0;
  readonly #path: string;
  readonly #jar = new Map<string, string>();

  constructor(path: string) {
    this.#path = path;
  }

  /** Returns whether the request was served, and fails if an earlier write is lost or has counted twice. */
  async write({ http }: PeerProcess): Promise<boolean> {
    const headers = { cookie: [...this.#jar.values()].join('; ') };
    const response = await fetch(`http://${http}${this.#path}`, { headers }).catch(() => undefined);
    await response?.body?.cancel();
    if (response?.ok !== true) {
      if (response?.status !== 503) this.#unknown++;
      return false;
    }
    for (const [pair = ''] of response.headers.getSetCookie().map((line) => line.split(';')))
      this.#jar.set(pair.split('=')[0]!, pair);
    const count = Number(response.headers.get('x-requests'));
    const isNext = count > this.#count && count <= this.#count + 1 + this.#unknown;
    assert.ok(isNext, `${this.#path} counts ${count} after ${this.#count}`);
    [this.#count, this.#unknown] = [count, 0];
    this.acknowledged++;
    return true;
  }
}

it('The previous release is upgraded under writes, and its values then reach PostgreSQL by the steps of the manual', async (t) => {
  if (!requireTool('postgres', t)) return;
  const released = await sourceOfRelease(t, releases.at(-1)!);
  if (released === undefined) return;
  const server = await Postgres.start();
  t.after(() => server.remove());
  const folder = await mkdtemp(join(tmpdir(), 'sailring-store-change-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const [file, peerFile] = [join(folder, 'sessions.jsonl'), join(folder, 'peer.yaml')];
  const peers = new Map<string, PeerProcess>();

  const configOf = (name: string, store: string): Record<string, unknown> => ({
    name,
    dataDir: join(folder, name),
    application: { kind: 'embedded', module, store },
    gossip: { listen: anyPort, seeds: [...peers.values()].map((it) => it.gossip), profile: 'fast' },
    http: { listeners: [anyPort], affinityKeys: ['room'] },
    log: { level: 'error' },
    drainTimeoutMs: 60_000,
    drainQuietMs: 500,
  });
  const start = async (name: string, store: string, program?: string): Promise<void> =>
    void peers.set(name, await startPeerProcess(t, name, configOf(name, store), program));
  const stop = (name: string): Promise<void> => {
    const peer = peers.get(name)!;
    peers.delete(name);
    return endPeerProcess(peer);
  };
  const whenComplete = (): Promise<void> =>
    ringOf(
      [...peers.values()].map(({ admin }) => admin),
      peers.size,
    );
  const whenAll = (member: 'level' | 'state', value: unknown): Promise<unknown> =>
    asked(async () => {
      const all = [...peers.values()].map(async ({ admin }) =>
        (await fetch(`http://${admin}/status`)).json(),
      );
      return (await Promise.all(all)).every((status) => status[member] === value);
    });
  const admin = (): string[] => ['--admin', peers.get('peer-1')!.admin];
  const sailring = async (...words: string[]): Promise<string> => {
    const { exitCode, out, err } = await run(words);
    assert.equal(exitCode, 0, err);
    return out;
  };
  let turn = 0;
  const anyPeer = (): PeerProcess => [...peers.values()][turn++ % peers.size]!;

  for (const name of names) await start(name, 'memory', join(released, 'src/main.ts'));
  await whenComplete();
  const clients = Array.from({ length: 60 }, (_, at) => new Client(at % 3 ? `/?room=r${at}` : '/'));
  for (const client of clients) assert.ok(await client.write(anyPeer()));
  // The first sessions get no request during the upgrade, and so move only as replicas.
  const busy = clients.slice(30);
  let isWriting = true;
  t.after(() => void (isWriting = false));
  const write = async (): Promise<void> => {
    while (isWriting) for (const client of busy) await client.write(anyPeer());
  };

  const upgradeAndExport = async (): Promise<void> => {
    for (const name of names) {
      await stop(name);
      await start(name, 'memory');
      await whenComplete();
    }
    await whenAll('level', ownLevel);
    for (const name of names) await sailring('instance', 'drain', name, ...admin());
    for (const name of names) await sailring('instance', 'drain', name, '--wait', ...admin());
    for (const name of names)
      await sailring('instance', 'disable', name, '--timeout', '0', ...admin());
    await whenAll('state', 'disabled');
    assert.match(await sailring('sessions', 'export', file, ...admin()), /^exported 60 sessions/u);
    // The clients go on writing, so the counts below show any request that is still served.
    for (const client of clients.slice(0, 30)) assert.equal(await client.write(anyPeer()), false);
    isWriting = false;
  };
  await Promise.all([write(), upgradeAndExport()]);

  await Promise.all(names.map(stop));
  const url = await server.database();
  await writeFile(peerFile, JSON.stringify(configOf('peer-1', url)));
  assert.equal(
    await sailring('sessions', 'import', file, '--offline', '-c', peerFile),
    'imported 60 sessions\n',
  );
  for (const name of names) await start(name, url);
  for (const name of names) await sailring('instance', 'enable', name, ...admin());
  await whenAll('state', 'ready');
  await whenComplete();

  assert.equal((await sailring('sessions', 'list', ...admin())).match(/"r\d+"/gu)!.length, 40);
  for (const client of clients) assert.ok(await client.write(anyPeer()));
  t.diagnostic(`${clients.reduce((sum, it) => sum + it.acknowledged, 0)} acknowledged writes`);
  for (const peer of peers.values()) await endPeerProcess(peer, 'SIGKILL');
});
