import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { openBrowser } from '../support/browser.ts';
import { startHttpPeers } from '../support/http-cluster.ts';
import { startHttpSpray } from '../support/http-spray.ts';
import type { PeerProcess } from '../support/peers.ts';
import { requireTool } from '../support/tools.ts';

const host = '127.0.0.1';

/** A server in this process; its port. */
async function serve(
  t: TestContext,
  answer: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<number> {
  const server = createServer(answer).listen(0, host);
  await once(server, 'listening');
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  return (server.address() as AddressInfo).port;
}

/**
 * A shop that keeps its sessions in memory. `/login` begins one: in a cookie with the name and attributes that the
 * query says, or in the URL.
 */
function shop(): (request: IncomingMessage, response: ServerResponse) => void {
  const sessions = new Set<string>();
  return (request, response) => {
    request.resume();
    const url = new URL(request.url ?? '', 'http://shop.example');
    const cookie = url.searchParams.get('cookie');
    const ids = [
      ...(request.headers.cookie ?? '').split(/[;=] ?/),
      url.searchParams.get('sid') ?? '',
    ];
    if (url.pathname !== '/login') {
      response.end(ids.some((id) => sessions.has(id)) ? 'welcome back' : 'who are you?');
      return;
    }
    const id = randomUUID();
    sessions.add(id);
    if (cookie !== null) response.setHeader('Set-Cookie', cookie.replace('=', `=${id}`));
    response.end(JSON.stringify({ sid: cookie === null ? id : '' }));
  };
}

/** Cookies by name, as simple clients keep them; each request enters at the next peer. */
class Visitor {
  readonly #peers: readonly PeerProcess[];
  readonly #cookies = new Map<string, string>();
  #turn = 0;

  constructor(peers: readonly PeerProcess[], first: number) {
    this.#peers = peers;
    this.#turn = first;
  }

  async ask(path: string): Promise<string> {
    const peer = this.#peers[this.#turn++ % this.#peers.length]!;
    const cookie = [...this.#cookies].map((pair) => pair.join('=')).join('; ');
    const headers = cookie === '' ? {} : { cookie };
    const request = get(`http://${peer.http}${path}`, { headers, agent: false });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    for (const line of response.headers['set-cookie'] ?? []) {
      const [, name, value] = /^([^=]+)=([^;]*)/.exec(line)!;
      if (line.includes('Max-Age=0')) this.#cookies.delete(name!);
      else this.#cookies.set(name!, value!);
    }
    return text(response);
  }
}

describe('sessions in the memory of a shop behind two peers', () => {
  it('are found by every cookie, by URL, and on the way back from another site', async (t) => {
    const ports = [await serve(t, shop()), await serve(t, shop())];
    const peers = await startHttpPeers(
      t,
      ports.map((port) => ({ host, port })),
      {
        http: {
          listeners: [{ address: host, port: 0 }],
          contextRoots: [{ path: '/', kind: 'web' }],
          affinityKeys: ['sid'],
        },
      },
    );

    for (const cookie of ['sessionId=; HttpOnly', '__Host-shop=; Secure; Path=/', 'basket=']) {
      await t.test(cookie, async () => {
        for (let first = 0; first < 4; first++) {
          const visitor = new Visitor(peers, first);
          await visitor.ask(`/login?cookie=${encodeURIComponent(cookie)}`);
          for (let page = 0; page < 3; page++) {
            assert.equal(await visitor.ask('/page'), 'welcome back');
          }
        }
      });
    }

    await t.test('a client without cookies that the shop names by a URL', async () => {
      for (let first = 0; first < 4; first++) {
        const visitor = new Visitor(peers, first);
        const { sid } = JSON.parse(await visitor.ask('/login')) as { sid: string };
        for (let page = 0; page < 3; page++) {
          assert.equal(await visitor.ask(`/page?sid=${sid}`), 'welcome back');
        }
      }
    });

    await t.test('a buyer whom the bank sends back by POST', async (st) => {
      if (!requireTool('chromium', st)) return;
      const spray = await startHttpSpray(t, peers);
      const origin = `http://shop.localhost:${spray.address.split(':')[1]!}`;
      const bank = await serve(t, (_, response) => {
        response.setHeader('Content-Type', 'text/html');
        response.end(
          `<form method="post" action="${origin}/paid"></form><script>document.forms[0].submit()</script>`,
        );
      });
      const page = await (await openBrowser(t)).newPage();
      const cookie = encodeURIComponent('basket=; SameSite=None; Secure; HttpOnly');
      for (let buyer = 0; buyer < 4; buyer++) {
        await page.context().clearCookies();
        await page.goto(`${origin}/login?cookie=${cookie}`);
        spray.end();
        await page.goto(`http://${host}:${bank}/`);
        await page.waitForURL(`${origin}/paid`);
        assert.equal(await page.locator('body').innerText(), 'welcome back');
        spray.end();
      }
    });
  });
});
