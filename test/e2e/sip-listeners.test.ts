import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createServer } from 'node:tls';
import { makeCertificate } from '../support/certificate.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { ringOf, startPeerProcess } from '../support/peers.ts';
import { openTlsCaller } from '../support/sip-caller.ts';
import { request } from '../support/sip-text.ts';
import { requireTool } from '../support/tools.ts';

const host = '127.0.0.1';
const anyPort = { address: host, port: 0 };

/** Terminates TLS and forwards the connections to these ports in clear text, round robin. */
async function endTls(t: TestContext, ports: readonly number[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-listeners-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const { certificate, key } = await makeCertificate(folder, 'front');
  let turn = 0;
  const server = createServer(
    { cert: await readFile(certificate), key: await readFile(key) },
    (outer) => {
      const inner = connect(ports[turn++ % ports.length]!, host);
      t.after(() => inner.destroy());
      for (const socket of [outer, inner]) socket.on('error', () => undefined);
      outer.pipe(inner).pipe(outer);
    },
  );
  t.after(() => server.close());
  server.listen(0, host);
  await once(server, 'listening');
  return `${host}:${(server.address() as AddressInfo).port}`;
}

async function datagrams(t: TestContext): Promise<{ socket: Socket; port: number }> {
  const socket = createSocket('udp4');
  socket.bind(0, host);
  await once(socket, 'listening');
  t.after(() => socket.close());
  return { socket, port: socket.address().port };
}

async function next(socket: Socket): Promise<string> {
  const [message] = (await once(socket, 'message')) as [Buffer];
  return message.toString('latin1');
}

describe('The SIP listeners of a peer', () => {
  it('serve clients behind a TLS terminator, and record its address in the route', async (t) => {
    if (!requireTool('openssl', t)) return;
    const ports = await freeSipPorts(2);
    const front = await endTls(t, ports);
    const admins: string[] = [];
    const seeds: string[] = [];
    for (const [at, port] of ports.entries()) {
      const listener = { transport: 'tcp', address: host, port, advertise: `tls:${front}` };
      const { admin, gossip } = await startPeerProcess(t, `peer-${at + 1}`, {
        gossip: { listen: anyPort, seeds: [...seeds] },
        sip: { listeners: [{ transport: 'udp', ...anyPort }, listener] },
        http: { listeners: [] },
        application: { kind: 'embedded', module: 'demo' },
      });
      admins.push(admin);
      seeds.push(gossip);
    }
    await ringOf(admins, ports.length);
    for (let connection = 0; connection < 4; connection++) {
      const { caller } = await openTlsCaller(t, front);
      const call = await caller.call('friend');
      assert.match(call.routes[0] ?? '', new RegExp(`^<sip:fl~[^@]+@${front};transport=tls;lr;`));
      for (const method of ['INVITE', 'BYE']) {
        assert.equal((await caller.within(call, method)).status, 200, method);
      }
    }
  });

  it('respond to the health check of a TLS terminator', async (t) => {
    const [port = 0] = await freeSipPorts(1);
    const application = await datagrams(t);
    const advertise = 'tls:sip.example.com:5061';
    await startPeerProcess(t, 'peer-1', {
      sip: {
        listeners: [{ transport: 'tcp', address: host, port, advertise }],
        internal: anyPort,
      },
      http: { listeners: [] },
      application: { kind: 'upstream', sip: { host, port: application.port } },
    });
    const balancer = connect(port, host);
    t.after(() => balancer.destroy());
    const via = [`SIP/2.0/TCP ${host}:9;branch=z9hG4bKcheck`];
    balancer.write(request({ method: 'OPTIONS', uri: `sip:${host}:${port}`, via }));
    const [answer] = (await once(balancer, 'data')) as [Buffer];
    assert.match(answer.toString('latin1'), /^SIP\/2\.0 200 /);
  });

  it('relay only requests of the application if they are internal', async (t) => {
    const [internal = 0] = await freeSipPorts(1);
    const [application, far, stranger] = [
      await datagrams(t),
      await datagrams(t),
      await datagrams(t),
    ];
    await startPeerProcess(t, 'peer-1', {
      sip: {
        listeners: [
          { transport: 'udp', ...anyPort, type: 'external' },
          { transport: 'udp', address: host, port: internal, type: 'internal' },
        ],
        internal: anyPort,
      },
      http: { listeners: [] },
      application: { kind: 'upstream', sip: { host, port: application.port } },
      log: { level: 'error' },
    });
    const message = (from: number): Buffer =>
      request({
        method: 'MESSAGE',
        uri: `sip:far@${host}:${far.port}`,
        callId: `from-${from}`,
        via: [`SIP/2.0/UDP ${host}:${from};branch=z9hG4bK${from}`],
      });
    const refused = next(stranger.socket);
    stranger.socket.send(message(stranger.port), internal, host);
    assert.match(await refused, /^SIP\/2\.0 403 /);
    const relayed = next(far.socket);
    application.socket.send(message(application.port), internal, host);
    assert.match(await relayed, new RegExp(`Call-ID: from-${application.port}\\r`));
  });
});
