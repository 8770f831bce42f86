/** The HTTP and WebSocket clients that run in this process. Each client has users of its own, so it can predict every response. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { WebSocket } from 'ws';
import { httpMessageLength, httpPost, httpRequest, resultOf } from '../instructions/messages.ts';
import { PendingResponse, playClients, responseTimeoutMs, type Client, type Load } from './load.ts';
import type { Site } from './site.ts';

const usersEach = 20;
const clientCount = 48;

const portOf = ({ ingress }: Site, client: number): number => ingress[client % ingress.length]!;

type Check = (result: number, user: string, site: Site) => boolean;

async function openHttp(
  site: Site,
  index: number,
  requestOf: (user: string) => string,
  isRight: (response: string, user: string) => boolean,
): Promise<Client> {
  const socket = connect(portOf(site, index), '127.0.0.1').setNoDelay().setEncoding('latin1');
  await once(socket, 'connect');
  const pending = new PendingResponse();
  let text = '';
  socket.on('error', () => undefined).on('close', () => pending.close());
  socket.on('data', (piece: string) => {
    text += piece;
    if (httpMessageLength(text) === undefined) return;
    pending.settle(text);
    text = '';
  });
  let turn = 0;
  return {
    operate: async () => {
      const user = `user${index * usersEach + (turn++ % usersEach)}`;
      socket.write(requestOf(user), 'latin1');
      const response = await pending.next();
      // A late response would be taken for that of the next request.
      if (response === '') socket.destroy();
      return isRight(response, user);
    },
    close: () => socket.destroy(),
  };
}

function posts(route: string, body: string, isRight: Check, clients = clientCount): Load {
  return {
    path: route,
    play: (site, pace) =>
      playClients(site.pids, pace, clients, (index) =>
        openHttp(
          site,
          index,
          (user) => httpPost(`/${route}?user=${user}`, body),
          (response, user) => isRight(resultOf(response), user, site),
        ),
      ),
  };
}

const isFromOrigin = (response: string): boolean =>
  response.startsWith('HTTP/1.1 200 ') && response.includes('hello from origin');

export const proxiedRequests: Load = {
  path: 'http1',
  play: (site, pace) =>
    playClients(site.pids, pace, clientCount, (index) =>
      openHttp(site, index, httpRequest, isFromOrigin),
    ),
};

/** The latest count of each user at each site. It is NaN after a failed write, which may or may not have happened. */
const counts = new Map<string, number>();

export const counterWrites: Load = posts('count', '1', (count, user, { ports }) => {
  const key = `${ports.subject} ${user}`;
  const previous = counts.get(key) ?? 0;
  counts.set(key, count);
  return Number.isNaN(previous) ? count > 0 : count === previous + 1;
});

/** Posts a body to a route that responds with its length. */
export function sizedPosts(route: 'alarm' | 'upload', bytes: number, clients?: number): Load {
  return posts(route, 'x'.repeat(bytes), (length) => length === bytes, clients);
}

/** One client makes a session send requests to another session, one after the other. */
export function fetchesInTurn(times: number): Load {
  return posts('fetch', String(times), (responses) => responses === times, 1);
}

export function webSocketEchoes(bytes: number): Load {
  async function open(site: Site, index: number): Promise<Client> {
    const url = `ws://127.0.0.1:${portOf(site, index)}/echo?user=user${index}`;
    const socket = new WebSocket(url, {
      perMessageDeflate: false,
      handshakeTimeout: responseTimeoutMs,
    });
    await once(socket, 'open');
    const pending = new PendingResponse();
    socket.on('error', () => undefined).on('close', () => pending.close());
    socket.on('message', (message: Buffer) => pending.settle(message.toString('latin1')));
    let turn = 0;
    return {
      operate: async () => {
        const message = `${index} ${turn++} `.padEnd(bytes, 'x');
        socket.send(message);
        return (await pending.next()) === message;
      },
      close: () => socket.close(),
    };
  }
  return {
    path: 'echo',
    play: (site, pace) => playClients(site.pids, pace, clientCount, (index) => open(site, index)),
  };
}
