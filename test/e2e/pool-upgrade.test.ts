import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { ownLevel } from '../../src/cluster/features.ts';
import { collidingKeys } from '../sim/own-sessions/site.ts';
import type { Account } from '../support/login-module.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { Postgres } from '../support/postgres.ts';
import { requireTool } from '../support/tools.ts';
import { releaseLevels, releases, sourceOfRelease } from '../support/versions.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const names = ['peer-1', 'peer-2', 'peer-3'];
const module = join(import.meta.dirname, '../support/login-module.ts');
const pool = 'accounts';
const [[ownerKey, guestKey]] = collidingKeys;

/** The only client of one session. It knows what that session must have. */
class Client implements Account {
  readonly user: string;
  writes = 0;
  readonly #query: string;
  readonly #jar = new Map<string, string>();

  /** A browser has no routing key, so only the cookie `SAILRING` selects its session. */
  constructor(user: string, kind: 'browser' | 'routing-key') {
    this.user = user;
    this.#query = kind === 'browser' ? '' : `room=${user}`;
  }

  async write(ingress: PeerProcess): Promise<void> {
    const login = this.writes === 0 ? `&login=${this.user}` : '';
    const account = await this.#send(ingress, 'POST', this.#query + login);
    assert.deepEqual(account, { user: this.user, writes: ++this.writes });
  }

  read(ingress: PeerProcess): Promise<Account> {
    return this.#send(ingress, 'GET', this.#query);
  }

  async #send({ http, name }: PeerProcess, method: string, query: string): Promise<Account> {
    const headers = { cookie: [...this.#jar.values()].join('; ') };
    const response = await fetch(`http://${http}/?${query}`, { method, headers });
    const body = await response.text();
    assert.equal(response.status, 200, `${this.user} through ${name}: ${body}`);
    for (const [pair = ''] of response.headers.getSetCookie().map((line) => line.split(';')))
      this.#jar.set(pair.split('=')[0]!, pair);
    return JSON.parse(body) as Account;
  }
}

it('A module in a named pool with PostgreSQL keeps every value and login through an upgrade under writes', async (t) => {
  if (!requireTool('postgres', t)) return;
  const release = releases.at(-1)!;
  const folder = await sourceOfRelease(t, release);
  if (folder === undefined) return;
  const released = join(folder, 'src/main.ts');
  const server = await Postgres.start();
  t.after(() => server.remove());
  const store = await server.database();
  const peers = new Map<string, PeerProcess>();
  const clients: Client[] = [];

  const start = async (name: string, program: string | undefined): Promise<void> => {
    const seeds = [...peers.values()].map(({ gossip }) => gossip);
    const config = {
      pool,
      pools: { [pool]: {} },
      application: { kind: 'embedded', module, store },
      gossip: { listen: anyPort, seeds, profile: 'fast' },
      http: { listeners: [anyPort], affinityKeys: ['room'], contextRoots: [{ path: '/', pool }] },
      drainTimeoutMs: 60_000,
      drainQuietMs: 500,
    };
    const peer = await startPeerProcess(t, name, config, program);
    await ringOf(
      [...peers.values(), peer].map(({ admin }) => admin),
      peers.size + 1,
    );
    peers.set(name, peer);
  };
  const replace = async (name: string, program: string | undefined): Promise<void> => {
    const peer = peers.get(name)!;
    peers.delete(name);
    await endPeerProcess(peer);
    await start(name, program);
  };
  const whenAt = async (level: number): Promise<void> => {
    for (const { admin } of peers.values())
      await asked(
        async () => (await (await fetch(`http://${admin}/status`)).json()).level === level,
      );
  };
  const write = (client: Client): Promise<void> =>
    client.write([...peers.values()][(clients.indexOf(client) + client.writes) % peers.size]!);
  const add = async (kind: 'browser' | 'routing-key', users: readonly string[]) => {
    const added = users.map((user) => new Client(user, kind));
    clients.push(...added);
    for (const client of added) await write(client);
    return added;
  };
  const some = (prefix: string, length: number): string[] =>
    Array.from({ length }, (_, at) => `${prefix}-${at}`);
  const expectKept = async (step: string, all: readonly Client[] = clients): Promise<void> => {
    for (const client of all)
      for (const peer of peers.values()) {
        const { user, writes } = client;
        assert.deepEqual(await client.read(peer), { user, writes }, `${user} after ${step}`);
      }
  };

  for (const name of names) await start(name, released);
  // These sessions get no request during the upgrade, so the new version first meets them in the database.
  await add('routing-key', [ownerKey, ...some('idle-room', 10)]);
  await add('browser', some('idle-browser', 4));
  const busy = [
    ...(await add('routing-key', some('room', 40))),
    ...(await add('browser', some('before', 6))),
  ];
  const laneCount = 4;
  let isWriting = true;
  t.after(() => void (isWriting = false));
  const keepWriting = async (_: unknown, lane: number): Promise<void> => {
    while (isWriting) for (let at = lane; at < busy.length; at += laneCount) await write(busy[at]!);
  };
  const untilAllHaveWritten = (): Promise<void> => {
    const before = busy.map(({ writes }) => writes);
    const isServed = (count: number, at: number) => busy[at]!.writes >= count + names.length;
    return asked(() => !isWriting || before.every(isServed));
  };
  const upgrade = async (): Promise<void> => {
    for (const name of names) {
      busy.push(...(await add('browser', some(`before-${name}`, 3))));
      await untilAllHaveWritten();
      if (isWriting) await replace(name, undefined);
    }
    if (isWriting) await whenAt(ownLevel);
    await untilAllHaveWritten();
  };
  // Each task ends the others, and all must have ended before the test stops the peers.
  const tasks = [upgrade(), ...Array.from({ length: laneCount }, keepWriting)];
  const results = await Promise.allSettled(
    tasks.map((it) => it.finally(() => (isWriting = false))),
  );
  for (const result of results) if (result.status === 'rejected') throw result.reason;

  const earlier = [...clients];
  await add('routing-key', [guestKey]);
  await add('browser', some('after', 3));
  await expectKept('the upgrade');
  t.diagnostic(`${clients.reduce((sum, it) => sum + it.writes, 0)} acknowledged writes`);

  // An older peer knows neither the session of a second routing key nor the cookie of a named pool.
  await replace(names[0]!, released);
  await whenAt(releaseLevels[release]!);
  await expectKept('a rollback', earlier);
  await replace(names[0]!, undefined);
  await whenAt(ownLevel);
  await expectKept('the second upgrade');
  for (const peer of peers.values()) await endPeerProcess(peer, 'SIGKILL');
});

it('A SQLite store keeps its values through an upgrade, a rollback and a second upgrade', async (t) => {
  const folder = await sourceOfRelease(t, releases.at(-1)!);
  if (folder === undefined) return;
  using data = mkdtempDisposableSync(join(tmpdir(), 'sailring-upgrade-'));
  const config = {
    application: { kind: 'embedded', module, store: join(data.path, 'sessions.db') },
    http: { listeners: [anyPort], affinityKeys: ['room'] },
  };
  const released = join(folder, 'src/main.ts');
  const clients: Client[] = [];
  for (const program of [released, undefined, released, undefined]) {
    const peer = await startPeerProcess(t, names[0]!, config, program);
    await ringOf([peer.admin], 1);
    clients.push(new Client(`room-${clients.length}`, 'routing-key'));
    for (const client of clients) await client.write(peer);
    await endPeerProcess(peer, 'SIGKILL');
  }
});
