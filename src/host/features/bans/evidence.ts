import { BoundedCache } from '../../../base/bounded-cache.ts';
import { Timer } from '../../../base/timer.ts';
import { hashedShardOf, type SharedTable } from '../../../cluster/tables/index.ts';
import type { BanList } from './ban-list.ts';
import { isAmong, keyOf, sourceIn, type Identity } from './identity.ts';
import { banDefaults, banLimits } from './limits.ts';
import type { Logins } from './logins.ts';
import type { BanParts } from './parts.ts';

type Parts = BanParts & { readonly list: BanList; readonly logins: Logins };

/** A request with credentials, as its ingress peer saw it. */
export interface Attempt extends Identity {
  readonly source: string;
  /** A hash that the request shares only with its retransmissions, at any peer. */
  readonly id: string;
  /** A hash of each nonce of the request. */
  readonly nonces: readonly string[];
  readonly isConnected: boolean;
}

/** A 401, 403 or 407 to an attempt. */
interface Failure extends Pick<Attempt, 'account' | 'phone' | 'isRegister'> {
  /** Whether the ingress peer has sent the request's nonce to its source. */
  readonly isAnswer: boolean;
  /** The nonces of a UDP request that its ingress peer did not send. The failure counts only if another peer has sent one. */
  readonly nonces?: readonly string[];
  /** `doubtful` marks a failure that counts only as a fraction. The other values count in full. */
  readonly kind: string;
}

/** How an attempt has failed. `verified` means that the peer has checked the password, with a nonce signed for that source. */
type Cause = 'challenged' | 'forbidden' | 'verified';

/** Collects the failures of each source in one shard. Its keepers count each failure once, and its owner issues the ban. */
export class Evidence {
  readonly #parts: Parts;
  readonly #failures: SharedTable<Failure>;
  /** The nonces that any peer has sent to each source, and those that this process has sent. */
  readonly #nonces: SharedTable<number>;
  readonly #ownNonces = new BoundedCache<true>(banLimits.attemptsMax);
  /** The table keys of the failures that count, under their source and under their account at that source. */
  readonly #counted = new Map<string, Set<string>>();
  /** The time at which each failure that waits is judged, the earliest first. */
  readonly #waiting = new Map<string, number>();
  readonly #timer: Timer;

  constructor(parts: Parts) {
    const { tables, clock, counters, settings } = parts;
    const onEvicted = (): void => counters.count('sip_bans', 'evidence-full');
    const common = {
      entriesMax: banLimits.eventsMax,
      onEvicted,
    };
    this.#parts = parts;
    this.#timer = new Timer(clock, () => this.#judgeDue());
    this.#failures = tables.define<Failure>({
      ...common,
      name: 'auth-failures',
      lifeMs: () => (settings() ?? banDefaults).withinMs,
      onChange: ({ key, value, before }) => {
        if (before !== undefined) this.#forget(key, before);
        if (value === undefined) return;
        if (value.isAnswer || this.#hasSentNonce(sourceIn(key), value)) this.#judge(key);
        else this.#judgeLater(key);
      },
    });
    const latest = { ...common, merge: Math.max };
    this.#nonces = tables.define<number>({
      ...latest,
      name: 'auth-nonces',
      lifeMs: () => banLimits.nonceMs,
    });
  }

  challenged(source: string, nonce: string): void {
    this.#ownNonces.set(keyOf(source, nonce), true);
    // A source that cannot be banned does not cost a table entry for each challenge.
    if (!this.#parts.isEnforcedAt(source)) return;
    const nowUnixMs = Math.round(this.#parts.clock.unixMs());
    this.#nonces.merge(hashedShardOf(source), keyOf(source, nonce), nowUnixMs, false);
  }

  failed(attempt: Attempt, cause: Cause = 'challenged'): void {
    const { source, id, account, phone, nonces, isRegister, isConnected } = attempt;
    const { list, isEnforcedAt } = this.#parts;
    const isAnswer =
      cause === 'verified' || nonces.some((nonce) => this.#ownNonces.get(keyOf(source, nonce)));
    const isProvable = isConnected || isEnforcedAt(source);
    if (!(isAnswer || isProvable) || list.hasFound(source, attempt)) return;
    this.#failures.merge(hashedShardOf(source), keyOf(source, id), {
      ...{ account, phone, isRegister, isAnswer, kind: this.#kindOf(attempt, cause) },
      ...(isAnswer || isConnected ? {} : { nonces: nonces.slice(0, banLimits.noncesMax) }),
    });
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Servers forbid calls for their number, caller ID or credit. Some also send 403 for a wrong password, so it cannot be ignored. */
  #kindOf({ isRegister }: Attempt, cause: Cause): string {
    if (isRegister) return 'challenge';
    return cause === 'forbidden' && this.#parts.settings() === undefined ? 'doubtful' : 'forbidden';
  }

  #hasSentNonce(source: string, { nonces = [] }: Failure): boolean {
    return nonces.some((nonce) => this.#nonces.get(hashedShardOf(source), keyOf(source, nonce)));
  }

  /** The nonce may still be on its way from another peer, or it is outdated and the client is about to log in. */
  #judgeLater(key: string): void {
    const dueMs = this.#parts.clock.now() + banLimits.waitMs;
    this.#waiting.set(key, dueMs);
    this.#timer.noLaterThan(dueMs);
  }

  #judgeDue(): void {
    for (const [key, dueMs] of this.#waiting) {
      if (dueMs > this.#parts.clock.now()) return this.#timer.set(dueMs);
      this.#waiting.delete(key);
      this.#judge(key);
    }
  }

  #judge(key: string): void {
    const { tables } = this.#parts;
    const source = sourceIn(key);
    const shard = hashedShardOf(source);
    const failure = this.#failures.get(shard, key)!;
    // A new keeper may not have received the logins yet.
    if (!tables.isCaughtUp(shard)) return this.#judgeLater(key);
    if (this.#counts(source, failure)) return this.#tally(key, failure);
    // A later keeper might lack the login or the ban because of which this failure does not count.
    if (tables.owns(shard)) this.#failures.delete(shard, key);
  }

  #tally(key: string, { account }: Failure): void {
    const { tables, settings, list, logins } = this.#parts;
    const source = sourceIn(key);
    const shard = hashedShardOf(source);
    const ofSource = this.#count(source, key);
    const ofAccount = this.#count(keyOf(source, account), key);
    const { failures } = settings() ?? banDefaults;
    const areEnough = (keys: ReadonlySet<string>): boolean =>
      keys.size >= failures && this.#weightOf(source, keys) >= failures;
    const isWhole = !logins.has(source) && areEnough(ofSource) && this.#isSpraying(source);
    const keys = isWhole ? ofSource : ofAccount;
    if (!areEnough(keys)) return;
    // The owner may fail before it has issued the ban.
    if (!tables.owns(shard)) return this.#judgeLater(key);
    list.record(source, isWhole ? undefined : account, keys.size);
    // The failures must not bring the ban back after `ban remove`. One stays, to expose a move to another account.
    for (const each of [...keys]) if (isWhole || each !== key) this.#failures.delete(shard, each);
  }

  #weightOf(source: string, keys: ReadonlySet<string>): number {
    const shard = hashedShardOf(source);
    const doubtful = [...keys].filter((key) => this.#failures.get(shard, key)?.kind === 'doubtful');
    return keys.size - doubtful.length + doubtful.length / banLimits.forbiddenPerFailure;
  }

  /** A few wrong passwords may be those of an office whose other phones have not logged in yet. */
  #isSpraying(source: string): boolean {
    const accountOf = (key: string): string | undefined =>
      this.#failures.get(hashedShardOf(source), key)?.account;
    const accounts = new Set(Array.from(this.#counted.get(source) ?? [], accountOf));
    return accounts.size >= banLimits.sourceAccountsMin;
  }

  #counts(source: string, failure: Failure): boolean {
    const { list, logins } = this.#parts;
    const { account, nonces } = failure;
    if (nonces !== undefined && !this.#hasSentNonce(source, failure)) return false;
    // A client that has logged in fails if it dials a forbidden number, or if the server loses its nonces or its database.
    return !isAmong(logins.phonesOf(source, account), failure) && !list.hasFound(source, failure);
  }

  #count(name: string, key: string): ReadonlySet<string> {
    const keys = this.#counted.get(name) ?? new Set<string>();
    this.#counted.set(name, keys);
    return keys.add(key);
  }

  #forget(key: string, { account }: Failure): void {
    this.#waiting.delete(key);
    for (const name of [sourceIn(key), keyOf(sourceIn(key), account)]) {
      const keys = this.#counted.get(name);
      if (keys?.delete(key) === true && keys.size === 0) this.#counted.delete(name);
    }
  }
}
