import { canonicalHost } from '../../config/address.ts';
import { upstreamLimits } from './limits.ts';
import { systemLookup } from './addresses.ts';

interface CacheEntry {
  readonly addresses: readonly string[];
  readonly untilMs: number;
}

/**
 * A DNS cache for the host names by which peers announce their applications. A message never waits for DNS: the first
 * query for a name returns no address and starts a lookup, whose result serves the retransmission.
 */
export class NamedApplications {
  readonly #now: () => number;
  readonly #lookup: (name: string) => Promise<readonly string[]>;
  readonly #cache = new Map<string, CacheEntry>();

  constructor(
    now: () => number,
    lookup: (name: string) => Promise<readonly string[]> = systemLookup,
  ) {
    this.#now = now;
    this.#lookup = lookup;
  }

  /** Returns the cached addresses of a name, and refreshes them in the background if they have expired. */
  readonly addressesOf = (name: string): readonly string[] => {
    const { addresses = [], untilMs = 0 } = this.#cache.get(name) ?? {};
    if (this.#now() >= untilMs) void this.#resolve(name, addresses);
    return addresses;
  };

  /** Resolves a name. Never rejects, and keeps the previous addresses if the lookup finds none. */
  async #resolve(name: string, before: readonly string[]): Promise<void> {
    const { namesKeptMax, resolveIntervalMs } = upstreamLimits;
    if (this.#cache.size >= namesKeptMax) this.#cache.clear();
    const untilMs = this.#now() + resolveIntervalMs;
    this.#cache.set(name, { addresses: before, untilMs });
    const found = await this.#lookup(name).catch(() => []);
    if (found.length > 0) this.#cache.set(name, { addresses: found.map(canonicalHost), untilMs });
  }
}
