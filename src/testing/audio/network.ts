import type { Endpoint } from '../../audio/engine/messages.ts';
import type { EngineWorld, UdpSocket } from '../../audio/engine/world.ts';
import type { Clock } from '../clock.ts';
import { seededRandom } from '../seeded-random.ts';
import { WebSocketServers } from './web-socket-servers.ts';

export interface AudioPacket {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly bytes: Uint8Array;
}

type Receiver = Parameters<EngineWorld['bind']>[1];

const latencyMs = 1;

/** Simulates the UDP ports for RTP, and the services to which calls are streamed. Its packets are not traced. */
export class AudioNetwork {
  readonly clock: Clock;
  readonly servers: WebSocketServers;
  /** Whether a module has started an engine. Until then, phones have no audio. */
  isUsed = false;
  /** Receives each packet as it is sent, and drops it by returning false. */
  filter: ((packet: AudioPacket) => boolean | undefined) | undefined;
  readonly #receivers = new Map<string, Receiver>();
  readonly #random: () => number;

  /** Audio has its own random numbers, so that it leaves the order of a seed's other events alone. */
  constructor(clock: Clock, seed: number) {
    this.clock = clock;
    this.servers = new WebSocketServers(clock);
    this.#random = seededRandom(~seed);
  }

  /** Returns an integer from 0 to below `limit`. */
  readonly random = (limit: number): number => Math.floor(this.#random() * limit);

  /** Returns undefined if the port is in use. */
  bind(own: Endpoint, receiver: Receiver): UdpSocket | undefined {
    const name = nameOf(own);
    if (this.#receivers.has(name)) return undefined;
    this.#receivers.set(name, receiver);
    return {
      send: (bytes, { address, port }) => this.send({ from: own, to: { address, port }, bytes }),
      close: () => {
        if (this.#receivers.get(name) === receiver) this.#receivers.delete(name);
      },
    };
  }

  /** Sends a packet from any address. */
  send(packet: AudioPacket): void {
    if (this.filter?.(packet) === false) return;
    const { from, to, bytes } = packet;
    this.clock.after(latencyMs, () => this.#receivers.get(nameOf(to))?.(bytes, from));
  }
}

function nameOf({ address, port }: Endpoint): string {
  return `${address}:${port}`;
}
