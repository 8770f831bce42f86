import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile, rename, stat } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { it, type TestContext } from 'node:test';
import type { Overview } from '../../src/admin/overview/shape.ts';
import { CertbotSite, guide, hosts } from '../support/certbot-site.ts';
import { ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const [first, second] = hosts;

async function startWebServer(t: TestContext): Promise<number> {
  const server = createServer((_, response) => response.end('page')).listen(0, '127.0.0.1');
  t.after(() => {
    server.close().closeAllConnections();
  });
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Starts a sidecar peer and a peer without an application. Both also have a remote server, and a pool without any. */
async function startPeers(t: TestContext, site: CertbotSite): Promise<PeerProcess[]> {
  const [own, remote] = [await startWebServer(t), await startWebServer(t)];
  const peers: PeerProcess[] = [];
  for (const host of hosts) {
    const config = await site.configure(host);
    const sidecar = { kind: 'upstream', http: { host: '127.0.0.1', port: own } };
    const complete = {
      ...config,
      http: { ...config.http, unavailableHost: { host: `127.0.0.1:${remote}`, mode: 'proxy' } },
      application: host === first ? sidecar : undefined,
      instances: { list: [...config.instances.list, { name: 'web', http: `127.0.0.1:${remote}` }] },
      pools: { ...config.pools, closed: { optional: true } },
      // The second peer does not probe often enough to notice that certbot has started.
      health: { probeUp: true, path: '/healthz', probeMs: host === first ? 250 : '1h' },
      gossip: { listen: { address: '127.0.0.1', port: 0 }, seeds: peers.map((it) => it.gossip) },
    };
    const log = (lines: string): void => void (site.log += lines);
    peers.push(await startPeerProcess(t, `peer-${peers.length + 1}`, complete, undefined, log));
  }
  await ringOf(
    peers.map(({ admin }) => admin),
    3,
  );
  return peers;
}

async function get<Body>({ admin }: PeerProcess, path: string): Promise<Body> {
  return (await (await fetch(`http://${admin}${path}`)).json()) as Body;
}

async function request(site: CertbotSite, host: string, path: string): Promise<string> {
  const socket = await site.connect(host);
  socket.write(`GET ${path} HTTP/1.1\r\nHost: www.example.test\r\nConnection: close\r\n\r\n`);
  return text(socket);
}

/** Requests the challenge path often enough for every peer to eject certbot. */
async function scan(site: CertbotSite): Promise<void> {
  for (const host of hosts)
    for (let count = 0; count < 10; count++)
      assert.match(await request(site, host, '/.well-known/acme-challenge/x'), /^HTTP\/1.1 503/u);
}

it('issues and renews a certificate as the certbot guide says', async (t) => {
  if (!requireTool('certbot', t) || !requireTool('pebble', t) || !requireTool('openssl', t)) return;
  const site = await CertbotSite.start(t);
  await site.run(guide.commands('openssl req'));
  const peers = await startPeers(t, site);

  await scan(site);
  site.resolveTo(first);
  await site.run(guide.commands('certbot certonly'));
  const issued = await site.servedCertificate();
  assert.match(issued.issuer, /Pebble/u);

  const open = await Promise.all(hosts.map((host) => site.connect(host)));
  for (const socket of open) socket.write('GET / HTTP/1.1\r\nHost: www.example.test\r\n\r\n');
  await scan(site);
  site.resolveTo(second);
  await site.run(guide.commands('certbot renew'));
  assert.notEqual((await site.servedCertificate()).serialNumber, issued.serialNumber);

  await t.test('connections survive the renewal', async () => {
    for (const socket of open) {
      socket.write('GET / HTTP/1.1\r\nHost: www.example.test\r\nConnection: close\r\n\r\n');
      assert.equal((await text(socket)).match(/HTTP\/1.1 200/gu)?.length, 2);
    }
  });

  await t.test('each peer has forwarded a challenge', async () => {
    for (const { admin } of peers) {
      const metrics = await (await fetch(`http://${admin}/metrics`)).text();
      assert.match(metrics, /^sailring_requests_total(?=.*"certbot")(?=.*"2xx").* [1-9]/mu);
    }
  });

  await t.test('the optional pools raise no alarm', async () => {
    await scan(site);
    for (const peer of peers) {
      await asked(async () => (await get<Overview>(peer, '/overview')).pools[0]!.state === 'down');
      const { problems } = await get<Overview>(peer, '/overview');
      assert.deepEqual(problems, []);
      assert.deepEqual(await get(peer, '/readyz'), { ready: true, reasons: [], warnings: [] });
      const metrics = await (await fetch(`http://${peer.admin}/metrics`)).text();
      assert.doesNotMatch(metrics, /^sailring_requests_total.*"5xx".* [1-9]/mu);
    }
    assert.doesNotMatch(site.log, /HTTP request failed/u);
  });

  await t.test(
    'the hook installs no incomplete copy, and continues after a failed host',
    async () => {
      const again = guide.commands('/etc/letsencrypt/live');
      const file = site.path(second, 'certbot.pem');
      const before = await readFile(file, 'utf8');
      await assert.rejects(site.run(`SSH_BYTES_MAX=900 ${again}`), /could not install/u);
      assert.equal(await readFile(file, 'utf8'), before);
      await rename(file, `${file}.old`);
      await rename(site.path(first), site.path('away'));
      await assert.rejects(site.run(again), new RegExp(`on ${first}; run`, 'u'));
      assert.equal((await stat(file)).mode & 0o777, 0o640);
    },
  );
});
