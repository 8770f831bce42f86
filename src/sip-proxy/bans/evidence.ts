import { BoundedCache } from '../../base/bounded-cache.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { Timer } from '../../base/timer.ts';
import { featureLevels } from '../../cluster/features.ts';
import { hashedShardOf, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { SourceBuckets } from '../../base/source-buckets.ts';
import { sourceText, type BanList, type BanSettings } from './ban-list.ts';
import { banDefaults, banLimits } from './limits.ts';
import { covers, score, sparedOf, type Failure, type Finding } from './score.ts';

export interface EvidenceParts {
  readonly tables: SharedTables;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly list: BanList;
  /** Returns undefined if guessers are only reported. */
  readonly settings: () => BanSettings | undefined;
  /** Whether all peers share their tables. Otherwise this process misses the retries and logins that others see. */
  readonly isShared: () => boolean;
}

/** The hash of a phone, and the Unix time in ms of its REGISTER. */
type Registered = readonly [phone: string, atUnixMs: number];

/**
 * Collects the failures and logins of each source in the shard that the source's hash selects. The owner of that shard
 * scores them, and adds its findings to the ban list. Each table key is the source, a space and a name.
 */
export class Evidence {
  readonly #parts: EvidenceParts;
  readonly #failures: SharedTable<Failure>;
  /** The exchanges in which a server has accepted the credentials. Their failures were mere re-challenges. */
  readonly #passes: SharedTable<number>;
  readonly #logins: SharedTable<readonly Registered[]>;
  /** The entries of the kept shards by source: the failures by table key, and the phones by account. */
  readonly #failuresOf = new Map<string, Map<string, Failure>>();
  readonly #loginsOf = new Map<string, Map<string, readonly string[]>>();
  readonly #reportedAtMs = new BoundedCache<number>(banLimits.attemptsMax);
  readonly #rates = new SourceBuckets(
    {
      requestsPerSecond: banLimits.sourceFailuresPerSecond,
      burst: banLimits.sourceFailuresMax,
      allow: [],
    },
    banLimits.attemptsMax,
  );
  /** The sources whose failures are to be scored, and those whose bans are to be compared with their logins. */
  readonly #due = new Set<string>();
  readonly #toReview = new Set<string>();
  readonly #timer: Timer;

  constructor(parts: EvidenceParts) {
    const { tables, clock, counters } = parts;
    const onEvicted = (): void => counters.count('sip_bans', 'evidence-full');
    this.#parts = parts;
    this.#timer = new Timer(clock, () => this.#scoreDue());
    this.#failures = tables.define<Failure>({
      name: 'auth-failures',
      level: featureLevels.sharedTables,
      entriesMax: banLimits.eventsMax,
      onEvicted,
      lifeMs: () => (parts.settings() ?? banDefaults).withinMs,
      onChange: ({ key, value }) => {
        const source = sourceIn(key);
        const create = (): Map<string, Failure> => new OldestFirstMap(banLimits.sourceFailuresMax);
        index(this.#failuresOf, source, key, value, create);
        if (value !== undefined) this.#scoreSoon(source);
      },
    });
    this.#passes = tables.define<number>({
      name: 'auth-passes',
      level: featureLevels.sharedTables,
      entriesMax: banLimits.eventsMax,
      onEvicted,
      lifeMs: () => transactionLimits.timeoutMs,
      merge: Math.max,
      onChange: ({ key, value }) => {
        if (value !== undefined) this.#scoreSoon(sourceIn(key));
      },
    });
    this.#logins = tables.define<readonly Registered[]>({
      name: 'auth-logins',
      level: featureLevels.sharedTables,
      entriesMax: banLimits.loginsMax,
      onEvicted: () => counters.count('sip_bans', 'logins-full'),
      lifeMs: () => banLimits.loginMs,
      merge: mergePhones,
      onChange: ({ key, value, before }) => {
        const source = sourceIn(key);
        const phones = value?.map(([phone]) => phone);
        if (before?.some(([phone]) => phones?.includes(phone) === false) === true)
          counters.count('sip_bans', 'phones-full');
        index(this.#loginsOf, source, key.slice(source.length + 1), phones, () => new Map());
        if (value !== undefined) this.reviewSoon(source);
      },
    });
  }

  /** @param id identifies the request, so that a retransmission through another peer counts once */
  failed(address: string, id: string, failure: Failure): void {
    const { counters, clock, isShared } = this.#parts;
    counters.count('sip_auth_failures', failure.kind === 'challenge' ? 'challenged' : 'forbidden');
    if (!failure.isAnswer && !isShared()) return;
    if (!this.#rates.take(address, clock.now())) return counters.count('sip_bans', 'source-rate');
    const source = sourceText(address);
    this.#failures.merge(hashedShardOf(source), `${source} ${id}`, failure);
  }

  passed(address: string, exchange: string): void {
    const source = sourceText(address);
    this.#passes.merge(hashedShardOf(source), `${source} ${exchange}`, this.#unixMs(), false);
  }

  registered(address: string, account: string, phone: string): void {
    const nowMs = this.#parts.clock.now();
    const name = `${address} ${phone} ${account}`;
    if (nowMs - (this.#reportedAtMs.get(name) ?? -Infinity) < banLimits.loginRenewalMs) return;
    this.#reportedAtMs.set(name, nowMs);
    const source = sourceText(address);
    this.#logins.merge(hashedShardOf(source), `${source} ${account}`, [[phone, this.#unixMs()]]);
  }

  /**
   * Makes the bans of a source spare its logins. A peer on the other side of a partition may have issued them without
   * knowing these logins. Every keeper does this, because a review only adds to what a ban spares.
   */
  reviewSoon(source: string): void {
    if (!this.#loginsOf.has(source) || this.#parts.list.findingsAt(source).length === 0) return;
    this.#toReview.add(source);
    this.#timer.noLaterThan(this.#parts.clock.now() + banLimits.scoreMs);
  }

  stop(): void {
    this.#timer.stop();
  }

  #scoreSoon(source: string): void {
    if (!this.#failuresOf.has(source)) return;
    this.#due.add(source);
    this.#timer.noLaterThan(this.#parts.clock.now() + banLimits.scoreMs);
  }

  #scoreDue(): void {
    const [toReview, due] = [[...this.#toReview], [...this.#due]];
    this.#toReview.clear();
    this.#due.clear();
    for (const source of toReview) this.#review(source);
    for (const source of due) this.#score(source);
  }

  #review(source: string): void {
    const { list } = this.#parts;
    const logins = this.#loginsOf.get(source);
    if (logins === undefined) return;
    for (const ban of list.findingsAt(source))
      if (ban.isEnforced && !ban.isOwn) list.spare(source, ban, sparedOf(ban.account, logins));
  }

  #score(source: string): void {
    const { tables, list, counters } = this.#parts;
    const { threshold, isEnforced, forMs } = this.#policy();
    const shard = hashedShardOf(source);
    const listed = list.findingsAt(source).filter((it) => it.isEnforced === isEnforced);
    const stored = this.#withoutSettled(source, isEnforced ? listed : []);
    const hasAccountBan = listed.some(({ account }) => account !== undefined);
    if ((stored.size < threshold && !hasAccountBan) || !tables.owns(shard)) return;
    // A new keeper may not have received the logins yet.
    if (!tables.isCaughtUp(shard)) return this.#scoreSoon(source);
    const ripe = [...stored].flatMap(([key, failure]) =>
      failure.isAnswer || this.#failures.ageMs(shard, key) >= banLimits.graceMs ? failure : [],
    );
    const graced = stored.size - ripe.length;
    const isFlood = graced > banLimits.gracedMax;
    if (isFlood) counters.count('sip_bans', 'grace-full');
    const counted = isFlood ? [...stored.values()] : ripe;
    const logins = this.#loginsOf.get(source) ?? new Map<string, readonly string[]>();
    const findings = score(counted, logins, listed, threshold, () =>
      counters.count('sip_bans', 'spared-full'),
    );
    for (const finding of findings)
      list.record(source, { ...finding, isEnforced, forMs, hasLogins: logins.size > 0 });
    if (isEnforced) this.#withoutSettled(source, findings);
    if (graced > 0) this.#scoreSoon(source);
  }

  /**
   * Deletes the failures of a source that a retry has excused, and returns the others. A failure under a ban is deleted
   * too, so that it cannot bring the ban back after `ban remove`.
   */
  #withoutSettled(source: string, bans: readonly Finding[]): ReadonlyMap<string, Failure> {
    const shard = hashedShardOf(source);
    const stored = this.#failuresOf.get(source) ?? new Map<string, Failure>();
    for (const [key, failure] of stored) {
      const isExcused = this.#passes.get(shard, `${source} ${failure.exchange}`) !== undefined;
      if (isExcused || bans.some((ban) => covers(ban, failure))) this.#failures.delete(shard, key);
    }
    return stored;
  }

  #policy(): { threshold: number; isEnforced: boolean; forMs: number } {
    const settings = this.#parts.settings();
    const { failures: threshold, withinMs, forMs } = settings ?? banDefaults;
    const isEnforced = settings !== undefined && this.#parts.isShared();
    return { threshold, isEnforced, forMs: isEnforced ? forMs : withinMs };
  }

  #unixMs(): number {
    return Math.round(this.#parts.clock.unixMs());
  }
}

function sourceIn(key: string): string {
  return key.slice(0, key.indexOf(' '));
}

/** Applies the change of a table entry to an index by source. */
function index<Value>(
  bySource: Map<string, Map<string, Value>>,
  source: string,
  name: string,
  value: Value | undefined,
  create: () => Map<string, Value>,
): void {
  const entries = bySource.get(source) ?? create();
  if (value === undefined) entries.delete(name);
  else entries.set(name, value);
  if (entries.size === 0) bySource.delete(source);
  else bySource.set(source, entries);
}

function newestFirst([phone, atMs]: Registered, [otherPhone, otherAtMs]: Registered): number {
  return otherAtMs - atMs || Number(phone > otherPhone) - Number(phone < otherPhone);
}

function mergePhones(
  known: readonly Registered[],
  other: readonly Registered[],
): readonly Registered[] {
  const merged = [...known, ...other]
    .sort(newestFirst)
    .filter(([phone], at, all) => all.findIndex(([name]) => name === phone) === at)
    .slice(0, banLimits.phonesMax);
  return merged.every((each, at) => each === known[at]) ? known : merged;
}
