import type { KeyDigest } from '../base/key-digest.ts';
import type { HeldSession, SessionStore } from '../replication/store.ts';
import type { Dialog, Session } from './interface.ts';
import type { RequestFence } from './request-fence.ts';
import { readValue, writeValue } from './session-values.ts';

/** The kind of request through which the module uses a session. */
export type SessionUser = 'call' | 'other';

/** The part of `StoredDialogs` that a {@link SessionView} uses. */
export interface SessionDialogs {
  liveDialogs(held: HeldSession): readonly Dialog[];
  outliveCalls(held: HeldSession): void;
  settle(key: KeyDigest): void;
}

/**
 * The implementation of {@link Session}. It reads and writes the session store, so a module can keep it for any time.
 * While another instance has the session, it is empty and ignores writes, which lets a module's timer see that it is obsolete.
 */
export class SessionView implements Session {
  readonly key: KeyDigest;
  readonly #user: SessionUser;
  readonly #store: SessionStore;
  readonly #dialogs: SessionDialogs;
  readonly #fence: RequestFence | undefined;
  readonly #unixMs: () => number;

  constructor(
    key: KeyDigest,
    user: SessionUser,
    { store, unixMs }: { readonly store: SessionStore; readonly unixMs: () => number },
    dialogs: SessionDialogs,
    fence?: RequestFence,
  ) {
    this.#fence = fence;
    this.#unixMs = unixMs;
    this.key = key;
    this.#user = user;
    this.#store = store;
    this.#dialogs = dialogs;
  }

  get dialogs(): readonly Dialog[] {
    const held = this.#store.hasLeft(this.key) ? undefined : this.#store.find(this.key);
    return held === undefined ? [] : this.#dialogs.liveDialogs(held);
  }

  get(name: string): unknown {
    const held = this.#store.hasLeft(this.key) ? this.#fence?.session : this.#store.find(this.key);
    return readValue(held, name, this.#unixMs());
  }

  set(name: string, value: unknown, { lifeMs }: { readonly lifeMs?: number } = {}): void {
    const untilMs = lifeMs === undefined ? undefined : this.#expiryOf(name, lifeMs);
    const text = value === undefined ? undefined : JSON.stringify(value);
    if (value !== undefined && text === undefined)
      throw new TypeError(`The session value "${name}" cannot be serialised as JSON`);
    const apply = (): void => this.#apply(name, text, untilMs);
    if (this.#fence !== undefined) this.#fence.write(this.key, apply);
    else if (this.#store.hasLeft(this.key)) this.#store.discarded(this.key);
    else apply();
  }

  #apply(name: string, text: string | undefined, untilMs: number | undefined): void {
    const held = text === undefined ? this.#store.find(this.key) : this.#store.open(this.key);
    if (text !== undefined && held === undefined) {
      throw new RangeError('Cannot create a session: the limit on stored sessions was reached');
    }
    if (held !== undefined) this.#write(held, name, text, untilMs);
    this.#dialogs.settle(this.key);
  }

  #write(held: HeldSession, name: string, text: string | undefined, untilMs?: number): void {
    writeValue(held, name, text, untilMs);
    if (this.#user === 'other') this.#dialogs.outliveCalls(held);
  }

  #expiryOf(name: string, lifeMs: number): number {
    if (Number.isFinite(lifeMs)) return this.#unixMs() + lifeMs;
    throw new TypeError(
      `lifeMs of the session value "${name}" is ${lifeMs}; pass a number of milliseconds`,
    );
  }
}
