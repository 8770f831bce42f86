import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { run, type Outcome } from '../cli/recorded-output.ts';
import { temporaryTree } from '../support/file-tree.ts';
import { freeTcpPort } from '../support/free-port.ts';
import { editPeerFile, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { appPassword, Postgres } from '../support/postgres.ts';
import { openUdpCaller, type Call } from '../support/sip-caller.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const stampKey = (id: string): object => ({ id, secret: `${id}-0123456789abcdef0123456789` });
const gossipKey = (id: string): string => Buffer.alloc(32, id).toString('base64');
const [formerToken, newToken] = ['former-0123456789abcdef', 'second-0123456789abcdef'];

/** A module that answers calls, and keeps the user of a login in its session. */
const module = `
import { createApplication as withLogins } from ${JSON.stringify(import.meta.resolve('../support/login-module.ts'))};
export const createApplication = (context) => ({
  ...withLogins(context),
  sip(request) {
    const headers = [['Contact', '<sip:module@example.test>']];
    if (request.method !== 'ACK') request.respond({ status: 200, headers });
  },
});
`;

describe('the secrets of three peers', () => {
  it('are rotated by reloads under calls and logins, and no step can be skipped', async (t) => {
    const folder = temporaryTree(t, { 'module.mjs': module, token: newToken });
    const tokenFile = join(folder, 'token');
    const application = { kind: 'embedded', module: join(folder, 'module.mjs'), store: 'memory' };
    const ports = [await freeTcpPort(), await freeTcpPort(), await freeTcpPort()];
    const seeds: string[][] = [[], [], []];
    const sections = (
      at: number,
      ids: string,
      token: string,
      gossipIds = ids,
    ): Record<string, unknown> => ({
      application,
      stamps: { keys: ids.split(' ').map(stampKey), onInvalid: 'reject' },
      gossip: {
        listen: { port: 0 },
        insecure: true,
        seeds: seeds[at],
        keys: gossipIds.split(' ').map(gossipKey),
      },
      admin: { listen: { port: ports[at] }, token },
      log: { level: 'fatal' },
    });
    const start = (at: number): Promise<PeerProcess> =>
      startPeerProcess(t, `peer-${at + 1}`, sections(at, 'k1', formerToken));
    const first = await start(0);
    seeds.fill([first.gossip], 1);
    const peers = [first, ...(await Promise.all([start(1), start(2)]))];
    const status = (at: number, token: string): Promise<Response> =>
      fetch(`http://${peers[at]!.admin}/status`, { headers: { authorization: `Bearer ${token}` } });
    const isWhole = async (token: string): Promise<boolean> => {
      const all = await Promise.all(peers.map(async (_, at) => (await status(at, token)).json()));
      return all.every(({ ring }: { ring: { members: unknown[] } }) => ring.members.length === 3);
    };
    await asked(() => isWhole(formerToken));

    const reload = async (at: number, ids: string, gossipIds = ids): Promise<Outcome> =>
      run(['reload', '-c', await editPeerFile(peers[at]!, sections(at, ids, newToken, gossipIds))]);
    const reloadAll = async (ids: string): Promise<void> => {
      for (const at of [0, 1, 2]) {
        const { exitCode, out, err } = await reload(at, ids);
        assert.equal(exitCode, 0, err);
        assert.match(out, /^applied: .*gossip\.keys, stamps\.keys\n$/u);
        await everyoneWorks();
      }
    };
    const refuses = async (ids: string, gossipIds: string, reason: RegExp): Promise<void> => {
      const { exitCode, err } = await reload(0, ids, gossipIds);
      assert.equal(exitCode, 1);
      assert.match(err, reason);
    };

    const caller = await openUdpCaller(t);
    const jar = new Map<string, string>();
    const browse = async ({ http }: PeerProcess, query = ''): Promise<unknown> => {
      const cookie = [...jar.values()].join('; ');
      const response = await fetch(`http://${http}/${query}`, { headers: { cookie } });
      for (const line of response.headers.getSetCookie())
        jar.set(line.split('=', 1)[0]!, line.split(';', 1)[0]!);
      return (await response.json()).user;
    };
    let calls: Call[] = [];
    /** Adds a call, and sends a request of each call and of the login through every peer. */
    const everyoneWorks = async (): Promise<void> => {
      calls.push(await caller.call(`user-${calls.length}`, peers[calls.length % 3]!.sip.udp));
      for (const peer of peers) {
        for (const call of calls)
          assert.equal((await caller.within(call, 'INFO', peer.sip.udp)).status, 200);
        assert.equal(await browse(peer), 'ann');
      }
    };
    await browse(first, '?login=ann');
    await everyoneWorks();
    assert.match(jar.get('BEKEY')!, /\.k1\./u);

    await refuses('k2 k1', 'k1', /stamps\.keys begins with the key "k2".* peer-2, peer-3/u);
    await refuses('k1', 'k2 k1', /gossip\.keys begins with the key .* peer-2, peer-3/u);
    assert.equal((await status(0, newToken)).status, 401, 'a refused reload applies nothing');
    await reloadAll('k1 k2');
    for (const at of [0, 1, 2]) assert.equal((await status(at, formerToken)).status, 401);
    await refuses('k2', 'k1 k2', /lacks the key "k1", which is still the first one at peer-2/u);
    await reloadAll('k2 k1');
    for (const name of ['BEKEY', 'BEROUTE']) assert.match(jar.get(name)!, /\.k2\./u);
    await refuses('k2', 'k2', /lacks the key "k1", but idle phones and browsers .*--force/u);
    const overview = await run(['status', '--admin', first.admin, '--token-file', tokenFile]);
    assert.match(overview.out, /refused to reload its file: stamps\.keys lacks the key "k1"/u);

    const [oldest] = calls;
    for (const call of calls)
      assert.equal((await caller.within(call, 'BYE', first.sip.udp)).status, 200);
    calls = [];
    await everyoneWorks();
    for (const at of [0, 1, 2]) {
      const file = await editPeerFile(peers[at]!, sections(at, 'k2', newToken));
      assert.equal((await run(['reload', '-c', file, '--force'])).exitCode, 0);
    }
    await everyoneWorks();
    assert.equal((await caller.within(oldest!, 'INFO', first.sip.udp)).status, 403);
    assert.equal((await caller.within(oldest!, 'SUBSCRIBE', first.sip.udp)).status, 481);
    assert.ok(await isWhole(newToken));
  });
});

describe('the password of the session store', () => {
  it('is replaced by a reload, unless the database rejects it', async (t) => {
    if (!requireTool('postgres', t)) return;
    const server = await Postgres.start();
    t.after(() => server.remove());
    const url = await server.database();
    const module = join(import.meta.dirname, '../support/login-module.ts');
    const withStore = (store: string): Record<string, unknown> => ({
      application: { kind: 'embedded', module, store },
      log: { level: 'fatal' },
    });
    const peer = await startPeerProcess(t, 'peer-1', withStore(url));
    const reload = async (store: string): Promise<Outcome> => {
      await editPeerFile(peer, withStore(store));
      return run(['reload', '--admin', peer.admin]);
    };
    const rotated = url.replace(encodeURIComponent(appPassword), 'second');
    assert.match((await reload(rotated)).err, /application\.store does not work.*password/u);
    await server.query("ALTER USER app PASSWORD 'second'");
    assert.equal((await reload(rotated)).out, 'applied: application.store\n');
    assert.equal((await reload(`${rotated}x`)).out, 'needs a restart: application.store\n');
    await server.query(
      "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'app'",
    );
    await asked(async () => (await fetch(`http://${peer.http}/?login=ann`)).ok, 20_000);
    const stored = await server.query('SELECT 1 FROM sailring_values', url);
    assert.notEqual(stored.length, 0);
  });
});
