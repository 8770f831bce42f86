import type { MemoryConnection } from '../../../src/proxy/http-proxy/exchange/memory-listener.ts';
import type { Clock } from '../../../src/testing/clock.ts';
import type { HostedModule } from '../../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import type { Visit } from '../../../src/testing/web-entry.ts';
import { SimulatedWebSocket, type Tunnel } from '../../../src/testing/web-socket.ts';

export const handshake = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
  'Sec-WebSocket-Version: 13',
];

const reconnectMs = 300;

type NextVisit = () => readonly [SimulatedPeer<unknown>, Omit<Visit, 'answered'>];

/** A WebSocket client that follows the list of one routing key, and reconnects whenever its connection ends. */
export class Subscriber {
  readonly key: string;
  readonly #clock: Clock;
  readonly #nextVisit: NextVisit;
  readonly #sockets: SimulatedWebSocket[] = [];

  constructor(key: string, clock: Clock, nextVisit: NextVisit) {
    this.key = key;
    this.#clock = clock;
    this.#nextVisit = nextVisit;
  }

  /** The list as the latest connection has delivered it: first its state at the handshake, and then each broadcast. */
  get list(): string[] {
    return this.#sockets.at(-1)?.messages.join().split(',') ?? [];
  }

  connect(): void {
    const clock = this.#clock;
    const [peer, visit] = this.#nextVisit();
    let connection: MemoryConnection;
    const tunnel: Tunnel = {
      chunks: [],
      state: 'open',
      send: (chunk) => void clock.after(1, () => peer.run(() => connection.send(chunk))),
    };
    const reader: Visit['reader'] = {
      head: ({ status }) => {
        if (status === 101)
          this.#sockets.push(new SimulatedWebSocket(tunnel, new VirtualTime(clock)));
      },
      data(chunk) {
        tunnel.chunks.push(chunk);
        tunnel.onChunk?.();
      },
    };
    const answered = (): void => void clock.after(reconnectMs, () => this.connect());
    peer.run(() => {
      connection = (peer.application as HostedModule).web.open({ ...visit, reader, answered });
      connection.begin();
    });
  }
}
