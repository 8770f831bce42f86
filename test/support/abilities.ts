/*
 * Detects abilities that Linux has and that other systems, such as macOS, may lack. A test that needs one passes its
 * entry as options: `it('…', needs.loopbackAliases, …)`. Linux skips nothing, so a missing ability fails the test there.
 */
import { once } from 'node:events';
import { access } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { freeTcpPort } from './free-port.ts';

/** @param probe rejects if the system lacks the ability */
async function need(reason: string, probe: () => Promise<void>): Promise<{ skip: string | false }> {
  try {
    if (process.platform !== 'linux') await probe();
    return { skip: false };
  } catch {
    return { skip: reason };
  }
}

async function bindAliases(): Promise<void> {
  for (const address of ['127.0.0.2', '127.0.0.3', '127.0.0.4']) {
    const server = createServer().listen(0, address);
    await once(server, 'listening');
    server.close();
  }
}

async function connectToSelf(): Promise<void> {
  const [host, port] = ['127.0.0.1', await freeTcpPort()];
  const signal = AbortSignal.timeout(5_000);
  const socket = connect({ host, port, localAddress: host, localPort: port, signal });
  await once(socket, 'connect');
  socket.destroy();
}

export const needs = {
  loopbackAliases: await need('this system cannot bind 127.0.0.2 to 127.0.0.4', bindAliases),
  selfConnection: await need('this system does not connect a TCP socket to itself', connectToSelf),
  procfs: await need('this system has no /proc', () => access('/proc/self/stat')),
  fullDevice: await need('this system has no /dev/full', () => access('/dev/full')),
};
