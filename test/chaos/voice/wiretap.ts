import type { Endpoint } from '../../../src/audio/engine/messages.ts';
import { g711 } from '../../../src/audio/sound/g711.ts';
import type { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { levels, speechUrl } from './service.ts';

const rtpHeaderBytes = 12;
/** The time for which a sender counts after its latest packet. */
const recentMs = 60;

/** What has been sent to one RTP port. */
interface Port {
  /** The time of the latest packet of each sender. */
  readonly senders: Map<string, number>;
  /** The present sound, which is undefined for silence, and the number of its packets. */
  sound: string | undefined;
  packets: number;
  soundAtMs: number;
}

const nameOf = ({ address, port }: Endpoint): string => `${address}:${port}`;

/** Watches the RTP and the ports of a cluster, and serves its streams with an echo. */
export class Wiretap {
  /** The ports that peers have bound. */
  readonly bound = new Set<string>();
  streamCount = 0;
  readonly #ports = new Map<string, Port>();
  readonly #cluster: ModuleCluster;

  constructor(cluster: ModuleCluster) {
    const { audio, clock, peers } = cluster.simulation;
    const hosts = new Set(peers.values().map(({ address }) => address.split(':')[0]));
    const bind = audio.bind.bind(audio);
    this.#cluster = cluster;
    audio.bind = (own, receiver) => {
      const [socket, name] = [bind(own, receiver), nameOf(own)];
      if (socket === undefined || !hosts.has(own.address)) return socket;
      this.bound.add(name);
      const close = (): void => {
        this.bound.delete(name);
        socket.close();
      };
      return { ...socket, close };
    };
    audio.filter = ({ from, to, bytes }) => {
      const port = this.at(nameOf(to));
      port.senders.set(nameOf(from), clock.nowMs);
      if (hosts.has(to.address)) return true;
      const [sample = 0] = g711.PCMU.decode(bytes.subarray(rtpHeaderBytes, rtpHeaderBytes + 1));
      const sound = Object.entries(levels).find(([, it]) => Math.abs(sample / it - 1) < 0.1)?.[0];
      port.packets = sound === port.sound ? port.packets + 1 : 1;
      port.sound = sound;
      if (sample !== 0) port.soundAtMs = clock.nowMs;
      // The phones need not record what they hear, which saves time.
      return false;
    };
    cluster.webSocketServer(speechUrl, (socket) => {
      this.streamCount++;
      socket.onClose(() => {
        this.streamCount--;
      });
      socket.onMessage((text) => socket.send(text));
    });
  }

  /** @param endpoint an `ip:port` */
  at(endpoint: string): Port {
    const create = (): Port => ({ senders: new Map(), sound: undefined, packets: 0, soundAtMs: 0 });
    return this.#ports.getOrInsertComputed(endpoint, create);
  }

  sendersTo(endpoint: string): string[] {
    const sinceMs = this.#cluster.simulation.clock.nowMs - recentMs;
    return [...this.at(endpoint).senders].flatMap(([name, atMs]) => (atMs > sinceMs ? name : []));
  }

  /** Whether a phone's port has exactly one sender, to which the phone sends too. */
  isConnected(endpoint: string): boolean {
    const [sender, other] = this.sendersTo(endpoint);
    return sender !== undefined && other === undefined && this.sendersTo(sender).includes(endpoint);
  }
}
