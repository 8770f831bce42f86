import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { firstLine, metric, stopAfter } from '../support/cluster.ts';
import { ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { main } from '../support/program.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const limit = 256;
const demo = { kind: 'embedded', module: 'demo' };

/** Starts a peer whose soft and hard RLIMIT_NOFILE are `limit`. */
async function startLimitedPeer(
  t: TestContext,
  application: object,
): Promise<PeerProcess & { log: () => string }> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-limit-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const file = join(folder, 'peer.yaml');
  const config = {
    name: 'limited',
    gossip: { listen: anyPort, insecure: true },
    link: { listen: anyPort },
    stamps: { keys: [{ id: 'test', secret: 'a secret of the tests alone' }] },
    sip: {
      listeners: ['udp', 'tcp'].map((transport) => ({ transport, ...anyPort })),
      internal: anyPort,
    },
    http: { listeners: [anyPort] },
    admin: { listen: anyPort },
    application,
    drainTimeoutMs: 0,
  };
  await writeFile(file, JSON.stringify(config));
  const command = [process.execPath, main, 'start', '-c', file, '--json'];
  const child = spawn('sh', ['-c', `ulimit -n ${limit} && exec "$@"`, 'sh', ...command]);
  stopAfter(t, child);
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
  const line = await firstLine(child);
  assert.ok(line !== undefined, log);
  return { ...(JSON.parse(line) as PeerProcess), log: () => log };
}

async function openConnections(t: TestContext, address: string, count: number): Promise<Socket[]> {
  const sockets: Socket[] = [];
  t.after(() => {
    for (const socket of sockets) socket.destroy();
  });
  while (sockets.length < count) {
    const socket = connect(Number(address.split(':')[1]), anyPort.address);
    sockets.push(socket);
    await once(socket, 'connect');
    socket.on('error', () => undefined).resume();
  }
  return sockets;
}

describe('a peer with a low file descriptor limit', { skip: process.platform !== 'linux' }, () => {
  it('keeps /livez, gossip and links working while clients exceed the limit', async (t) => {
    const peer = await startLimitedPeer(t, demo);
    const sockets = [
      ...(await openConnections(t, peer.sip.tcp, limit)),
      ...(await openConnections(t, peer.http, limit)),
    ];
    await asked(() => sockets.filter(({ closed }) => closed).length >= limit);

    assert.equal((await fetch(`http://${peer.admin}/livez`)).status, 200);
    const other = await startPeerProcess(t, 'other', {
      gossip: { listen: anyPort, seeds: [peer.gossip] },
      application: demo,
    });
    await ringOf([peer.admin, other.admin], 2);
    assert.ok(
      (await metric(`http://${peer.admin}`, 'sailring_descriptor_limit_total', 'client')) >= limit,
    );
    assert.match(peer.log(), /connection limits exceed the file descriptor limit of 256/);
    assert.equal(
      peer.log().match(/file descriptor limit of 256 is reached.*LimitNOFILE/g)?.length,
      1,
    );

    for (const socket of sockets) socket.destroy();
    await asked(
      async () => (await fetch(`http://${peer.http}/`).catch(() => undefined))?.ok === true,
    );
  });

  it('queues requests when upstream connections would use the reserve, and serves them later', async (t) => {
    const held: ServerResponse[] = [];
    let isHolding = true;
    const server = createServer((_request, response) => {
      if (isHolding) held.push(response);
      else response.end();
    });
    t.after(() => {
      server.close().closeAllConnections();
    });
    await once(server.listen(0, anyPort.address), 'listening');
    const { port } = server.address() as AddressInfo;
    const peer = await startLimitedPeer(t, {
      kind: 'upstream',
      sip: { host: anyPort.address, port },
      http: { host: anyPort.address, port },
    });
    const sockets = await openConnections(t, peer.http, 100);
    const accepted = (): Promise<number> =>
      metric(`http://${peer.admin}`, 'sailring_http_connections_total', 'accepted');
    await asked(async () => (await accepted()) === sockets.length);
    const responses = sockets.map(async (socket) => {
      socket.write('GET / HTTP/1.1\r\nHost: example.test\r\n\r\n');
      return String((await once(socket, 'data'))[0]).slice(0, 12);
    });
    const queued = (): Promise<number> =>
      metric(`http://${peer.admin}`, 'sailring_descriptor_limit_total', 'outgoing');
    await asked(async () => held.length + (await queued()) >= sockets.length);
    assert.ok((await queued()) > 0);

    isHolding = false;
    for (const response of held) response.end();
    assert.deepEqual(new Set(await Promise.all(responses)), new Set(['HTTP/1.1 200']));
  });
});
