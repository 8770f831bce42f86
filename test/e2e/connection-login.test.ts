import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { startHttpPeers } from '../support/http-cluster.ts';
import { type NtlmServer, startNtlmServer } from '../support/ntlm-server.ts';
import { startPeerProcess, type PeerProcess, ringOf } from '../support/peers.ts';
import { findTool, requireTool } from '../support/tools.ts';
import { installRelease, releases } from '../support/versions.ts';

const run = promisify(execFile);
const pagesEach = 10;

/** What a user sees who asks for some pages on one connection, without the lines of failed logins. */
async function pagesOf(user: string, { http }: PeerProcess): Promise<string[]> {
  const { stdout } = await run(findTool('curl')!, [
    ...['--silent', '--show-error', '--ntlm', '--user', `${user}:secret`, '--max-time', '30'],
    `http://${http}/page/[1-${pagesEach}]`,
  ]);
  return stdout.trimEnd().split('\n');
}

/** Statuses for somebody who does not log in. */
async function strangerAt({ http }: PeerProcess): Promise<number[]> {
  const statuses: number[] = [];
  for (let at = 0; at < 10; at++) {
    const response = await fetch(`http://${http}/`);
    await response.text();
    statuses.push(response.status);
  }
  return [...new Set(statuses)];
}

const userNames = ['alice', 'bob', 'carol', 'dave', 'erin', 'frank', 'grace', 'heidi'];

/** All users at once, with strangers between them. */
async function checkUsers(peer: PeerProcess, servers: readonly NtlmServer[]): Promise<void> {
  const users = userNames.map(async (user) => {
    const pages = await pagesOf(user, peer);
    assert.equal(pages.length, pagesEach);
    // All from one server, too.
    assert.equal(new Set(pages).size, 1, pages.join());
    assert.ok(pages[0]!.startsWith(`${user} at `), pages[0]);
  });
  const [strangers] = await Promise.all([strangerAt(peer), ...users]);
  assert.deepEqual(strangers, [401]);
  const logins = servers.reduce((sum, server) => sum + server.logins, 0);
  assert.equal(logins, userNames.length);
  for (const server of servers) {
    assert.ok(server.logins > 0);
    await server.left();
  }
}

function serversOf(t: TestContext, count: number): Promise<NtlmServer[]> {
  return Promise.all(Array.from({ length: count }, (_, at) => startNtlmServer(t, `app-${at + 1}`)));
}

const applicationOf = ({ port }: NtlmServer): { host: string; port: number } => ({
  host: '127.0.0.1',
  port,
});

describe('a login that belongs to a connection', () => {
  it('is that of its client alone, as long as that is there', async (t) => {
    if (!requireTool('curl', t)) return;
    const servers = await serversOf(t, 1);
    const [peer] = await startHttpPeers(t, servers.map(applicationOf));
    await checkUsers(peer!, servers);
  });

  it('is so across a link', async (t) => {
    if (!requireTool('curl', t)) return;
    const servers = await serversOf(t, 2);
    const [peer] = await startHttpPeers(t, servers.map(applicationOf));
    await checkUsers(peer!, servers);
  });

  for (const release of releases) {
    it(`is nobody else's at a peer of ${release}`, async (t) => {
      if (!requireTool('curl', t)) return;
      const program = await installRelease(t, release);
      if (program === undefined) return;
      const server = await startNtlmServer(t, 'app-2');
      const anyPort = { address: '127.0.0.1', port: 0 };
      const config = {
        sip: { listeners: [], internal: anyPort },
        http: { listeners: [anyPort], contextRoots: [{ path: '/', kind: 'web' }] },
        application: { kind: 'upstream', http: applicationOf(server) },
      };
      const old = await startPeerProcess(t, 'peer-2', config, program);
      const peer = await startPeerProcess(t, 'peer-1', {
        ...config,
        gossip: { listen: anyPort, seeds: [old.gossip] },
      });
      await ringOf([old.admin, peer.admin], 2);
      await Promise.all(userNames.map((user) => pagesOf(user, peer)));
      assert.deepEqual(await strangerAt(old), [401]);
      assert.deepEqual(await strangerAt(peer), [401]);
    });
  }
});
