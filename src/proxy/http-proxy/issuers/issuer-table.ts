import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';

/** The instance that issued a session ID. */
export interface IssuerRecord {
  /** The digest of the session ID. The ID itself is a credential, so it is neither stored nor sent. */
  readonly digest: KeyDigest;
  readonly instance: string;
  /** Whether a request has carried the ID. */
  readonly isUsed: boolean;
}

/** The entries that a peer has in the shared tables. */
export interface IssuerCopies {
  /** Returns the instance that has taken an ID over from another. It takes precedence over any cached entry. */
  movedTo(digest: KeyDigest): string | undefined;
  issuerOf(digest: KeyDigest): string | undefined;
  /** Must be called for each request that carries a known ID. */
  used(digest: KeyDigest, instance: string): void;
}

/**
 * Maps the digests of session IDs to their issuers. Entries do not expire, because a session may be idle for hours.
 * IDs that a client has used have their own cache, so that a flood of abandoned sessions cannot evict them.
 */
export class IssuerTable {
  shared: IssuerCopies | undefined;
  readonly #used: BoundedCache<string, KeyDigest>;
  readonly #unused: BoundedCache<string, KeyDigest>;

  constructor(entriesMax: number = httpLimits.issuedIdsRemembered) {
    this.#used = new BoundedCache(entriesMax);
    this.#unused = new BoundedCache(entriesMax);
  }

  issuerOf(digest: KeyDigest): string | undefined {
    const cached = this.#used.get(digest) ?? this.#unused.get(digest);
    return this.shared?.movedTo(digest) ?? cached ?? this.shared?.issuerOf(digest);
  }

  /** Returns a cached entry without marking it as recently used. */
  peek(digest: KeyDigest): string | undefined {
    return this.#used.peek(digest) ?? this.#unused.peek(digest);
  }

  isUsed(digest: KeyDigest): boolean {
    return this.#used.peek(digest) !== undefined;
  }

  store({ digest, instance, isUsed }: IssuerRecord): void {
    const cache = isUsed || this.isUsed(digest) ? this.#used : this.#unused;
    if (cache.peek(digest) !== instance) cache.set(digest, instance);
  }

  /** Replaces the instance of an entry, if it is cached. */
  correct(digest: KeyDigest, instance: string): void {
    if (this.peek(digest) !== undefined) this.store({ digest, instance, isUsed: false });
  }

  /** Lists the entries without marking them as recently used. */
  *records(): Generator<IssuerRecord, undefined> {
    for (const [digest, instance] of this.#used.entries()) yield { digest, instance, isUsed: true };
    for (const [digest, instance] of this.#unused.entries()) {
      if (!this.isUsed(digest)) yield { digest, instance, isUsed: false };
    }
  }
}
