import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { freeTcpPort, freeUdpPort } from '../support/free-port.ts';
import { startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';

/** A SIP server without a peer, which answers 200 to all. */
class Server {
  readonly name: string;
  readonly port: number;
  /** Call-IDs of requests that it got, pings apart, and of answers. */
  readonly requests = new Set<string>();
  readonly answers = new Map<string, string>();
  readonly #socket: Socket;

  private constructor(name: string, socket: Socket) {
    this.name = name;
    this.port = socket.address().port;
    this.#socket = socket;
    socket.on('message', (bytes, { port }) => {
      this.#take(bytes.toString(), port);
    });
  }

  static async open(t: TestContext, name: string, port = 0): Promise<Server> {
    const socket = createSocket('udp4').bind(port, host);
    t.after(() => socket[Symbol.asyncDispose]());
    await once(socket, 'listening');
    return new Server(name, socket);
  }

  close(): Promise<void> {
    return this.#socket[Symbol.asyncDispose]();
  }

  ask(method: string, callId: string, port: number, headers: string[] = [], body = ''): void {
    const isPing = callId.startsWith('ping');
    const lines = [
      `${method} sip:${isPing ? `${host}:${port}` : 'desk@example.com'} SIP/2.0`,
      `Via: SIP/2.0/UDP ${host}:${this.port};branch=z9hG4bK${callId}`,
      'Max-Forwards: 70',
      `From: <sip:${this.name}@example.com>;tag=1`,
      'To: <sip:desk@example.com>',
      `Call-ID: ${callId}`,
      `CSeq: 1 ${method}`,
      ...headers,
      `Content-Length: ${body.length}`,
      '',
      body,
    ];
    this.#socket.send(lines.join('\r\n'), port, host);
  }

  #take(text: string, port: number): void {
    const callId = /^Call-ID: (.*)\r$/im.exec(text)?.[1] ?? '';
    if (text.startsWith('SIP/2.0 ')) return void this.answers.set(callId, text.slice(8, 11));
    if (!text.startsWith('OPTIONS ')) this.requests.add(callId);
    const kept = text.split('\r\n').filter((line) => /^(?:Via|From|To|Call-ID|CSeq):/i.test(line));
    const answer = ['SIP/2.0 200 OK', ...kept, 'Content-Length: 0', '', ''].join('\r\n');
    this.#socket.send(answer, port, host);
  }
}

async function instancesOf({ admin }: PeerProcess): Promise<string[]> {
  const answer = await fetch(`http://${admin}/instances`);
  const { instances } = (await answer.json()) as { instances: { name: string }[] };
  return instances.map(({ name }) => name);
}

describe('servers without a peer', () => {
  const kinds = [{ application: { kind: 'embedded', module: 'demo' } }, {}];
  for (const application of kinds)
    it(`serve beside ${JSON.stringify(application)}`, async (t) => {
      const names = ['listed', 'registered', 'beating', 'client'] as const;
      const opened = await Promise.all(names.map((name) => Server.open(t, name)));
      const [listed, registered, beating, client] = opened as [Server, Server, Server, Server];
      const internal = await freeUdpPort();
      const peer = await startPeerProcess(t, 'peer', {
        ...application,
        sip: {
          listeners: [{ transport: 'udp', address: host, port: 0 }],
          internal: { port: internal },
        },
        instances: { list: [{ name: 'listed', sip: `${host}:${listed.port}` }] },
      });
      const put = await fetchAdmin(`http://${peer.admin}/instances/registered`, {
        method: 'PUT',
        body: JSON.stringify({ sip: `${host}:${registered.port}` }),
      });
      assert.equal(put.status, 200);
      const beat = ['Restcomm-Heartbeat: 1'];
      beating.ask('OPTIONS', 'beat', internal, beat, `ip=${host}\nudpPort=${beating.port}`);
      await asked(() => beating.answers.get('beat') === '200');
      assert.ok((await instancesOf(peer)).includes(`${host}_${beating.port}`));

      const port = Number(peer.sip.udp.split(':')[1]);
      const servers = [listed, registered, beating];
      let sent = 0;
      await asked(() => {
        client.ask('MESSAGE', `message-${++sent}`, port);
        return servers.every(({ requests }) => requests.size > 0);
      });
      // One asks in its turn, and is known by where that comes from.
      listed.ask('OPTIONS', 'own', internal);
      await asked(() => listed.answers.has('own'));
    });
});

describe('A peer without an application of its own', () => {
  async function start(t: TestContext, more: object = {}) {
    const [server, carrier] = [await Server.open(t, 'server'), await Server.open(t, 'carrier')];
    const peer = await startPeerProcess(t, 'peer', {
      sip: { listeners: [{ transport: 'udp', address: host, port: 0 }], internal: { port: 0 } },
      instances: { list: [{ name: 'server', sip: `${host}:${server.port}` }] },
      health: { probeUp: true, probeMs: 250 },
      ...more,
    });
    let pings = 0;
    const ping = async (): Promise<string | undefined> => {
      const callId = `ping-${++pings}`;
      carrier.ask('OPTIONS', callId, Number(peer.sip.udp.split(':')[1]));
      await asked(() => carrier.answers.has(callId));
      return carrier.answers.get(callId);
    };
    const readiness = async (): Promise<number> =>
      (await fetch(`http://${peer.admin}/readyz`)).status;
    return { server, ping, readiness };
  }

  it('reports by OPTIONS and /readyz whether a server can take a call', async (t) => {
    const { server, ping, readiness } = await start(t);
    assert.deepEqual([await ping(), await readiness()], ['200', 200]);
    await server.close();
    await asked(async () => (await ping()) === '503' && (await readiness()) === 503);
    await Server.open(t, 'server', server.port);
    await asked(async () => (await ping()) === '200' && (await readiness()) === 200);
  });

  it('stays ready for HTTP without a server if http.unavailableHost is set', async (t) => {
    const listeners = [{ address: host, port: 0 }];
    const http = { listeners, unavailableHost: { host: `${host}:${await freeTcpPort()}` } };
    const { server, ping, readiness } = await start(t, { http });
    await server.close();
    await asked(async () => (await ping()) === '503');
    assert.equal(await readiness(), 200);
  });
});
