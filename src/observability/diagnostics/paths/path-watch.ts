import type { Clock } from '../../../base/clock.ts';
import { Timer } from '../../../base/timer.ts';
import type { RequestLinks } from '../../../cluster/messages/index.ts';
import { livingPeers, type AnnouncedMember, type LivingPeer } from '../../../cluster/view/index.ts';
import { peerNames } from '../../status/peer-names.ts';
import { pathLimits } from './limits.ts';
import {
  nameOfPort,
  pathRequest,
  type PathReport,
  type PathResults,
  type ProbedPort,
} from './ports.ts';

/*
 * Finds ports that a firewall blocks. Such a port gets no traffic, so no counter shows it, and a host's probe of itself
 * bypasses its firewall.
 *
 * Each peer therefore asks its two neighbours, in the order of the hosts' names, to probe its ports (`path-prober.ts`).
 * Its cost is the same in a cluster of any size. The peer names only the ports that should respond now: a floating
 * address while it holds that, and none during a shutdown. It puts the results into its report, and
 * `status/checks/paths.ts` compares them, to tell a fault from a port that is closed on purpose.
 */

export interface PathWatchParts {
  readonly self: string;
  readonly clock: Clock;
  readonly links: () => RequestLinks;
  readonly members: () => readonly AnnouncedMember[];
  /** Returns the ports of this host that should respond to a prober with the given IP address. */
  readonly ports: (proberAddress: string) => readonly ProbedPort[];
}

type Result = PathReport['results'][number];

export class PathWatch {
  readonly #parts: PathWatchParts;
  readonly #timer: Timer;
  /** The latest reply of each neighbour, by {@link nameOfPort}. */
  readonly #replies = new Map<string, ReadonlyMap<string, Result>>();

  constructor(parts: PathWatchParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.start());
  }

  start(): void {
    const { clock, ports } = this.#parts;
    this.#timer.set(clock.now() + pathLimits.intervalMs);
    const neighbours = this.#neighbours();
    for (const name of this.#replies.keys())
      if (!neighbours.some((it) => it.name === name)) this.#replies.delete(name);
    for (const { name, address } of neighbours) this.#request(name, ports(address));
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Returns the ports that should respond now, with the results that are known. */
  report(): PathReport[] {
    const results = this.#neighbours().flatMap(({ name, address }) =>
      this.#parts.ports(address).flatMap((port) => {
        const result = this.#replies.get(name)?.get(nameOfPort(port));
        return result ? [{ port, result }] : [];
      }),
    );
    return Array.from(Map.groupBy(results, ({ port }) => nameOfPort(port)).values(), (alike) => ({
      ...alike[0]!.port,
      results: alike.map(({ result }) => result),
    }));
  }

  #request(from: string, ports: readonly ProbedPort[]): void {
    const { self, links } = this.#parts;
    const received = (reply: PathResults = []): void => {
      const results = ports.flatMap((port, at) => {
        const result = reply[at];
        return result ? [[nameOfPort(port), { ...result, from }] as const] : [];
      });
      this.#replies.set(from, new Map(results));
    };
    const exchange =
      ports.length === 0
        ? undefined
        : pathRequest.send(links(), from, { from: self, ports }, received);
    if (exchange === undefined) received();
  }

  /**
   * Returns the previous and the next host, each as the first peer on it. The relation is mutual, so the two directions
   * of a path can be compared.
   */
  #neighbours(): LivingPeer[] {
    const { self, members } = this.#parts;
    const peerOf = peerNames(members());
    const living = livingPeers(members());
    const here = living.find(({ name }) => name === self)?.address;
    const peers = living
      .filter((member) => peerOf(member) === member.name)
      .sort((one, other) => (one.name < other.name ? -1 : 1));
    const hosts = [...Map.groupBy(peers, ({ address }) => address).values()];
    const at = hosts.findIndex(([first]) => first!.address === here);
    if (at < 0 || hosts.length < 2) return [];
    return [...new Set([hosts.at(at - 1)![0]!, hosts[(at + 1) % hosts.length]![0]!])];
  }
}
