import { once } from 'node:events';
import type { IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { WebSocketServer, type WebSocket } from 'ws';
import { g711 } from '../../src/audio/sound/g711.ts';

export interface StreamMessage {
  readonly event: string;
  readonly start?: { readonly customParameters: Record<string, string> };
  readonly media?: { readonly payload: string };
  readonly dtmf?: { readonly digit: string };
  readonly mark?: { readonly name: string };
}

/** One stream, as its service sees it. */
export class ServedStream {
  readonly socket: WebSocket;
  readonly headers: IncomingHttpHeaders;
  readonly messages: StreamMessage[] = [];

  constructor(socket: WebSocket, headers: IncomingHttpHeaders) {
    this.socket = socket;
    this.headers = headers;
    socket.on('error', () => undefined);
    socket.on('message', (text: Buffer) => this.messages.push(JSON.parse(String(text)) as never));
  }

  get parameters(): Record<string, string> {
    return this.messages.find(({ start }) => start)?.start?.customParameters ?? {};
  }

  get keys(): string {
    return this.messages.map(({ dtmf }) => dtmf?.digit ?? '').join('');
  }

  /** The audio that has arrived, as 16-bit samples. */
  get samples(): Buffer {
    const frames = this.messages.map(({ media }) => Buffer.from(media?.payload ?? '', 'base64'));
    return Buffer.from(g711.PCMU.decode(Buffer.concat(frames)).buffer);
  }

  send(message: StreamMessage): void {
    this.socket.send(JSON.stringify(message));
  }
}

/** Starts a WebSocket server for `call.stream`, which collects its streams. */
export async function startSpeechService(
  t: TestContext,
): Promise<{ url: string; streams: ServedStream[] }> {
  const streams: ServedStream[] = [];
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  server.on('connection', (socket, { headers }) => streams.push(new ServedStream(socket, headers)));
  t.after(() => {
    for (const { socket } of streams) socket.terminate();
    server.close();
  });
  await once(server, 'listening');
  return { url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`, streams };
}
