import type { KeyDigest } from '../../base/key-digest.ts';
import { isDigestOfCall } from '../../protocol/ring/index.ts';
import type { HeldSession } from '../replication/store.ts';
import { applicationLimits } from './limits.ts';
import { hasOnlyLabel, readLabel } from './session-label.ts';
import { expireValues } from './session-values.ts';
import type { SessionParts } from './session-view.ts';

export interface SessionExpiryOptions extends Pick<
  SessionParts,
  'store' | 'stored' | 'alarms' | 'unixMs'
> {
  readonly now: () => number;
  /** The setting `application.idleMs`. */
  readonly idleMs: number | undefined;
  readonly hasDialog: (key: KeyDigest) => boolean;
  /** Asks for a call of {@link SessionExpiry.sweep} within a few seconds. */
  readonly sweepLater: () => void;
}

/**
 * Ends the sessions in replicated memory that are empty or idle, and deletes their timed values. `stored-sessions.ts` has the
 * expiry of the values in a database.
 */
export class SessionExpiry {
  readonly #options: SessionExpiryOptions;
  /** The expiry time of each session without dialogs, by session key, least recently used first. */
  readonly #idle = new Map<KeyDigest, number>();
  /** The Unix time at which the next value of a session expires, by session key, least recently used first. */
  readonly #timed = new Map<KeyDigest, number>();
  /** The sessions that may have a value from outside a call, such as a registration, whose life a call must not shorten. */
  readonly #outlivingCalls = new WeakSet<HeldSession>();

  constructor(options: SessionExpiryOptions) {
    this.#options = options;
  }

  /** Records that a session has a value that expires at a Unix time. {@link settle} must follow. */
  expiresAt(key: KeyDigest, untilMs: number): void {
    if (untilMs < (this.#timed.get(key) ?? 0)) this.#timed.set(key, untilMs);
  }

  /** Records that a session has a value from outside a call. */
  outliveCalls(held: HeldSession): void {
    this.#outlivingCalls.add(held);
  }

  /** Records that a session has got a dialog. */
  occupied(key: KeyDigest): void {
    this.#idle.delete(key);
  }

  /** Must be called when a session has got entries from another primary. {@link settle} must follow. */
  merged(held: HeldSession): void {
    // The origin of a value is not replicated, so the values of another primary get the longer life.
    this.outliveCalls(held);
    this.#timed.delete(held.key);
  }

  forget(key: KeyDigest): void {
    this.#idle.delete(key);
    this.#timed.delete(key);
  }

  /**
   * Updates a session's expiry after the session was used. An empty session is ended at once. A session with values but
   * no dialogs or alarms expires after its idle time, which starts once no value with its own lifetime is left.
   *
   * @param hasCallEnded whether the use was the end of a dialog, after which `sessionAfterCallMs` may apply instead
   */
  settle(key: KeyDigest, hasCallEnded = false): void {
    const { store, stored, alarms, now, unixMs, hasDialog, sweepLater } = this.#options;
    const knownExpiryMs = this.#timed.get(key);
    this.forget(key);
    const held = store.find(key);
    if (held === undefined) return;
    const expiryMs = expireValues(held, unixMs(), knownExpiryMs);
    if (this.#isEmpty(held)) return store.release(held);
    stored?.calls.changed(held);
    if (stored?.for(key) !== undefined) return sweepLater();
    if (expiryMs !== undefined) this.#timed.set(key, expiryMs);
    else if (hasDialog(key) || alarms.keepsAlive(held)) return;
    else this.#idle.set(key, now() + this.#idleMsOf(held, hasCallEnded));
    sweepLater();
  }

  /** Ends a session if it is empty. Unlike {@link settle}, this does not count as a use. */
  endIfEmpty(held: HeldSession): void {
    if (this.#isEmpty(held)) this.#end(held.key);
  }

  /** Applies all expiries that are due, and returns whether any are left. */
  sweep(): boolean {
    const [nowMs, unixMs] = [this.#options.now(), this.#options.unixMs()];
    for (const [key, untilMs] of this.#idle) if (untilMs <= nowMs) this.#end(key);
    for (const [key, expiryMs] of this.#timed) if (expiryMs <= unixMs) this.settle(key);
    return this.#idle.size + this.#timed.size > 0;
  }

  #idleMsOf(held: HeldSession, hasCallEnded: boolean): number {
    const { sessionAfterCallMs, sessionIdleMs } = applicationLimits;
    const { idleMs } = this.#options;
    if (idleMs !== undefined && !isDigestOfCall(held.key) && readLabel(held).isCookie !== true)
      return idleMs;
    return hasCallEnded && !this.#outlivingCalls.has(held) ? sessionAfterCallMs : sessionIdleMs;
  }

  /** The label of a session in a database stays for as long as the session is loaded. */
  #isEmpty(held: HeldSession): boolean {
    return this.#options.stored?.for(held.key) === undefined ? hasOnlyLabel(held) : held.size === 0;
  }

  #end(key: KeyDigest): void {
    const { store, stored, alarms } = this.#options;
    this.forget(key);
    if (stored?.for(key) === undefined) alarms.unload(key);
    const held = store.find(key);
    if (held !== undefined) store.release(held);
  }
}
