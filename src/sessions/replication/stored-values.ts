import type { KeyDigest } from '../../base/key-digest.ts';
import { own } from '../../base/own-text.ts';
import { applicationLimits } from '../module/limits.ts';
import { sessionLimits } from './limits.ts';
import { pairLength, readKeepFields, writeKeepField, type StoredPair } from './keep-field.ts';
import {
  hasRoom,
  type HeldSession,
  type SessionOwner,
  type SessionStore,
  type SessionUse,
} from './store.ts';

/** The prefix of the entry names of stored values, which separates them from the entries of embedded modules. */
const prefix = 'k:';

/** The message that carries values, if it belongs to a call or issues the cookie of a new session. */
export type ValueOrigin = { readonly callId: string } | 'new-cookie';

export interface StoredValuesOptions {
  readonly store: SessionStore;
  /** Increments the `sessions` metric, with the given reason as its label. */
  readonly count: (reason: string) => void;
  /** Returns whether a call is ringing or established at the server. */
  readonly isActive: (callId: string) => boolean;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** Calls back once and never synchronously. */
  readonly after: (delayMs: number, callback: () => void) => void;
}

/**
 * The values that the server beside this peer stores in its sessions with the `proxy-keep` header field. The server has
 * its own state in memory, so it needs the values back only after a session has moved here from another instance. The
 * first request after the move carries them.
 */
export class StoredValues implements SessionOwner {
  readonly #options: StoredValuesOptions;
  /**
   * The sessions that moved to this instance. Each maps to the request that carried its values to the server, or to
   * undefined if no request has done so yet.
   */
  readonly #handedOver = new Map<KeyDigest, string | undefined>();
  /** The time at which each session was last used, least recent first. */
  readonly #usedMs = new Map<KeyDigest, number>();
  /** The Call-ID of the last call that has stored a value in each session. */
  readonly #callIds = new Map<KeyDigest, string>();
  #isSweeping = false;

  constructor(options: StoredValuesOptions) {
    this.#options = options;
    options.store.attach(this);
  }

  /**
   * Stores the values from a message of the server. A session without any remaining value is ended. If the instance is
   * full, the message still passes, because the server has done its work and needs the values only after a failover.
   *
   * @param key The digest of the session's routing key, or undefined if the message has none.
   * @param fields The values of all `proxy-keep` fields of the message.
   * @param done Called once, possibly synchronously, when the values are replicated or the wait has timed out.
   */
  keep(
    key: KeyDigest | undefined,
    fields: readonly string[],
    done: () => void,
    origin?: ValueOrigin,
  ): void {
    const { store, count } = this.#options;
    const pairs = readKeepFields(fields);
    for (const pair of pairs) if (pair === undefined) count('unreadable');
    if (key === undefined) count('keyless');
    const use = typeof origin === 'object' ? 'call' : (origin ?? 'value');
    const held = key === undefined ? undefined : store.open(key, use);
    if (held === undefined) return done();
    if (typeof origin === 'object') this.#called(held.key, origin.callId);
    const readable = pairs.filter((pair) => pair !== undefined);
    this.#change(held, readable, use);
    const [first] = held.names();
    if (first === undefined) {
      this.lost(held);
      store.release(held);
      return done();
    }
    this.#used(held.key);
    store.whenReplicated(held, done);
  }

  /**
   * Returns the `proxy-keep` header line for a request to the server. It is empty unless the session has just moved
   * here.
   *
   * @param key The digest of the routing key.
   * @param request Identifies a SIP request, so that its retransmissions get the same values. It begins with the Call-ID
   *   and a space.
   * @param isSeen False if the server may ignore the request. The next request then carries the values too.
   */
  tell(key: KeyDigest, request?: string, isSeen = true): string {
    const { store } = this.#options;
    // The session's current primary may be alive, but the ingress peer routed the request here, so this instance takes
    // the session over.
    const isElsewhere = store.holderOf(key) !== undefined;
    const held = isElsewhere ? store.open(key) : store.find(key);
    if (held === undefined) return '';
    this.#used(key);
    if (request?.startsWith(`${this.#callIds.get(key) ?? ''} `) !== true) store.claim(key);
    if (!this.#handedOver.has(key)) return '';
    const handedOver = this.#handedOver.get(key);
    if (handedOver !== undefined && handedOver !== request) return '';
    if (isSeen) this.#handedOver.set(held.key, request ?? '');
    return writeKeepField(this.#fitting(valuesOf(held)));
  }

  // The methods of `SessionOwner` follow.

  resumed({ key }: HeldSession): void {
    this.#handedOver.set(key, undefined);
    this.#used(key);
  }

  merged(held: HeldSession): void {
    this.resumed(held);
  }

  lost({ key }: HeldSession): void {
    this.#handedOver.delete(key);
    this.#usedMs.delete(key);
    this.#callIds.delete(key);
  }

  hasCall({ key }: HeldSession): boolean {
    const callId = this.#callIds.get(key);
    return callId !== undefined && this.#options.isActive(callId);
  }

  isInUse(held: HeldSession): boolean {
    return this.hasCall(held);
  }

  /** Only one call of a session is tracked, so a session with several is never dropped for room. */
  #called(key: KeyDigest, callId: string): void {
    if ((this.#callIds.get(key) ?? callId) !== callId) this.#options.store.claim(key);
    this.#callIds.set(key, own(callId));
  }

  #change(held: HeldSession, pairs: readonly StoredPair[], use: SessionUse): void {
    let length = lengthOf(valuesOf(held));
    for (const [name, value] of pairs) {
      const before = pairLength(name, held.get(prefix + name));
      const changed = length - before + pairLength(name, value);
      if (value !== undefined && changed > sessionLimits.fieldCharactersMax) {
        this.#options.count('field-full');
      } else if (hasRoom(() => held.set(prefix + name, value, use))) length = changed;
    }
  }

  /**
   * Returns the session values that fit into one `proxy-keep` header. A session can have more values than fit after the
   * states of two primaries have been merged.
   */
  #fitting(pairs: readonly StoredPair[]): readonly StoredPair[] {
    let length = 0;
    return pairs.filter(([name, value]) => {
      const longer = length + pairLength(name, value);
      const fits = longer <= sessionLimits.fieldCharactersMax;
      if (fits) length = longer;
      else this.#options.count('field-full');
      return fits;
    });
  }

  #used(key: KeyDigest): void {
    this.#usedMs.delete(key);
    this.#usedMs.set(key, this.#options.now());
    if (this.#isSweeping) return;
    this.#isSweeping = true;
    this.#options.after(applicationLimits.sessionSweepMs, () => this.#sweep());
  }

  #end(key: KeyDigest): void {
    const { store } = this.#options;
    const held = store.find(key);
    this.#handedOver.delete(key);
    this.#usedMs.delete(key);
    this.#callIds.delete(key);
    if (held !== undefined) store.release(held);
  }

  #sweep(): void {
    const { now, after } = this.#options;
    for (const [key, atMs] of this.#usedMs) {
      if (now() - atMs < applicationLimits.sessionIdleMs) break;
      this.#end(key);
    }
    this.#isSweeping = this.#usedMs.size > 0;
    if (this.#isSweeping) after(applicationLimits.sessionSweepMs, () => this.#sweep());
  }
}

function valuesOf(held: HeldSession): readonly StoredPair[] {
  return [...held.names()]
    .filter((name) => name.startsWith(prefix))
    .map((name) => [name.slice(prefix.length), held.get(name)]);
}

function lengthOf(pairs: readonly StoredPair[]): number {
  return pairs.reduce((length, [name, value]) => length + pairLength(name, value), 0);
}
