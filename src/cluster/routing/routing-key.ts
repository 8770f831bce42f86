import type { FallbackKey } from '../../base/fallback-key.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { keyLimits } from '../../base/limits.ts';
import { BoundedCache } from '../../base/bounded-cache.ts';
import { defaultPool } from '../../base/pool.ts';
import type {
  HttpSubject,
  KeyResult,
  PoolResult,
  Rules,
  SipSubject,
} from '../../protocol/dcr/index.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { sessionKeeperIn, type ClusterView } from '../view/index.ts';
import { digestOfCall } from '../../protocol/ring/index.ts';
import { moduleCookie } from './limits.ts';
import { sha256Of16 } from './sha256.ts';

const cookiePrefix = `${moduleCookie}=`;

/** A routing key, ready for a lookup on the ring. */
export interface Key {
  readonly kind: 'key';
  /**
   * The hash of the routing key ({@link digestOf}). Only this digest is looked up on the ring.
   */
  readonly digest: KeyDigest;
  readonly reason: 'rule' | 'plugin' | 'fallback';
  /** The text that was hashed, unless it is a fallback key. */
  readonly text?: string;
}

/** A routing key that depends on an ENUM lookup. Derive it again when the lookup of `number` has finished. */
export interface PendingKey {
  readonly kind: 'pending';
  readonly number: string;
}

/**
 * Returns the digest of a routing key: the first 16 bytes of its SHA-256 in base64url. That is always 22 characters,
 * which are safe in URIs and cookies.
 */
export function digestOf(key: string): KeyDigest {
  // The secret of a cookie never ends in `=`, so no routing key gets the digest of one.
  return sha256Of16(key.startsWith(cookiePrefix) ? `${key}=` : key) as KeyDigest;
}

/** Returns the digest of the secret in a module's session cookie. */
export function digestOfCookie(secret: string): KeyDigest {
  return sha256Of16(cookiePrefix + secret) as KeyDigest;
}

/**
 * Returns the digest of a request that has no routing key but its Call-ID. Where digests select sessions, it is marked,
 * because a client chooses its Call-ID and must not open the session of a rule's routing key with it.
 *
 * @param plain the {@link digestOf} its Call-ID or its {@link fallbackKey}
 */
export function callDigest(plain: KeyDigest, view: ClusterView): KeyDigest {
  return sessionKeeperIn(view) === 'none' ? plain : digestOfCall(plain);
}

/**
 * Returns the routing key of a SIP request that no rule matches. The Call-ID alone is preferable, because the retry
 * after an authentication challenge keeps it but may change the From tag (RFC 3261 section 8.1.3.5).
 *
 * @param about the Call-ID of another call that the request refers to, so that both get the same key
 */
export function fallbackKey(
  { fromTag = '', callId }: SipMessage,
  kind: FallbackKey,
  about: string = callId,
): string {
  return kind === 'call-id' ? about : taggedKey(fromTag, callId);
}

/** Returns the fallback keys that the call of a request may have. A request of the callee has the tags swapped. */
export function possibleFallbackKeys({
  callId,
  fromTag = '',
  toTag = '',
}: Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'>): string[] {
  return [callId, taggedKey(fromTag, callId), taggedKey(toTag, callId)];
}

function taggedKey(tag: string, callId: string): string {
  return `${tag}\n${callId}`;
}

/**
 * Derives the routing keys of initial requests, from the rules or else from the fallback. It caches recent digests,
 * because the requests of one dialog or conference room yield the same key repeatedly.
 */
export class KeyDeriver {
  /** Undefined if no rules are configured, so that every request uses the fallback key. */
  readonly rules: Rules | undefined;
  /** Whether rules select pools. If not, the caller can use the default pool without building a subject. */
  readonly hasSipPools: boolean;
  readonly hasHttpPools: boolean;
  /**
   * Whether rules for routing keys are configured. Without them, HTTP requests to converged (combined SIP and HTTP)
   * applications use round robin instead of hashing.
   */
  readonly hasRules: boolean;
  readonly #digests = new BoundedCache<KeyDigest>(keyLimits.digestsRemembered);

  /** The most recent fallback key (the routing key of a request that no rule matches), whose digest is cached. */
  #fallback: string | undefined;
  #fallbackDigest = noDigest;

  constructor(rules: Rules | undefined) {
    this.rules = rules;
    this.hasSipPools = rules?.sipPool !== undefined;
    this.hasHttpPools = rules?.httpPool !== undefined;
    this.hasRules = rules !== undefined && rules.selectsOnlyPools !== true;
  }

  /**
   * Returns the name of the pool for an initial SIP request, in lower case. The name may come from the request, so the
   * caller must check that the pool exists. `digestInPool` moves the digest of a routing key into the pool.
   */
  sipPool(subject: SipSubject): string | PendingKey {
    return poolOf(this.rules?.sipPool?.(subject) ?? null);
  }

  /** Returns the name of the pool for an HTTP request, as {@link sipPool} does for SIP. */
  httpPool(subject: HttpSubject): string | PendingKey {
    return poolOf(this.rules?.httpPool?.(subject) ?? null);
  }

  /**
   * Returns the routing key of an initial SIP request.
   * @param fallback the {@link fallbackKey} of the request
   */
  sip(subject: SipSubject, fallback: string): Key | PendingKey {
    const result = this.rules === undefined ? null : this.rules.sipKey(subject);
    if (result !== null) return this.#key(result);
    // An HTTP request may use the Call-ID as its routing key to reach the call's instance. Such routing keys are
    // normalized, so the SIP fallback key must be normalized too.
    const key = this.#normalized(fallback);
    if (typeof key !== 'string') return this.#key(key);
    return { kind: 'key', digest: this.fallbackDigest(key), reason: 'fallback' };
  }

  /** Returns the routing key for the value of an `http.affinityKeys` parameter, normalized like the keys of the rules. */
  affinity(value: string): Key | PendingKey {
    return this.#key(this.#normalized(value));
  }

  /** Returns the routing key for a text that an operator has typed, or the text itself while an ENUM lookup is pending. */
  spellingOf(text: string): string {
    const key = this.#normalized(text);
    return typeof key === 'string' ? key : text;
  }

  #normalized(key: string): Exclude<KeyResult, null> {
    return this.rules?.normalizedKey?.(key) ?? key;
  }

  /**
   * Returns the digest of a {@link fallbackKey}. Only the last one is cached: one message needs it several times, but
   * every call has a different key, so a larger cache would cost more than it saves.
   */
  fallbackDigest(key: string): KeyDigest {
    if (key !== this.#fallback) {
      this.#fallback = key;
      this.#fallbackDigest = digestOf(key);
    }
    return this.#fallbackDigest;
  }

  /** Returns the digest of a routing key, using the cache. */
  digest(key: string): KeyDigest {
    const known = this.#digests.get(key);
    if (known !== undefined) return known;
    const digest = digestOf(key);
    if (key.length <= keyLimits.rememberedKeyLengthMax) this.#digests.set(key, digest);
    return digest;
  }

  /**
   * Returns the routing key of an HTTP request to a converged (combined SIP and HTTP) application. If no rule matches,
   * the routing key is the client's host and port.
   */
  http(subject: HttpSubject, remoteHost: string, remotePort: number): Key | PendingKey {
    const result = this.rules === undefined ? null : this.rules.httpKey(subject);
    if (result !== null) return this.#key(result);
    const fallback = `${remoteHost}\n${remotePort}`;
    return { kind: 'key', digest: this.digest(fallback), reason: 'fallback' };
  }

  #key(result: Exclude<KeyResult, null>): Key | PendingKey {
    if (typeof result === 'string') {
      return {
        kind: 'key',
        digest: this.digest(result),
        reason: this.rules?.kind ?? 'rule',
        text: result,
      };
    }
    return { kind: 'pending', number: result.number };
  }
}

function poolOf(result: PoolResult): string | PendingKey {
  if (result === null) return defaultPool;
  return typeof result === 'string' ? result : { kind: 'pending', number: result.number };
}
