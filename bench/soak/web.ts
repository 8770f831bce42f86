import { createServer, request as send } from 'node:http';
import { WebSocket, WebSocketServer } from 'ws';
import { holdMs, patienceMs, slowResponseMs } from './times.ts';

/** A web server that responds to each request after a delay, and replies to each WebSocket message. */
export class WebServer {
  delayMs = 0;

  constructor(port: number) {
    const server = createServer((request, response) => {
      response.setHeader('Content-Type', 'text/plain');
      const delayMs = request.url?.startsWith('/slow') === true ? slowResponseMs : this.delayMs;
      setTimeout(() => response.end('x'.repeat(2_000)), delayMs);
    }).listen(port, '127.0.0.1');
    new WebSocketServer({ server }).on('connection', (socket) => {
      socket.on('message', () => socket.send('echo')).on('error', () => socket.terminate());
    });
  }
}

/** Sends one request on a new connection, and resolves with the outcome. */
export function browse(
  port: number,
  method: 'GET' | 'PUT',
  user: string,
  isAbandoned: boolean,
): Promise<string> {
  const url = `http://127.0.0.1:${port}/${isAbandoned ? 'slow' : ''}?user=${user}`;
  const signal = AbortSignal.timeout(isAbandoned ? 200 : patienceMs);
  return new Promise((resolve) => {
    send(url, { method, agent: false, signal }, (response) => {
      const { statusCode = 0 } = response;
      const outcome = statusCode === 200 ? 'completed' : `${statusCode}`;
      response.resume().on('close', () => resolve(response.complete ? outcome : 'truncated'));
    })
      .on('error', (error) => resolve(isAbandoned && signal.aborted ? 'abandoned' : error.message))
      .end(method === 'PUT' ? 'x'.repeat(200) : undefined);
  });
}

/** Exchanges one message on a new WebSocket, and resolves with the outcome. An abandoned one gets no close frame. */
export async function chat(port: number, user: string, isAbandoned: boolean): Promise<string> {
  const { promise: ended, resolve: end } = Promise.withResolvers<string>();
  const timer = setTimeout(end, patienceMs, 'timeout');
  const socket = new WebSocket(`ws://127.0.0.1:${port}/?user=${user}`)
    .on('open', () => socket.send('hello'))
    .once('message', () => setTimeout(end, holdMs, isAbandoned ? 'abandoned' : 'completed'))
    .on('error', (error) => end(error.message))
    .on('close', (code) => end(`closed with ${code}`));
  const outcome = await ended;
  clearTimeout(timer);
  if (outcome === 'completed') socket.close();
  else socket.terminate();
  return outcome;
}
