import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { Counters } from '../../../base/counters.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  globalShard,
  hashedShardOf,
  type SharedTable,
  type SharedTables,
} from '../../../cluster/tables/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { isKeyDigest } from '../../../protocol/ring/index.ts';
import type { IssuerCopies, IssuerRecord, IssuerTable } from './issuer-table.ts';

/** The time is 0 if the writer did not see the ID issued. Its cache may be outdated, so any other entry wins. */
type Issue = readonly [instance: string, atUnixMs: number];

/** The position of each member of an {@link Issue}. */
const at = { instance: 0, atUnixMs: 1 } as const;

export interface SharedIssuersParts {
  readonly cache: IssuerTable;
  readonly tables: SharedTables;
  readonly clock: { readonly now: () => number; readonly unixMs: () => number };
  readonly counters: Counters;
}

/**
 * Keeps the issuers of session IDs in the shared tables, so that a session outlives the peer that saw its ID issued.
 *
 * The ID's digest selects the shard, because the shard of an instance without a SIP server ends with its peer. Used IDs
 * have their own table, so that a flood of abandoned sessions cannot evict them. Only an ID that a second instance has
 * issued goes to the global shard, because any peer may have the first instance in its cache.
 */
export class SharedIssuers implements IssuerCopies {
  readonly #parts: SharedIssuersParts;
  readonly #issued: SharedTable<Issue>;
  readonly #used: SharedTable<Issue>;
  readonly #moved: SharedTable<Issue>;
  /** The time at which this peer last wrote that an ID is used. */
  readonly #writtenAtMs = new BoundedCache<number, KeyDigest>(httpLimits.issuedIdsRemembered);

  constructor(parts: SharedIssuersParts) {
    const { tables, counters, cache } = parts;
    this.#parts = parts;
    const common = {
      entriesMax: httpLimits.sharedIdsMax,
      onEvicted: (): void => counters.count('shared_tables', 'session-ids-full'),
      merge: later,
    };
    const define = (name: 'issued-ids' | 'used-ids'): SharedTable<Issue> =>
      tables.define<Issue>({
        name,
        ...common,
        lifeMs: () => Infinity,
        onChange: ({ shard, key, value, before }) => {
          if (value !== undefined) this.#findMove(shard, key, before);
        },
      });
    this.#issued = define('issued-ids');
    this.#used = define('used-ids');
    this.#moved = tables.define<Issue>({
      name: 'moved-ids',
      ...common,
      lifeMs: () => httpLimits.movedIdLifeMs,
      // The cache must still be right when the entry has expired.
      onChange: ({ key, value, before }) => {
        if (isKeyDigest(key)) cache.correct(key, (value ?? before)![at.instance]);
      },
    });
  }

  movedTo(digest: KeyDigest): string | undefined {
    return this.#moved.get(globalShard, digest)?.[at.instance];
  }

  issuerOf(digest: KeyDigest): string | undefined {
    return this.#kept(hashedShardOf(digest), digest)?.[at.instance];
  }

  /** Records that a response has issued an ID. `hasMoved` means that another instance had issued it before. */
  issued({ digest, instance }: IssuerRecord, hasMoved: boolean): void {
    const shard = hashedShardOf(digest);
    // The entry must win against the known ones, even if those came from a peer whose clock is ahead.
    const known = [this.#moved.get(globalShard, digest), this.#kept(shard, digest)];
    const nowUnixMs = Math.round(this.#parts.clock.unixMs());
    const issue: Issue = [
      instance,
      Math.max(nowUnixMs, ...known.map((it) => (it?.[at.atUnixMs] ?? 0) + 1)),
    ];
    if (hasMoved) this.#moved.merge(globalShard, digest, issue);
    this.#issued.merge(shard, digest, issue);
  }

  /** The entry is repeated at intervals, because newer IDs may have evicted that of a long session. */
  used(digest: KeyDigest, instance: string): void {
    const { clock } = this.#parts;
    const nowMs = clock.now();
    const ageMs = nowMs - (this.#writtenAtMs.get(digest) ?? -Infinity);
    if (ageMs < httpLimits.usedIdRepeatMs) return;
    this.#writtenAtMs.set(digest, nowMs);
    this.#used.merge(hashedShardOf(digest), digest, [instance, 0], false);
  }

  #kept(shard: string, key: string): Issue | undefined {
    const [issued, used] = [this.#issued.get(shard, key), this.#used.get(shard, key)];
    return issued && used ? later(issued, used) : (issued ?? used);
  }

  /** A keeper also finds the moves whose ingress peer did not know the ID. */
  #findMove(shard: string, key: string, before: Issue | undefined): void {
    const latest = this.#kept(shard, key);
    if (latest === undefined) return;
    const used = this.#used.get(shard, key);
    const isOther = (issue: Issue | undefined): boolean =>
      (issue ?? latest)[at.instance] !== latest[at.instance];
    if (![before, used, this.#issued.get(shard, key)].some(isOther)) return;
    this.#moved.merge(globalShard, key, latest);
    if (used !== undefined) this.#used.merge(shard, key, latest, false);
  }
}

function later(known: Issue, other: Issue): Issue {
  const isLater =
    other[at.atUnixMs] === known[at.atUnixMs]
      ? other[at.instance] > known[at.instance]
      : other[at.atUnixMs] > known[at.atUnixMs];
  return isLater ? other : known;
}
