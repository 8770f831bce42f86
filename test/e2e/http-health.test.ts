import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer, get, type IncomingMessage } from 'node:http';
import { createSecureServer } from 'node:http2';
import type { AddressInfo, Server, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { pino } from 'pino';
import { healthLimits } from '../../src/cluster/availability/limits.ts';
import { parseConfig, type Config } from '../../src/host/config/index.ts';
import { startPeer } from '../../src/host/peer/peer.ts';
import { makeCertificate } from '../support/certificate.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';
const anyPort = { address: host, port: 0 };
const active = { path: '/healthz', probeUp: true, probeMs: 250 };

async function listen(t: TestContext, server: Server): Promise<number> {
  server.on('connection', (socket: Socket) => t.after(() => socket.destroy()));
  await once(server.listen(0, host), 'listening');
  t.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Starts a peer whose file is the current result of `keys`, also at a reload. */
async function start(t: TestContext, keys: () => object) {
  const read = (): Config => {
    const own = { listen: anyPort };
    const sip = { listeners: [], internal: anyPort };
    const file = { name: 'peer', gossip: own, link: own, admin: own, sip, log: { level: 'error' } };
    const http = { listeners: [anyPort], affinityKeys: ['room'] };
    const parsed = parseConfig(JSON.stringify({ ...file, http, ...keys() }), 'peer.yaml');
    assert.ok(parsed.ok, JSON.stringify(parsed));
    return parsed.config;
  };
  const peer = await startPeer(read(), pino({ level: 'silent' }), undefined, () =>
    Promise.resolve({ ok: true, config: read(), warnings: [] }),
  );
  t.after(() => peer.stop());
  const warns = (pattern: RegExp) =>
    asked(async () => {
      const status = await fetch(`http://${peer.addresses.admin}/status`);
      return pattern.test(((await status.json()) as { warnings: string[] }).warnings.join('\n'));
    });
  return { peer, warns };
}

describe('the health check of a real HTTP server', () => {
  for (const [protocol, version] of [
    ['http1', '1.1'],
    ['http2', '2.0'],
  ] as const) {
    it(`reaches another port with its own Host over TLS and ${protocol}`, async (t) => {
      const folder = await mkdtemp(join(tmpdir(), 'sailring-health-'));
      t.after(() => rm(folder, { recursive: true, force: true }));
      const files = await makeCertificate(folder, 'server', 'DNS:app.test');
      const pem = { cert: await readFile(files.certificate), key: await readFile(files.key) };
      const probes = new Set<string>();
      let status = 404;
      const management = createSecureServer({ ...pem, allowHTTP1: true }, (request, response) => {
        const { httpVersion, headers, socket, url } = request;
        const { servername } = socket as TLSSocket;
        probes.add(
          `${httpVersion} ${String(servername)} ${headers.host ?? request.authority}${url}`,
        );
        response.writeHead(status).end();
      });
      const health = { ...active, host: 'shop.test', port: await listen(t, management) };
      const port = await listen(t, createSecureServer(pem));
      const tls = { ca: files.certificate, serverName: 'app.test' };
      const application = { kind: 'upstream', http: { host, port, protocol, tls } };
      const { warns } = await start(t, () => ({ application, health }));
      await warns(/health check of peer gets status 404/);
      status = 503;
      await warns(/^instance peer FAILING.*its HTTP server .* rejects requests[^\n]*$/);
      status = 200;
      await warns(/^$/);
      assert.deepEqual([...probes], [`${version} app.test shop.test/healthz`]);
    });
  }

  it("keeps a session's requests with its WebSocket while only the check fails", async (t) => {
    let unready = '';
    const list: object[] = [];
    for (const name of ['a', 'b']) {
      const server = createServer(({ url }, response) => {
        if (url === '/login') response.setHeader('Set-Cookie', `sid=${randomUUID()}`);
        response.writeHead(url === '/healthz' && unready === name ? 503 : 200).end(name);
      }).on('upgrade', (_, socket) =>
        socket
          .on('error', () => undefined)
          .write(`HTTP/1.1 101 ${name}\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n`),
      );
      list.push({ name, http: `${host}:${await listen(t, server)}` });
    }
    const { peer, warns } = await start(t, () => ({
      instances: { list },
      health: { ...active, fall: 1 },
    }));
    const url = `http://${peer.addresses.http}`;
    const loginAtA = async (): Promise<string> => {
      const response = await fetch(`${url}/login`);
      const cookies = response.headers.getSetCookie().map((line) => line.split(';')[0]);
      return (await response.text()) === 'a' ? cookies.join('; ') : loginAtA();
    };
    const upload = async (cookie: string) =>
      (await fetch(url, { method: 'POST', headers: { cookie }, body: 'file' })).text();
    const open = async (cookie: string) => {
      const request = get(url, {
        headers: { cookie, connection: 'upgrade', upgrade: 'websocket' },
      });
      const [response, socket] = (await once(request, 'upgrade')) as [IncomingMessage, Socket];
      socket.on('error', () => undefined);
      return { name: response.statusMessage, socket };
    };
    const [connected, other] = [await loginAtA(), await loginAtA()];
    const first = await open(connected);
    unready = 'a';
    await warns(/FAILING/);
    const second = await open(other);
    const places = [first.name, await upload(connected), second.name, await upload(other)];
    for (const { socket } of [first, second]) socket.resetAndDestroy();
    assert.deepEqual(places, ['a', 'a', 'b', 'b']);
  });

  for (const failure of ['gets 503', 'breaks'])
    it(`keeps the sticky sessions of a server that passes it, while one URL ${failure} for all clients`, async (t) => {
      const list: object[] = [];
      for (const name of ['a', 'b']) {
        const server = createServer(({ url }, response) => {
          if (url === '/login') response.setHeader('Set-Cookie', `sid=${randomUUID()}`);
          if (url === '/poll' && failure === 'breaks') response.destroy();
          else response.writeHead(url === '/poll' ? 503 : 200).end(name);
        });
        list.push({ name, http: `${host}:${await listen(t, server)}` });
      }
      const { peer } = await start(t, () => ({
        instances: { list },
        http: { listeners: [anyPort], trustedProxies: [host] },
      }));
      const url = `http://${peer.addresses.http}`;
      const login = await fetch(`${url}/login`);
      const cookies = login.headers.getSetCookie().map((line) => line.split(';')[0]);
      const home = await login.text();
      const cookie = cookies.join('; ');
      const ejected = /http_upstream\w*\{.*"ejected".*\} [1-9]/;
      await asked(async () => {
        for (let client = 1; client <= healthLimits.httpFailedClients; client++) {
          const headers = { cookie, 'x-forwarded-for': `192.0.2.${client}` };
          await (await fetch(`${url}/poll`, { method: 'POST', headers })).text();
        }
        return ejected.test(await (await fetch(`http://${peer.addresses.admin}/metrics`)).text());
      });
      assert.equal(await (await fetch(url, { headers: { cookie } })).text(), home);
    });

  it('changes by a reload, and closes a stream only when its server is down', async (t) => {
    const hung = new Set<string>();
    const list: object[] = [];
    for (const name of ['a', 'b']) {
      const server = createServer(({ url, headers }, response) => {
        if (hung.has(name)) return;
        if (url === '/healthz') response.writeHead(headers.host === 'shop.test' ? 200 : 400).end();
        else response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write(`: ${name}\n`);
      });
      list.push({ name, http: `${host}:${await listen(t, server)}` });
    }
    let health: object = active;
    const { peer, warns } = await start(t, () => ({
      instances: { list },
      pools: { default: { health } },
    }));
    const open = async () => {
      const reader = (await fetch(`http://${peer.addresses.http}/?room=1`)).body!.getReader();
      const name = Buffer.from((await reader.read()).value as Uint8Array).toString()[2]!;
      return { name, reader };
    };
    await warns(/gets status 400 .* set health\.host/);
    const first = await open();
    health = { ...active, host: 'shop.test', timeoutMs: 1_000 };
    await peer.reload();
    await warns(/^$/);
    hung.add(first.name);
    // A stream that the reload had cut would fail here, instead of ending regularly.
    assert.equal((await first.reader.read()).done, true);
    const second = await open();
    assert.notEqual(second.name, first.name);
    await second.reader.cancel();
  });
});
