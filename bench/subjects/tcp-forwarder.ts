/**
 * The least that Node can do for HTTP: looks for the end of a head, passes the bytes on unchanged over kept
 * connections, passes back what comes. It reads nothing, checks nothing, chooses nothing, and uses its sockets
 * as a peer does.
 *
 * Usage: tcp-forwarder.ts PORT ORIGIN_PORT...
 */
import { connect, createServer } from 'node:net';
import { DirectWriter } from '../../src/host/io/node-internals/direct-write.ts';
import { lendBytes } from '../../src/host/io/node-internals/lent-bytes.ts';
import { atTurnEnd } from '../../src/host/io/turn.ts';

const [listenPort, originPort] = process.argv.slice(2).map(Number);
const idle: DirectWriter[] = [];
const askers = new Map<DirectWriter, DirectWriter>();

function pass(bytes: Buffer, to: DirectWriter): void {
  const text = bytes.toString('latin1');
  atTurnEnd(() => to.write(text));
}

function dial(): DirectWriter {
  const socket = connect({ port: originPort!, host: '127.0.0.1', noDelay: true });
  const origin = new DirectWriter(socket);
  lendBytes(socket, (bytes) => {
    const asker = askers.get(origin);
    idle.push(origin);
    if (asker !== undefined) pass(bytes, asker);
  });
  socket.on('error', () => undefined);
  return origin;
}

const server = createServer({ noDelay: true }, (client) => {
  const asker = new DirectWriter(client);
  lendBytes(client, (bytes) => {
    if (!bytes.includes('\r\n\r\n')) return;
    const origin = idle.pop() ?? dial();
    askers.set(origin, asker);
    pass(bytes, origin);
  });
  client.on('error', () => undefined);
});
server.listen(listenPort, '127.0.0.1', 4096, () => {
  console.log('ready');
});
