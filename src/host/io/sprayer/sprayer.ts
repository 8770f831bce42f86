import type { Counters } from '../../../base/counters.ts';
import { formatHostPort } from '../../../base/network.ts';
import type { ListenAddress } from '../../config/config.ts';
import { readDescriptorLimit } from '../descriptor-budget.ts';
import { sprayerCapacity, sprayerLimits } from './limits.ts';
import { DatagramRelay, type SprayerMode } from './datagrams.ts';
import { Rotation } from './rotation.ts';
import { StreamRelay } from './streams.ts';
import { Target } from './target.ts';

/*
 * A minimal L4 load balancer for a cluster that runs on one machine. It takes the role that a hardware balancer, a
 * floating IP or DNS has in production.
 *
 * The sprayer does not parse SIP or HTTP. It distributes TCP connections round robin over the live peers, and UDP
 * either per datagram or per client. The peers themselves route each request to the right instance, so the sprayer
 * needs no session affinity.
 *
 * An idle TCP connection to each peer serves as the health check. Dead peers are skipped. If a peer refuses a client's
 * connection, the next peer is tried; if all peers refuse, the client's connection is reset.
 */

export type { SprayerMode } from './datagrams.ts';

export interface SprayerOptions {
  /** `per-packet` sends each datagram to the next peer; `flow` keeps a client on one peer while that peer is alive. */
  readonly mode: SprayerMode;
  /** The public SIP address, for both UDP and TCP. */
  readonly sip: ListenAddress;
  readonly http: ListenAddress;
  /** The SIP and HTTP addresses of the peers, each as `ip:port`. At least one peer is required. */
  readonly peers: readonly { readonly sip: string; readonly http: string }[];
  readonly counters: Counters;
  /** Whether each connection to a peer begins with a PROXY header, which names the client. */
  readonly sendsProxyHeader?: boolean;
}

/** The `host:port` of each public socket. */
export interface SprayerAddresses {
  readonly sip: { readonly udp: string; readonly tcp: string };
  readonly http: string;
}

/** Distributes datagrams and connections round robin over the live peers. */
export class Sprayer {
  readonly #options: SprayerOptions;
  readonly #targets: readonly Target[];
  readonly #datagrams: DatagramRelay;
  readonly #sip: StreamRelay;
  readonly #http: StreamRelay;

  constructor(options: SprayerOptions) {
    const { counters, mode, sendsProxyHeader = false } = options;
    this.#options = options;
    this.#targets = options.peers.map((peer) => new Target(peer.sip, peer.http, sendsProxyHeader));
    const rotation = (): Rotation<Target> => new Rotation(this.#targets);
    const { clientsMax, connectionsMax } = sprayerCapacity(readDescriptorLimit());
    this.#datagrams = new DatagramRelay(mode, this.#targets, rotation(), counters, clientsMax);
    this.#sip = new StreamRelay('sip', rotation(), counters, connectionsMax);
    this.#http = new StreamRelay('http', rotation(), counters, connectionsMax);
  }

  /** Binds all sockets, or none: rejects with the system's error when one cannot be bound. */
  async start(): Promise<SprayerAddresses> {
    const { sip, http } = this.#options;
    try {
      const sipPort = await this.#bindSip(sprayerLimits.portTriesMax);
      const httpPort = await this.#http.start(http.address, http.port);
      for (const target of this.#targets) target.start();
      const sipText = formatHostPort(sip.address, sipPort);
      return {
        sip: { udp: sipText, tcp: sipText },
        http: formatHostPort(http.address, httpPort),
      };
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /** The number of peers that are currently considered alive. */
  get livingPeers(): number {
    return this.#targets.filter((target) => target.isAlive).length;
  }

  /** Makes new connections wait until a promise settles, for example while the only peer restarts. */
  holdConnections(until: Promise<unknown>): void {
    this.#sip.hold(until);
    this.#http.hold(until);
  }

  async stop(): Promise<void> {
    for (const target of this.#targets) target.stop();
    this.#datagrams.stop();
    await Promise.all([this.#sip.stop(), this.#http.stop()]);
  }

  /** Binds one port for TCP and UDP. With port 0, retries if the free TCP port is already in use for UDP. */
  async #bindSip(triesLeft: number): Promise<number> {
    const { address, port } = this.#options.sip;
    const bound = await this.#sip.start(address, port);
    try {
      await this.#datagrams.start(address, bound);
      return bound;
    } catch (error) {
      if (port !== 0 || triesLeft <= 1) throw error;
      await this.#sip.stop();
      return this.#bindSip(triesLeft - 1);
    }
  }
}
