import { createSocket, type Socket as Datagrams } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { WebSocket } from 'ws';
import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import { splitAddress, type Channel, type Endpoint, type Transports } from '../../sim/site/wire.ts';

export interface SocketWireOptions {
  /** The self-signed certificate that all parties present and trust, with its key. */
  readonly tls: { readonly cert: Buffer; readonly key: Buffer };
  /** Returns the address to which a datagram or connection really goes, as a sprayer that keeps the source does. */
  readonly spray: (remote: string, local: string) => string;
}

/** Gives strict user agents real sockets in place of the simulated wire. */
export class SocketWire implements Transports {
  readonly #options: SocketWireOptions;
  readonly #datagrams = new Map<string, Datagrams>();
  readonly #listening: Promise<unknown>[] = [];
  readonly #closers: (() => void)[] = [];

  constructor(options: SocketWireOptions) {
    this.#options = options;
  }

  /** Resolves when all sockets so far are bound. */
  async listening(): Promise<void> {
    await Promise.all(this.#listening);
  }

  listen(transport: SipTransport, local: string, choose: (source: string) => Endpoint): void {
    const { address, port } = splitAddress(local);
    if (transport === 'UDP') {
      const socket = createSocket('udp4', (bytes, from) => {
        const source = `${from.address}:${from.port}`;
        const owner = choose(source);
        // A peer keeps its servers' ports open with empty lines.
        if (bytes.length > 4) owner.receive(bytes, this.open(owner, 'UDP', local, source));
      });
      this.#datagrams.set(local, socket.bind(port, address));
      this.#listening.push(once(socket, 'listening'));
      return;
    }
    const accept = (socket: Socket): void => {
      const source = `${socket.remoteAddress}:${socket.remotePort}`;
      this.#stream(choose(source), transport, source, socket);
    };
    const server: Server =
      transport === 'TLS' ? createTlsServer(this.#options.tls, accept) : createServer(accept);
    this.#listening.push(once(server.listen(port, address), 'listening'));
    this.#closers.push(() => server.close());
  }

  open(owner: Endpoint, transport: SipTransport, local: string, remote: string): Channel {
    const target = (): ReturnType<typeof splitAddress> =>
      splitAddress(this.#options.spray(remote, local));
    if (transport === 'UDP') {
      const send = (bytes: Buffer): void => {
        const { address, port } = target();
        this.#datagrams.get(local)?.send(bytes, port, address);
      };
      return { transport, remote, isOpen: true, send };
    }
    const { address: host, port } = target();
    const localAddress = splitAddress(local).address;
    if (transport === 'WS') {
      const socket = new WebSocket(`ws://${host}:${port}`, 'sip', { localAddress });
      return this.#webSocket(owner, remote, socket);
    }
    const ends = { host, port, localAddress };
    const socket =
      transport === 'TLS' ? connectTls({ ...ends, ca: this.#options.tls.cert }) : connect(ends);
    return this.#stream(owner, transport, remote, socket);
  }

  /** Closes a UDP port, so that its address refuses. */
  close(address: string): void {
    this.#datagrams.get(address)?.close();
    this.#datagrams.delete(address);
  }

  stop(): void {
    for (const address of this.#datagrams.keys()) this.close(address);
    for (const close of this.#closers) close();
  }

  /** The strict user agents send no bodies, so a message ends with its first empty line. */
  #stream(owner: Endpoint, transport: SipTransport, remote: string, socket: Socket): Channel {
    const channel: Channel = {
      transport,
      remote,
      get isOpen() {
        return socket.writable;
      },
      send: (bytes, failed) => void socket.write(bytes, (error) => error && failed?.()),
    };
    let unread = '';
    socket.on('data', (chunk: Buffer) => {
      const heads = (unread + chunk.toString('latin1')).split('\r\n\r\n');
      unread = heads.pop()!;
      for (const head of heads.map((it) => it.trim()).filter(Boolean))
        owner.receive(Buffer.from(`${head}\r\n\r\n`, 'latin1'), channel);
    });
    socket.on('error', () => socket.destroy());
    this.#closers.push(() => socket.destroy());
    return channel;
  }

  #webSocket(owner: Endpoint, remote: string, socket: WebSocket): Channel {
    const opened = once(socket, 'open');
    const channel: Channel = {
      transport: 'WS',
      remote,
      get isOpen() {
        return socket.readyState <= WebSocket.OPEN;
      },
      send: (bytes, failed) =>
        void opened.then(
          () => socket.send(bytes),
          () => failed?.(),
        ),
    };
    socket.on('message', (bytes: Buffer) => owner.receive(bytes, channel));
    socket.on('error', () => socket.terminate());
    this.#closers.push(() => socket.terminate());
    return channel;
  }
}
