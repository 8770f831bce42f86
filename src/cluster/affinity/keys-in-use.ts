import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { leaseLimits } from './limits.ts';
import type { ResponseReceiver } from '../../protocol/http/index.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { isFreeChoice, type Envelope } from '../routing/envelope.ts';
import { own } from '../../base/bounded-cache.ts';
import { ServedResponse } from './served.ts';
import { digestOf, possibleFallbackKeys } from '../routing/routing-key.ts';
import { digestWithTag, isDigestOfCall, tagOfDigest } from '../../protocol/ring/index.ts';

/** The use of one routing key at one instance. */
export interface KeyUse {
  /** The monotonic time in ms at which the instance began to use the routing key. */
  sinceMs: number;
  /** The number of current calls with this routing key. */
  calls: number;
  /** How many of them are known to be answered. */
  answered?: number;
  /** The time until which the routing key stays in use even without calls. */
  untilMs: number;
}

/**
 * The routing keys for which one instance has calls or recent HTTP sessions. Only routing keys from rules, plug-ins or
 * URLs are tracked, because any other call can be found by its Call-ID.
 */
export class KeysInUse {
  readonly instance: string;
  readonly #begun: (digest: KeyDigest) => void;
  readonly #full: () => void;
  readonly #callsChanged: ((digest: KeyDigest) => void) | undefined;
  readonly #uses = new Map<KeyDigest, KeyUse>();
  /** The position of the search for a routing key to evict, so that it passes each running call only once. */
  #evictionCursor: MapIterator<[KeyDigest, KeyUse]> | undefined;

  /**
   * @param begun Called when a routing key comes into use.
   * @param full Called when a new routing key finds the table full.
   * @param callsChanged Called when a routing key has got its first call or answered call, or has lost its last one.
   */
  constructor(
    instance: string,
    begun: (digest: KeyDigest) => void,
    full: () => void,
    callsChanged?: (digest: KeyDigest) => void,
  ) {
    this.#callsChanged = callsChanged;
    this.instance = instance;
    this.#begun = begun;
    this.#full = full;
  }

  get size(): number {
    return this.#uses.size;
  }

  /** Returns the use of a routing key, or undefined if it is not in use. */
  get(digest: KeyDigest, nowMs: number): KeyUse | undefined {
    const use = this.#uses.get(digest);
    return use !== undefined && isInUse(use, nowMs) ? use : undefined;
  }

  /** Yields the routing keys in use and deletes expired ones. The table may change while the iteration is paused. */
  *all(now: () => number): Generator<readonly [digest: KeyDigest, use: KeyUse]> {
    // An idle iterator retains every hash table that the map has outgrown.
    this.#evictionCursor = undefined;
    for (const entry of this.#uses) {
      if (isInUse(entry[1], now())) yield entry;
      else this.#uses.delete(entry[0]);
    }
  }

  /** @param sinceMs the time at which the call began, if this peer learns of it later */
  callBegan(digest: KeyDigest, nowMs: number, sinceMs = nowMs): void {
    const known = this.get(digest, nowMs);
    if (known === undefined) this.#begin(digest, { sinceMs, calls: 1, untilMs: nowMs });
    else {
      known.calls++;
      known.sinceMs = Math.min(known.sinceMs, sinceMs);
    }
    if (known === undefined || known.calls === 1) this.#callsChanged?.(digest);
  }

  /** Records that a current call was answered, or that an answered one is about to end. */
  countAnswered(digest: KeyDigest, change: 1 | -1): void {
    const use = this.#uses.get(digest);
    if (use === undefined) return;
    use.answered = (use.answered ?? 0) + change;
    const isFirstOrLast = change > 0 ? use.answered === 1 : use.answered === 0 && use.calls > 1;
    if (isFirstOrLast) this.#callsChanged?.(digest);
  }

  /** @param wasAnswered The call was answered, so its routing key stays in use for a while in case callers return. */
  callEnded(digest: KeyDigest, wasAnswered: boolean, nowMs: number): void {
    const use = this.#uses.get(digest);
    if (use === undefined) return;
    use.calls = Math.max(0, use.calls - 1);
    if (wasAnswered) use.untilMs = Math.max(use.untilMs, nowMs + leaseLimits.emptyMs);
    if (use.calls === 0) this.#callsChanged?.(digest);
  }

  /** Keeps a routing key in use for a while after its last connection has closed, in case the client reconnects. */
  linger(digest: KeyDigest, nowMs: number): void {
    const known = this.get(digest, nowMs);
    const untilMs = nowMs + leaseLimits.emptyMs;
    if (known === undefined) this.#begin(digest, { sinceMs: nowMs, calls: 0, untilMs });
    else known.untilMs = Math.max(known.untilMs, untilMs);
  }

  /**
   * Observes an HTTP request to the instance. It extends the use of a known routing key. A new routing key comes into
   * use only once the instance has served the request.
   *
   * @returns The receiver to which the caller must pass the response.
   */
  httpRequest(
    { keyDigest, reason }: Envelope,
    response: ResponseReceiver,
    now: () => number,
  ): ResponseReceiver {
    if (keyDigest === '') return response;
    const nowMs = now();
    const known = this.get(keyDigest, nowMs);
    if (known !== undefined) {
      known.untilMs = Math.max(known.untilMs, nowMs + leaseLimits.sessionMs);
      return response;
    }
    if (!isFromRule(reason)) return response;
    return new ServedResponse(response, () => this.#httpServed(keyDigest, now()));
  }

  #httpServed(digest: KeyDigest, nowMs: number): void {
    if (this.get(digest, nowMs) !== undefined) return;
    this.#begin(digest, { sinceMs: nowMs, calls: 0, untilMs: nowMs + leaseLimits.sessionMs });
  }

  /** Ends all uses that have no calls, because the application may have lost its state. */
  clear(): void {
    for (const [digest, use] of this.#uses) {
      if (use.calls === 0) this.#uses.delete(digest);
      else use.untilMs = 0;
    }
  }

  #begin(digest: KeyDigest, use: KeyUse): void {
    if (!this.#uses.has(digest) && this.#uses.size >= leaseLimits.keysMax) {
      this.#full();
      if (!this.#evict()) return;
    }
    this.#uses.set(own(digest), use);
    this.#begun(digest);
  }

  /**
   * Evicts the oldest routing key without calls, or returns false if it finds none soon. One rejected request can leave
   * such a key for up to an hour, so these keys must not keep new calls and sessions out.
   */
  #evict(): boolean {
    this.#evictionCursor ??= this.#uses.entries();
    for (let scanned = 0; scanned < leaseLimits.batchKeys; scanned++) {
      const { value } = this.#evictionCursor.next();
      if (value === undefined) this.#evictionCursor = this.#uses.entries();
      else if (value[1].calls === 0) return this.#uses.delete(value[0]);
    }
    return false;
  }
}

function isInUse({ calls, untilMs }: KeyUse, nowMs: number): boolean {
  return calls > 0 || nowMs < untilMs;
}

/**
 * Returns whether a request with this routing reason may have got its routing key from a rule or plug-in. `memory`
 * counts too, because the reason `claim` is sent to other peers as `memory`.
 */
function isFromRule(reason: Envelope['reason']): boolean {
  return reason === 'rule' || reason === 'plugin' || reason === 'claim' || reason === 'memory';
}

/** Returns the digest of the routing key that a rule or plug-in gave an INVITE, or an empty string if it has none. */
export function ruleKeyOf(
  { keyDigest, reason }: Pick<Envelope, 'keyDigest' | 'reason'>,
  request: Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'>,
): KeyDigest {
  if (reason === 'fallback' || isFreeChoice(reason) || isDigestOfCall(keyDigest)) return noDigest;
  if (reason === 'rule' || reason === 'plugin' || reason === 'claim') return keyDigest;
  // In a cluster without sessions, a stamp or a directory entry does not show that it has the fallback key.
  const isSource = (key: string): boolean =>
    keyDigest === digestWithTag(digestOf(key), tagOfDigest(keyDigest));
  return possibleFallbackKeys(request).some(isSource) ? noDigest : keyDigest;
}
