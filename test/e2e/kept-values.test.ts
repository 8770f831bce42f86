import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { buildResponse, parseSipMessage, type SipMessage } from '../../src/protocol/sip/index.ts';
import { endPeerProcess, ringOf, startPeers, type PeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';

const host = '127.0.0.1';

/** A page reaches the values of a call only if a rule makes the Call-ID a routing key. */
const callIdRule = `<user-centric-rules>
  <sip-rules><header name="Call-ID" return="request.Call-ID"><exist/></header></sip-rules>
</user-centric-rules>`;

/** A SIP and HTTP server that knows its calls and visitors, and has its peer keep what it knows. */
class KeepingServer {
  readonly name: string;
  readonly #known = new Map<string, string>();
  readonly #sip: Socket = createSocket('udp4');
  readonly #http: Server = createServer((request, response) => {
    this.#page(request, response);
  });

  constructor(name: string) {
    this.name = name;
  }

  /** @returns what its peer must know of it */
  async start(t: TestContext): Promise<object> {
    t.after(() => {
      this.stop();
    });
    this.#sip.on('message', (datagram, { address, port }) => {
      const parsed = parseSipMessage(datagram);
      const answer = parsed.ok && parsed.message.isRequest ? this.#answer(parsed.message) : null;
      if (answer !== null) this.#sip.send(answer, port, address);
    });
    this.#sip.bind(0, host);
    this.#http.listen(0, host);
    await Promise.all([once(this.#sip, 'listening'), once(this.#http, 'listening')]);
    return {
      kind: 'upstream',
      proxyKeep: true,
      sip: { host, port: this.#sip.address().port },
      http: { host, port: (this.#http.address() as AddressInfo).port },
    };
  }

  stop(): void {
    if (!this.#http.listening) return;
    this.#sip.close();
    this.#http.close();
    this.#http.closeAllConnections();
  }

  #answer(request: SipMessage): Buffer | null {
    const { method, callId, toTag } = request;
    if (method === 'ACK') return null;
    const headers: [string, string][] = [
      ['X-Served-By', this.name],
      ['Contact', `<sip:${host}:${this.#sip.address().port}>`],
    ];
    const told = request.header('proxy-keep');
    if (method === 'INVITE' && toTag === undefined) {
      headers.push(['Proxy-Keep', this.#keep(callId, `call ${callId}`)]);
    }
    const value = this.#valueOf(callId, told);
    headers.push(['X-Value', value ?? ''], ['X-Told', String(told !== undefined)]);
    const isKnown = value !== undefined || method === 'OPTIONS';
    return buildResponse(request, { status: isKnown ? 200 : 481, toTag: this.name, headers });
  }

  #page({ url = '', headers }: IncomingMessage, response: ServerResponse): void {
    const { pathname, searchParams } = new URL(url, 'http://page.invalid');
    const visitor =
      /JSESSIONID=(\w+)/.exec(headers.cookie ?? '')?.[1] ?? randomBytes(16).toString('hex');
    if (pathname === '/login') {
      response.setHeader('Set-Cookie', `JSESSIONID=${visitor}; Path=/`);
      response.setHeader('Proxy-Keep', this.#keep(visitor, `name of ${visitor}`));
    }
    const told = headers['proxy-keep'];
    const value = this.#valueOf(searchParams.get('call') ?? visitor, told?.toString());
    response.end(JSON.stringify({ by: this.name, value, isTold: told !== undefined }));
  }

  /** @returns the field */
  #keep(id: string, value: string): string {
    this.#known.set(id, value);
    return `value=${Buffer.from(value).toString('base64url')}`;
  }

  #valueOf(id: string, told: string | undefined): string | undefined {
    const text = /\bvalue=([\w-]+)/.exec(told ?? '')?.[1];
    if (text !== undefined) this.#known.set(id, Buffer.from(text, 'base64url').toString());
    return this.#known.get(id);
  }
}

/** Three peers, each with a server beside it. */
class Machines {
  readonly #servers: readonly KeepingServer[];
  peers: readonly PeerProcess[];

  constructor(servers: readonly KeepingServer[], peers: readonly PeerProcess[]) {
    this.#servers = servers;
    this.peers = peers;
  }

  static async start(t: TestContext): Promise<Machines> {
    const servers = ['peer-1', 'peer-2', 'peer-3'].map((name) => new KeepingServer(name));
    const http = {
      listeners: [{ address: host, port: 0 }],
      affinityKeys: ['call'],
      contextRoots: [{ path: '/', kind: 'web' }],
    };
    const folder = await mkdtemp(join(tmpdir(), 'sailring-rules-'));
    t.after(() => rm(folder, { recursive: true, force: true }));
    const rules = { file: join(folder, 'rules.xml') };
    await writeFile(rules.file, callIdRule);
    const applications = await Promise.all(servers.map((server) => server.start(t)));
    const { peers } = await startPeers(
      t,
      applications.map((application) => ({ application, http, rules })),
    );
    return new Machines(servers, peers);
  }

  /** A server and its peer die. */
  async kill(name: string): Promise<void> {
    const dying = this.peers.find((peer) => peer.name === name);
    assert.ok(dying !== undefined, `there is no ${name}`);
    this.#servers.find((server) => server.name === name)?.stop();
    await endPeerProcess(dying, 'SIGKILL');
    this.peers = this.peers.filter((peer) => peer !== dying);
  }
}

interface Page {
  readonly by: string;
  readonly value?: string;
  readonly isTold: boolean;
}

async function page(peer: PeerProcess, path: string, headers = {}): Promise<Page> {
  const response = await fetch(`http://${peer.http}${path}`, { headers });
  assert.equal(response.headers.get('proxy-keep'), null);
  return (await response.json()) as Page;
}

/** Logs visitors in until one is served there. @returns its cookies */
async function visitorAt(instance: string, { http }: PeerProcess): Promise<string> {
  for (let visit = 0; visit < 20; visit++) {
    const login = await fetch(`http://${http}/login`);
    assert.equal(login.headers.get('proxy-keep'), null);
    const { by } = (await login.json()) as Page;
    const cookies = login.headers.getSetCookie().map((line) => line.split(';')[0]);
    if (by === instance) return cookies.join('; ');
  }
  throw new Error(`${instance} serves nobody`);
}

describe('Servers that keep values beside three peers', () => {
  it('go on with calls and visitors of one that has died, and hear of them once', async (t) => {
    const machines = await Machines.start(t);
    const caller = await openUdpCaller(t);
    const [first] = machines.peers;
    const forged = [`Proxy-Keep: value=${Buffer.from('forged').toString('base64url')}`];
    const call = await caller.call('room', first!.sip.udp, forged);
    const value = `call ${call.callId}`;
    const info = async (): Promise<readonly unknown[]> => {
      const { status, headers } = await caller.within(call, 'INFO', machines.peers[0]!.sip.udp);
      assert.deepEqual(headers('Proxy-Keep'), []);
      return [status, headers('X-Value')[0], headers('X-Told')[0], headers('X-Served-By')[0]];
    };
    assert.deepEqual(await info(), [200, value, 'false', call.instance]);
    const cookie = await visitorAt(call.instance, first!);
    const visitor = /JSESSIONID=(\w+)/.exec(cookie)?.[1];

    await machines.kill(call.instance);
    const [, other] = machines.peers;
    const headers = { cookie, 'proxy-keep': 'value=WA', Proxy_Keep: 'value=WA' };
    const next = await page(other!, '/', headers);
    assert.notEqual(next.by, call.instance);
    assert.deepEqual(next, { by: next.by, value: `name of ${visitor}`, isTold: true });
    assert.deepEqual(await page(other!, '/', headers), { ...next, isTold: false });

    await ringOf(
      machines.peers.map(({ admin }) => admin),
      2,
    );
    const [status, known, isTold, second] = await info();
    assert.deepEqual([status, known, isTold], [200, value, 'true']);
    assert.notEqual(second, call.instance);
    assert.deepEqual(await info(), [200, value, 'false', second]);

    await machines.kill(String(second));
    const path = `/call?call=${call.callId}`;
    const [last] = machines.peers;
    assert.deepEqual(await page(last!, path), { by: last!.name, value, isTold: true });
    assert.deepEqual(await page(last!, path), { by: last!.name, value, isTold: false });
  });
});
