import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { TestContext } from 'node:test';
import { WebSocket } from 'ws';
import { block } from './http-cases.ts';
import type { EntryPoint, HttpClients } from './http-entry-points.ts';
import { comparable, fieldsOf } from './http-seen.ts';
import { siteName } from './http-site.ts';

/** Returns what a `ws` client receives at an entry point: the handshake, the echoes, and the reply to its close frame. */
export async function echoesByWs(
  t: TestContext,
  clients: HttpClients,
  entry: EntryPoint,
): Promise<unknown> {
  const socket = open(t, clients, entry, '/socket');
  const [[answer]] = (await Promise.all([once(socket, 'upgrade'), once(socket, 'open')])) as [
    [IncomingMessage],
    unknown,
  ];
  const echoes: unknown[] = [];
  for (const message of ['', 'grüße', block]) {
    socket.send(message);
    const [data, isBinary] = (await once(socket, 'message')) as [Buffer, boolean];
    echoes.push([data.length, createHash('sha256').update(data).digest('hex'), isBinary]);
  }
  socket.close(4000, 'enough');
  const [code] = (await once(socket, 'close')) as [number];
  return [handshakeOf(answer), socket.extensions, echoes, code];
}

/** What one sees whose application closes. */
export async function closeByWs(
  t: TestContext,
  clients: HttpClients,
  entry: EntryPoint,
): Promise<unknown> {
  const socket = open(t, clients, entry, '/socket/commands');
  await once(socket, 'open');
  socket.send('close 4001 why');
  const [code, reason] = (await once(socket, 'close')) as [number, Buffer];
  return [code, reason.toString()];
}

function open(t: TestContext, clients: HttpClients, entry: EntryPoint, path: string): WebSocket {
  const url = new URL(path, clients.origin(entry).replace(/^http/, 'ws'));
  const socket = new WebSocket(url, {
    headers: { host: siteName, cookie: clients.site.cookie },
    ...(url.protocol === 'wss:' ? { ca: clients.ca, servername: siteName } : {}),
  });
  t.after(() => {
    socket.terminate();
  });
  return socket;
}

/** The answer to the handshake without what is new each time, which the client checks. */
function handshakeOf({ statusCode, statusMessage, rawHeaders }: IncomingMessage): unknown {
  const headers = fieldsOf(rawHeaders).filter(([name]) => !/^sec-websocket-accept$/i.test(name));
  return comparable({
    ...{ status: statusCode ?? 0, reason: statusMessage ?? '', headers },
    ...{ interim: [], trailers: [], body: Buffer.alloc(0) },
  });
}
