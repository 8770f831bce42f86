import { gossipLimits } from './limits.ts';
import { canonicalAddress, endpointText, type Endpoint, type Seed } from './address.ts';
import type { SwimContext } from './context.ts';
import type { FullSync } from './full-sync.ts';
import type { Membership } from './membership.ts';

interface NamedSeed extends Seed {
  addresses: readonly string[];
}

/**
 * Joins the cluster and rejoins it after a partition. While this peer knows no other live member, it retries seeds and
 * failed members indefinitely, with back-off. Otherwise it occasionally connects to one failed member or to one seed
 * that is not a member, so that separated parts of the cluster merge.
 */
export class Joiner {
  readonly #context: SwimContext;
  readonly #membership: Membership;
  readonly #sync: FullSync;
  readonly #seeds: Record<'configured' | 'found', readonly Seed[]>;
  #fixed: readonly Endpoint[] = [];
  #named: readonly NamedSeed[] = [];
  #attempts = 0;
  #inAttempt = new Set<string>();

  constructor(context: SwimContext, membership: Membership, sync: FullSync) {
    this.#context = context;
    this.#membership = membership;
    this.#sync = sync;
    this.#seeds = { configured: context.options.seeds, found: [] };
    this.#useSeeds();
  }

  start(): void {
    this.#joinTick();
    const { reconnectIntervalMs, seedPollIntervalMs } = this.#context.options.profile;
    this.#every(gossipLimits.forgetIntervalMs, () => this.#membership.forget());
    this.#every(reconnectIntervalMs, () => this.#reconnect());
    this.#every(seedPollIntervalMs, () => {
      const { options, roster } = this.#context;
      if (options.random() < 3 / roster.liveCount()) this.#resolveAll();
    });
  }

  /** Replaces the configured or the discovered seeds. The first 256 of each are used. */
  setSeeds(origin: 'configured' | 'found', seeds: readonly Seed[]): void {
    this.#seeds[origin] = seeds;
    this.#useSeeds();
    const { roster, isLeaving } = this.#context;
    if (isLeaving || !roster.isAlone()) return;
    this.#resolveAll();
    this.#connectToSome();
  }

  /** Handles the result of a seed's DNS lookup. After a failed lookup, the previous addresses stay in use. */
  resolved(host: string, addresses: readonly string[]): void {
    const { roster, isLeaving } = this.#context;
    const usable = addresses
      .slice(0, gossipLimits.seedsMax)
      .map(canonicalAddress)
      .filter((address) => address !== undefined);
    if (usable.length === 0) return this.#context.outbox.count('gossip_seeds', 'unresolved');
    for (const seed of this.#named) if (seed.host === host) seed.addresses = usable;
    if (!isLeaving && roster.isAlone()) this.#connectToSome();
  }

  /** Rebuilds the seed lists, keeping the addresses of host names that were already resolved. */
  #useSeeds(): void {
    const seeds = Object.values(this.#seeds).flatMap((all) => all.slice(0, gossipLimits.seedsMax));
    const known = new Map(this.#named.map(({ host, addresses }) => [host, addresses]));
    const fixed: Endpoint[] = [];
    const named: NamedSeed[] = [];
    for (const seed of seeds) {
      const address = canonicalAddress(seed.host);
      if (address !== undefined) fixed.push({ address, port: seed.port });
      else named.push({ ...seed, addresses: known.get(seed.host) ?? [] });
    }
    this.#fixed = fixed;
    this.#named = named;
  }

  /** Tries to join while this peer is alone. Otherwise it only checks periodically whether the peer is alone again. */
  #joinTick(): void {
    const { timers, now, roster, options, isLeaving } = this.#context;
    if (isLeaving) return;
    const isAlone = roster.isAlone();
    this.#attempts = isAlone ? this.#attempts + 1 : 0;
    const { joinBackoffMinMs, joinBackoffMaxMs } = gossipLimits;
    const backoff = Math.min(joinBackoffMaxMs, joinBackoffMinMs * 2 ** (this.#attempts - 1));
    const delay = isAlone ? backoff * (0.5 + options.random() / 2) : joinBackoffMinMs;
    timers.schedule(now + delay, () => this.#joinTick());
    if (!isAlone) return;
    this.#inAttempt = new Set();
    this.#resolveAll();
    this.#connectToSome();
  }

  /** Connects to a few of the seeds and failed members that the current join attempt has not tried yet. */
  #connectToSome(): void {
    const { roster } = this.#context;
    const candidates = [...this.#seedEndpoints(), ...this.#failedEndpoints()].filter(
      (endpoint) => !this.#inAttempt.has(endpointText(endpoint)) && !this.#sync.isOpen(endpoint),
    );
    const room = Math.max(0, gossipLimits.joinParallel - this.#inAttempt.size);
    for (const endpoint of roster.shuffled(candidates).slice(0, room)) {
      this.#inAttempt.add(endpointText(endpoint));
      this.#sync.exchange(endpoint, true);
    }
  }

  /**
   * May start a full sync with one failed member or with one seed that is not a member. The probability is the number
   * of those members and seeds divided by the number of live members.
   */
  #reconnect(): void {
    const { roster, options, isLeaving } = this.#context;
    if (isLeaving || roster.isAlone()) return;
    const lost = [
      ...this.#failedEndpoints(),
      ...this.#seedEndpoints().filter((endpoint) => !roster.knows(endpoint)),
    ];
    if (lost.length === 0 || options.random() >= lost.length / roster.liveCount()) return;
    this.#sync.reconnect(lost[Math.floor(options.random() * lost.length)]!);
  }

  #resolveAll(): void {
    for (const host of new Set(this.#named.map((seed) => seed.host))) {
      this.#context.outbox.add({ kind: 'resolve', host });
    }
  }

  /** Returns the distinct known addresses of all seeds, except this peer's own. */
  #seedEndpoints(): readonly Endpoint[] {
    const named = this.#named.flatMap(({ addresses, port }) =>
      addresses.map((address) => ({ address, port })),
    );
    const endpoints = new Map(
      [...this.#fixed, ...named].map((endpoint) => [endpointText(endpoint), endpoint]),
    );
    endpoints.delete(endpointText(this.#context.options.endpoint));
    return [...endpoints.values()];
  }

  #failedEndpoints(): readonly Endpoint[] {
    return [...this.#context.roster.all()]
      .filter((record) => record.state === 'dead')
      .map((record) => record.endpoint);
  }

  #every(intervalMs: number, run: () => void): void {
    const { timers, now, isLeaving } = this.#context;
    if (isLeaving || intervalMs === Infinity) return;
    timers.schedule(now + intervalMs, () => {
      this.#every(intervalMs, run);
      run();
    });
  }
}
