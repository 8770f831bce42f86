import { createSocket, type Socket } from 'node:dgram';
import { lookup } from 'node:dns';
import { parseHostPort } from '../config/address.ts';
import { mediaLimits } from '../../proxy/media/limits.ts';

export interface EngineReceiver {
  receive(address: string, datagram: Buffer): void;
  refused(address: string): void;
}

interface Connection {
  /** Undefined while the engine's name is being resolved. */
  socket?: Socket;
  /** The datagrams that wait until the socket is connected; undefined afterwards. */
  waiting: Set<Buffer> | undefined;
  heardAtMs: number;
}

/** The size of the receive buffer, which must hold the replies to a burst of calls. The kernel may grant less. */
const recvBufferSize = 2 ** 21;

/**
 * The UDP sockets to the media engines. Each one is connected, so it accepts only its engine's datagrams, and reports a
 * closed port at once.
 */
export class EngineSockets {
  readonly #receiver: EngineReceiver;
  readonly #now: () => number;
  readonly #connections = new Map<string, Connection>();
  #isStopped = false;

  constructor(receiver: EngineReceiver, now: () => number) {
    this.#receiver = receiver;
    this.#now = now;
  }

  /** @param address the `host:port` of an engine */
  send(address: string, datagram: Buffer): void {
    if (this.#isStopped) return;
    const known = this.#connections.get(address);
    // The name of a silent engine may have a new address, as that of a restarted container does.
    const isStale =
      known?.socket !== undefined && this.#now() - known.heardAtMs > mediaLimits.reconnectMs;
    if (isStale) this.#close(address);
    const { socket, waiting } = this.#connections.get(address) ?? this.#open(address);
    if (waiting === undefined) socket?.send(datagram, (error) => this.#sent(address, error));
    else if (waiting.size < mediaLimits.commandsMax) waiting.add(datagram);
  }

  stop(): void {
    this.#isStopped = true;
    for (const address of this.#connections.keys()) this.#close(address);
  }

  /** The kernel reports a closed port to the next read or write. */
  #sent(address: string, error: NodeJS.ErrnoException | null): void {
    if (error?.code === 'ECONNREFUSED') this.#receiver.refused(address);
  }

  #open(address: string): Connection {
    const { host, port } = parseHostPort(address)!;
    const connection: Connection = { waiting: new Set(), heardAtMs: this.#now() };
    const isCurrent = (): boolean => this.#connections.get(address) === connection;
    const failed = (): void => {
      if (!isCurrent()) return;
      if (connection.waiting !== undefined) this.#close(address);
      this.#receiver.refused(address);
    };
    this.#connections.set(address, connection);
    lookup(host, { order: 'ipv4first' }, (error, ip, family) => {
      if (error !== null || !isCurrent()) return failed();
      const socket = (connection.socket = createSocket({
        type: family === 6 ? 'udp6' : 'udp4',
        recvBufferSize,
      }));
      socket.on('error', failed);
      socket.on('message', (datagram) => {
        connection.heardAtMs = this.#now();
        this.#receiver.receive(address, datagram);
      });
      socket.once('connect', () => {
        const { waiting = [] } = connection;
        connection.waiting = undefined;
        connection.heardAtMs = this.#now();
        for (const datagram of waiting) this.send(address, datagram);
      });
      socket.connect(port, ip);
    });
    return connection;
  }

  #close(address: string): void {
    this.#connections.get(address)?.socket?.close();
    this.#connections.delete(address);
  }
}
