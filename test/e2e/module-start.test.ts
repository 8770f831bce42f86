import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { buildResponse, parseSipMessage } from '../../src/protocol/sip/index.ts';
import { endPeerProcess, startPeerProcess } from '../support/peers.ts';

it('a module registers and fails over between gateways inside createApplication', async (t) => {
  const sockets = [createSocket('udp4'), createSocket('udp4')];
  await Promise.all(sockets.map((socket) => once(socket.bind(0, '127.0.0.1'), 'listening')));
  const folder = mkdtempSync(join(tmpdir(), 'sailring-module-start-'));
  t.after(() => {
    for (const socket of sockets) socket.close();
    rmSync(folder, { recursive: true });
  });
  // The first gateway stays silent.
  const gateway = sockets[1]!;
  gateway.on('message', (bytes, { port, address }) => {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok || parsed.message.method === 'ACK') return;
    const { message } = parsed;
    const final = message.method === 'INVITE' ? 486 : 200;
    const status = message.header('Authorization') === undefined ? 401 : final;
    const headers = [['WWW-Authenticate', 'Digest realm="acme", nonce="n"']] as const;
    gateway.send(buildResponse(message, { status, toTag: 'acme', headers }), port, address);
  });
  const module = join(folder, 'module.mjs');
  writeFileSync(
    module,
    `export async function createApplication({ call, send }) {
      const credentials = { user: 'ann', password: 'secret' };
      const called = await call({ uri: 'sip:1@acme.trunk.invalid', credentials, responseMs: 1_900 });
      const registered = await send({ method: 'REGISTER', uri: 'sip:acme.trunk.invalid', credentials });
      return { http: () => ({ status: 200, body: called.status + ' ' + registered.status }) };
    }`,
  );
  const gateways = sockets.map((socket) => `127.0.0.1:${socket.address().port}`);
  const peer = await startPeerProcess(t, 'peer-1', {
    application: { kind: 'embedded', module, store: 'memory' },
    trunks: [{ name: 'acme', sources: ['127.0.0.1/32'], gateways, probeIntervalMs: 0 }],
  });
  assert.equal(await (await fetch(`http://${peer.http}/`)).text(), '486 200');
  await endPeerProcess(peer, 'SIGKILL');
});
