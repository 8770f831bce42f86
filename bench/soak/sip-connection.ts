import { randomUUID } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { WebSocket } from 'ws';
import { messageLength } from './sip-text.ts';

export const transports = ['UDP', 'TCP', 'WS'] as const;
export type Transport = (typeof transports)[number];

interface Connection {
  readonly sentBy: string;
  send(message: string): void;
  close(): void;
}

type Open = (port: number, receive: (message: string) => void) => Promise<Connection>;

/** A peer drops the datagrams that have waited during a long garbage collection, and relies on their retransmission. */
const retransmitMs = 1_000;

const ignore = (): void => undefined;

// An error before a connection is open rejects its promise. After a later error, the attempt times out.
export const open: Readonly<Record<Transport, Open>> = {
  UDP: async (port, receive) => {
    const socket = createSocket('udp4').on('error', ignore);
    let timer: NodeJS.Timeout | undefined;
    socket.bind(0, '127.0.0.1').on('message', (bytes) => {
      clearInterval(timer);
      receive(bytes.toString('latin1'));
    });
    await once(socket, 'listening');
    return {
      sentBy: `127.0.0.1:${socket.address().port}`,
      send: (message) => {
        const transmit = (): void => socket.send(message, port, '127.0.0.1');
        transmit();
        clearInterval(timer);
        if (!message.startsWith('ACK')) timer = setInterval(transmit, retransmitMs);
      },
      close: () => {
        clearInterval(timer);
        // The last datagram has not left yet.
        setImmediate(() => socket.close());
      },
    };
  },
  TCP: async (port, receive) => {
    const socket = connect(port, '127.0.0.1').setEncoding('latin1').on('error', ignore);
    let rest = '';
    socket.on('data', (text: string) => {
      rest += text;
      for (let length = messageLength(rest); length <= rest.length; length = messageLength(rest)) {
        receive(rest.slice(0, length));
        rest = rest.slice(length);
      }
    });
    await once(socket, 'connect');
    return {
      sentBy: `127.0.0.1:${socket.localPort ?? 0}`,
      send: (message) => socket.write(message),
      close: () => socket.destroy(),
    };
  },
  WS: async (port, receive) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, 'sip').on('error', ignore);
    socket.on('message', (bytes: Buffer) => receive(bytes.toString('latin1')));
    await once(socket, 'open');
    return {
      sentBy: `${randomUUID()}.invalid`,
      send: (message) => socket.send(message),
      close: () => socket.terminate(),
    };
  },
};
