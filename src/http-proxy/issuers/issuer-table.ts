import { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { httpLimits } from '../../http/limits.ts';

/** The instance that issued a session ID. */
export interface IssuerRecord {
  /** The digest of the session ID. The ID itself is a credential, so it is neither stored nor sent. */
  readonly digest: KeyDigest;
  readonly instance: string;
  /** Whether a request has carried the ID. */
  readonly isUsed: boolean;
}

/**
 * Maps the digests of session IDs to their issuers. Entries do not expire, because a session may be idle for hours.
 * IDs that a client has used have their own cache, so that a flood of abandoned sessions cannot evict them.
 */
export class IssuerTable {
  readonly #used: BoundedCache<string, KeyDigest>;
  readonly #unused: BoundedCache<string, KeyDigest>;

  constructor(entriesMax: number = httpLimits.issuedIdsRemembered) {
    this.#used = new BoundedCache(entriesMax);
    this.#unused = new BoundedCache(entriesMax);
  }

  issuerOf(digest: KeyDigest): string | undefined {
    return this.#used.get(digest) ?? this.#unused.get(digest);
  }

  /** Like {@link issuerOf}, without marking the entry as recently used. */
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

  /** Lists the entries without marking them as recently used. */
  *records(): Generator<IssuerRecord, undefined> {
    for (const [digest, instance] of this.#used.entries()) yield { digest, instance, isUsed: true };
    for (const [digest, instance] of this.#unused.entries()) {
      if (!this.isUsed(digest)) yield { digest, instance, isUsed: false };
    }
  }
}
