import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { EventEmitter, on, once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { it, type TestContext } from 'node:test';
import { WebSocket, WebSocketServer } from 'ws';
import { buildResponse, messageOf } from '../../src/protocol/sip/index.ts';
import { run } from '../cli/recorded-output.ts';
import { ringOf, startPeerProcess } from '../support/peers.ts';
import { freeSipPorts } from '../support/free-port.ts';

const rules = `<user-centric-rules>
  <sip-pools><header name="To" return="listener.name"><exist/></header></sip-pools>
  <http-pools><header name=":listener" return="constant.second"><match>^second$</match></header></http-pools>
</user-centric-rules>`;
/** Emits the Call-ID of each CANCEL that a server receives, with that server's pool. */
const cancels = new EventEmitter();
const forged = { 'listener.name': 'second', listener: 'second' };

async function udpSocket(t: TestContext): Promise<Socket> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  t.after(() => socket.close());
  await once(socket, 'listening');
  return socket;
}

/** Starts the only instance of a pool. It names the pool in each response, and lets calls ring. */
async function startInstance(t: TestContext, pool: string): Promise<object> {
  const web = createServer((_, response) => response.end(pool)).listen(0, '127.0.0.1');
  new WebSocketServer({ server: web }).on('connection', (socket) => socket.close(1000, pool));
  t.after(() => {
    web.close().closeAllConnections();
  });
  const sip = await udpSocket(t);
  sip.on('message', (bytes, { port, address }) => {
    const request = messageOf(bytes);
    const status = request.method === 'INVITE' ? 180 : 200;
    sip.send(buildResponse(request, { status, toTag: pool }), port, address);
    if (request.method === 'CANCEL') cancels.emit(request.callId, pool);
  });
  const [http, udp] = [web.address() as AddressInfo, sip.address()];
  return { name: pool, pool, http: `127.0.0.1:${http.port}`, sip: `127.0.0.1:${udp.port}` };
}

async function webPoolsAt(port: number): Promise<string[]> {
  const url = `http://127.0.0.1:${port}/`;
  const session = connect(url);
  const overHttp2 = await text(session.request(forged));
  session.close();
  const [, reason] = (await once(new WebSocket(url, { headers: forged }), 'close')) as unknown[];
  return [await (await fetch(url, { headers: forged })).text(), overHttp2, String(reason)];
}

/** Lets a call ring through one port, cancels it through another, and returns the pool that has rung. */
async function cancelledCall(caller: Socket, callId: string, ports: number[]): Promise<string> {
  const send = (method: string, port: number): void => {
    const lines = [
      `${method} sip:1@example.com SIP/2.0`,
      `Via: SIP/2.0/UDP 127.0.0.1:${caller.address().port};branch=z9hG4bK${callId}`,
      ...['From: <sip:2@example.com>;tag=f', 'To: <sip:1@example.com>', `Call-ID: ${callId}`],
      ...[`CSeq: 1 ${method}`, 'Max-Forwards: 70', 'listener.name: second', 'Content-Length: 0'],
    ];
    caller.send(`${lines.join('\r\n')}\r\n\r\n`, port, '127.0.0.1');
  };
  const responses = on(caller, 'message');
  send('INVITE', ports[0]!);
  for await (const [bytes] of responses) {
    const { status, toTag } = messageOf(bytes as Buffer);
    if (status === 100) continue;
    assert.equal(status, 180);
    send('CANCEL', ports[1]!);
    return toTag!;
  }
  throw new Error('the socket has closed');
}

it('a listener selects the pool for SIP, HTTP/1.1, HTTP/2 and WebSockets at every peer', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-listeners-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  await writeFile(join(folder, 'rules.xml'), rules);
  const pools = ['default', 'second'];
  const list = await Promise.all(pools.map((pool) => startInstance(t, pool)));
  const free = await freeSipPorts(8);
  const ports = [0, 4].map((at) => ({
    sip: free.slice(at, at + 2),
    http: free.slice(at + 2, at + 4),
  }));
  const configOf = ({ sip, http }: (typeof ports)[number]): Record<string, unknown> => ({
    sip: {
      listeners: [
        { transport: 'udp', port: sip[0] },
        { transport: 'udp', port: sip[1], name: 'second' },
      ],
      internal: { address: '127.0.0.1', port: 0 },
    },
    http: {
      listeners: [
        { port: http[0], http2: true, name: 'first' },
        { port: http[1], http2: true, name: 'second' },
      ],
    },
    instances: { list },
    rules: { file: join(folder, 'rules.xml') },
    log: { level: 'error' },
  });
  const first = await startPeerProcess(t, 'peer-1', configOf(ports[0]!));
  const gossip = { seeds: [first.gossip] };
  const second = await startPeerProcess(t, 'peer-2', { ...configOf(ports[1]!), gossip });
  await ringOf([first.admin, second.admin], list.length);

  for (const [at, pool] of pools.entries()) {
    for (const { http } of ports) assert.deepEqual(await webPoolsAt(http[at]!), [pool, pool, pool]);
    const entries = ports.map(({ sip }) => sip[at]!);
    const callId = `call-${pool}`;
    const cancelled = once(cancels, callId);
    assert.equal(await cancelledCall(await udpSocket(t), callId, entries), pool);
    assert.deepEqual(await cancelled, [pool]);
  }
  for (const request of ['sip:1@example.com', 'http://example.com/']) {
    const explain = ['explain', request, '--peer', first.admin, '--listener'];
    assert.match((await run([...explain, 'second'])).out, /^pool +second/mu);
    assert.match((await run([...explain, 'third'])).err, /no entry of \w+.listeners .* "third"/u);
  }
});
