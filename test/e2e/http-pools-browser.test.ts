import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { WebSocketServer } from 'ws';
import { openBrowser } from '../support/browser.ts';
import { startHttpPeer } from '../support/http-cluster.ts';
import { ringOf } from '../support/peers.ts';
import { requireTool } from '../support/tools.ts';

const rules = `<user-centric-rules>
  <http-pools>
    <request-uri return="constant.api"><match>^/api/</match></request-uri>
    <request-uri return="constant.sockets"><match>^/chat</match></request-uri>
    <request-uri return="constant.retired"><match>^/old/</match></request-uri>
    <header name="Host" return="constant.pages"><exist/></header>
  </http-pools>
</user-centric-rules>`;

/** The page shows which servers responded to itself, to an API call and to a WebSocket. */
const pageOf = (server: string): string => `<!doctype html><script type="module">
  const api = await fetch('/api/me').then((it) => (it.ok ? it.text() : it.status));
  const socket = new WebSocket('ws://' + location.host + '/chat?room=7');
  socket.onopen = () => socket.send('hello');
  const chat = await new Promise((resolve) => (socket.onmessage = (it) => resolve(it.data)));
  document.body.innerHTML = '<output>' + ['${server}', api, chat].join(', ') + '</output>';
</script><link rel="icon" href="data:,"><body>`;

/** Starts a server that keeps its sessions in memory, under a cookie that has the name of its pool. */
async function startServer(t: TestContext, pool: string, number: number) {
  const name = `${pool}-${number}`;
  const sessions = new Set<string>();
  const server = createServer((request, response) => {
    const isKnown = request.headers.cookie?.split('; ').some((it) => sessions.has(it)) === true;
    if (!isKnown) {
      const cookie = `${pool}=${randomUUID()}`;
      sessions.add(cookie);
      response.setHeader('set-cookie', `${cookie}; Path=/; HttpOnly`);
    }
    const text = `${name} ${isKnown ? 'known' : 'new'}`;
    response.setHeader('content-type', 'text/html');
    response.end(pool === 'pages' ? pageOf(text) : text);
  }).listen(0, '127.0.0.1');
  new WebSocketServer({ server }).on('connection', (socket) => {
    socket.on('error', () => socket.terminate()).on('message', () => socket.send(name));
  });
  await once(server, 'listening');
  const stop = (): void => server.close().closeAllConnections();
  t.after(stop);
  return { name, pool, port: (server.address() as AddressInfo).port, stop };
}

describe('Chromium at a site with pages, an API and WebSockets', () => {
  it('has a session in each pool through either of two peers', async (t) => {
    if (!requireTool('chromium', t)) return;
    const folder = await mkdtemp(join(tmpdir(), 'sailring-pools-'));
    t.after(() => rm(folder, { recursive: true, force: true }));
    const file = join(folder, 'rules.xml');
    await writeFile(file, rules);
    const servers = await Promise.all(
      ['pages', 'api', 'sockets'].flatMap((pool) => [1, 2].map((at) => startServer(t, pool, at))),
    );
    // Each peer has a page server as its own application, so half of the pages cross the link.
    const list = servers
      .slice(2)
      .map(({ name, pool, port }) => ({ name, pool, http: `127.0.0.1:${port}` }));
    const config = {
      pool: 'pages',
      instances: { list },
      rules: { file },
      http: { listeners: [{ address: '127.0.0.1', port: 0 }], affinityKeys: ['room'] },
    };
    const [one, two] = servers.map(({ port }) => ({ host: '127.0.0.1', port }));
    const first = await startHttpPeer(t, 'pages-1', one!, [], config);
    const peers = [first, await startHttpPeer(t, 'pages-2', two!, [first], config)];
    await ringOf(
      peers.map(({ admin }) => admin),
      servers.length,
    );

    // Cookies ignore ports, so both peers are one site for the browser.
    const page = await (await openBrowser(t)).newPage();
    const load = async (turn: number): Promise<string> => {
      await page.goto(`http://${peers[turn % 2]!.http}/`);
      return page.locator('output').innerText();
    };
    const begun = await load(0);
    assert.match(begun, /^pages-[12] new, api-[12] new, sockets-[12]$/);
    const continued = begun.replaceAll('new', 'known');
    for (let turn = 1; turn <= 6; turn++) assert.equal(await load(turn), continued);
    assert.equal(await page.evaluate(async () => (await fetch('/old/')).status), 404);

    const [pages, api, sockets] = continued.split(', ');
    const apis = servers.filter(({ pool }) => pool === 'api');
    const [home, other] = api!.startsWith('api-1') ? apis : apis.toReversed();
    home!.stop();
    assert.equal(await load(0), `${pages}, ${other!.name} new, ${sockets}`);
    assert.equal(await load(1), `${pages}, ${other!.name} known, ${sockets}`);
    other!.stop();
    assert.equal(await load(0), `${pages}, 503, ${sockets}`);
  });
});
