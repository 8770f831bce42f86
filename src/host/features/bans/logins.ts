import { BoundedCache } from '../../../base/bounded-cache.ts';
import { hashedShardOf, hashedShards, type SharedTable } from '../../../cluster/tables/index.ts';
import { keyOf, sourceIn } from './identity.ts';
import { banLimits } from './limits.ts';
import type { BanParts } from './parts.ts';

/** The hash of a phone, and the Unix time in ms of its REGISTER. */
type Phones = readonly (readonly [phone: string, atUnixMs: number])[];

/** The logins that servers have accepted from each source. Only the keepers of the source's shard can read them. */
export class Logins {
  /** Set by the owner of the file in which the logins outlast a restart of all peers. */
  onChange: (() => void) | undefined;
  readonly #clock: BanParts['clock'];
  readonly #table: SharedTable<Phones>;
  readonly #countBySource = new Map<string, number>();
  readonly #reportedAtMs = new BoundedCache<number>(banLimits.attemptsMax);

  constructor(
    { tables, clock, counters }: BanParts,
    onLogin: (source: string, account: string) => void,
  ) {
    this.#clock = clock;
    this.#table = tables.define<Phones>({
      name: 'auth-logins',
      entriesMax: banLimits.loginsMax,
      onEvicted: () => counters.count('sip_bans', 'logins-full'),
      lifeMs: () => banLimits.loginMs,
      merge: mergePhones,
      onChange: ({ key, value, before }) => {
        const source = sourceIn(key);
        const count = (this.#countBySource.get(source) ?? 0) + Number(!!value) - Number(!!before);
        if (count > 0) this.#countBySource.set(source, count);
        else this.#countBySource.delete(source);
        if (value === undefined) return;
        if (before?.some(([phone]) => value.every(([kept]) => kept !== phone)) === true)
          counters.count('sip_bans', 'phones-full');
        onLogin(source, key.slice(source.length + 1));
        this.onChange?.();
      },
    });
  }

  /** Whether a server has accepted a call or a login from a source. */
  has(source: string): boolean {
    return this.#countBySource.has(source);
  }

  phonesOf(source: string, account: string): string[] {
    const phones = this.#table.get(hashedShardOf(source), keyOf(source, account));
    return phones?.map(([phone]) => phone) ?? [];
  }

  /** The account and the phone are empty for a request without credentials. */
  add(source: string, account = '', phone = ''): void {
    const { now, unixMs } = this.#clock;
    const name = `${source} ${phone} ${account}`;
    if (now() - (this.#reportedAtMs.get(name) ?? -Infinity) < banLimits.loginRenewalMs) return;
    this.#reportedAtMs.set(name, now());
    const phones: Phones = [[phone, Math.round(unixMs())]];
    this.#table.merge(hashedShardOf(source), keyOf(source, account), phones);
  }

  all(): (readonly [key: string, phones: Phones])[] {
    return hashedShards.flatMap((shard) => [...this.#table.entriesOf(shard)]);
  }

  restore(saved: ReturnType<Logins['all']>): void {
    const oldestUnixMs = this.#clock.unixMs() - banLimits.loginMs;
    for (const [key, phones] of saved) {
      if (phones.some(([, atUnixMs]) => atUnixMs > oldestUnixMs))
        this.#table.merge(hashedShardOf(sourceIn(key)), key, phones, false);
    }
  }
}

/** Keeps the phones that have registered last. */
function mergePhones(known: Phones, other: Phones): Phones {
  const merged = [...known, ...other]
    .sort(([a, aMs], [b, bMs]) => bMs - aMs || Number(a > b) - Number(a < b))
    .filter(([phone], at, all) => all.findIndex(([name]) => name === phone) === at)
    .slice(0, banLimits.phonesMax);
  return merged.every((each, at) => each === known[at]) ? known : merged;
}
